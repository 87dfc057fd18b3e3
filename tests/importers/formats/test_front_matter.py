import pytest

from hive.importers.formats.front_matter import keys_with_synonyms
from tests.support.importers.spaces import write


@pytest.fixture
def is_named():
    return False


def note(matter, body="The export is slow."):
    return f"---\n{matter}\n---\n{body}\n"


def test_null_is_no_value(parsed):
    matter = "title: null\ntags: [a, ~]\nowner: NULL\nin: {by: null}\nword: 'null'"
    paragraph, properties = parsed("a.md", note(matter)).items
    assert (paragraph.title, paragraph.tags, paragraph.metadata) == ("", ("a",), '{"word":"null"}')
    assert properties.text == "a\n\nword: null"
    assert [item.tags for item in parsed("a.md", note("tags: null")).items] == [()]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (note("title: Gate\nsummary: open: at nine"), "invalid YAML in line 3"),
        (note(f"summary: {'word ' * 4_000}"), "over 16,384 characters"),
        (note("valid_from: 2026-05-17\nvalid_until: 2026-05-01"), "valid"),
        ("---\ntitle: Gate\n\nIt closes.", "no closing"),
    ],
    ids=["yaml", "size", "field", "open"],
)
def test_front_matter_that_becomes_text_is_named_with_its_cause(parsed, text, cause):
    (warning,) = parsed("a.md", text).warnings
    assert "a.md" in warning
    assert cause in warning.partition(": ")[2]


@pytest.mark.parametrize(
    ("matters", "keys"),
    [
        (["v: 1.1", "v: 1.10"], {"v"}),
        (["v: [2, 2.0]"], {"v"}),
        (["app: {v: 1.1}", "app:\r\n  v: 1.10 # new"], {"app.v"}),
        (["v: 1.1", "price: 1.10", "v: '1.10'", "v: [1.10"], set()),
    ],
)
def test_keys_that_spell_a_number_in_two_ways(matters, keys):
    assert keys_with_synonyms(map(note, matters)) == keys


@pytest.mark.integration
def test_a_later_note_keeps_a_key_as_text_in_its_whole_source(space):
    def stored():
        return {(x["metadata"]["release"], x["metadata"]["price"]) for x in space.memories()}

    write("notes/old.md", note("release: 1.1\nprice: 2.50"))
    write("notes/plain.md", note("release: 2\nprice: 3", "Nothing is new."))
    space.load("notes")
    assert stored() == {(1.1, 2.5), (2, 3)}
    write("notes/new.md", note("release: 1.10\nprice: 2.50", "The search finds synonyms."))
    assert space.load("notes")["updated"] == 4
    assert stored() == {("1.1", 2.5), ("2", 3), ("1.10", 2.5)}
    assert space.load("notes/new.md")["imported"] == space.load("notes")["imported"] == 0
    space.client.forget_matching(prefix=space.name, where={"release": "1.1"})
    assert "The search finds synonyms." in space.texts()


@pytest.mark.integration
def test_a_note_that_is_imported_alone_is_compared_with_its_folder(space):
    write("notes/old.md", note("release: 1.1"))
    write("notes/new.md", note("release: 1.10\nprice: 2.50", "The search finds synonyms."))
    space.load("notes/new.md")
    assert [x["metadata"] for x in space.memories()] == [{"release": "1.10", "price": 2.5}] * 2
    space.load("notes/old.md")
    space.client.forget_matching(prefix=space.name, where={"release": {"$in": [1.1, "1.1"]}})
    assert "The search finds synonyms." in space.texts()
    assert "The export is slow." not in space.texts()
