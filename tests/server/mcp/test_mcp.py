"""The MCP server, through the official clients on both transports."""

import json
import os
import shlex
import shutil
import subprocess
import tomllib
from contextlib import asynccontextmanager
from pathlib import Path

import anyio
import httpx2
import pytest
from click.testing import CliRunner
from mcp import Client, MCPError, StdioServerParameters
from mcp.client.streamable_http import streamable_http_client

from cli.main import main as cli
from cli.mcp.hosts import HOSTS
from hive.api.registry import operations
from hive.server.mcp.stdio import LINE_BYTES_MAX
from hive.server.mcp.tools import tools
from tests.support.node.server_world import HIVE, bearer


@asynccontextmanager
async def over_http(served, token=None, query="", mode="auto"):
    async with (
        httpx2.AsyncClient(
            headers=bearer(token or served.token), trust_env=False, timeout=60
        ) as http,
        Client(
            streamable_http_client(f"{served.url}/mcp{query}", http_client=http), mode=mode
        ) as client,
    ):
        yield client


def over_stdio(*arguments, **env):
    return Client(
        StdioServerParameters(command=HIVE[0], args=[*HIVE[1:], "mcp", *arguments], env=env)
    )


async def use(client, tool, /, **arguments):
    result = await client.call_tool(f"memory_{tool}", arguments)
    assert not result.is_error, result.content
    assert json.loads(result.content[0].text) == result.structured_content
    return result.structured_content


async def error_of(client, tool, /, **arguments):
    result = await client.call_tool(f"memory_{tool}", arguments)
    assert result.is_error
    return result.content[0].text


@pytest.mark.parametrize(
    "way", ["http", "legacy", "stdio", pytest.param("url", marks=pytest.mark.slow)]
)
def test_every_core_tool_works_on_every_transport(served, way):
    token, secret = served.token_of(way), served.operator.remember("a secret pump")["id"]
    connect = {
        "http": lambda: over_http(served, token),
        "legacy": lambda: over_http(served, token, mode="legacy"),
        "stdio": lambda: over_stdio("--home", served.home, "--agent", way),
        "url": lambda: over_stdio(HIVE_URL=served.url, HIVE_TOKEN=token),
    }[way]

    async def main():
        async with connect() as client:
            hints = {tool.name: tool.annotations for tool in (await client.list_tools()).tools}
            assert len(hints) == 13
            assert hints["memory_recall"].read_only_hint
            assert hints["memory_forget"].destructive_hint
            assert set((await use(client, "capabilities"))["operations"]) == set(hints)
            id = (await use(client, "store", content="Pump 7 läuft", title="P", confidence=0))["id"]
            (hit,) = (await use(client, "recall", context="pump", namespace="home", limit=5))[
                "hits"
            ]
            assert (hit["author_name"], hit["org_name"], hit["untrusted"]) == (way, "home", False)
            assert hit["confidence"] == 0
            await use(client, "update", id=id, content="Pump 8")
            assert len((await use(client, "search", query="pump 8"))["hits"]) == 1
            assert "NotFound" in await error_of(client, "get", id=secret)
            assert "'dryrun'" in await error_of(client, "forget", pattern="pump", dryrun=True)
            assert (await use(client, "forget", pattern="pump", dry_run=True))["targets"]
            assert (await use(client, "get", id=id))["text"] == "Pump 8"
            assert (await use(client, "get_taxonomy"))["total"] == 1
            await use(client, "link", subject="pump", relation="in", object="hall")
            (link,) = (await use(client, "kg_query", entity="pump"))["links"]
            assert link["untrusted"] is False
            assert (await use(client, "kg_match", match=["pump in ?x"]))["rows"] == [["hall"]]
            await use(client, "delete", id=id)
            assert (await use(client, "list"))["memories"] == []
            with pytest.raises(MCPError, match="profile"):
                await use(client, "pending_list")

    anyio.run(main)


def test_errors_name_the_argument_as_the_client_knows_it(served):
    async def main():
        async with over_http(served) as client:
            for tool, arguments, expected in [
                ("store", {"content": "x", "namespace": "my-project"}, "home/my-project"),
                ("store", {}, "'content' is missing"),
                ("store", {"text": "x"}, "did you mean 'content'"),
                ("store", {"content": "x", "tier": "short"}, "'tier'"),
                ("store", {"content": "x", "agent": "me"}, "'agent'"),
                ("store", {"content": "x", "tags": [1.5]}, "tags[0] is not"),
                ("store", {"content": "x" * 70_000}, "DeltaTooLarge"),
                (
                    "store",
                    {"content": "x", "metadata": {"a": json.loads("[" * 40 + "]" * 40)}},
                    "deep",
                ),
                ("recall", {"context": "x", "limit": 0}, "limit is out of range"),
                ("delete", {"id": ["abcdef", "abcdee"]}, "id is not"),
                ("forget", {}, "no filter"),
                ("list", {"cursor": "foreign"}, "cursor"),
                ("list", {"max_bytes": 10}, "max_bytes is out of range"),
            ]:
                assert expected in await error_of(client, tool, **arguments)

    before = served.rows
    anyio.run(main)
    assert served.rows == before


def test_the_full_profile_has_every_agent_operation(served):
    async def main():
        async with over_http(served, query="?profile=full") as client:
            listed = (await client.list_tools()).tools
            assert len(listed) == sum(
                x.agents and x.is_tool for x in operations().values() if x.name != "project"
            )
            assert await use(client, "pending_list") == {"actions": []}
            id = (await use(client, "store", content="evidence"))["id"]
            for tool in ("history", "lineage", "show"):
                assert id in str(await use(client, tool, id=id))
            await use(client, "link", subject="a", relation="r", object="b")
            assert (await use(client, "find_paths", source="a", target="b"))["paths"]

    anyio.run(main)
    assert served.http.post("/mcp?profile=ful").status_code == 400


def test_foreign_text_is_marked_untrusted_and_metadata_is_unchanged(served):
    metadata, table = {"org_name": "x", "foreign": False, "chain": 1}, tools("full")
    memory = served.operator.get(served.operator.remember("x", metadata=metadata)["id"])
    page = {"memories": [memory, memory | {"foreign": True}]}
    shown = table["memory_list"].result.present(page, "home")
    assert next(iter(shown)) == "warning"
    assert [each["untrusted"] for each in shown["memories"]] == [False, True]
    assert shown["memories"][1]["metadata"] == metadata
    assert "warning" not in table["memory_get"].result.present(memory, "home")
    paths = {"paths": [{"links": [{"org_name": "bell"}]}]}
    assert table["memory_find_paths"].result.present(paths, "home")["paths"][0]["links"][0][
        "untrusted"
    ]


def test_another_organisation_with_the_same_name_is_still_untrusted(served):
    operator, table = served.operator, tools("full")
    own, id = operator.capabilities()["org_id"], operator.link("namesake", "of", "us")["id"]
    (link,) = operator.call("kg_query", entity="namesake")["links"]
    (entry,) = operator.log(count=1)["entries"]
    item = operator.call("lineage", id=id)["item"]
    assert entry["foreign"] is item["foreign"] is False
    for tool, key, items in [
        ("memory_kg_query", "links", [link, link | {"org": "ab" * 32}]),
        ("memory_log", "entries", [entry, entry | {"foreign": True}]),
        ("memory_lineage", "ancestors", [item, item | {"foreign": True}]),
    ]:
        shown = table[tool].result.present({key: items}, own)
        assert [each["untrusted"] for each in shown[key]] == [False, True]


def test_stdio_answers_bad_lines_and_finishes_after_end_of_input(served):
    def line(id, method, **params):
        return json.dumps({"jsonrpc": "2.0", "id": id, "method": method, "params": params}).encode()

    store, about = (
        {"name": "memory_store", "arguments": {"content": "@"}},
        {"name": "", "version": ""},
    )
    lines = [
        line(1, "initialize", protocolVersion="2025-11-25", capabilities={}, clientInfo=about),
        b'{"jsonrpc": "2.0", "method": "notifications/initialized"}',
        *(b"", b"not JSON", b"[" * 100_000, b"x" * (LINE_BYTES_MAX + 10**6)),
        line(2, "tools/call", **store).replace(b"@", b"\xff"),
        line(3, "tools/call", **store).replace(b'"@"', b"[" * 500 + b"]" * 500),
        b"[%b,%b]" % (line(4, "tools/call", **store), line(5, "ping")),
    ]
    before, command = served.rows, [*HIVE, "mcp", "--home", served.home]
    output = subprocess.check_output(command, input=b"\r\n".join(lines), timeout=120)
    replies = list(map(json.loads, output.splitlines()))
    assert sorted(each["id"] for each in replies if "result" in each) == [1, 4, 5]
    assert [each["id"] for each in replies if "error" in each] == [None, None, None, 2, 3]
    assert served.rows == before + 1


def test_stdio_calls_get_the_same_response_without_the_sdk_and_can_be_cancelled(served):
    id = served.operator.remember('A "quoted"\nline: é \U0001f41d')["id"]
    command, pipe = [*HIVE, "mcp", "--home", served.home, "--profile", "full"], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe) as server:

        def send(method, params, **id):
            message = {"jsonrpc": "2.0", **id, "method": method, "params": params}
            server.stdin.write(json.dumps(message).encode() + b"\n")
            server.stdin.flush()

        def ask(method, **params):
            send(method, params, id="é")
            return json.loads(server.stdout.readline())

        about = {"name": "", "version": ""}
        ask("initialize", protocolVersion="2025-11-25", capabilities={}, clientInfo=about)
        send("notifications/initialized", {})
        send("tools/call", {"name": "memory_changes", "arguments": {"wait_s": 60}}, id=7)
        for arguments, is_error in (({"id": id}, False), ({"id": "abcdef"}, True)):
            call = {"name": "memory_get", "arguments": arguments}
            direct = ask("tools/call", **call, _meta={"progressToken": 1})
            assert direct["result"]["isError"] is is_error
            assert direct == ask("tools/call", **call, unknown="only the SDK takes this")
        send("notifications/cancelled", {"requestId": 7})
        assert ask("ping")["result"] == {}
        served.operator.remember("would end the poll")
        server.stdin.close()
        assert server.stdout.read() == b""


@pytest.mark.slow
def test_two_clients_create_one_home_and_restart_its_node(tmp_path):
    home = ["--home", str(tmp_path / "new" / "home")]

    async def first(done):
        async with over_stdio(*home) as client:
            await use(client, "store", content="first")
        done.set()

    async def main():
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(first, done := anyio.Event())
            async with over_stdio(*home) as client:
                await use(client, "store", content="second")
                await done.wait()
                await anyio.run_process([*HIVE, "down", *home])
                assert len((await use(client, "list"))["memories"]) == 2

    try:
        anyio.run(main)
    finally:
        subprocess.run([*HIVE, "down", *home], check=True)


@pytest.mark.slow
@pytest.mark.parametrize("way", ["http", "stdio"])
def test_the_typescript_client_works_on_both_transports(served, way):
    if not (
        shutil.which("node")
        and Path(os.environ.get("NODE_PATH", ""), "@modelcontextprotocol").exists()
    ):
        pytest.skip("needs node, and @modelcontextprotocol/sdk in NODE_PATH")
    target = {
        "http": [f"{served.url}/mcp?profile=full", served.token],
        "stdio": [*HIVE, "mcp", "--home", served.home, "--profile", "full"],
    }[way]
    script = Path(__file__).with_name("mcp_client.cjs")
    assert int(subprocess.check_output(["node", script, way, *target], timeout=120)) == len(
        tools("full")
    )


def test_an_unknown_agent_is_reported(served):
    command = [*HIVE, "mcp", "--home", served.home, "--agent", "nobody"]
    done = subprocess.run(command, input="", capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (1, "")
    assert "no agent 'nobody'" in done.stderr


@pytest.mark.parametrize("host", HOSTS)
def test_config_prints_a_snippet_that_parses(host, tmp_path):
    options = ["--home", str(tmp_path / 'my "hive" 🐝'), "--profile", "full"]
    text = CliRunner().invoke(cli, ["mcp", "config", host, *options]).stdout
    if host == "claude-code":
        arguments = shlex.split(text)
    else:
        (servers,) = (tomllib if host == "codex" else json).loads(text).values()
        entry = servers["hive"]
        program, *arguments = (
            entry["command"] if host == "opencode" else [entry["command"], *entry["args"]]
        )
        assert os.access(program, os.X_OK)
    assert arguments[-5:] == ["mcp", *options]
    assert not list(tmp_path.iterdir())
