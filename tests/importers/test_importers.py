"""`hive import` and `hive export` against a real store: edits, moves, forgets and round trips."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from hive.importers.formats.numbers import NumberColumn
from tests.support.importers.spaces import Space, run, write

CASES = Path(__file__).parents[3] / "shared" / "cases" / "input"
needs_cases = pytest.mark.skipif(not CASES.is_dir(), reason="../shared/cases/input is absent")


def test_notes_that_share_a_line_each_keep_it_until_it_is_forgotten(space):
    space.is_named = False  # it is about sources that only their paths identify
    for name in ("ada", "bo"):
        space.load(f"{name}.md", "Keeps bees.")
    space.client.forget([space.id("Keeps bees.")])
    assert space.load(".")["forgotten"] == 1
    assert [each["source"] for each in space.memories()] == ["bo.md:1"]


def test_edits_supersede_and_can_be_reverted(space):
    first = "Gate code is 11.\n\nDogs bark.\n\nSoup at noon."
    space.load("a.md", first)
    done = space.load("a.md", "New top.\n\nDogs bark.\nLoudly.\n\n\nGate code is 22.")
    assert (done["imported"], done["updated"], done["removed"]) == (3, 2, 1)
    history = space.client.history(space.id("Gate code is 22."))["memories"]
    assert [each["text"] for each in history] == ["Gate code is 22.", "Gate code is 11."]
    assert space.recall("soup") == []
    space.load("a.md", first)
    assert space.texts() == sorted(first.split("\n\n"))
    assert space.load("a.md")["imported"] == 0


@pytest.mark.parametrize("filters", [{}, {"contains": "soup"}, {"tags": ["food"]}])
def test_a_deleted_paragraph_is_hidden_but_can_be_forgotten(space, filters):
    kept, client = "---\ntags: [food]\n---\nGate at nine.", space.client
    space.load("a.md", f"{kept}\n\nSoup at noon.")
    id = space.id("Soup at noon.")
    space.load("a.md", kept)
    assert space.texts() == [hit["text"] for hit in space.recall("gate")] == ["Gate at nine."]
    assert client.search("removed", prefix=space.name)["hits"] == []
    assert client.taxonomy(prefix=space.name)["total"] == 1
    history = client.history(id)["memories"]
    assert [each["text"] for each in history] == ["[removed]", "Soup at noon."]
    client.forget_matching(prefix=space.name, **filters)
    assert {client.call("show", id=each["id"])["state"] for each in history} == {"forgotten"}


def test_forget_by_filter_ignores_text_that_an_edit_replaced(space):
    space.load("a.md", "Gate code is 11.")
    space.load("a.md", "Gate code is 22.")
    assert space.client.forget_matching(prefix=space.name, contains="11")["targets"] == []


def test_another_file_of_the_same_name_ends_nothing(space):
    space.load("x/a.md", "Shared.\n\nCode 11.")
    space.load("y/a.md", "Shared.\n\nCode 22.")
    space.load("y/a.md", "Code 22.")
    assert space.texts() == ["Code 11.", "Code 22.", "Shared."]


def test_a_moved_or_renamed_file_is_not_duplicated(space):
    space.is_named = False  # it is about sources that only their paths identify
    space.load("x/a.md", "One.\n\nThe code is 11.")
    assert space.load(".")["imported"] == 0
    Path("x").rename("y")
    assert space.load("y")["imported"] == 0
    Path("y/a.md").rename("y/b.md")
    assert space.load("y")["imported"] == 0
    space.load("y/b.md", "One.\n\nThe code is 22.")
    assert space.texts() == ["One.", "The code is 22."]


def test_updates_and_forgets_made_in_hive_survive(space):
    space.load("a.md", "Typo.\n\nSecret.")
    space.client.update(space.id("Typo."), text="Fixed.")
    space.client.forget([space.id("Secret.")])
    space.load("a.md")
    space.load("copy.md", "Secret.")
    assert space.texts() == ["Fixed."]
    space.load("a.md", "---\ntags: new\n---\nSecret.")
    assert space.texts() == []  # the corrected paragraph has left its file


@pytest.mark.parametrize(
    ("name", "first", "second", "options", "expected"),
    [
        ("a.json", ["a", "b"], ["c", "d"], [], "a b c d"),
        ("a.json", ["a", "b"], ["a", "c"], [], "a b c"),
        ("a.json", ["a", "b"], ["a", "c"], ["--sync"], "a c"),
        ("a.log", "a", "b", [], "a b"),
        ("a.log", "a", "a\nb", [], "a\nb"),
        ("a.txt", "a", "b", ["--keep-old"], "a b"),
    ],
)
def test_reusing_a_file_name(space, name, first, second, options, expected):
    space.load(name, first)
    space.load(name, second, *options)
    assert " ".join(space.texts()) == expected


def test_an_agent_that_may_not_supersede_adds_and_is_told(space):
    adder = f"adder-{Path(space.name).name}"  # spaces share a home
    run(space.home, "agent", "issue", adder, "--allow", "home=remember")
    space.load("a.txt", "a", "-a", adder)
    (reason,) = space.load("a.txt", "b", "-a", adder)["left_out"]
    assert (space.texts(), "a.txt" in reason) == (["a", "b"], True)


def test_a_folder_skips_unrelated_json(space):
    write("settings.json", {"theme": "dark"})
    write("a.json", ["a"])
    assert (space.load(".")["other_files"], space.texts()) == (1, ["a"])


def test_mcp_memory_graph(space):
    entity = {"name": "Ada", "entityType": "person", "observations": ["Keeps bees"]}
    relation = {"from": "Ada", "to": "Mill", "relationType": "owns"}
    assert space.load("a.json", {"entities": [entity], "relations": [relation]})["entities"] == 1
    (link,) = space.links()
    assert (link["subject"], link["relation"], link["object"]) == ("Ada", "owns", "Mill")
    space.client.forget([link["id"]])
    space.load("a.json")
    assert (space.texts(), space.links()) == (["Ada\n\nKeeps bees"], [])


def test_ai_memory_links_and_later_exports(space):
    more = {"title": "T", "tier": "long", "memory_kind": "fact", "created_at": "2024-05-01"}
    memories = [{"id": id, "content": id.upper(), **more} for id in "ab"]
    links = [{"source_id": "a", "target_id": id, "relation": "related_to"} for id in "bz"]
    done = space.load("may.json", {"memories": memories, "links": links})
    assert done["left_out"] == {"link to a missing or forgotten memory": 1}
    assert done["withheld"] == ["may.json:1#link2"]
    (link,), first = space.links(), space.memories()[0]
    assert (link["subject"], link["object"]) == (space.id("A"), space.id("B"))
    assert (first["kind"], first["created_at_ms"]) == ("fact", 1_714_521_600_000)
    assert first["metadata"]["ai_memory"] == {"tier": "long"}
    memories[0]["content"] = "C"
    space.load("june.json", {"memories": memories, "links": []})
    space.load("may.json")
    assert space.texts() == ["B", "C"]


def test_a_jsonl_export_imports_again(space):
    full = {"text": " é\u2028\n", "source": "s", "tags": ["a,b"], "title": "T", "kind": "k"}
    full |= {"priority": 3, "confidence": 0.0, "metadata": {"a": [1]}, "created_at_ms": "1970-02"}
    full |= {"valid_from_ms": "1970-01-01T00:00:00.005Z", "valid_until_ms": 1_714_521_600_001}
    space.client.remember_many([full, {"text": "plain"}], namespace=space.name)
    run(space.home, "export", "-n", space.name, "-o", "all.jsonl")
    assert space.load("all.jsonl")["imported"] == 0
    other = Space(space.home, space.client)
    other.load("all.jsonl")
    for ours, theirs in zip(space.memories(), other.memories(), strict=True):
        assert [ours[key] for key in full] == [theirs[key] for key in full]


def test_concurrent_commands_wait_for_the_store(tmp_path):
    run(home := tmp_path / "home", "init")
    command = [sys.executable, "-m", "hive.cli", "remember", "--home", home]
    processes = [subprocess.Popen([*command, f"Fact {number}"]) for number in range(3)]
    assert [each.wait() for each in processes] == [0] * 3
    assert len(run(home, "log")["entries"]) == 3


def test_config_may_start_with_a_byte_order_mark(tmp_path):
    run(home := tmp_path / "home", "init")
    (home / "config.toml").write_text((home / "config.toml").read_text(), "utf-8-sig")
    assert run(home, "log")["entries"] == []


@pytest.mark.slow
def test_files_imported_by_the_release_are_repaired_not_duplicated(release, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write("n/a.md", "Shared.\n\n# F#\n\nPipes.\n\nSecret.\n")
    write("n/b.txt", "Shared.\n\nOwn.")
    write("n/c.jsonl", {"text": "Dated.", "source": "x", "created_at": "2024-05-01"})
    write("n/d.json", [{"text": "Raw."}])
    for line in ("init", "import n", "import n/d.json"):
        release.hive(f"{line} --home h", cwd=tmp_path)
    (secret,) = (each for each in run("h", "log")["entries"] if "Secret" in each["text"])
    run("h", "forget", secret["id"])
    assert [run("h", "import", "n")["imported"] for _ in range(2)] == [4, 0]
    found = sorted(each["text"] for each in run("h", "list")["memories"])
    assert found == ["Dated.", "F#\n\nPipes.", "Own.", "Raw.", "Shared.", "Shared."]


@needs_cases
@pytest.mark.parametrize(
    ("name", "count", "text"),
    [
        ("people", 4, "walnuts"),
        ("chat-export.json", 2, "crème"),
        ("graph.json", 3, "Tarrow\n\nKeeps"),
        ("graph.jsonl", 3, "Tarrow\n\nKeeps"),
        ("array.json", 2, "cellar"),
        ("dated.jsonl", 2, "choir"),
        ("front-matter.md", 1, "shelf"),
        ("headings.md", 3, "C#\n\nStructs"),
        ("fence-in-list.md", 3, "Parking\n\nThe gate"),
        ("utf-16.txt", 2, " "),
    ],
)
def test_sample_files(space, name, count, text):
    assert space.load(CASES / name)["imported"] == count
    assert any(text in each for each in space.texts())


@needs_cases
def test_an_edited_sample_is_recalled_without_its_old_text(space):
    for version in ("before", "after"):
        space.load(shutil.copyfile(CASES / "edited" / version / "ferry.md", "ferry.md"))
    hits = space.recall("when does the last ferry leave")
    assert "19:15" in hits[0]["text"]
    assert "21:40" not in str(hits)


@needs_cases
@pytest.mark.parametrize(
    ("name", "queries", "rank"),
    [
        ("tickets.txt", ["YARD-4721"], 1),
        ("versions.txt", ["2.4.1", "2024-08-03"], 1),
        ("languages.txt", ["C++", "C#"], 1),
        ("digests.txt", [], 1),
        ("accents.txt", ["cle", "ete"], 1),
        ("no-spaces.txt", ["Redis", "アニメーション"], 1),
        ("people", ["Ilka Brandvold"], 3),
        ("tagged.jsonl", ["insurance"], 3),
    ],
)
def test_imported_samples_are_recalled(space, name, queries, rank):
    space.load(CASES / "others.txt")
    space.load(CASES / name)
    for query in queries or re.findall("[0-9a-f]{40}", (CASES / name).read_text()):
        top = [(hit["text"], hit["source"], hit["tags"]) for hit in space.recall(query)[:rank]]
        whole_word = rf"(?a)(?<!\w){re.escape(query)}(?!\w)"
        assert re.search(whole_word, str(top).replace("é", "e")), query
    assert space.recall("xqvrt plonz") == []


def test_recall_finds_thai_words_and_synonyms(space):
    notes = ["กุญแจโกดังอยู่ที่ยาม", "โรงอาหารปิดวันศุกร์", "The car needs new tyres."]
    space.load("a.json", notes)
    assert [space.recall(query)[0]["text"] for query in ("โกดัง", "อาหาร", "automobile")] == notes


def test_exporting_a_misspelt_namespace_is_an_error(space):
    words = ["export", "-n", "home/typo", "-o", "out.jsonl", "--home", str(space.home)]
    done = CliRunner().invoke(main, words)
    assert done.exit_code != 0
    assert "nothing to export" in done.stderr
    assert not Path("out.jsonl").exists()


def test_an_export_keeps_memories_unindexed_and_verbatim(space):
    origin, texts = f"{space.name}-origin", ["", " cafe\u0301 checkpoint\n"]
    for text in texts:
        space.client.remember(text, indexed=False, verbatim=True, namespace=origin)
    run(space.home, "export", "-n", origin, "-o", "flags.jsonl")
    assert [space.load("flags.jsonl")["imported"] for _ in range(2)] == [2, 0]
    assert space.texts() == texts
    assert space.client.search("checkpoint", prefix=space.name)["hits"] == []


@pytest.mark.parametrize(
    ("cells", "values"),
    [
        (["1250.5", "-7", "open", "1.5e-3", ".5"], [1250.5, -7, "open", 0.0015, 0.5]),
        (["1,250", "7.5"], [1250, 7.5]),
        (["1.250", "7,5"], [1250, 7.5]),
        (["1,250", "7", "$5", "(5)"], [None, 7, None, None]),
        (["\u22121\u00a0250,5", "\uff17"], [-1250.5, 7]),
        (["1.250", "1.5", "2,5"], [None, 1.5, 2.5]),
        *(([code, "12"], [code, "12"]) for code in ("01067", "+4930", "1" * 16, "192.168.100.200")),
        (["nan", "1e+999", "12e4", "-"], ["nan", "1e+999", "12e4", "-"]),
    ],
)
def test_the_whole_column_decides_how_a_number_is_read(cells, values):
    column = NumberColumn()
    for cell in cells:
        column.observe(cell)
    assert list(map(column.value, cells)) == values


@pytest.mark.parametrize("header", ["text,amount", "order,amount"])
def test_numbers_of_a_table_are_filtered_and_replace_earlier_text(space, monkeypatch, header):
    rows = "large,1250.50\nsmall,7\n"
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(NumberColumn, "value", lambda self, cell: cell)
        space.load("orders.csv", f"{header}\n{rows}")
    assert space.load("orders.csv", f"{header}\nnew,20\n{rows}")["updated"] == 2
    assert len(space.memories()) == 3
    (found,) = space.client.memories(prefix=space.name, where={"amount": {"$gt": 100}})
    assert found["metadata"]["amount"] == pytest.approx(1250.5)


def test_other_columns_decide_an_ambiguous_number_or_it_is_reported(space):
    assert space.load("a.csv", "text;count;price\nbolts;12.000;7,5\n")["left_out"] == {}
    assert "unclear number" in str(space.load("b.csv", "text;count\nnuts;12.000\n")["left_out"])
    assert [each["metadata"]["count"] for each in space.memories()] == [12_000, "12.000"]


def test_a_forgotten_paragraph_of_a_renamed_file_is_imported_again_only_once(space):
    space.load("a.md", "Keeps bees.\n\nLikes tea.")
    Path("a.md").rename("b.md")
    space.load("b.md")
    space.client.forget([space.id("Likes tea.")])
    assert [space.load("b.md", None, "--again")["imported"] for _ in range(2)] == [1, 0]
    space.load("b.md", "Keeps bees.")
    assert space.texts() == ["Keeps bees."]


def test_a_paragraph_whose_tags_changed_is_still_tracked(space):
    space.load("a.md", "Keeps bees.\n\nLikes tea.")
    assert space.load("a.md", "---\ntags: [ada]\n---\nKeeps bees.\n\nLikes tea.")["updated"] == 2
    done = space.load("a.md", "---\ntags: [ada]\n---\nKeeps bees.")
    assert (done["forgotten"], space.texts()) == (0, ["Keeps bees."])
