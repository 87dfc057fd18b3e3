from __future__ import annotations

from pathlib import Path

import pytest

from hive.errors import ConfigError
from hive.importers.formats import markdown
from tests.cli.memory.helpers import NOTES, texts_of
from tests.importers.formats.helpers import MAY, texts


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        ("Bees\n====\n\nHum.\n\n***\n\n## F#\nPipes.", ["Bees\n\nHum.", "Bees > F#\n\nPipes."]),
        ("- ```\n  a\n\n  ```\n# B\nc", ["- ```\n  a\n\n  ```", "B\n\nc"]),
        ("[a]: /b\n\n> # quoted", ["[a]: /b", "> # quoted"]),
        ("---\nphone: 0123\n---", ["phone: 0123"]),
        ("---\na: b: [\n---\nc", ["a: b: [", "c"]),
        ("---\n\nNote: this\n\n---\nc", ["Note: this", "c"]),
        ("```\nopen\n\n", ["```\nopen"]),
        ("", []),
    ],
)
def test_markdown_keeps_all_text(parsed, content, expected):
    assert texts(parsed("a.md", content)) == expected


def test_nested_front_matter_stays_metadata_unless_it_is_too_deep(parsed):
    matter = "metadata:\n  type: feedback\nauthors:\n  - name: Ann\nloop: " + "[" * 40 + "]" * 40
    document = parsed("a.md", f"---\n{matter}\n---\nKeep replies short.")
    note, properties = (each.as_changes() for each in document.items)
    assert note["metadata"] == {"metadata": {"type": "feedback"}, "authors": [{"name": "Ann"}]}
    assert properties["text"] == "a\n\nmetadata.type: feedback\nauthors: name: Ann"
    assert list(document.left_out) == ["front matter `loop`, which is too large or too deep"]


def test_front_matter_becomes_fields(parsed):
    matter = "title: Hive 3\n# draft\ntags:\n  - no\n  - 2024\ndate: 2024-05-01\nyard: east"
    item, properties = parsed("a.md", f"---\n{matter}\n---\nSwarmed.").items
    assert properties.text == "a\n\nyard: east"
    assert (item.text, item.source, item.tags) == ("Swarmed.", "a.md:10", ("no", "2024"))
    assert (item.title, item.created_at_ms, item.metadata) == ("Hive 3", MAY, '{"yard":"east"}')


def test_markdown_is_split_into_paragraphs_prefixed_with_their_headings(tmp_path: Path) -> None:
    path = tmp_path / "notes.md"
    path.write_text(NOTES, encoding="utf-8")
    assert texts_of(path) == [
        ("notes.md:3", "Pumps\n\nPump seven hums\nsince the flood."),
        ("notes.md:8", "Pumps > Spares\n\nTwo seals lie in store B."),
        ("notes.md:10", "Pumps > Spares\n\n```sh\necho one\n\n# no heading\n```"),
        ("notes.md:18", "Gates\n\nThe gate code changed."),
    ]


def test_inline_code_does_not_open_a_code_fence(tmp_path: Path) -> None:
    path = tmp_path / "notes.md"
    path.write_text("```ls``` lists files.\n\n# Pumps\n\nPump seven hums.\n")
    assert [text for _, text in texts_of(path)] == [
        "```ls``` lists files.",
        "Pumps\n\nPump seven hums.",
    ]


def test_a_heading_without_a_body_becomes_a_memory(tmp_path: Path) -> None:
    path = tmp_path / "notes.md"
    path.write_text("# Calls\n## Bob called\n## Ann called\nAt nine.\n## \n# Buy seals\n")
    assert texts_of(path) == [
        ("notes.md:2", "Calls > Bob called"),
        ("notes.md:4", "Calls > Ann called\n\nAt nine."),
        ("notes.md:6", "Buy seals"),
    ]


def test_a_heading_with_many_spaces_does_not_stall_the_parser(tmp_path: Path) -> None:
    path = tmp_path / "notes.md"
    path.write_text(f"# a{' ' * 20_000}b ## \n\nPumps hum.")
    (_, heading), (_, text) = texts_of(path)
    assert heading.split() == ["a", "b"]
    assert text.split() == ["a", "Pumps", "hum."]


@pytest.mark.parametrize(
    ("matter", "title", "tags", "metadata"),
    [
        ("title: PR #526 moves it", "PR #526 moves it", (), {}),
        ("tags:\n  - #urgent\n  - home", "", ("urgent", "home"), {}),
        ("tags: #a #b", "", ("a", "b"), {}),
        ("tags: [#a, #b]\ntags: c\nTags: d", "", ("a", "b", "c"), {"Tags": "d"}),
        ("plan: buy\nplan: sell", "", (), {"plan": ["buy", "sell"]}),
        ("title: 1984\nrating: 10\ndone: true", "1984", (), {"rating": 10, "done": True}),
        ("zip: 01067\nroom: '7'", "", (), {"zip": "01067", "room": "7"}),
    ],
)
def test_front_matter_keeps_its_words_and_types(parsed, matter, title, tags, metadata):
    document = parsed("a.md", f"---\n{matter}\n---\nText")
    item = document.items[0]
    assert (item.title, item.tags, item.as_changes()["metadata"]) == (title, tags, metadata)
    assert not document.left_out


def test_a_comment_in_front_matter_is_named(parsed):
    document = parsed("a.md", "---\nlayout: post # the default\n# draft\nto: 'a # b'\n---\nText")
    assert list(document.left_out) == [f"a.md:{at}: a comment in front matter" for at in (2, 3)]


@pytest.mark.parametrize(
    "matter",
    [
        "valid_from: 2026-05-01\nvalid_until: 2025-05-01",
        'title: "\\ud800"',
        "note: " + "word " * 4_000 + "end",
        "a: &a [*a]",
        "? [a]\n: b",
    ],
    ids=range(5),
)
def test_unusable_front_matter_is_imported_as_text(parsed, matter):
    assert texts(parsed("a.md", f"---\n{matter}\n---\nText")) == [matter, "Text"]


@pytest.mark.parametrize(
    "formula", ["$$\na\n=\nb\n-\nc\n$$", "So:\n$$ a\n=\nb $$", "\\[\na\n-\nb\n\\]"]
)
def test_a_formula_keeps_its_signs(parsed, formula):
    document = parsed("a.md", f"# Budget\n\n{formula}\n\nText")
    assert texts(document) == [f"Budget\n\n{formula}", "Budget\n\nText"]


def test_dollar_signs_hide_no_heading(parsed):
    document = parsed("a.md", "$$ is the shell's id\n\nCost\n====\n\nMuch $$")
    assert texts(document) == ["$$ is the shell's id", "Cost\n\nMuch $$"]


@pytest.mark.parametrize("name", ["a.md", "a.txt"])
@pytest.mark.parametrize("wrap", ["", "\n"])
def test_embedded_data_is_left_out_and_named(parsed, name, wrap):
    data = wrap.join(["QUJD" * 19] * 50 + ["QQ=="])
    document = parsed(name, f"See ![plan](data:image/png;base64,{data}) here.\n\nText")
    assert texts(document) == ["See ![plan](data:image/png;base64,\u2026) here.", "Text"]
    assert document.items[1].source == f"{name}:{53 if wrap else 3}"
    assert document.left_out == {f"embedded data in {name}": 1}


def test_the_parser_keeps_no_token_of_a_table():
    tokens = markdown._Tokens()
    parser = markdown._parser(True)
    parser.block.parse("# A\n| a | b |\n|-|-|\n" + "| 1 | 2 |\n" * 100, parser, {}, tokens)
    assert [token.type for token in tokens] == ["heading_open", "inline"]


@pytest.mark.parametrize("name", ["a.md", "a.txt"])
def test_too_many_combining_marks_are_refused_with_their_line(parsed, name):
    with pytest.raises(ConfigError, match=rf"{name}:3: .* combining marks"):
        parsed(name, "Text\n\na" + "\u0301\u0316" * 200)


def test_a_formula_may_start_within_a_line(parsed):
    text = "The sum is $$ a\n=\nb $$ here"
    assert texts(parsed("a.md", text)) == [text]
