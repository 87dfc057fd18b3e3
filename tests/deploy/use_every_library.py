"""Uses each base dependency through hive, in the current folder. It fails if one does not work."""

import json
import os
import shlex
from pathlib import Path

import anyio
from click.testing import CliRunner
from httpx2 import AsyncClient as HttpClient
from mcp import Client
from mcp.client.streamable_http import streamable_http_client

from cli.main import main
from hive import AsyncClient

RULES = """
namespace = "home/ruled"
rules = '@id("none") forbid (principal, action == Hive::Action::"recall", resource);'
tests = [{ action = "recall", expect = "deny" }]
"""


def hive(line):
    result = CliRunner().invoke(main, shlex.split(line), catch_exceptions=False)
    assert result.exit_code == 0, f"hive {line}\n{result.output}"
    return result.stdout


async def use_servers(url, token):
    async with AsyncClient(url, token=token) as client:
        assert (await client.recall("pump"))["hits"]
    async with (
        HttpClient(headers={"Authorization": f"Bearer {token}"}, timeout=120) as http,
        Client(streamable_http_client(f"{url}/mcp", http_client=http)) as host,
    ):
        assert "/v1/recall" in (await http.get(f"{url}/openapi.json")).json()["paths"]
        assert "Pump seven" in str(await host.call_tool("memory_recall", {"context": "pump"}))


os.environ["HIVE_HOME"] = str(Path("home").absolute())
Path("notes.md").write_text("---\ntags: [plant]\n---\n# Pumps\n\nPump seven is new.\n")
Path("rules.toml").write_text(RULES)
hive("init --listen 127.0.0.1:0")
url = json.loads(hive("up --detach --http 127.0.0.1:0 --json"))["http"]
try:
    hive("import notes.md")
    assert "Pump seven" in hive("recall pump --tag plant")
    hive("policy propose rules.toml --approve")
    hive("status")
    token = hive("token create").strip()
    for backend in ("asyncio", "trio"):
        anyio.run(use_servers, url, token, backend=backend)
finally:
    hive("down")
