"""Every route into one real node leaves a record, and the records can be queried and verified."""

import base64
import json
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from hive.api.audit import operations as audit_operations
from hive.api.registry import operations
from hive.client.client import connect
from hive.errors import ConfigError, HiveError, MalformedFrame, NotFound, ResourceError
from hive.memory.proofs import audit as read_log_file
from hive.memory.proofs.bundle import parse_bundle_untrusted, write_bundle
from hive.node import clocks
from hive.node.config import write
from hive.node.home import Home, initialise
from hive.wire.codec import decode_untrusted, encode
from tests.support.node.server_world import bearer, http_client, serving

SPACE = "home/patients"
POLICY = f'namespace = "{SPACE}"\naudit_reads = true\n'


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("audit") / "home") as found:
        hive = found.operator
        assert hive.policy_propose(source=POLICY, approve=True)["state"] == "active"
        found.id = hive.remember("Ada Quince has otitis", namespace=SPACE, key="ada")["id"]
        found.child = hive.remember("Quince needs drops", namespace=SPACE, parents=[found.id])["id"]
        fact = {"subject": "Quince", "relation": "has", "namespace": SPACE}
        found.link = hive.call("link", object="otitis", **fact)["id"]
        hive.call("link", object="no otitis", **fact)
        found.entity = hive.call("entity_register", name="Quince", aliases=["AQ"], namespace=SPACE)
        hive.remember("The lift is broken", namespace="home/notes")
        found.outsider = found.token_of("clerk")
        yield found


def newest(served):
    return served.operator.call("audit_log", count=1)["reads"]


def recorded(served, action):
    """The result of an action, or its error, and the entries that it added."""
    before = served.operator.call("audit_log", count=10_000)["reads"]
    try:
        result = action()
    except HiveError as error:
        result = error
    after = served.operator.call("audit_log", count=10_000)["reads"]
    return result, after[: len(after) - len(before)]


def reads_of(served):
    """The arguments of each read, and an id that it returns. None names a prefix."""
    id, link = served.id, served.link
    return {
        "authored": ({"namespace": SPACE}, id),
        "bundle": ({"ids": [id]}, id),
        "changes": ({"from_start": True}, id),
        "context": ({"prompt": "who has otitis?"}, id),
        "dashboard_graph": ({"entity": "Quince"}, link),
        "dashboard_match": ({"match": ["Quince has ?illness"]}, link),
        "dashboard_search": ({"text": "otitis"}, id),
        "dependents": ({"id": id}, served.child),
        "entity_get_by_alias": ({"alias": "AQ"}, served.entity["id"]),
        "find_paths": ({"source": "Quince", "target": "otitis"}, link),
        "forget": ({"ids": [id], "dry_run": True}, id),
        "forget_matching": ({"contains": "otitis", "dry_run": True}, id),
        "get": ({"key": "ada", "namespace": SPACE}, id),
        "get_many": ({"keys": ["ada"], "namespace": SPACE}, id),
        "history": ({"id": id}, id),
        "import_history": ({"namespace": SPACE}, None),
        "import_links": ({"namespace": SPACE}, link),
        "import_rows": ({"namespace": SPACE}, None),
        "import_erased": ({"namespace": SPACE}, None),
        "import_states": ({"namespace": SPACE}, None),
        "key_prefixes": ({"namespace": SPACE}, None),
        "kg_contradictions": ({}, link),
        "kg_links": ({}, link),
        "kg_match": ({"match": ["Quince has ?illness"]}, link),
        "kg_query": ({"entity": "Quince"}, link),
        "kg_timeline": ({"entity": "Quince"}, link),
        "lineage": ({"id": served.child}, id),
        "lineage_bundle": ({"id": served.child}, id),
        "list": ({}, id),
        "log": ({}, id),
        "recall": ({"text": "otitis"}, id),
        "remembered": ({"namespace": SPACE}, None),
        "search": ({"text": "otitis"}, id),
        "show": ({"id": id}, id),
        "taxonomy": ({"prefix": SPACE}, None),
    }


def test_every_read_operation_is_recorded_with_its_ids(served):
    reads = reads_of(served)
    declared = {name for name, op in operations().items() if op.is_read}
    assert declared <= set(reads), "add the new operation to `reads_of`"
    for name, (arguments, id) in reads.items():
        result, added = recorded(served, lambda: served.operator.call(name, **arguments))  # noqa: B023
        assert not isinstance(result, HiveError), name
        assert [(x["operation"], x["namespace"], x["outcome"]) for x in added] == [
            (name, SPACE, "read")
        ]
        assert added[0]["operator"]
        assert id is None or id in added[0]["ids"], name


def test_graph_counts_and_leads_are_recorded_although_they_have_no_ids(served):
    for arguments in ({}, {"entity": "otitis", "direction": "out"}):
        result, added = recorded(served, lambda: served.operator.kg_query(**arguments))  # noqa: B023
        assert not result["links"]
        assert [entry["namespace"] for entry in added] == [SPACE]


def test_writes_and_reads_elsewhere_leave_no_record(served):
    hive = served.operator
    for action in (
        lambda: hive.recall("lift", prefix="home/notes"),
        lambda: hive.remember("a new note", namespace=SPACE),
        lambda: hive.call("changes", prefix=SPACE),
        lambda: hive.call("policy_history", namespace=SPACE),
        hive.status,
    ):
        result, added = recorded(served, action)
        assert not isinstance(result, HiveError)
        assert added == []


def test_http_mcp_the_dashboard_and_task_tokens_name_their_caller(served):
    _, (read,) = recorded(served, lambda: served.http.post("/v1/get", json={"id": served.id}))
    assert (read["operator"], read["agent_name"]) == (False, "me")
    assert read["ids"] == [served.id, served.child]  # `get` also quotes what cites the memory

    call = {"name": "memory_recall", "arguments": {"context": "otitis"}}
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call}
    accept = {"Accept": "application/json, text/event-stream"}
    _, (read,) = recorded(served, lambda: served.http.post("/mcp", json=message, headers=accept))
    assert (read["operation"], read["agent_name"]) == ("recall", "me")

    task = served.http.post("/v1/task_token", json={"task": "triage", "prefix": SPACE}).json()
    as_task = {"json": {"id": served.id}, "headers": bearer(task["token"])}
    _, (read,) = recorded(served, lambda: served.http.post("/v1/show", **as_task))
    assert read["task"] == "triage"

    link = served.operator.call("dashboard_open")
    with http_client(link["url"], link["token"]) as browser:
        _, (read,) = recorded(served, lambda: browser.post("/api/show", json={"id": served.id}))
    assert (read["operation"], read["operator"]) == ("show", True)


def test_denials_are_recorded_and_still_look_like_absence(served):
    def call(name, token=served.outsider, **arguments):
        post = lambda: served.http.post(f"/v1/{name}", json=arguments, headers=bearer(token))  # noqa: E731
        response, added = recorded(served, post)
        assert {(x["outcome"], x["operation"]) for x in added} <= {("denied", name)}
        return response.status_code, [(x["agent_name"], x["namespace"], x["ids"]) for x in added]

    assert call("get", id=served.id[:12]) == (404, [("clerk", SPACE, [served.id])])
    assert call("get", id="ab" * 32) == (404, [])
    assert call("recall", text="otitis", prefix=f"{SPACE}/x") == (
        200,
        [("clerk", f"{SPACE}/x", [])],
    )
    assert call("recall", text="otitis") == (200, [])
    assert f"{SPACE}/x" not in served.living.node.store.namespaces()

    token = served.token_of("gone")
    served.operator.call("revoke", name="gone")
    status, added = call("get", token, id=served.id)
    assert (status, added) == (403, [("gone", SPACE, [served.id])])


def test_records_have_no_content_and_no_other_operation_shows_them(served):
    hive = served.operator
    hive.recall("does Quince have otitis", prefix=SPACE)
    (read,) = newest(served)
    exported = base64.b64decode(hive.call("audit_export")["file"])
    assert b"otitis" not in exported
    assert b"Quince" not in exported
    assert "reads" not in {x["kind"] for x in hive.call("log", count=1_000)["entries"]}
    assert "reads" not in {x["kind"] for x in hive.call("changes", from_start=True)["changes"]}
    bundle = base64.b64decode(hive.call("bundle", namespace=SPACE)["bundle"])
    assert b"reads-body" not in bundle
    for name, arguments in (
        ("show", {"id": read["record"]}),
        ("forget", {"ids": [read["record"]]}),
    ):
        with pytest.raises(NotFound):
            hive.call(name, **arguments)
    with connect(served.home, agent="me") as agent, pytest.raises(HiveError, match="operator"):
        agent.call("audit_log")


def test_reads_of_a_memory_cover_its_versions_and_backups_and_outlive_it(served, tmp_path):
    hive = served.operator
    first = hive.remember("Bo has gout", namespace=f"{SPACE}/ward")["id"]
    served.http.post("/v1/get", json={"id": first})
    second = hive.call("update", id=first, text="Bo had gout")["id"]
    hive.call("show", id=second)
    hive.call("show", id=served.id)
    hive.call("backup", path=str(tmp_path / "backup"))
    found = hive.call("audit_reads", id=first)["reads"]
    assert [(x["operation"], x["whole"]) for x in found] == [
        ("backup", True),
        ("show", False),
        ("get", False),
    ]
    hive.forget([second])
    assert found[-1] in hive.call("audit_reads", id=first)["reads"]


def test_the_log_is_filtered_and_paged(served):
    log = lambda **arguments: served.operator.call("audit_log", **arguments)  # noqa: E731
    for token in (served.token, served.outsider) * 3:
        served.http.post("/v1/get", json={"id": served.id}, headers=bearer(token))
    everything, paged, page = log(count=10_000)["reads"], [], {"cursor": ""}
    while (page := log(count=4, cursor=page["cursor"]))["cursor"]:
        paged += page["reads"]
    assert paged + page["reads"] == everything
    assert {x["outcome"] for x in log(reader="home/clerk")["reads"]} == {"denied"}
    assert {x["outcome"] for x in log(outcome="read")["reads"]} == {"read"}
    assert log(org="bell")["reads"] == log(until="2001-01-01")["reads"] == []
    assert everything[0] in log(since=everything[0]["at_ms"])["reads"]
    assert "not being recorded" in log(prefix="home/notes")["warnings"][0]
    assert "check the names" in log(reader="clark")["warnings"][0]
    assert "warnings" not in log(reader="clerk")
    with pytest.raises(ConfigError):
        log(cursor="1:zz:2")


def test_an_access_review_lists_who_passes_the_read_check(served):
    grant = [{"prefix": f"{SPACE}/ward", "actions": ["recall"]}]
    served.operator.agent_issue(name="nurse", capabilities=grant)
    found = served.operator.call("audit_access", namespace=SPACE)
    readers = {each["agent_name"]: each["namespaces"] for each in found["agents"]}
    assert readers == {"me": [SPACE], "nurse": [f"{SPACE}/ward"]}
    assert [(x["org_name"], x["roles"]) for x in found["orgs"]] == [("home", ["owner"])]
    assert (found["audited"], len(found["nodes"])) == (True, 1)


def verify(content):
    return read_log_file.verify_read_log(content, None, clocks.read().wall_us // 1_000, known=())


def altered(content, change):
    """The file with `change` applied to its deltas, and a bundle checksum that fits again."""
    plain = content.removeprefix(read_log_file.MAGIC)
    manifest, signature, old = decode_untrusted(plain, read_log_file._SHAPE, bytes_max=2**27)
    bundle = parse_bundle_untrusted(old)
    new = write_bundle([each.to_bytes() for each in bundle.records], change(list(bundle.deltas)))
    return read_log_file.MAGIC + encode((manifest, signature, new))


def test_verification_finds_gaps_missing_ends_and_changes(served, monkeypatch):
    for _ in range(3):
        served.operator.call("show", id=served.id)
    content = base64.b64decode(served.operator.call("audit_export", prefix=SPACE)["file"])
    report = verify(content)
    assert report["is_valid"]
    assert report["read_count"] == len(served.operator.call("audit_log", count=10_000)["reads"])

    def without(sequence):
        return lambda deltas: [x for x in deltas if x.header.sequence != sequence]

    last = report["record_count"]
    assert last >= 3
    for change, problem in (
        (without(1), "records 1 to 1 missing"),
        (without(2), "records 2 to 2 missing"),
        (lambda deltas: deltas[:-1], "missing"),
        (lambda deltas: [replace(deltas[0], body=b"x"), *deltas[1:]], "body_mismatch"),
        (lambda deltas: [replace(deltas[0], body=b""), *deltas[1:]], "changed after the export"),
    ):
        report = verify(altered(content, change))
        assert not report["is_valid"]
        assert any(problem in each for each in report["problems"])
    forged = verify(content.replace(SPACE.encode(), b"home/patientz", 1))
    assert forged["problems"] == ["the manifest is not signed by a valid node"]
    with pytest.raises(MalformedFrame):
        verify(content[:-9])

    monkeypatch.setattr(audit_operations, "EXPORT_PAGE_COUNT", 2)
    monkeypatch.setattr(audit_operations, "DELTA_COUNT_MAX", max(2, last // 2))
    parts, part = [], {"next": ""}
    while not parts or part["next"]:
        part = served.operator.call("audit_export", place=part["next"])
        parts.append(verify(base64.b64decode(part["file"])))
    assert all(each["is_valid"] for each in parts)
    assert [x["is_last_part"] for x in parts] == [False] * (len(parts) - 1) + [True]
    assert (len(parts) > 1, sum(each["record_count"] for each in parts)) == (True, last)


def test_the_commands_query_export_and_verify(served, tmp_path):
    def hive(*words, code=0):
        home = ["--home", served.home] * (words[0] != "verify")
        result = CliRunner().invoke(main, [*words, *home])
        assert result.exit_code == code, result.output
        return result

    for _ in range(2):
        served.http.post("/v1/get", json={"id": served.id})
    assert served.id[:12] in hive("audit", "reads", served.id[:12]).stdout
    assert json.loads(hive("audit", "log", SPACE, "--reader", "me", "--json").stdout)["reads"]
    assert "owner" in hive("audit", "access", SPACE).stdout
    file = str(tmp_path / "reads.hive")
    hive("audit", "log", SPACE, "-o", file, "--org", "home", code=2)
    hive("audit", "log", SPACE, "-o", file)
    hive("verify", file)
    Path(file).write_bytes(altered(Path(file).read_bytes(), lambda deltas: deltas[1:]))
    assert "gap in log" in hive("verify", file, code=1).stdout


def test_an_embedded_client_records_and_a_full_store_refuses_only_audited_reads(tmp_path):
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")
    write(home.config_file, home.settings(map_mib_max=8))
    with connect(home.path) as hive:
        hive.policy_propose(source=POLICY, approve=True)
        id = hive.remember("Ada has otitis", namespace=SPACE)["id"]
        other = hive.remember("The lift is broken")["id"]
    with connect(home.path) as hive:
        hive.call("show", id=id)
        answered = 1
        for size in (60_000, 2_000):
            with pytest.raises(HiveError):  # noqa: PT012
                while True:
                    hive.call("remember", text="x" * size, indexed=False)
        with pytest.raises(ResourceError, match="cannot be recorded") as raised:  # noqa: PT012
            while True:
                hive.call("show", id=id)
                answered += 1
        assert raised.value.hint
        with pytest.raises(ResourceError):
            hive.call("backup", path=str(tmp_path / "backup"))
        assert not (tmp_path / "backup").exists()
        assert hive.call("show", id=other)["state"] == "live"
    write(home.config_file, home.settings(map_mib_max=64))
    with connect(home.path) as hive:
        assert hive.get(id)["text"] == "Ada has otitis"
        assert len(hive.call("audit_reads", id=id, count=10_000)["reads"]) == answered + 1


def test_an_error_that_quotes_content_is_withheld_if_it_cannot_be_recorded(served, monkeypatch):
    async def fail(*_, **__):
        raise ResourceError("cannot be recorded")

    taken = {"name": "X", "aliases": ["AQ"], "namespace": SPACE}
    with pytest.raises(ConfigError, match="Quince"):
        served.operator.call("entity_register", **taken)
    monkeypatch.setattr("hive.api.audit.recording._record", fail)
    with pytest.raises(ResourceError):
        served.operator.call("entity_register", **taken)
