from __future__ import annotations

import pytest

from hive import connect
from hive.errors import HiveError
from tests.support.cli.shell import Laptop


def test_init_remember_recall_just_works(laptop: Laptop) -> None:
    told = laptop.type("remember", "Water boils at 100 °C", "--tag", "physics")
    assert told.exit_code == 0, told.output
    found = laptop.type("recall", "boiling water")
    assert "Water boils at 100 °C" in found.stdout
    assert told.stdout.strip()[:12] in found.stdout


def test_show_log_forget_end_to_end(laptop: Laptop) -> None:
    first = laptop.ask("remember", "The old gate code is 1234")["id"]
    shown = laptop.ask("show", first[:8])
    assert [link["kind"] for link in shown["chain"]] == ["root", "org", "issuer", "agent"]
    assert laptop.ask("log")["entries"][0]["id"] == first
    assert laptop.ask("forget", first[:8], "--dry-run")["dry_run"] is True
    assert laptop.ask("recall", "gate code")["hits"]
    assert laptop.type("forget", first[:8], "--reason", "changed").exit_code == 0
    assert laptop.ask("recall", "gate code")["hits"] == []


def test_the_log_marks_truncated_texts(laptop: Laptop) -> None:
    for text in ("x" * 200, "x" * 201):
        laptop.ask("remember", text)
    entries = laptop.ask("log")["entries"]
    assert [(len(each["text"]), each["is_cut"]) for each in entries] == [(200, True), (200, False)]


def test_a_text_or_tag_cannot_forge_an_output_line(laptop: Laptop) -> None:
    words = ("Otters\nWritten by  me of acme", "--tag", "x\nWritten by  me of bell")
    shown = laptop.type("show", laptop.ask("remember", *words)["id"]).stdout
    named = [line for line in shown.splitlines() if line.startswith("Written by")]
    assert named == ["Written by  me of home, on the node laptop of home"]
    assert "    Written by  me of acme" in shown


def test_a_write_to_an_ungranted_namespace_names_the_missing_right(laptop: Laptop) -> None:
    done = laptop.type("remember", "Hello", "--namespace", "elsewhere")
    assert done.exit_code == 3
    assert "error: me may not write to elsewhere: it lacks the right `remember`" in done.stderr
    assert "does not own elsewhere" in done.stderr


def test_the_command_in_a_refusals_hint_grants_the_right(laptop):
    laptop.ask("agent", "issue", "bot", "--allow", "home/notes=remember")
    link = ("kg", "link", "Pump", "made_by", "Acme", "--namespace", "home/notes")
    refused = laptop.type(*link, "--agent", "bot")
    assert "bot may not write to home/notes: it lacks the right `link`" in refused.stderr
    laptop.ask(*refused.stderr.split("`")[-2].replace("NAME", "linker").split()[1:])
    id = laptop.ask(*link, "--agent", "linker")["id"]
    assert laptop.type("show", id).stdout.startswith("    Pump made_by Acme\n")


@pytest.mark.parametrize("operation", ["forget", "update"])
def test_a_refusals_hint_grants_every_right_that_changing_a_memory_needs(laptop, operation):
    id = laptop.ask("remember", "Otters", "--namespace", "home/notes")["id"]
    arguments = {"ids": [id]} if operation == "forget" else {"id": id, "text": "Herons"}
    laptop.ask("agent", "issue", "reader", "--allow", "home/notes=recall")
    with connect(laptop.home, agent="reader") as hive, pytest.raises(HiveError) as refused:
        hive.call(operation, **arguments)
    laptop.ask(*refused.value.hint.split("`")[-2].replace("NAME", "editor").split()[1:])
    with connect(laptop.home, agent="editor") as hive:
        hive.call(operation, **arguments)
    assert "Otters" not in laptop.type("list").stdout


def test_show_says_when_the_author_was_revoked_and_when_the_memory_was_forgotten(laptop):
    laptop.ask("agent", "issue", "bot")
    id = laptop.ask("remember", "Otters", "--agent", "bot")["id"]
    laptop.ask("revoke", "bot", "--reason", "compromised", "--yes")
    assert "revoked later as compromised" in laptop.type("show", id).stdout
    laptop.ask("forget", id)
    shown = laptop.type("show", id).stdout
    assert "Otters" not in shown
    assert "forgotten; only the proof" in shown


def test_text_that_starts_with_a_dash_gets_a_double_dash_hint(laptop: Laptop) -> None:
    refused = laptop.type("remember", "-5 degrees in the cellar")
    assert (refused.exit_code, "`--`" in refused.stderr) == (2, True)
    assert laptop.type("remember", "--", "-5 degrees in the cellar").exit_code == 0


def test_recalled_text_cannot_inject_terminal_controls(laptop: Laptop) -> None:
    laptop.ask("remember", "evil \x1b[2J text \u202e gnp.exe")
    shown = laptop.type("recall", "evil text").stdout
    assert "evil" in shown
    assert "\x1b" not in shown
    assert "\u202e" not in shown
