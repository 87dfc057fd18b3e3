"""The loosely typed arguments that real MCP hosts send, and the results they get, per profile."""

import json
import os
import re
import subprocess

import pytest
from click.testing import CliRunner

from cli.main import main as cli
from hive.protocol import refusals
from hive.server.mcp import stdio
from hive.server.mcp.hints import for_model
from hive.server.mcp.lean import lean_tools
from hive.server.mcp.tools import PROFILES, RESULT_BYTES, tools
from tests.support.node.server_world import HIVE, bearer

SECONDS = 1_766_000_000


class Host:
    """Calls tools over HTTP without a client library, so that any JSON can be sent."""

    def __init__(self, served, profile, token=None, **query):
        self.served, self.query = served, {"profile": profile, **query}
        self.headers = {"Accept": "application/json", **bearer(token or served.token)}

    def request(self, method, **params):
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        reply = self.served.http.post("/mcp", params=self.query, json=body, headers=self.headers)
        return reply.json()["result"]

    def text(self, tool, /, *, is_error=False, **arguments):
        result = self.request("tools/call", name=f"memory_{tool}", arguments=arguments)
        assert result.get("isError", False) == is_error, result
        return result["content"][0]["text"]

    def use(self, tool, /, **arguments):
        return json.loads(self.text(tool, **arguments))

    def error(self, tool, /, **arguments):
        return self.text(tool, is_error=True, **arguments)


@pytest.fixture(params=PROFILES)
def host(request, served):
    return Host(served, request.param)


def test_loosely_typed_arguments_are_coerced(host):
    place = f"home/sent-{host.query['profile']}"
    sent = {"tags": '["a"]', "metadata": '{"n": "1", "z": null}', "priority": "5", "once": "false"}
    blank = {"title": None, "parents": "", "confidence": "null", "valid_until_ms": None}
    id = host.use("store", content="5", namespace=place, wait_for_previous=True, **sent, **blank)[
        "id"
    ]
    memory = host.served.operator.get(id)
    assert (memory["text"], memory["tags"], memory["priority"]) == ("5", ["a"], 5)
    assert memory["metadata"] == {"n": "1", "z": None}
    for extra in [
        *({"limit": each} for each in (None, "5", 5.0, "5.0", "")),
        *({"since": each} for each in (None, "", "null", "2020", "1000000000000", 1e12)),
        {"tags": None, "author": "", "kinds": "[]", "reach": "", "wait_for_previous": False},
    ]:
        assert len(host.use("recall", context="5", namespace=place, **extra)["hits"]) == 1


def test_the_string_null_is_treated_as_an_absent_key(host):
    place = f"home/null-{host.query['profile']}"
    for text in ("first", "second"):
        id = host.use("store", content=text, namespace=place, key="null")["id"]
    listed = host.use("list", namespace=place, cursor="null", key_prefix="null")["memories"]
    assert [each["text"] for each in listed] == ["second", "first"]
    assert host.use("get", id=id, key="null")["text"] == "second"


def test_a_lean_update_ignores_null_content_and_can_remove_the_end_of_validity(served):
    host = Host(served, "lean")
    id = host.use("store", content=42, key=7, namespace="home/ends", valid_until=2127)["id"]
    assert host.use("get", key=7, namespace="home/ends")["valid_until"] == "2127-01-01"
    host.use("update", id=id, content="null", valid_until="never")
    memory = served.operator.get(id)
    assert (memory["text"], memory["key"], memory["valid_until_ms"]) == ("42", "7", 0)


def test_a_wrong_argument_is_still_an_error(host):
    before = host.served.rows
    for arguments, expected in [
        ({"tgas": ["a"]}, "did you mean 'tags'"),
        ({"tgas": None}, "did you mean 'tags'"),
        ({"priority": 5.5}, "priority is not an integer"),
        ({"priority": "true"}, "priority is not an integer"),
        ({"confidence": "NaN"}, "confidence is not"),
        ({"tags": "[1"}, "tags is not a list"),
        ({"metadata": "[" * 100_000}, "metadata is not"),
        ({"content": None}, "'content' is missing"),
    ]:
        assert expected in host.error("store", **{"content": "x"} | arguments)
    assert host.served.rows == before


def test_nested_items_are_coerced_too(served):
    items = json.dumps([{"text": "nested", "priority": "3", "tags": None}])
    (id,) = Host(served, "full").use("remember_many", items=items)["ids"]
    assert served.operator.get(id)["priority"] == 3


def test_argument_coercion_never_widens_a_forget(served):
    served.operator.remember("kept", namespace="home/kept")
    host, before = Host(served, "core", namespace="kept"), served.rows
    for since in ("", "null", str(SECONDS), float(SECONDS), "2026"):
        assert "since" in host.error("forget", namespace="home/kept", since=since)
    for blank in ({}, {"pattern": " "}, {"tags": "[]", "org": None, "namespace": ""}):
        refusal = host.error("forget", **blank)
        assert "no filter" in refusal or "is empty" in refusal
    assert served.rows == before


def test_reads_and_writes_suggest_the_full_name_for_an_abbreviated_namespace(host):
    host.served.operator.remember("a stoat", namespace="home/b/c")
    hint = "Did you mean the namespace home/b?"
    assert hint in host.error("store", content="x", namespace="b")
    assert "mean the namespace commons?" in host.error("store", content="x", namespace="common")
    for tool, arguments in {
        "recall": {"context": "stoats today"},
        "list": {},
        "kg_query": {"entity": "x"},
    }.items():
        assert hint in host.use(tool, namespace="b", **arguments)["warnings"][0]
    assert "home/b/c?" in host.use("list", namespace="b/c")["warnings"][0]
    for known in ("home/b", "commons", "home/not-used-yet"):
        assert "warnings" not in host.use("list", namespace=known)


def test_the_hint_names_only_readable_namespaces(served):
    served.operator.remember("hidden", namespace="home/board/merger")
    host = Host(served, "core", served.token_of("clerk"))
    assert "board" not in host.text("list", namespace="merger")
    done = CliRunner().invoke(cli, ["list", "--home", served.home, "-n", "merger"])
    assert (done.exit_code, "home/board/merger" in done.stderr) == (0, True)


def test_a_connection_has_a_default_namespace(host):
    name = f"project-{host.query['profile']}"
    project = Host(host.served, host.query["profile"], namespace=name)
    host.use("store", content="a weasel elsewhere")
    assert project.use("store", content="a weasel", namespace=None)["namespace"] == f"home/{name}"
    assert project.use("link", subject="a", relation="r", object="b")["namespace"] == f"home/{name}"
    assert [each["text"] for each in project.use("recall", context="weasel")["hits"]] == [
        "a weasel"
    ]
    assert len(project.use("recall", context="weasel", namespace="home")["hits"]) > 1
    assert host.served.http.post("/mcp?namespace=A").status_code == 400


@pytest.fixture(scope="module")
def long_ids(served):
    filler = "Routine notes of the shift. " * 200
    items = [{"text": f"{filler}Reactor {n} needs a gasket. {filler}"} for n in range(12)]
    items += [{"text": f"Short note {n} " + "語" * 150} for n in range(150)]
    return served.operator.remember_many(items, namespace="home/long")


def test_long_results_are_shortened_and_pages_skip_nothing(host, long_ids):
    text = host.text("recall", context="reactor gasket", namespace="home/long")
    hits = json.loads(text)["hits"]
    assert len(text.encode()) <= RESULT_BYTES
    assert len(hits) == 10
    assert all(each["is_cut"] and "gasket" in each["text"] for each in hits)
    assert "memory_get" in json.loads(text)["note"]
    assert len(host.use("get", id=hits[0]["id"])["text"]) > 11_000
    seen, cursor = [], None
    while cursor != "":
        text = host.text("list", namespace="home/long", limit=1_000, cursor=cursor)
        assert len(text.encode()) <= RESULT_BYTES
        seen += [each["id"][:10] for each in json.loads(text)["memories"]]
        cursor = json.loads(text).get("cursor", "")
    assert seen == [id[:10] for id in reversed(long_ids)]


def test_the_offset_of_a_shortened_ranking_continues_without_a_gap(served):
    """A page shows its ended memories last, so they are the first that would not fit."""
    ended = {"valid_from_ms": 1_000 * SECONDS, "valid_until_ms": 1_001 * SECONDS}
    items = [{"text": f"Winch {number} is on loan", **ended} for number in range(4)]
    items += [{"text": f"Winch {number} stands in the yard"} for number in range(4, 20)]
    served.operator.call("remember_many", items=items, namespace="home/winches")
    host = Host(served, "full")
    asked = {"context": "winch loan", "namespace": "home/winches", "limit": 20, "exact": True}
    pages = [host.use("recall", **asked, max_bytes=3_000)]
    while note := re.search(r"offset=(\d+)", pages[-1].get("note", "")):
        pages.append(host.use("recall", **asked, max_bytes=3_000, offset=int(note[1])))
    assert len(pages[0]["hits"]) == 20 - pages[0]["omitted"] < 20
    texts = [hit["text"] for page in pages for hit in page["hits"]]
    assert sorted(texts) == sorted(item["text"] for item in items)


def test_a_program_can_ask_for_whole_texts_and_a_forget_counts_its_targets(served, long_ids):
    host = Host(served, "core")
    page = host.use("list", namespace="home/long", limit=1_000, max_bytes=2**21)
    assert (len(page["memories"]), "note" in page) == (len(long_ids), False)
    planned = host.use("forget", namespace="home/long", dry_run=True)
    hidden = int(re.search(r"(\d+) of the targets", planned["note"])[1])
    assert len(planned["targets"]) + hidden == len(long_ids)


def test_a_long_memory_can_be_read_in_parts(host):
    whole = "".join(f'語"{n}\x01' for n in range(7_000))
    id, parts, offset = host.served.operator.remember(whole)["id"], [], 0
    while offset is not None:
        text = host.text("get", id=id, offset=offset)
        assert len(text.encode()) <= RESULT_BYTES
        parts.append(json.loads(text)["text"])
        offset = (note := json.loads(text).get("note")) and re.search(r"=(\d+)", note)[1]
    assert "".join(parts) == whole


def test_a_token_budget_returns_excerpts_of_long_memories(host, long_ids):
    found = host.use(
        "search" if host.query["profile"] != "lean" else "recall",
        query="reactor gasket",
        namespace="home/long",
        budget_tokens=2_000,
    )
    assert len(found["hits"]) == 10
    assert sum(len(each["text"].encode()) for each in found["hits"]) <= 8_000
    assert all("gasket" in each["text"] for each in found["hits"])


def test_hints_name_mcp_tools_and_not_shell_commands(host):
    assert host.error("get", id="abcdef").endswith("hint: see memory_list for ids")
    assert "hive" not in host.error("store", content="x" * 70_000)
    assert "hive" not in host.error("store", content="x", namespace="other/x")
    assert "docs/" not in host.error("list", limit="many")
    table = lean_tools() if host.query["profile"] == "lean" else tools(host.query["profile"])
    remedies = [
        each.remedy for each in vars(refusals).values() if isinstance(each, refusals.Reason)
    ]
    for hint in (for_model(each, table, {}) for each in remedies if each):
        assert hint
        assert "`hive " not in hint
        assert not hint.lower().startswith("otherwise")  # it would refer to a removed clause
        assert set(re.findall(r"memory_\w+", hint)) <= set(table)


def test_a_batch_gets_one_response_for_each_request(host):
    def post(*messages):
        body = [{"jsonrpc": "2.0", **each} for each in messages]
        return host.served.http.post("/mcp", params=host.query, json=body, headers=host.headers)

    ping, told = {"id": 1, "method": "ping"}, {"method": "notifications/initialized"}
    replies = post(ping, told, {"id": 2, "method": "tools/list"}, {"id": 3, "method": "x"}).json()
    assert [(x["id"], "result" in x) for x in replies] == [(1, True), (2, True), (3, False)]
    assert [post(*x).status_code for x in ([told], [], [ping] * 17)] == [202, 400, 400]


def test_oauth_discovery_returns_404_by_default(served):
    for path in ("oauth-protected-resource/mcp", "oauth-authorization-server"):
        response = served.http.get(f"/.well-known/{path}", headers={"Authorization": ""})
        assert response.status_code == 404


def line(id, method, **params):
    message = {"jsonrpc": "2.0", "method": method, "params": params} | ({"id": id} if id else {})
    return json.dumps(message) + "\n"


def test_the_handshake_imports_no_node_code_and_a_late_cancellation_loses_no_answer(served):
    # With a URL nothing is started, so every import is one that the handshake or a call needs.
    command = [HIVE[0], "-X", "importtime", *HIVE[1:], "mcp", "--url", served.url, "-n", "late"]
    env, about = os.environ | {"HIVE_TOKEN": served.token}, {"name": "", "version": ""}
    with (
        (log := served.living.node.home.path.parent / "imports").open("w") as stderr,
        subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=stderr,
            text=True,
            env=env,
        ) as server,
    ):
        for id, request in enumerate(
            [
                line(
                    1, "initialize", protocolVersion="2025-11-25", capabilities={}, clientInfo=about
                ),
                line(0, "notifications/initialized") + line(2, "tools/list"),
            ],
            1,
        ):
            print(request, end="", file=server.stdin, flush=True)
            assert json.loads(server.stdout.readline())["id"] == id
        store = line("s", "tools/call", name="memory_store", arguments={"content": "late"})
        output, _ = server.communicate(line(0, "notifications/cancelled", requestId=2) + store, 120)
    assert json.loads(output)["result"]["structuredContent"]["namespace"] == "home/late"
    assert not re.findall(
        r"hive\.(?:protocol|store|node\.node|api\.calls\.call)\S*| mcp\b", log.read_text()
    )


@pytest.mark.parametrize("profile", ["lean", "full"])
def test_the_handshake_equals_the_sdks(served, profile):
    def replies(version, *first):
        about = {"name": "", "version": ""}
        hello = line(1, "initialize", protocolVersion=version, capabilities={}, clientInfo=about)
        rest = line(0, "notifications/initialized"), line(2, "tools/list"), line(3, "ping")
        last = line(4, "tools/call", name="absent")  # the SDK must know of the handshake
        command = [*HIVE, "mcp", "--home", served.home, "--profile", profile]
        given = "".join((*first, hello, *rest, last))
        output = subprocess.check_output(command, input=given, text=True, timeout=120)
        return {x["id"]: x for x in map(json.loads, output.splitlines()) if x["id"] != 9}

    version = stdio.HANDSHAKE_VERSIONS[0 if profile == "lean" else -1]
    own = replies(version)
    assert own == replies(version, line(9, "unknown/method"))
    assert "unknown tool" in own[4]["error"]["message"]


def test_config_uses_the_lean_profile_and_passes_on_the_certificate_authority(monkeypatch):
    monkeypatch.setenv("HIVE_CA_FILE", "ca.pem")
    words = ["mcp", "config", "claude-code", "--url", "https://127.0.0.1:1"]
    text = CliRunner().invoke(cli, words).stdout
    assert text.startswith("claude mcp add --scope user hive ")
    assert f"HIVE_CA_FILE={os.getcwd()}/ca.pem" in text
    assert text.endswith("--profile lean\n")
    assert "--scope local" in CliRunner().invoke(cli, [*words, "-n", "app"]).stdout


def test_the_session_start_hook_prints_the_most_relevant_memories_within_its_budget(
    served, tmp_path, monkeypatch
):
    monkeypatch.setattr("cli.mcp.briefing.ANSWER_S", 120)

    def hook(*words, home=served.home):
        done = CliRunner().invoke(cli, ["mcp", "context", "--home", str(home), *words])
        assert done.exit_code == 0, done.output
        return done.stdout

    items = [
        {"text": "Deploy with\nmake ship", "priority": 9},
        {"text": "The staging database is called heron"},
        *({"text": f"Fixed ticket {n}"} for n in range(40)),
        {"text": "The freeze is on", "priority": 10, "valid_until_ms": SECONDS * 1_000},
    ]
    served.operator.remember_many(items, namespace="home/app")
    text = hook("staging database", "-n", "app", "--budget-tokens", "200")
    assert len(text.encode()) <= 800
    assert [json.loads(each)["text"] for each in text.splitlines()[1:4]] == [
        "The staging database is called heron",
        "Deploy with\nmake ship",
        "Fixed ticket 39",
    ]
    output = json.loads(hook("-n", "app", "--json"))["hookSpecificOutput"]
    assert output["additionalContext"] == hook("-n", "app").rstrip()
    assert hook("-n", "empty") == hook(home=tmp_path / "none") == ""
