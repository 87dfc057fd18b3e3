from __future__ import annotations

import os
from pathlib import Path

import pytest

from hive.errors import ConfigError, HiveError
from hive.importers.files import files_of, read
from hive.importers.model import Item


def test_json_lines_bring_text_source_and_tags(tmp_path: Path) -> None:
    path = tmp_path / "notes.jsonl"
    path.write_text('{"text": "one"}\n\n{"text": "two", "source": "x", "tags": ["a"]}\n')
    assert list(read(path, "n").items) == [Item("one", "n:1"), Item("two", "x", ("a",))]


def test_null_fields_are_treated_as_absent(tmp_path: Path) -> None:
    """Databases export empty columns as null."""
    path = tmp_path / "notes.jsonl"
    path.write_text('{"text": "one", "source": null, "tags": null}\n')
    assert list(read(path, "n").items) == [Item("one", "n:1")]


@pytest.mark.parametrize(
    ("name", "content", "error", "says"),
    [
        (
            "a.jsonl",
            b'{"text": "x"}\n{"text": 5}\n',
            ConfigError,
            "a.jsonl:2: the record has no `text`",
        ),
        ("a.jsonl", b"{\n", ConfigError, "a.jsonl:1 is not JSON"),
        ("a.jsonl", b'{"text": "x", "n": %s}' % (b"1" * 5_000), ConfigError, "a.jsonl:1"),
        ("a.jsonl", b'{"text": "x", "tags": 5}', ConfigError, "a.jsonl:1"),
        ("a.jsonl", b'{"text": "x", "source": "\\ud800"}', ConfigError, "a.jsonl:1"),
        ("a.jsonl", b'{"text": "x", "tags": ["\\udcff"]}', ConfigError, "a.jsonl:1"),
        ("a.txt", b"fine\n\n\xff\n", ConfigError, "a.txt:3 is not UTF-8"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_an_error_names_its_file_and_line(
    tmp_path: Path, name: str, content: bytes, error: type[HiveError], says: str
) -> None:
    path = tmp_path / name
    path.write_bytes(content)
    with pytest.raises(error) as caught:
        list(read(path, name).items)
    assert says in str(caught.value)
    assert caught.value.hint


def test_a_folder_scan_separates_supported_and_unsupported_files(tmp_path: Path) -> None:
    for name in ("b.md", "a.txt", "c.png", ".hidden.md", "deep/d.jsonl"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    files, others = files_of(tmp_path)
    assert [file.name for file in files] == ["a.txt", "b.md", "d.jsonl"]
    assert [other.name for other in others] == ["c.png"]


def test_a_folder_scan_reports_skipped_symlinks(tmp_path: Path) -> None:
    notes, other = tmp_path / "notes", tmp_path / "other"
    for folder in (notes, other):
        folder.mkdir()
        (folder / "a.md").touch()
    (notes / "file.md").symlink_to(other / "a.md")
    (notes / "folder").symlink_to(other)
    (notes / "loop").symlink_to(notes)
    (notes / "nowhere.md").symlink_to(tmp_path / "absent.md")
    files, others = files_of(notes)
    assert [file.name for file in files] == ["a.md", "file.md"]
    assert [each.name for each in others] == ["folder", "loop", "nowhere.md"]


def test_an_unreadable_subfolder_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "notes" / "closed").mkdir(parents=True)
    (tmp_path / "notes" / "closed").chmod(0)
    tmp_path.chmod(0o755)
    monkeypatch.chdir(tmp_path)
    own = os.geteuid()
    if own == 0:  # root bypasses file permissions
        os.seteuid(65_534)
    try:
        with pytest.raises(ConfigError, match="notes/closed cannot be read"):
            files_of(Path("notes"))
    finally:
        os.seteuid(own)
        (tmp_path / "notes" / "closed").chmod(0o700)
