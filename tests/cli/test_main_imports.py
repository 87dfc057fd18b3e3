"""What a command may import.

Without a running node, `recall`, `list` and `remember` import no server code, and no heavy library
that they do not use. `LIBRARIES` lists the others, so that a new one is a decision.
"""

import json
import subprocess
import sys

import pytest

import hive
from tests.support.node.node_world import federation, found, run, until

SERVERS = "fastapi hypercorn mcp starlette hive.server"
UNUSED = """
    cedarpy hnswlib onnxruntime opendp pkcs11 psycopg pydantic rich tokenizers wordllama
    hive.api.admin hive.importers hive.simulations
"""
COMMAND = """
import json, sys

before = set(sys.modules)
from cli.main import main

main(sys.argv[1:], standalone_mode=False)
print(json.dumps([name for name in sys.modules if name not in before]))
"""
SLOW = """
import pathlib, sys, time
import hive

with hive.connect(pathlib.Path(sys.argv[1])) as client:
    client.remember("otters hold hands")
    client.recall("otters")
    time.sleep(3)  # each follower wakes within this time
print(*sys.modules)
"""
LIBRARIES = """
    _sodium attr attrs cli click hive idna kademlia lmdb msgpack nacl numpy
    outcome sniffio sortedcontainers trio
"""
SEARCH_LIBRARIES = "simsimd tantivy"


def test_the_http_server_starts_without_fastapi_and_the_mcp_sdk():
    program = "import sys, hive.server.http.listener; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"fastapi", "mcp", "pydantic"}.intersection(modules)


def test_a_hook_imports_neither_trio_nor_the_node():
    program = "import sys, cli.start.mcp, cli.mcp.hooks, cli.mcp.projects; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"trio", "pydantic_core", "numpy", "hive.protocol"}.intersection(modules)


def children(parent, modules):
    """The last names of the modules directly below a package."""
    return {name.rpartition(".")[2] for name in modules if name.rpartition(".")[0] == parent}


def below(packages, modules):
    prefixes = tuple(f"{name}." for name in packages.split())
    return [name for name in modules if f"{name}.".startswith(prefixes)]


def imported(pytestconfig, home, arguments):
    """Runs a command on a home that has the memory about otters. Returns its modules."""
    command = [sys.executable, "-c", COMMAND, *arguments.split(), "--home", home]
    output = subprocess.check_output(command, cwd=pytestconfig.rootpath, text=True)
    if arguments.startswith("remember"):
        with hive.connect(home) as client:
            assert "beavers" in str(client.recall("beavers"))
    else:
        assert "otters hold hands" in output
    return json.loads(output.splitlines()[-1])


def assert_only_pinned(modules, arguments):
    assert not below(f"{SERVERS} {UNUSED}", modules)
    libraries = LIBRARIES if arguments.startswith("remember") else LIBRARIES + SEARCH_LIBRARIES
    packages = {name.rpartition(".")[0] for name in modules}
    assert children("", packages) - {"", *sys.stdlib_module_names} <= set(libraries.split())


@pytest.mark.parametrize(
    "arguments",
    [
        "recall otters",
        "recall otters --namespace home",
        "list",
        "remember beavers",
        "remember beavers --namespace commons --key dam",
    ],
)
def test_a_command_without_a_node_imports_only_the_pinned_libraries(
    tmp_path, pytestconfig, arguments
):
    home = tmp_path / "home"
    hive.initialise(home)
    with hive.connect(home) as client:
        client.remember("otters hold hands")
    assert_only_pinned(imported(pytestconfig, home, arguments), arguments)


@pytest.mark.integration
def test_background_tasks_of_a_slow_command_import_no_more(tmp_path):
    hive.initialise(tmp_path / "home")
    output = subprocess.check_output([sys.executable, "-c", SLOW, tmp_path / "home"], text=True)
    assert not below(SERVERS, output.split())


def joined_home(folder):
    """The stopped home of a node that has replicated a partner's memory about otters."""
    realm = found(folder, orgs=("acme", "bell"))
    homes = [realm.member("acme"), realm.member("bell")]

    async def main():
        async with federation(*homes) as (acme, bell):
            written = await acme.call("remember", text="otters hold hands", namespace="commons")
            await until(lambda: bell.node.store.has(bytes.fromhex(written["id"])), "the memory")

    run(main)
    return homes[1].path


@pytest.mark.integration
def test_a_member_of_a_federation_imports_no_more(tmp_path, pytestconfig):
    home = joined_home(tmp_path)
    for arguments in ("recall otters", "list", "remember beavers --namespace bell"):
        assert_only_pinned(imported(pytestconfig, home, arguments), arguments)


@pytest.mark.integration
def test_a_write_that_goes_to_the_outbox_imports_no_more(tmp_path, pytestconfig, monkeypatch):
    home = joined_home(tmp_path)
    monkeypatch.setenv("HIVE_OUTBOX", "true")
    arguments = "remember beavers --namespace commons"
    assert_only_pinned(imported(pytestconfig, home, arguments), arguments)
    with hive.connect(home) as client:
        assert "beavers" in str(client.call("outbox_list"))
