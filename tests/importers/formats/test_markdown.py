from __future__ import annotations

from pathlib import Path

import pytest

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
