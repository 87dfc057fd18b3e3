"""What counts as a passage, and where it is found."""

import json

import pytest

from hive.memory.deltas.bodies import Content, body_for
from hive.memory.deltas.delta import SALT_BYTES
from hive.memory.deltas.metadata import encode_metadata
from hive.memory.erasure.body_text import text_and_target
from hive.memory.erasure.passages import Census, PassageFinder, whole_text

KEY = bytes(32)
SENTENCE = "Søren Müller is treated for diabetes."


def row(**cells):
    text = "\n".join(f"{name}: {value}" for name, value in cells.items())
    return Content(text, "a.csv:2", metadata=json.dumps(cells))


def passages_of(erased, others=(), key=KEY):
    census = Census(key, [erased])
    for content in (erased, *others):
        census.count(content, census.digests_in(whole_text(content)), remains=content is not erased)
    return census.passages()


def is_found(erased, entry, others=()):
    erased, entry = (Content(x) if isinstance(x, str) else x for x in (erased, entry))
    return bool(PassageFinder(KEY, passages_of(erased, others)).find(entry))


@pytest.mark.parametrize(
    ("erased", "entry"),
    [
        (SENTENCE, "SOREN MULLER IS TREATED FOR DIABETES"),
        (SENTENCE, "So\u0338ren Mu\u0308ller\u00a0is trea\u00adted\r\n  for **diabetes**!"),
        (SENTENCE, f"\x1b[32m{SENTENCE}\x1b[0m"),
        (SENTENCE, "As søren_müller is-treated for diabetes, he rests."),
        (f"Lunch is at noon. {SENTENCE} Dr. No agrees", f"- {SENTENCE}"),
        ("1. Buy milk\n2. Ann Weller", "* ann weller\n* Bo"),
        ("| Who | What |\n|---|---|\n| Ann | nuts |\n| Bo | fish |", "Ann;nuts"),
        ("安娜患有糖尿病。今天休息", "据说安娜患有糖尿病需要休息"),
        (row(name="Ann", mail="ann@example.org"), "Write to Ann@Example.org today"),
        (row(name="Ann", phone="+43 660 1234567"), "Call +436601234567"),
        (row(id="2", name="Dora Vogel", city="Linz"), "| Dora Vogel | Graz | 2 |"),
        ("Her address is ann@example.org since May.", row(id="1", mail="Ann@example.org")),
        ("She pays from AT611904300234573201 each month.", "IBAN AT61 1904 3002 3457 3201"),
        ("Her number is +43 660 1234567 at work.", "Call +436601234567"),
        (Content("Ann Weller has diabetes\n\nShe rests.", "a.jsonl:1"), "Ann Weller has diabetes."),
        ("Ann has HIV. I don't know more.", "I heard that Ann has HIV and left"),
    ],
)
def test_a_passage_is_found(erased, entry):
    assert is_found(erased, entry)
    erased, entry = (Content(x) if isinstance(x, str) else x for x in (erased, entry))
    for content in (entry, Content("a", metadata=encode_metadata({"a": entry.text}))):
        text, _ = text_and_target(body_for(content, b"\xc3" * SALT_BYTES).to_body())
        assert text == whole_text(content)
        assert list(dict(Census(KEY, [erased]).sharing(["", text]))) == [1]


@pytest.mark.parametrize(
    ("erased", "entry"),
    [
        ("Active", "Active"),
        (SENTENCE, "Søren Müller has diabetes."),
        ("The gate closes at 9.", "The gate closes at 90."),
        ("| Who | What | When |\n|---|---|---|\n| Ann | nuts | 1 |", "| Who | What | When |"),
        (row(name="Ann Weller", city="New York City"), "We met in New York City."),
        (row(name="Ann Weller", at="2026-05-17 10:30:00"), row(name="Bo", at="2026-05-18")),
        (row(name="Ann Weller", state="On hold"), row(name="Bo", state="On hold")),
        ("- Ann is ill\n- In progress", row(task="Paint", state="In progress")),
        (Content(SENTENCE, title="Meeting notes"), Content("Lunch", title="Meeting notes")),
        ("Is Ann ill? I don't know. Let me check.", "I don't know it, so let me check the pump."),
        ("Ann cloned git@example.org:shop today.", "Bo cloned git@example.org:docs"),
    ],
)
def test_other_text_is_not(erased, entry):
    assert not is_found(erased, entry)


def test_a_short_sentence_counts_only_if_it_is_rare_and_a_long_one_always():
    for sentence, counts in (("Pays by invoice.", False), (SENTENCE, True)):
        others = [Content(f"{name} has signed. {sentence}") for name in ("Bo", "Cy", "Di")]
        assert is_found(f"Ann has signed. {sentence}", others[0], others[:2])
        assert is_found(f"Ann has signed. {sentence}", others[0], others) == counts


def test_an_email_address_counts_until_ten_others_have_it():
    rows = [row(mail="ann@example.org", state=f"step{'s' * count}") for count in range(11)]
    assert is_found(rows[0], "ann@example.org", rows[1:10])
    assert not is_found(rows[0], "ann@example.org", rows[1:])


@pytest.mark.parametrize(
    ("shared", "own", "counts"),
    [
        ("This note must not leave the office.", "Ann has signed.", False),
        ("This note must not leave the office.", "", True),
        ("Ann is treated for diabetes and rests.", "Bo has signed.", True),
        ("The doctor treats Ann for her diabetes.", "Bo has signed.", True),
    ],
)
def test_a_sentence_of_many_files_counts_unless_it_is_a_template(shared, own, counts):
    others = [Content(f"Day {day}. {shared}", f"{day}.md:1") for day in range(10)]
    assert is_found(Content(f"{own} {shared}", "a.md:1"), others[0], others) == counts


@pytest.mark.parametrize(
    ("cell", "holder_count", "counts"),
    [
        ("Asked to be contacted by email only", 3, True),
        ("Asked to be contacted by email only", 4, False),
        ("Is treated for diabetes since last year", 12, True),
        ("United States of America", 12, False),
    ],
)
def test_the_categories_of_an_erased_table_are_no_passages(cell, holder_count, counts):
    rows = [row(name=f"Patron {at}", note=cell if at < holder_count else "-") for at in range(12)]
    census = Census(KEY, rows)
    for content in rows:
        census.count(content, census.digests_in(whole_text(content)), remains=False)
    finder = PassageFinder(KEY, census.passages())
    assert bool(finder.find(row(name="Bo Tanaka", note=cell))) == counts
    assert all(map(finder.find, rows))


def test_digests_cannot_be_tested_without_their_key():
    content = Content(f"{SENTENCE}\n- Ann Weller")
    (one,), (other,) = (passages_of(content, key=key) for key in (KEY, b"k" * 32))
    assert not PassageFinder(KEY, [other]).find(content)
    assert {phrase.start for phrase in one.phrases}.isdisjoint(x.start for x in other.phrases)
