"""The generated pages are current, and the commands, files and tests that pages name exist."""

from __future__ import annotations

import ast
import json
import re
import subprocess
import sys

import click
import pytest

from cli.main import main
from tests.docs.docs_pages import PAGES, ROOT, blocks, prose

each_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)


def test_generated_pages_are_current():
    # In a new process, because click caches a command's help option from its first use.
    source = "import json, runpy; print(json.dumps(runpy.run_path('docs/generate.py')['pages']()))"
    output = subprocess.check_output([sys.executable, "-P", "-c", source], cwd=ROOT)
    generated = json.loads(output)
    stale = [name for name, text in generated.items() if PAGES[ROOT / "docs" / name] != text]
    assert not stale, "run: python docs/generate.py"


def test_a_layout_with_negative_values_is_signed():
    page = PAGES[ROOT / "docs/reference/verification.md"]
    assert f"[int {-(2**63)}.." in page
    assert "uint from -" not in page


def unknown_words(arguments):
    """The subcommands and long options in a `hive` command line that do not exist."""
    command, words = main, re.sub(r"\"[^\"]*\"|'[^']*'", "TEXT", arguments).split()
    while isinstance(command, click.Group) and words and not words[0].startswith("-"):
        name = words.pop(0)
        command = command.get_command(click.Context(command), name)
        if command is None:
            return [name] if name.islower() else []  # NAME is a placeholder
    options = command.get_params(click.Context(command))
    known = {name for option in options for name in (*option.opts, *option.secondary_opts)}
    return [word for word in re.findall(r"(?<!\S)--[\w-]+", " ".join(words)) if word not in known]


def test_unknown_commands_and_options_are_detected():
    assert unknown_words("keys spin") == ["spin"]
    assert unknown_words("recall 'a --b' --count=3 --fuzzy") == ["--fuzzy"]


@each_page
def test_commands_and_options_exist(page):
    snippets = [code.replace("\\\n", " ") for _, code in blocks(page, "bash")]
    snippets += re.findall(r"`(hive [^`]+)`", " ".join(prose(page).split()))
    lines = re.findall(r"(?m)(?:^|[(|&] ?|bin/)hive ([^\n|&;#)]+)", "\n".join(snippets))
    assert {line: words for line in lines if (words := unknown_words(line))} == {}


@each_page
def test_blocks_that_are_not_run_have_valid_syntax(page):
    for _, code in blocks(page, "py"):
        ast.parse(code)
    for _, code in blocks(page, "bash"):
        subprocess.run(["bash", "-n", "-c", code], check=True)


def anchors(page):
    headings = re.findall(r"(?m)^#+ (.*)", prose(page))
    slugs = {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}
    return slugs | set(re.findall(r'<a id="([^"]+)">', prose(page)))


@each_page
def test_links_and_paths_resolve(page):
    text = prose(page)
    paths = re.findall(r"`((?:hive|cli|simulations|tests|examples|docs|\.ci)/[\w./-]*)`", text)
    files = [path for path in paths if "." in path or path.endswith("/")]  # not format labels
    broken = [path for path in files if not (ROOT / path).exists()]
    for path, anchor in re.findall(r"\]\(([^):#]*)(?:#([^)]*))?\)", re.sub(r"`[^`]*`", "", text)):
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append(f"{path}#{anchor}")
    assert broken == []


def test_cited_tests_exist():
    sources = "".join(path.read_text(encoding="utf-8") for path in ROOT.glob("tests/**/*.py"))
    cited = set(re.findall(r"`(test_\w+)`", "".join(PAGES.values())))
    assert cited - set(re.findall(r"def (test_\w+)", sources)) == set()


def test_the_pages_that_the_code_names_exist():
    folders = (ROOT / name for name in ("hive", "cli", "simulations", "examples"))
    code = "".join(path.read_text() for folder in folders for path in folder.rglob("*.py"))
    named = set(re.findall(r"(docs/[\w/-]+\.md)(?:#([\w-]+))?", code))
    assert named
    assert [page for page, _ in named if ROOT / page not in PAGES] == []
    assert [(page, at) for page, at in named if at and at not in anchors(ROOT / page)] == []


def test_the_site_builds_without_a_broken_link_and_indexes_every_page(tmp_path):
    build = [sys.executable, "-m", "mkdocs", "build", "-f", ".mkdocs.yml", "-d", tmp_path]
    done = subprocess.run(build, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    entries = json.loads((tmp_path / "search/search_index.json").read_text())["docs"]
    assert len({each["location"].partition("#")[0] for each in entries}) == len(PAGES) - 1
