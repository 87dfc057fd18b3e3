"""The commands and programs in the manual run as written, with real processes."""

from __future__ import annotations

import json

import pytest
from docs_output import is_same_output
from docs_pages import (
    CONTINUATIONS,
    PAGES,
    ROOT,
    SLOW,
    Shell,
    retried,
    script,
    shown_and_real,
)

from tests.forking import forking_hive

CEREMONIES = ROOT / "docs/operate/ceremonies.md"
EXPECTED_OUTPUT = {
    "federation": [
        "me of bell, through bell-1",
        "agent: bell-2-agent",
        "approvals needed: 2",
        "node: corp-1",
    ],
    "python-api": ["Pump seven was replaced in May (me of home)", "not_covered"],
}


FOR_NEWCOMERS = ("README", "getting-started", "hosts")
IN_DEFAULT_TIER = ("README", "getting-started", "two-organisations", "mcp", "memories", "erasure")


def tier_of(page, text):
    if SLOW in text:
        return [pytest.mark.slow]
    return [] if page.stem in IN_DEFAULT_TIER else [pytest.mark.integration]


@pytest.fixture
def shell(tmp_path, request):
    """The README runs the installed command, so that its start-up is tested too."""
    is_readme = request.node.name.endswith("[README]")
    with Shell(tmp_path, *([] if is_readme else [str(forking_hive().parent)])) as opened:
        yield opened


@pytest.mark.parametrize(
    "page",
    [
        pytest.param(page, id=page.stem, marks=tier_of(page, text))
        for page, text in PAGES.items()
        if script(page) and page not in {CEREMONIES, *CONTINUATIONS}
    ],
)
def test_page_runs(page, shell):
    output = shell.output(script(page))
    for expected in EXPECTED_OUTPUT.get(page.stem, []):
        assert expected in output
    for shown, real in shown_and_real(page, output):
        assert is_same_output(shown, real), f"The page shows:\n{shown}\nhive printed:\n{real}"
    if page.stem in FOR_NEWCOMERS:
        assert "upgrade" not in shell.output("hive doctor 2>&1")
        assert json.loads(shell.output("hive upgrade --dry-run --wait 1 --json"))["upgraded"]


def test_only_ids_times_and_marked_gaps_may_differ_from_the_shown_output():
    shown = "1df873f0eca6  home  2026-12-25T09:20:58Z\n    Pump seven\n"
    real = "2b69fd3a4355  home  2027-01-01T00:00:00Z\n    Pump seven\n"
    assert is_same_output(shown, real)
    assert not is_same_output(shown, real.replace("seven", "six"))
    assert not is_same_output(shown, real + "hive may not know the answer\n")
    assert is_same_output("...\n" + shown, "two\nlines\n" + real)


def test_progress_lines_are_not_compared():
    slow = "Still searching; it is safe to interrupt.\nWaiting for holders to answer...\n"
    assert is_same_output("Pump seven\n", f"{slow}Pump seven\n")
    assert not is_same_output("Pump seven\n", slow)


def test_a_retried_block_runs_until_it_succeeds_and_prints_the_shown_output(tmp_path):
    shell = Shell(tmp_path)
    assert shell.output(retried("printf x >>tries\ngrep xx tries", "xxx\n")) == "xxx\n"
    assert shell.run(retried("false\ntrue", None, within_s=0)).returncode == 1


@pytest.mark.integration
def test_ceremonies_page_builds_a_working_federation(shell):
    start, separator, rest = script(CEREMONIES).partition("export HIVE_HOME")
    shell.output(start)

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

    shell.output(separator + rest)


def test_a_failure_in_the_middle_of_a_script_fails_it(shell):
    assert shell.run("false | cat\ntrue").returncode == 1
