"""The commands and programs in the manual run as written, with real processes."""

from __future__ import annotations

import json
import re

import pytest

from cli.main import EVERYDAY
from cli.memory.kg import kg
from tests.docs.docs_output import is_same_output
from tests.docs.docs_pages import (
    CONTINUATIONS,
    PAGES,
    PRODUCTION,
    ROOT,
    SLOW,
    Shell,
    Step,
    blocks,
    check_output,
    retried,
    script,
    steps,
)
from tests.support.forking import forking_hive

CEREMONIES = ROOT / "docs/operate/ceremonies.md"
POSTGRES = ROOT / "docs/operate/postgres.md"
GUIDE = [page for page in PAGES if page.parent.name in ("start", "agents", "operate", "compliance")]
FOR_NEWCOMERS = ("README", "getting-started", "hosts")
TUTORIALS = ("README.md", "docs/start/getting-started.md", "docs/start/two-organisations.md")
EVERYDAY_COMMANDS = {
    *(name for names in EVERYDAY for name in names.split(", ")),
    *("list", "show", "update", "history", "export"),
    *(f"kg {name}" for name in kg.commands),
}
PRINT_ONLY_AN_ID = {"remember", "kg link", "kg invalidate", "kg entity", "kg merge", "kg split"}


@pytest.fixture
def shell(tmp_path, request):
    """The README runs the installed command, so that its start-up is tested too."""
    is_readme = request.node.name.endswith("[README]")
    with Shell(tmp_path, *([] if is_readme else [str(forking_hive().parent)])) as opened:
        yield opened


@pytest.mark.parametrize(
    "page",
    [
        pytest.param(page, id=page.stem, marks=[pytest.mark.slow] if SLOW in text else [])
        for page, text in PAGES.items()
        if script(page) and page not in {CEREMONIES, POSTGRES, PRODUCTION, *CONTINUATIONS}
    ],
)
def test_page_runs(page, shell):
    check_output(page, *shell.streams(script(page)))
    if page.stem in FOR_NEWCOMERS:
        assert "upgrade" not in shell.output("hive doctor 2>&1; hive status")


@pytest.mark.slow
def test_postgres_page_runs(postgres_url, shell):
    shell.environment |= {"HIVE_POSTGRES_URL": postgres_url, "HIVE_POSTGRES_ZONE": "zone-2"}
    check_output(POSTGRES, *shell.streams(script(POSTGRES)))


@pytest.mark.parametrize("page", list(filter(script, GUIDE)), ids=lambda page: page.stem)
def test_a_guide_page_shows_output_and_leaves_retries_and_checks_to_the_runner(page):
    assert any(step.shown for step in steps(page))
    for _, code in blocks(page, "sh"):
        assert not re.search(r"(?<![\w-])(until|sleep|grep)\b", code)
        assert not re.search(r"hive upgrade", code)


def test_the_manual_shows_the_output_of_every_everyday_command():
    """`test_page_runs` compares that output. The demo takes minutes, and has its own test."""
    code = "\n".join(step.code for page in GUIDE for step in steps(page) if step.shown)
    wanted = EVERYDAY_COMMANDS - PRINT_ONLY_AN_ID - {"demo"}
    # The page about teams calls hive through a shell function for each person.
    assert not {name for name in wanted if not re.search(rf"\b(hive|ann) {name}\b", code)}


@pytest.mark.parametrize("name", TUTORIALS)
def test_every_output_block_of_a_tutorial_is_compared(name):
    page = ROOT / name
    compared = [step.shown for step in steps(page) if step.shown]
    assert [text for _, text in blocks(page, "text")] == compared


def test_only_ids_times_and_marked_gaps_may_differ_from_the_shown_output():
    shown = "1df873f0eca6  home  2026-12-25T09:20:58Z\n    Pump seven\n"
    real = "2b69fd3a4355  home  2027-01-01T00:00:00Z\n    Pump seven\n"
    assert is_same_output(shown, real)
    assert not is_same_output(shown, real.replace("seven", "six"))
    assert not is_same_output(shown, real + "hive may not know the answer\n")
    assert is_same_output("...\n" + shown, "two\nlines\n" + real)


def test_a_gap_within_a_line_does_not_cover_other_lines():
    assert is_same_output("pid: ...\n", "pid: 17\n")
    assert not is_same_output("pid: ...\n", "pid: 17\nerror\n")


def test_only_the_shown_lines_of_stderr_are_compared():
    stderr = "Still searching; it is safe to interrupt.\nNothing was changed.\n"
    assert is_same_output("Pump seven\n", "Pump seven\n", stderr)
    assert is_same_output("Pump seven\nNothing was changed.\n", "Pump seven\n", stderr)
    assert not is_same_output("Pump seven\nNothing was changed.\n", "Pump seven\n")
    assert not is_same_output("Nothing was changed.\n", "Pump seven\n", stderr)


def test_lines_may_change_places_only_if_the_page_allows_it():
    assert not is_same_output("a\nb\n", "b\na\n")
    assert is_same_output("a\nb\n", "b\na\n", any_order=True)
    assert not is_same_output("a\nb\n", "b\na\na\n", any_order=True)


def test_a_retried_block_runs_until_it_succeeds_and_prints_the_shown_output(tmp_path):
    shell = Shell(tmp_path)
    assert shell.output(retried(Step("printf x >>tries\ngrep xx tries", "xxx\n"))) == "xxx\n"
    assert shell.run(retried(Step("false\ntrue"), within_s=0)).returncode == 1


def test_a_retried_block_sets_variables(tmp_path):
    assert Shell(tmp_path).output(retried(Step("id=$(echo 7)")) + 'echo "$id"') == "7\n"


def test_ceremonies_page_builds_a_working_federation(shell):
    start, separator, rest = script(CEREMONIES).partition("export HIVE_HOME")
    stdout, stderr = shell.streams(start)

    shell.output("hive remember --home acme-1 --namespace commons 'Bees dance for honey'")
    shell.output("until hive recall bees --home dora-1 | grep Bees; do sleep 0.2; done")
    hit = json.loads(shell.output("hive recall bees --home dora-1 --json"))["hits"][0]
    assert (hit["org_name"], hit["writer_name"]) == ("acme", "acme-1")
    assert hit["chain"][0]["kind"] == "root"

    agents = json.loads(shell.output("hive agent list --json --home acme-2"))["agents"]
    rights = agents[0]["capabilities"][0]
    assert (rights["prefix"], rights["actions"]) == ("commons", ["remember", "recall"])

    for misuse, code, message in [
        ("hive join acme-2.invite --home acme-3 --listen 127.0.0.1:0", 3, "already used"),
        ("hive agent join scout.invite --home acme-2", 1, "exists"),
        ("hive agent join acme-2.invite --home acme-2", 1, "for a node"),
    ]:
        done = shell.run(misuse)
        assert (done.returncode, message in done.stderr) == (code, True), done.stderr

    later_stdout, later_stderr = shell.streams(separator + rest)
    check_output(CEREMONIES, stdout + later_stdout, stderr + later_stderr)


def test_a_failure_in_the_middle_of_a_script_fails_it(shell):
    assert shell.run("false | cat\ntrue").returncode == 1
