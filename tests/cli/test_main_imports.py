"""Modules that must not be imported at start-up."""

import json
import subprocess
import sys

import hive

UNUSED = {
    *("cedarpy", "httpx", "hypercorn", "mcp", "numba", "onnxruntime", "opendp", "pkcs11"),
    *("psycopg", "pydantic", "rich", "starlette", "tokenizers", "wordllama"),
    *("hive.api.admin.monitoring", "hive.importers", "hive.server", "hive.simulations"),
}
RECALL = """
import json, sys
from cli.main import main

main(["recall", "otters", "--home", sys.argv[1]], standalone_mode=False)
print(json.dumps(list(sys.modules)))
"""


def test_the_http_server_starts_without_fastapi_and_the_mcp_sdk():
    program = "import sys, hive.server.http.listener; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"fastapi", "mcp", "pydantic"}.intersection(modules)


def test_a_hook_imports_neither_trio_nor_the_node():
    program = "import sys, cli.start.mcp, cli.mcp.hooks, cli.mcp.projects; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"trio", "pydantic_core", "numpy", "hive.protocol"}.intersection(modules)


def test_recall_without_a_node_loads_little(tmp_path, pytestconfig):
    home = tmp_path / "home"
    hive.initialise(home)
    with hive.connect(home) as client:
        client.remember("otters hold hands")
    command = [sys.executable, "-c", RECALL, home]
    output = subprocess.check_output(command, cwd=pytestconfig.rootpath, text=True)
    modules = json.loads(output.splitlines()[-1])
    assert "otters hold hands" in output
    assert not UNUSED.intersection(modules)
