"""Joined lead-ins and split outlines, with erasures and with sources that have paragraphs."""

import json
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import pytest

from cli.memory.import_job import Job
from hive.importers.files import _parse
from hive.importers.model import Reading, Rules
from hive.importers.rows.history import History
from hive.wire.randomness import Stream

LEAD = "Back up the keys of Ann Weller every week, like this:"
CODE = "```sh\ntool vault-dump --all --to the-blue-disk out.bin\n```"
GATE = "The gate closes at nine."
KEY = "- Boiler\n\t- The spare key for the boiler room is with the porter"
VISITS = [
    f"- Visit {at}\n\t- Checked the belts and oiled the bearings of line {at}" for at in range(40)
]
OUTLINE = "\n".join([*VISITS[:20], KEY, *VISITS[20:]])


def note(*paragraphs):
    return "\n\n".join(paragraphs) + "\n"


@contextmanager
def legacy_rules():
    def read(document, text):
        document.reading = Reading(Rules.LEGACY)
        _parse(document, text)
        document.paragraphs = range(0)

    with patch("hive.importers.files._parse", read):
        yield


def forget(space, part):
    (id,) = (memory["id"] for memory in space.memories() if part in memory["text"])
    space.client.forget([id])


@pytest.mark.parametrize(
    ("lead_in", "block", "is_joined"),
    [
        (LEAD, CODE, True),
        ("Run this first.", CODE, True),
        ("**You need:**", "- a seal\n- a valve", True),
        ("The prices are:", "| part | price |\n|-|-|\n| seal | 3 |", True),
        ("Run it like this::", "    tool run", True),
        (GATE, "- a seal\n- a valve", False),
        ("Ann wrote:", GATE, False),
        (CODE, "```\nok\n```", False),
    ],
)
def test_a_lead_in_stays_with_its_block(space, lead_in, block, is_joined):
    space.load("a.md", note("# Ops", lead_in, block))
    expected = [f"{lead_in}\n{block}"] if is_joined else [lead_in, block]
    assert space.texts() == sorted(f"Ops\n\n{text}" for text in expected)
    assert space.load("a.md", None, "--sync")["known"] == len(expected)


def project(*contents):
    docs = [{"filename": f"{at}.md", "content": text} for at, text in enumerate(contents)]
    return json.dumps([{"uuid": "p", "name": "Plant", "docs": docs}])


def test_the_documents_of_a_claude_project_are_joined_and_split_apart_from_each_other(space):
    space.load("a.json", project(note(LEAD, CODE, "Then run:"), "```\nls\n```", OUTLINE))
    assert {f"{LEAD}\n{CODE}", "Then run:", KEY} <= set(space.texts())
    assert space.load("a.json", None, "--sync")["known"] == len(space.texts()) == 44


def test_a_legacy_claude_project_keeps_its_pieces_and_its_erasures(space):
    content = project(note(LEAD, CODE, "Then run:", "```\nls\n```"), OUTLINE)
    with patch.object(Job, "reading", Reading(Rules.LEGACY)), patch.object(History, "note_reading"):
        space.load("a.json", content)
    forget(space, "Ann Weller")
    forget(space, "Boiler")
    before = space.texts()
    assert space.load("a.json", None, "--sync")["imported"] == 0
    assert space.texts() == before
    space.load("b.json", content.replace("Plant", "Copy"))
    assert not any("Weller" in text or "Boiler" in text for text in space.texts())


def test_a_long_outline_is_split_and_a_long_item_names_its_parent(space):
    nested = "- Halls\n" + "\n".join(f"\t- Hall {at} has {'many ' * 20}belts" for at in range(30))
    space.load("a.md", note("# Plant", f"{OUTLINE}\n{nested}"))
    assert f"Plant\n\n{KEY}" in space.texts()
    assert f"Plant > Halls\n\n\t- Hall 7 has {'many ' * 20}belts" in space.texts()
    assert len(space.texts()) == 72


@pytest.mark.parametrize("name", ["a.md", "copy.md"])
@pytest.mark.parametrize(("lead_in", "erased"), [(LEAD, 0), ("Do this:", 0), (LEAD, 1)])
def test_an_erased_paragraph_stays_out_and_withholds_no_neighbour(space, name, lead_in, erased):
    pair = [lead_in, CODE]
    with legacy_rules():
        space.load("a.md", note(*pair))
    forget(space, pair[erased])
    kept = pair[1 - erased] = pair[1 - erased].replace("vault", "key").replace("week", "day")
    for _ in range(2):
        assert space.load(name, note(*pair))["forgotten"] == 1
        assert kept in space.texts()
        assert not any(pair[erased] in text for text in space.texts())


def test_the_parts_of_an_erased_piece_stay_out(space):
    space.load("a.md", note("# Ops", LEAD, CODE))
    forget(space, LEAD)
    assert space.load("a.md", note("# Tasks", LEAD, CODE))["forgotten"] == 1
    assert space.load("a.md", note("# Ops", LEAD, GATE, CODE))["forgotten"] == 2
    assert space.texts() == [f"Ops\n\n{GATE}"]


def test_an_erased_outline_does_not_return_in_pieces(space):
    with legacy_rules():
        space.load("a.md", note(OUTLINE))
    forget(space, KEY)
    for name, text in (("a.md", OUTLINE), ("a.md", f"{OUTLINE}\n- More"), ("b.md", OUTLINE)):
        assert space.load(name, note(text))["forgotten"] == 1
        assert space.texts() == []


def test_an_erased_item_withholds_no_other(space):
    space.load("a.md", note(OUTLINE))
    forget(space, KEY)
    report = space.load("a.md", note("# Plant", f"- First\n{OUTLINE}\n- Last"))
    assert (report["forgotten"], len(space.texts())) == (1, 42)
    assert space.load("b.md", note(OUTLINE))["forgotten"] == 1
    assert not any("porter" in text for text in space.texts())


def test_a_source_keeps_its_pieces_until_they_are_edited(space):
    with legacy_rules():
        space.load("a.md", note(LEAD, CODE, GATE, OUTLINE))
    report = space.load("a.md", note(LEAD, CODE, GATE.replace("nine", "ten"), OUTLINE), "--sync")
    assert (report["known"], report["updated"], report["removed"]) == (3, 1, 0)
    code = CODE.replace("blue", "red")
    space.load("a.md", note(LEAD, code, GATE, f"{OUTLINE}\n- More"))
    assert space.texts() == sorted([f"{LEAD}\n{code}", GATE, KEY, *VISITS, "- More"])


@pytest.mark.parametrize("is_legacy", [False, True])
def test_a_moved_note_continues_its_pieces(space, is_legacy):
    text = note("---\nrating: 10\n---", LEAD, CODE, GATE, OUTLINE)
    with legacy_rules() if is_legacy else patch.dict({}):
        space.load("old/a.md", text)
    before = space.texts()
    Path("old").rename("new")
    space.load("new/a.md")
    assert space.texts() == before


def test_a_note_that_is_now_read_better_keeps_its_erasures_and_edits(space):
    image = f"Ann is ill ![scan](data:image/png;base64,{'QUJD' * 30_000}) and rests at home."
    formula = "$$\nprofit\n=\nsales\n$$"
    matter = "---\ntitle: PR #526\nnote: see #7 for Dora\n---"
    text = note(matter, "# Budget", image, formula, GATE, "The porter has a key.")
    with legacy_rules():
        space.load("a.md", text)
    forget(space, "Ann is ill")
    forget(space, "note: see")
    space.client.update(space.id("$$\nprofit\n\n" + GATE), text="The gate is gone.")
    space.load("a.md", None, "--sync")
    kept = [f"Budget\n\n{formula}", "Budget\n\nThe porter has a key.", "The gate is gone."]
    assert space.texts() == kept
    assert space.load("a.md", None, "--sync")["imported"] == 0


def test_each_of_many_edited_paragraphs_gets_a_version(space):
    chance = Stream(b"1", "words")
    words = [" ".join(f"w{chance.below(5_000)}" for _ in range(8)) for _ in range(501)]
    space.load("a.txt", note(*(f"the client said {text}" for text in words)))
    report = space.load("a.txt", note(*(f"the customer said {text}" for text in words[::-1])))
    assert (report["updated"], report["removed"]) == (501, 0)


def test_an_erased_parent_is_no_heading_of_its_items(space):
    parent = "Ann Weller has had these faults since her accident"
    space.client.forget([space.client.remember(parent, namespace=space.name)["id"]])
    items = "\n".join(f"\t- Fault {at} has {'many ' * 20}causes" for at in range(30))
    for _ in range(2):
        assert space.load("a.md", note("# Plant", f"- {parent}\n{items}"))["forgotten"] == 1
        assert len(space.texts()) == 30
        assert not any("Weller" in text for text in space.texts())


def test_an_edited_outline_is_split_and_a_forget_names_its_old_version(space):
    with legacy_rules():
        space.load("a.md", note(OUTLINE))
    old = space.id(OUTLINE)
    assert space.load("a.md", note(f"{OUTLINE}\n- More"), "--sync")["removed"] == 1
    assert old in str(space.client.forget([space.id(KEY)])["copies"])
