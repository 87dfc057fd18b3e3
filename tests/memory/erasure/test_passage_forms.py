"""A passage survives other scripts, separators and markup, and its own copies do not hide it."""

import json

import pytest

from hive.memory.deltas.bodies import Content
from hive.memory.erasure.passages import Census, PassageFinder, whole_text

KEY = bytes(32)
LONG = "Felix Abara has been on sick leave since March"
LINKED = LONG.replace("Felix Abara", "[Felix Abara](people/felix.md)")


def row(**cells):
    text = "\n".join(f"{name}: {value}" for name, value in cells.items())
    return Content(text, "a.csv:2", metadata=json.dumps(cells))


def is_found(erased, entry, others=()):
    """By an import's finder. A forget's faster search must agree."""
    erased, entry = (Content(x) if isinstance(x, str) else x for x in (erased, entry))
    census = Census(KEY, [erased])
    for content in (erased, *others):
        census.count(content, census.digests_in(whole_text(content)), remains=content is not erased)
    finder = PassageFinder(KEY, census.passages())
    shared = dict(census.sharing([whole_text(entry)])).get(0, frozenset())
    assert finder.matches(shared) == finder.find(entry)
    return bool(finder.find(entry))


@pytest.mark.parametrize(
    ("sentence", "other"),
    [
        ("राम को पिछले साल मधुमेह का पता चला।", "आज मौसम बहुत अच्छा है।"),
        ("ராமுவுக்கு கடந்த ஆண்டு நீரிழிவு நோய் கண்டறியப்பட்டது.", "இன்று மழை பெய்கிறது."),
        ("هل تم تشخيص أحمد بمرض السكري؟", "الطقس جميل اليوم."),
    ],
    ids=["Hindi", "Tamil", "Arabic"],
)
def test_a_sentence_of_another_script_is_a_passage(sentence, other):
    assert is_found(f"{sentence} {other}", f"Note {sentence} more")


@pytest.mark.parametrize("separator", [" ", "   ", " / ", ":", " \u00b7 ", "~"])
def test_a_row_is_found_with_any_separator(separator):
    erased = row(id="14", name="Omar Roth", city="Graz", state="Active")
    assert is_found(erased, separator.join(["14", "Omar Roth", "Graz", "Active"]))
    assert not is_found(erased, separator.join(["15", "Ida Berg", "Graz", "Active"]))


@pytest.mark.parametrize("marked", [LINKED, LONG.replace("Abara", '<b class="x">Abara</b>')])
def test_markup_does_not_hide_a_sentence(marked):
    assert is_found(LONG, f"Sadly {marked} and rests")
    assert is_found(marked, f"Sadly {LONG} and rests")
    assert is_found(marked, f"Sadly {marked} and rests")


def test_an_address_is_still_found_in_a_link():
    assert is_found("Write to ann@example.org soon.", "Ask [her](mailto:ann@example.org)")


def test_a_name_outweighs_an_id_and_a_date():
    others = [row(id=f"{at}", name=f"Patron {at}", city="Graz") for at in range(5)]
    erased = row(id="14", name="Omar Roth", city="Graz", since="2024-03-14")
    assert is_found(erased, row(name="Omar Roth", city="Graz"), others)
    assert not is_found(erased, row(id="14", name="Ida Berg", since="2024-03-14"), others)


@pytest.mark.parametrize(
    ("erased", "sentence"),
    [
        ("It rained a lot. Ann Weller has diabetes.", "Ann Weller has diabetes."),
        ("Ann has HIV.",) * 2,
    ],
    ids=["full name", "whole memory"],
)
def test_a_specific_short_sentence_counts_until_ten_others_have_it(erased, sentence):
    others = [Content(f"Day {day}. {sentence}") for day in range(10)]
    assert is_found(erased, others[0], others[:9])
    assert not is_found(erased, others[0], others)


def test_a_common_cell_does_not_match_alone():
    others = [Content(f"{name}, Gold Member") for name in ("Bo", "Cy", "Di")]
    assert is_found("Gold Member", others[0], others[:2])
    assert not is_found("Gold Member", others[0], others)


@pytest.mark.parametrize(
    ("source", "counts"), [("a.jsonl:1", True), ("claude/c1#1", True), ("a.md:1", False)]
)
def test_only_a_note_repeats_its_heading_and_front_matter(source, counts):
    headed = [Content(f"{LONG}\n\n{text}", source) for text in ("Thanks", "Bye", "Hello")]
    assert is_found(headed[0], headed[1], headed[1:]) == counts
    metadata = json.dumps({"note": LONG})
    fielded = [Content(text, source, metadata=metadata) for text in ("Thanks", "Bye", "Hello")]
    assert is_found(fielded[0], fielded[1], fielded[1:]) == counts
