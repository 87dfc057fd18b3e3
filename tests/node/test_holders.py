"""Trust boundaries between real node processes, checked by searching their files."""

from __future__ import annotations

import pytest

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.node.home import Home
from hive.node.issuer.enrolment import join
from hive.protocol.commands import Author
from tests.support.cli.shell import Laptop
from tests.support.node.node_processes import processes
from tests.support.node.node_world import (
    address,
    bytes_under,
    eventually,
    federation,
    found,
    run,
    until,
)

UNICODE_15 = "\u0628\u0653\U00010efd"
"""Normalised according to Python 3.11, and not according to 3.12."""


@pytest.fixture(scope="module")
def nodes(launcher, tmp_path_factory):
    """Two nodes of acme and one of bell."""
    realm = found(tmp_path_factory.mktemp("holders"), ("acme", "bell"), threshold=1)
    homes = [realm.member("acme"), Home(realm.folder / "acme-2"), realm.member("bell")]
    with processes(launcher) as start:
        with start(homes[0]).client() as client:
            join(homes[1].path, client.call("invite", name="acme-2")["invite"], listen=address())
        for home in homes[1:]:
            start(home)
        shells = [Laptop(home.path) for home in homes]
        eventually(
            lambda: all(each.ask("status")["peers"]["connected"] == 2 for each in shells), "a mesh"
        )
        yield shells


def arrives(id, *nodes):
    eventually(lambda: not any(each.type("show", id).exit_code for each in nodes), "it arrives")


def test_private_data_reaches_no_file_of_another_organisation(nodes):
    """Threat (malicious peer): Reading another organisation's private data.
    Defence: The sender checks ownership on the same routes.
    """
    acme, twin, bell = nodes
    secret = acme.ask("remember", "we bid 41 million", "--namespace", "acme/board")["id"]
    public = acme.ask(
        "remember", "we made an offer", "--namespace", "commons/news", "--parent", secret
    )["id"]
    arrives(secret, twin)
    arrives(public, twin, bell)
    at_twin, at_bell = bytes_under(twin.home), bytes_under(bell.home)
    assert b"we made an offer" in at_bell
    for trace in (b"41 million", b"acme/board", bytes.fromhex(secret)[:16]):
        assert trace in at_twin
        assert trace not in at_bell
    assert bell.type("show", secret).exit_code
    assert secret not in str(bell.ask("log"))
    assert acme.ask("status")["shared_digest"] == bell.ask("status")["shared_digest"]
    assert bell.ask("purge")["namespaces"] == {}


def test_forgetting_or_updating_another_organisations_memory_exits_3(nodes):
    acme, _, bell = nodes
    id = acme.ask("remember", "the ferry leaves at nine", "--namespace", "commons/news")["id"]
    arrives(id, *nodes)
    assert bell.type("forget", id).exit_code == 3
    assert bell.type("update", id, "the ferry has sunk").exit_code == 3
    for node in nodes:
        assert node.ask("show", id)["state"] == "live"
        assert b"has sunk" not in bytes_under(node.home)


@pytest.mark.parametrize("reason", [UNICODE_15, "de\u0301ja\u0300 vu"])
def test_a_forget_erases_everywhere_whatever_the_normal_form_of_its_reason(reason, tmp_path):
    """The draft bypasses the writer's normalisation, like that of another interpreter."""
    realm = found(tmp_path, ("acme", "bell"), threshold=1)

    async def main():
        async with federation(realm.member("acme"), realm.member("bell")) as (acme, bell):
            id = (await acme.call("remember", text="otters", namespace="commons/news"))["id"]
            await until(lambda: bell.holds(id), "bell has it")
            target, (agent,) = bytes.fromhex(id), acme.node.peer.record_sync.agents
            draft = Draft(Kind.FORGET, ForgetBody(bytes(32), (target,), reason))
            await acme.node.driver.ask(Author(agent, "commons/news", (draft,)))
            await until(lambda: not bell.node.store.delta(target).delta.body, "bell erases it")

    run(main)
