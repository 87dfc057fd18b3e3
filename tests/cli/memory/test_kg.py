"""`hive kg`, `hive lineage` and lineage bundles on a laptop; each command reopens the node."""

import json
import shlex
import shutil
from dataclasses import replace
from xml.etree import ElementTree

import pytest

from hive.memory.proofs.bundle import parse_bundle_untrusted, write_bundle
from hive.memory.proofs.lineage import write_lineage
from hive.node import config


@pytest.fixture
def ask(laptop, folder):
    return lambda line: laptop.ask(*shlex.split(line))


def objects(answer):
    return [link["object"] for link in answer["links"]]


def test_queries_filter_by_valid_time_and_as_of_time(ask, laptop):
    ask("kg link Ada at Mill --valid-from 1955 --valid-until 1970")
    again = ask("kg link Ada at Mill --valid-from 2020 --observed-by registry")
    ask("kg link Ada at Port --valid-from 2022")
    assert objects(ask("kg contradictions")["contradictions"][0]) == ["Mill", "Port"]
    assert not ask("kg contradictions --between-orgs")["contradictions"]
    before = ask("kg query Ada --valid-at 2023")
    assert before["links"][0]["observed_by"] == "registry"
    assert laptop.type("kg", "invalidate", again["id"], "--valid-until", "2019").exit_code == 2
    ask(f"kg invalidate {again['id'][:8]} --valid-until 2022")
    for time, expected in (("1955", ["Mill"]), ("1970", []), ("2021", ["Mill"]), ("now", ["Port"])):
        assert objects(ask(f"kg query Ada --valid-at {time}")) == expected
    then = ask(f"kg query Ada --valid-at 2023 --as-of {before['links'][1]['known_at']}")
    assert (then["links"], then["digest"]) == (before["links"], before["digest"])
    assert not ask("kg contradictions")["contradictions"]
    assert "2022-01-01 (invalidated)" in laptop.type("kg", "timeline", "Ada").stdout


def test_aliases_merges_and_splits(ask, laptop):
    ask("kg link Ada at ACME")
    ask("kg link 'Acme Ltd' in Leeds")
    assert ask("kg entity Acme --alias 'Acme Ltd'") == ask("kg entity Acme --alias 'Acme Ltd'")
    ask("kg merge ACME Acme")
    assert objects(ask("kg paths Ada Leeds")["paths"][0]) == ["ACME", "Leeds"]
    (entity,) = ask("kg resolve ACME")["entities"]
    assert (entity["name"], entity["aliases"]) == ("Acme", ["ACME", "Acme Ltd"])
    for line in ("merge Acme ACME", "entity ACME --alias Acme", "entity X --alias ACME", "split X"):
        assert laptop.type("kg", *line.split()).exit_code == 2
    ask("kg split ACME")
    assert not ask("kg paths Ada Leeds")["paths"]


def test_import_checks_first_can_be_repeated_and_reads_an_export(ask, laptop, folder):
    good = "subject,relation,object,valid_from,valid_until\n"
    good += "".join(f"hub,r,n{number},1960,\n" for number in range(1_100))
    refused = laptop.type("kg", "import", "--all-or-nothing", "-", stdin=good + "a,r,b,2021,2020")
    assert (refused.exit_code, "line 1102" in refused.stderr) == (2, True)
    (folder / "links.csv").write_text(good + "a,r,b,2021,2020")
    done = ask("kg import links.csv")
    assert (done["written"], done["invalid"]) == (1_100, 1)
    ask("kg export -o all.jsonl")
    assert ask("kg import all.jsonl")["skipped"] == 1_100
    first, whole = ask("kg query hub"), ask("kg query hub --count 5000")
    rest = ask(f"kg query hub --count 1000 --cursor {first['cursor']}")
    assert (first["truncated"], whole["truncated"]) == (True, False)
    assert (first["links"] + rest["links"], rest["digest"]) == (whole["links"], whole["digest"])
    root = ElementTree.fromstring(laptop.type("kg", "export", "n7", "--depth", "2").stdout)
    assert [len(root.findall(f".//{{*}}{tag}")) for tag in ("node", "edge")] == [1_101, 1_100]


def test_the_index_forgets_and_recovers(ask, laptop, folder):
    file = laptop.home / "graph" / "graph.sqlite3"
    secret = ask("kg link Ada has rare-illness")
    ask("kg link Ada at Mill")
    then = ask("kg query Ada")["links"][1]["known_at"]
    outdated = file.read_bytes()
    assert b"rare-illness" in outdated
    ask(f"forget {secret['id']}")
    assert b"rare-illness" not in file.read_bytes()
    for content in (outdated, b"garbage" * 999, outdated[:9_000]):
        file.write_bytes(content)
        assert objects(ask(f"kg query Ada --as-of {then}")) == ["Mill"]
    ask("init --upgraded --home other")
    shutil.copytree(file.parent, folder / "other" / "graph")
    assert not ask("kg query Ada --home other")["links"]


def test_lineage_verifies_offline_and_names_the_first_broken_item(ask, laptop, folder):
    source = ask("remember 'pressure reading'")["id"]
    fact = ask(f"kg link {source[:12]} about pump --parent {source}")["id"]
    decision = ask(f"remember 'replace the pump' --parent {fact}")["id"]
    assert objects(ask(f"kg query {source}")) == ["pump"]
    assert [each["id"] for each in ask(f"lineage {source}")["descendants"]] == [fact, decision]
    assert ask(f"lineage {decision} --depth 1")["truncated"]
    assert "pressure reading" in laptop.type("lineage", decision).stdout
    ask(f"export --lineage {decision} -o why.bundle")
    assert ask("verify why.bundle")["lineage"] == {"id": decision, "count": 3, "first_broken": None}
    assert ask("import why.bundle")["absent"] == 0

    content = (folder / "why.bundle").read_bytes()
    bundle = parse_bundle_untrusted(content)
    records = [record.to_bytes() for record in bundle.records]
    first, second, third = bundle.deltas

    def rebuilt(*deltas, root=third.id):
        return write_lineage(root, write_bundle(records, deltas))

    for tampered, id, reason in (
        (content.replace(b"pressure", b"pleasure"), source, "body_mismatch"),
        (rebuilt(first, third), fact, "not_in_bundle"),
        (rebuilt(replace(first, body=b""), second, third), source, "no_body"),
        (rebuilt(*bundle.deltas, root=second.id), decision, "not_in_lineage"),
    ):
        done = laptop.type("verify", "-", "--json", stdin=tampered)
        report = json.loads(done.stdout)
        assert (done.exit_code, report["is_valid"]) == (1, False)
        assert report["lineage"]["first_broken"]["reason"] == reason
        assert f"delta {id}" in done.stderr

    ask(f"forget {source}")
    ask(f"export --lineage {decision} -o later.bundle")
    assert ask("verify later.bundle")["totals"]["forgotten"] == 1
    assert b"pressure" not in (folder / "later.bundle").read_bytes()


def test_the_benchmark_runs(laptop):
    line = "bench graph --set link_count=200 --set query_count=2 --json"
    report = json.loads(laptop.type(*line.split()).stdout)
    assert [each["depth"] for each in report["latencies"]] == [3, 5]


def test_an_import_over_its_quota_writes_no_batch(ask, laptop, folder, monkeypatch):
    def imported(count):
        rows = (f"hub,r,{number} {'x' * 200}\n" for number in (*range(count), *range(300)))
        (folder / "links.csv").write_text("subject,relation,object\n" + "".join(rows))
        return laptop.type("kg", "import", "links.csv")

    monkeypatch.setattr("hive.importers.links.BATCH_COUNT", 500)
    config.amend(laptop.home / "config.toml", quota_namespace_mib_max=1)
    assert "over_quota" in imported(1_800).stderr
    assert not ask("kg query hub")["links"]
    for _ in range(2):  # neither repeated rows nor stored links count
        assert imported(1_200).exit_code == 0
