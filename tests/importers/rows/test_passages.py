"""A forget names the copies of a whole text, and an import withholds them, whatever their shape."""

import csv
import io
import json
import shlex
import textwrap
import unicodedata
from pathlib import Path

import pytest

from hive.errors import HiveError
from hive.importers.rows.planning import Reason
from hive.store.import_log import ImportLog
from hive.wire.randomness import Stream
from tests.support.importers.spaces import run, write
from tests.support.tiers import first_by_default

SYNC = ("--sync", "--yes")
SECRET = "Zoë Weller is treated for diabetes and needs a break every two hours."
FORM = "---\ntitle: {title}\n{properties}---\n{paragraphs}"


@pytest.fixture
def is_named():
    return False


def versions(space, part):
    """Of every readable version, also a replaced or ended one."""
    found = space.client.memories(prefix=space.name, include_superseded=True)
    return [memory["id"] for memory in found if part in json.dumps(memory).lower()]


def forget(space, part):
    return space.client.forget([x["id"] for x in space.memories() if part in json.dumps(x)])


def copies(done):
    return [copy["id"] for copy in done.get("copies", ())]


def test_an_erased_paragraph_stays_out_when_it_gains_a_line(space):
    space.load("a.md", f"Dogs are welcome.\n\n{SECRET}", *SYNC)
    forget(space, "diabetes")
    report = space.load("a.md", f"Dogs are welcome.\n\n{SECRET}\nThe rota is on the wall.", *SYNC)
    assert (report["withheld"], report["withheld_reasons"]) == (["a.md:3"], [Reason.WHOLE_TEXT])
    assert space.load("a.md", "The rota is on the wall.", *SYNC)["imported"] == 1
    assert not versions(space, "diabetes")
    assert b"iabetes" not in ImportLog(space.home).path.read_bytes()


def test_an_admitted_passage_follows_its_edits_and_stays_out_elsewhere(space):
    space.client.forget([space.client.remember(SECRET, namespace=space.name)["id"]])
    assert space.load("a.md", SECRET, "--again", "a.md:1")["imported"] == 1
    assert space.load("a.md", f"{SECRET} It is new.")["updated"] == 1
    assert space.load("b.md", SECRET)["withheld"] == ["b.md:1"]


@pytest.mark.parametrize(
    ("title", "properties"),
    [("A", "name: Ann\nward: Oncology\n"), ("A", f"note: {SECRET}\n")],
    ids=["short properties", "long property"],
)
def test_erased_front_matter_does_not_return_with_a_new_paragraph(space, title, properties):
    paragraphs = "\n\n".join(f"Visit {number} went well." for number in range(5))
    note = FORM.format(title=title, properties=properties, paragraphs=paragraphs)
    space.load("a.md", note)
    forget(space, "")
    space.load("a.md", f"{note}\n\nThe room is free again.")
    assert space.texts() == []


def test_the_other_paragraphs_of_a_note_are_no_copies(space):
    properties = "author: Bob Tanaka\nabout: What everybody on the second floor should know\n"
    body = f"# All that the night shift of the depot must know\n\n{SECRET}\n\nLunch is at noon."
    note = FORM.format(title="The handbook of the depot", properties=properties, paragraphs=body)
    space.load("a.md", note)
    assert copies(forget(space, "diabetes")) == []
    assert space.load("a.md", f"{note}\n\nDogs are welcome.")["imported"] == 1


@pytest.mark.parametrize("note", ["is treated for diabetes", "diabetes"])
def test_a_forget_names_the_outdated_row(space, note):
    for status in ("open", "closed"):
        table = f"name,note,status\nAnn Weller,{note},{status}\nBob,a quote,open"
        space.load("a.csv", table, "--keep-old")
    assert copies(forget(space, "closed")) == versions(space, "diabetes") != []


def test_a_forget_names_the_replaced_version_that_had_a_moved_line(space):
    stays = "The gate closes at nine, and the porter keeps a spare key in the office by the door."
    space.load("a.md", f"{stays}\n{SECRET}")
    space.load("a.md", f"{stays}\n\n{SECRET}")
    space.load("a.md", stays)
    space.load("b.md", SECRET)
    space.client.forget(copies(forget(space, "diabetes")))
    assert not versions(space, "diabetes")


@pytest.mark.parametrize("field", [{"title": SECRET}, {"metadata": {"a": [SECRET.upper()]}}])
def test_a_passage_is_found_in_a_title_or_metadata(space, field):
    other = space.client.remember("Other", namespace=space.name, **field)["id"]
    erased = space.client.remember(SECRET, namespace=space.name)["id"]
    assert copies(space.client.forget([erased])) == [other]
    space.client.forget([other])
    assert space.load("a.json", [{"text": "New", **field}])["forgotten"] == 1


@pytest.mark.parametrize("count", [2, 16])
@pytest.mark.parametrize("header", ["id,name,city,text", "id,name,city,status"])
def test_customers_that_share_short_values_are_no_copies(space, header, count):
    rows = [f"{number},Customer {number},New York,Active" for number in range(count + 1)]
    space.load("a.csv", "\n".join([header, *rows[:-1]]), *SYNC)
    space.load("a.csv", "\n".join([header, *rows[1:-1]]), *SYNC)
    assert copies(forget(space, 'Customer 1"')) == []
    assert space.load("b.csv", f"{header}\n{rows[-1]}")["imported"] == 1


def test_a_long_cell_that_many_rows_of_a_table_have_is_no_passage(space):
    terms = "Has the standard plan and pays monthly by invoice"
    rows = [f"{number},Customer {number},{terms}" for number in range(17)]
    space.load("a.csv", "\n".join(["id,name,text", *rows[:-1]]))
    assert copies(forget(space, 'Customer 7"')) == []
    assert space.load("a.csv", "\n".join(["id,name,text", *rows]))["withheld"] == ["a.csv:9"]


def test_the_printed_command_leaves_out_what_the_agent_may_not_forget(space):
    grant = {"prefix": space.name, "actions": ["recall", "remember", "forget_own"]}
    space.client.agent_issue(name="clerk", capabilities=[grant])
    erased, own, other = (
        run(space.home, "remember", SECRET, "-n", space.name, "-a", agent)["id"]
        for agent in ("clerk", "clerk", "me")
    )
    done = run(space.home, "forget", erased, "-a", "clerk")
    assert (set(copies(done)), done["copies_denied"]) == ({own, other}, [other])
    assert "copies_command" not in run(space.home, *shlex.split(done["copies_command"])[1:])
    assert versions(space, "diabetes") == [other]


def test_a_dry_run_erases_no_passage(space):
    space.load("a.md", SECRET)
    space.client.forget([space.id(SECRET)], dry_run=True)
    space.load("a.md", "Nobody is ill.")
    assert space.load("b.md", f"{SECRET} More.")["imported"] == 1


def test_a_forget_that_awaits_approval_withholds_nothing(space):
    approval = '[approval]\napprovers = ["home"]\nactions = ["forget"]'
    write("policy.toml", f'namespace = "{space.name}"\n{approval}\n')
    run(space.home, "policy", "propose", "policy.toml", "--approve")
    space.load("a.md", SECRET)
    with pytest.raises(HiveError, match="approval"):
        forget(space, "diabetes")
    assert space.load("a.md", "Nobody is ill.")["removed"] == 1
    assert space.load("b.md", f"{SECRET} More.")["imported"] == 1
    space.load("b.md", "Nobody is away.")
    (action,) = space.client.call("policy_pending")["actions"]
    run(space.home, "policy", "approve", action["id"])
    assert space.load("c.md", f"{SECRET} Again.")["withheld"] == ["c.md:1"]


def _table(rows, delimiter):
    text = io.StringIO()
    csv.writer(text, delimiter=delimiter).writerows(rows)
    return text.getvalue()


FORMATS = {
    "md": lambda texts: "\n\n".join(texts),
    "headed.md": lambda texts: "# Team\n\n" + "\n\n".join(texts),
    "list.md": lambda texts: "\n".join(f"{at}. {text}" for at, text in enumerate(texts, 1)),
    "table.md": lambda texts: "| What |\n|---|\n" + "\n".join(f"| {text} |" for text in texts),
    "txt": lambda texts: "\n\n".join(textwrap.fill(text, 30) for text in texts),
    "csv": lambda texts: _table([("id", "text"), *enumerate(texts)], ";"),
    "tsv": lambda texts: _table([("note", "state"), *((text, "open") for text in texts)], "\t"),
    "json": lambda texts: json.dumps([{"text": "Note", "detail": text} for text in texts]),
}
SPELLINGS = [
    str.upper,
    str.lower,
    lambda text: text.replace(" ", "  "),
    lambda text: text.replace(" ", "\u00a0"),
    lambda text: text.replace("ë", "e").replace(".", "!"),
    lambda text: unicodedata.normalize("NFD", text),
]


class Shuffler:
    """Keeps sentences in the paragraphs of three files, and changes them at random."""

    def __init__(self, seed):
        self._chance = Stream(bytes([seed]), "passages")
        self._count = 0
        self._files = [[[self._sentence()], [self._sentence()]] for _ in range(3)]
        self._files[0][0].append(SECRET)
        self._formats = self._draw_formats()

    def _choice(self, values):
        return values[self._chance.below(len(values))]

    def _draw_formats(self):
        return [self._choice(list(FORMATS)) for _ in range(3)]

    def _sentence(self):
        self._count += 1
        return f"Pump {self._count} was checked in week {self._count}."

    def change(self):
        choice = self._choice
        file = choice([file for file in self._files if "diabetes" in str(file).lower()])
        paragraph = choice([sentences for sentences in file if sentences])
        at = self._chance.below(len(paragraph))
        match choice(["add", "respell", "split", "merge", "move", "copy", "format"]):
            case "add":
                paragraph.insert(at, self._sentence())
            case "respell":
                paragraph[at] = choice(SPELLINGS)(paragraph[at])
            case "split":
                file.append(paragraph[at:])
                del paragraph[at:]
            case "merge":
                file[:2] = [[sentence for sentences in file[:2] for sentence in sentences]]
            case "move":
                choice(choice(self._files)).append(paragraph.pop(at))
            case "copy":
                choice(self._files).append([paragraph[at]])
            case "format":
                self._formats = self._draw_formats()

    def save(self):
        for old in Path("d").glob("*"):
            old.unlink()
        for name, file, suffix in zip("abc", self._files, self._formats, strict=True):
            if texts := [" ".join(sentences) for sentences in file if sentences]:
                write(f"d/{name}.{suffix}", FORMATS[suffix](texts))


@pytest.mark.parametrize("seed", first_by_default(1, range(12)))
def test_an_erased_sentence_is_never_readable_unless_it_was_named(space, seed):
    files = Shuffler(seed)
    for step in range(10):
        for _ in range(3):
            files.change()
        files.save()
        report = space.load("d", None, *SYNC)
        if step == 3:
            sentence = space.client.remember(SECRET, namespace=space.name)["id"]
            space.client.forget(copies(space.client.forget([sentence])))
        if step >= 3:
            assert not versions(space, "diabetes")
            assert step == 3 or report["withheld"]
