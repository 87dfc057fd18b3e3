"""Modules that must not be imported at start-up."""

import json
import subprocess
import sys

import pytest

import hive

UNUSED = {
    *("cedarpy", "httpx", "hypercorn", "mcp", "numba", "onnxruntime", "opendp", "pkcs11"),
    *("psycopg", "pydantic", "rich", "starlette", "tokenizers", "wordllama"),
    *("hive.api.admin.monitoring", "hive.importers", "hive.server", "hive.simulations"),
}
COMMAND = """
import json, sys

before = set(sys.modules)
from cli.main import main

main(sys.argv[1:], standalone_mode=False)
print(json.dumps([name for name in sys.modules if name not in before]))
"""
LIBRARIES = """
    _openssl _sodium attr attrs bcrypt cli click cryptography hive idna kademlia lmdb msgpack nacl
    outcome sniffio sortedcontainers trio
"""
SEARCH_LIBRARIES = "hnswlib numpy simsimd tantivy"
PACKAGES = {
    "hive": """
        api cli client compat custody federation graph memory node policy protocol search store
        transport trust wire
    """,
    "hive.node": """
        approvals assembly concurrency coordination credentials erasure facades hosts identity
        inventory issuer memories monitoring network orgs outbox pool presentation relay relocation
        reporting retirement runtime standbys storage trust workloads
    """,
    "hive.protocol": """
        aggregates attestation connections consensus coordination discovery dissemination
        durability erasure gc ingress limits membership persistence policy pool reach
        reconciliation recovery seals state
    """,
}
"""The packages that a local command may import, by their parent."""
NETWORK_MODULES = {
    "hive.node.network": "first_catch_up local_addresses origins peer_cache presets servers",
    "hive.node.pool": "stored",
    "hive.node.retirement": "gate host",
    "hive.protocol.discovery": "config contact events messages records",
    "hive.protocol.dissemination": "config load messages",
    "hive.protocol.membership": "config events messages place",
    "hive.protocol.reconciliation": "config digests events messages slices",
    "hive.transport": "addresses stream_config tls",
    "hive.transport.tls": "proxy",
    "kademlia": "node",
}
"""All that it may import of these packages: settings, record types and what local checks read."""
NETWORK_MACHINES = {
    *("asyncio", "hive.node.listener", "hive.protocol.directory", "hive.protocol.neighbours"),
    *("hive.protocol.consensus.raft", "hive.protocol.consensus.voter"),
    *("hive.protocol.membership_service", "hive.protocol.replication"),
}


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


@pytest.mark.parametrize(
    "arguments", ["recall otters", "recall otters --namespace home", "list", "remember beavers"]
)
def test_a_command_without_a_node_imports_only_the_pinned_packages(
    tmp_path, pytestconfig, arguments
):
    home = tmp_path / "home"
    hive.initialise(home)
    with hive.connect(home) as client:
        client.remember("otters hold hands")
    command = [sys.executable, "-c", COMMAND, *arguments.split(), "--home", home]
    output = subprocess.check_output(command, cwd=pytestconfig.rootpath, text=True)
    modules = json.loads(output.splitlines()[-1])
    libraries = set(LIBRARIES.split())
    if arguments.startswith("remember"):
        with hive.connect(home) as client:
            assert "beavers" in str(client.recall("beavers"))
    else:
        assert "otters hold hands" in output
        libraries.update(SEARCH_LIBRARIES.split())

    assert not (UNUSED | NETWORK_MACHINES).intersection(modules)
    packages = {name.rpartition(".")[0] for name in modules}
    assert children("", packages) - {"", *sys.stdlib_module_names} <= libraries
    for parent, allowed in PACKAGES.items():
        assert children(parent, packages) <= set(allowed.split()), parent
    for parent, allowed in NETWORK_MODULES.items():
        assert children(parent, modules) <= set(allowed.split()), parent
