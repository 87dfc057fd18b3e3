"""What a command may import.

The rule: without a running node, `recall`, `list` and `remember` import no network, consensus or
server code. With a governance log they also load the code that reads its state. Only a node that is
a quorum of voters by itself runs consensus. `PACKAGES` pins the rest, so that a new import is a
decision.
"""

import json
import subprocess
import sys

import pytest

import hive
from hive.federation.governance_files import CharterFile
from hive.node import clocks
from hive.node.first_node import open_founder
from tests.support.node.node_world import federation, found, run, until

NETWORK = """
    asyncio cryptography httpx kademlia hive.transport
    hive.protocol.connections hive.protocol.directory hive.protocol.discovery
    hive.protocol.dissemination hive.protocol.membership hive.protocol.membership_service
    hive.protocol.neighbours hive.protocol.pool hive.protocol.reach hive.protocol.reconciliation
    hive.protocol.replication
    hive.node.assembly.remote hive.node.listener hive.node.network hive.node.orgs hive.node.pool
    hive.node.relay hive.node.standbys hive.node.workloads hive.node.issuer.client
    hive.node.retirement.service
"""
CONSENSUS = """
    hive.protocol.aggregates.asker hive.protocol.aggregates.holder hive.protocol.consensus
    hive.protocol.coordination.orderer hive.protocol.coordination.replica
    hive.protocol.coordination.service
"""
LOG = (
    f"{CONSENSUS} hive.protocol.aggregates hive.protocol.certified_log hive.protocol.policy.service"
)
"""The governance log and its applications."""
SERVERS = "fastapi hypercorn mcp starlette hive.server"
UNUSED = """
    cedarpy hnswlib numba onnxruntime opendp pkcs11 psycopg pydantic rich tokenizers wordllama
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
UNLEASED = """
import pathlib, sys
import hive
from hive.errors import Refused

with hive.connect(pathlib.Path(sys.argv[1])) as client:
    try:
        client.remember("beavers", namespace="bell/legal")
    except Refused as refused:
        print(refused.reason, *sys.modules)
"""
LIBRARIES = """
    _sodium attr attrs cli click hive idna lmdb msgpack nacl outcome sniffio sortedcontainers trio
"""
SEARCH_LIBRARIES = "numpy simsimd tantivy"
PACKAGES = {
    "hive": """
        api cli client compat custody federation graph memory node policy protocol search store
        trust wire
    """,
    "hive.node": """
        approvals assembly concurrency coordination credentials erasure facades hosts identity
        inventory issuer memories monitoring outbox presentation relocation reporting retirement
        runtime storage trust
    """,
    "hive.protocol": """
        attestation coordination durability erasure gc ingress limits persistence policy recovery
        roster seals settings state
    """,
}
"""The packages that a command imports on a home without a governance log, by their parent."""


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
    assert not below(f"{NETWORK} {LOG} {SERVERS} {UNUSED}", modules)
    libraries = LIBRARIES if arguments.startswith("remember") else LIBRARIES + SEARCH_LIBRARIES
    packages = {name.rpartition(".")[0] for name in modules}
    assert children("", packages) - {"", *sys.stdlib_module_names} <= set(libraries.split())
    for parent, allowed in PACKAGES.items():
        assert children(parent, packages) <= set(allowed.split()), parent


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
def test_a_command_without_a_node_imports_only_the_pinned_packages(
    tmp_path, pytestconfig, arguments
):
    home = tmp_path / "home"
    hive.initialise(home, upgraded="--namespace" not in arguments)
    with hive.connect(home) as client:
        client.remember("otters hold hands")
    assert_only_pinned(imported(pytestconfig, home, arguments), arguments)


@pytest.mark.integration
def test_background_tasks_of_a_slow_command_import_no_more(tmp_path):
    hive.initialise(tmp_path / "home")
    output = subprocess.check_output([sys.executable, "-c", SLOW, tmp_path / "home"], text=True)
    assert not below(f"{NETWORK} {LOG} {SERVERS}", output.split())


def joined_home(folder, *, voters=()):
    """The stopped home of a node that has replicated a partner's memory about otters.

    With voters, it has a governance log with a policy for bell/legal.
    """
    realm = found(folder, orgs=("acme", "bell"))
    homes = [realm.member("acme"), realm.member("bell")]

    async def main():
        async with federation(*homes) as (acme, bell):
            if voters:
                drafted = await acme.call("governance_draft", action="enable", voters=list(voters))
                file = CharterFile.read(drafted["charter"].encode())
                for org in ("acme", "bell"):
                    keyring = open_founder(realm.founder(org), None)
                    file = file.signed_by(keyring, clocks.now_ms()) or file
                await acme.call("governance_apply", charter=file.to_text().decode())
                await until(lambda: len(bell.node.governance.members()) == 2, "the roster")
                await bell.call("policy_propose", source='namespace = "bell/legal"', approve=True)
                await until(
                    lambda: bell.node.access.policies.of("bell/legal").epochs[0], "a policy"
                )
            written = await acme.call("remember", text="otters hold hands", namespace="commons")
            await until(lambda: bell.node.store.has(bytes.fromhex(written["id"])), "the memory")

    run(main)
    return homes[1].path


MEMBER_COMMANDS = ("recall otters", "list", "remember beavers --namespace bell")


@pytest.mark.integration
def test_a_member_of_a_federation_imports_no_more(tmp_path, pytestconfig):
    home = joined_home(tmp_path)
    for arguments in MEMBER_COMMANDS:
        assert_only_pinned(imported(pytestconfig, home, arguments), arguments)


@pytest.mark.integration
@pytest.mark.parametrize("voters", [["acme-1"], ["acme-1", "bell-1"]])
def test_with_governance_a_command_reads_the_log_without_consensus(tmp_path, pytestconfig, voters):
    home = joined_home(tmp_path, voters=voters)
    for arguments in MEMBER_COMMANDS:
        modules = imported(pytestconfig, home, arguments)
        assert "hive.protocol.certified_log.ledger" in modules
        assert not below(f"{NETWORK} {CONSENSUS} {SERVERS} {UNUSED}", modules)


@pytest.mark.integration
def test_a_write_without_a_lease_is_refused_without_consensus(tmp_path):
    home = joined_home(tmp_path, voters=["acme-1"])
    output = subprocess.check_output([sys.executable, "-c", UNLEASED, home], text=True)
    reason, *modules = output.split()
    assert reason == "no_lease"
    assert not below(f"{NETWORK} {CONSENSUS} {SERVERS}", modules)


@pytest.mark.integration
def test_a_write_that_goes_to_the_outbox_imports_no_more(tmp_path, pytestconfig, monkeypatch):
    home = joined_home(tmp_path)
    monkeypatch.setenv("HIVE_OUTBOX", "true")
    arguments = "remember beavers --namespace commons"
    assert_only_pinned(imported(pytestconfig, home, arguments), arguments)
    with hive.connect(home) as client:
        assert "beavers" in str(client.call("outbox_list"))
