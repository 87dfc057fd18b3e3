"""`hive kg import` restores what `hive kg export` wrote."""

import json
import shlex

import pytest

pytestmark = pytest.mark.integration
FIELDS = (
    "subject",
    "relation",
    "object",
    "object_entity",
    "valid_from",
    "valid_until",
    "observed_by",
)


@pytest.fixture
def ask(laptop, folder):
    return lambda line: laptop.ask(*shlex.split(line))


def test_an_export_comes_back_whole_and_a_repeated_import_writes_nothing(ask, laptop):
    def timeline(namespace):
        links = ask(f"kg timeline Ada -n {namespace}")["links"]
        return [(*map(link.get, FIELDS), bool(link["invalidated_by"])) for link in links]

    ask("kg entity Mill --alias 'Mill & <Co>' -n home/old")
    ask("kg link Ada at 'Mill & <Co>' --valid-from 1955 --observed-by registry -n home/old")
    for start in (2020, 2022):  # the second was never true
        id = ask(f"kg link Ada at Port --valid-from {start} -n home/old")["id"]
        ask(f"kg invalidate {id} --valid-until 2022")
    for format in ("graphml", "jsonl"):
        ask(f"kg export -n home/old --include-invalidated -o all.{format}")
        assert ask(f"kg import all.{format} -n home/{format}")["written"] == 3
        assert timeline(f"home/{format}") == timeline("home/old")
    before = ask("status")["replica_digest"]
    assert ask("kg import all.graphml -n home/jsonl")["skipped"] == 3
    assert ask("status")["replica_digest"] == before
    assert "hive kg import" in laptop.type("import", "all.graphml").stderr


def test_one_organisations_alias_does_not_rename_the_links_of_another(ask, laptop):
    links = [
        {"subject": "Ada", "subject_entity": entity, "relation": "at", "object": place}
        for entity, place in (("Ada", "Mill"), ("Abe", "Port"))
    ]
    assert "disagree" in laptop.type("kg", "import", "-", stdin=json.dumps(links)).stderr
    assert not ask("kg query Abe")["links"]
