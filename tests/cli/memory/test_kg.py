"""`hive kg` on a laptop; each command reopens the node."""

import json
import shutil
from xml.etree import ElementTree

from hive.node import config
from tests.cli.memory.helpers import objects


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
    assert "--skip-invalid" in laptop.type("kg", "import", "links.csv").stderr
    done = ask("kg import links.csv --skip-invalid")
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
    ask("init --home other")
    shutil.copytree(file.parent, folder / "other" / "graph")
    assert not ask("kg query Ada --home other")["links"]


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
    assert "has reached its total or per-namespace quota" in imported(1_800).stderr
    assert not ask("kg query hub")["links"]
    for _ in range(2):  # neither repeated rows nor stored links count
        assert imported(1_200).exit_code == 0
