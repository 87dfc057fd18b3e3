"""A node whose home was replaced writes nothing into the folder that is there now."""

import socket

import pytest

from hive import StoreError, connect, initialise
from hive.node.coordination.claim_names import FILE as CLAIMS_FILE
from hive.node.home import Home
from hive.node.standbys.kind import Row
from hive.node.starting import is_listening
from hive.store.import_log import Block
from tests.support.node.node_world import ORGS, federation, found, run, until
from tests.support.node.server_world import serving


def files_in(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


def replace(home):
    """Moves the home aside, and makes another one in its place."""
    home.rename(home.with_name("aside"))
    initialise(home, listen="127.0.0.1:0")


@pytest.mark.integration
def test_a_stopping_node_keeps_the_socket_of_its_successor(tmp_path):
    home = tmp_path / "home"
    with socket.socket(socket.AF_UNIX) as successor:
        with serving(home):
            replace(home)
            Home(home).socket.unlink(missing_ok=True)  # a long path puts it outside the home
            successor.bind(str(Home(home).socket))
            successor.listen()
        assert is_listening(home)
        Home(home).socket.unlink()


def test_the_last_erasure_pass_leaves_the_other_home_alone(tmp_path):
    home = initialise(tmp_path / "home").path
    with connect(home) as hive:
        hive.forget([hive.remember("entered by mistake")["id"]])
        replace(home)
        (home / CLAIMS_FILE).write_text('["home", "ended", 1]')
        (home / "store.compact").mkdir()
        before = files_in(home)
    assert files_in(home) == before


@pytest.mark.integration
def test_a_node_with_peers_leaves_the_other_home_alone(tmp_path):
    realm = found(tmp_path, ORGS[:2])
    homes = [realm.member(org) for org in ORGS[:2]]
    home = homes[0].path
    before = {}

    async def main():
        async with federation(*homes) as (one, two):
            replace(home)
            before.update(files_in(home))
            made = await two.call("remember", text="from the peer", namespace="commons/notes")
            await until(lambda: one.holds(made["id"]), "the write arrives")

            block = Block("acme/notes", "[]")
            row = Row(block.digest.encode(), " ".join(block).encode(), (block.namespace,))
            with pytest.raises(StoreError, match="replaced"):
                await one.node.standbys.kinds["imports"].merge([row])

            one.node.networking.listener._maintenance_due.set()
            await until(lambda: one.logged("upkeep_failed"), "the node reports it")
            assert "replaced" in one.logged("upkeep_failed")[0]["reason"]

    run(main)
    assert files_in(home) == before
