"""When an entry has all of an erased version, and when it has a subject's term."""

import json

import pytest

from hive.memory.deltas.bodies import Content
from hive.memory.erasure.passages import Passages
from hive.memory.erasure.terms import Term, word_runs

LONG = "Felix Abara has been on sick leave since March."
TWO = f"{LONG} He rests at home."


def row(**cells):
    text = "\n".join(f"{name}: {value}" for name, value in cells.items())
    return Content(text, "a.csv:2", metadata=json.dumps(cells))


def has_all(entry, erased):
    entry, erased = (Passages(Content(x) if isinstance(x, str) else x) for x in (entry, erased))
    return any(clue <= entry.marks for clue in erased.text_clues())


@pytest.mark.parametrize(
    "entry",
    [
        f"Dogs are welcome. {TWO} Lunch is at noon.",
        f"He rests at home! Really. {LONG.upper()}",
        f"- {LONG}\n- [x] he rests at home",
        f"| Note: {LONG} | He rests at home |",
        "Absences\nFélix Abara has been\non sick leave since\nMarch. He rests\nat home",
        "> Felix Abara has been on sick\n> leave since March. He rests at home.",
        TWO.replace("Felix Abara", "[Felix Abara](people/felix.md)"),
        TWO.replace("Abara", '<b class="x">Abara</b>'),
        Content("Other", title=LONG, metadata='{"a":["He rests at home"]}'),
        Content(f"Staff > {LONG[:-1]}\n\nHe rests at home.", "a.md:3"),
    ],
)
def test_a_long_text_is_found_in_any_order_and_form(entry):
    assert has_all(entry, TWO)
    assert has_all(entry, Content(f"Team > Health\n\n{TWO}", "b.md:7"))


@pytest.mark.parametrize(
    ("erased", "entry"),
    [
        (TWO, LONG),
        (LONG, LONG.replace("March", "March, but returns in May")),
        (
            "Restart the queue worker after a deploy.",
            "Never restart the queue worker after a deploy.",
        ),
        ("The usual dose is 1.5 mg a day.", "The usual dose is 15 mg a day."),
        ("Keep the cold room at -5 degrees.", "Keep the cold room at 5 degrees."),
        ("Order more when the stock is > 5.", "Order more when the stock is < 5."),
        ("वह कल दुकान से सामान लाया था।", "वह कुल दुकान से सामान लाया था।"),
    ],
)
def test_a_part_or_a_correction_is_not_all_of_it(erased, entry):
    assert has_all(f"Note. {erased}", erased)
    assert not has_all(entry, erased)


@pytest.mark.parametrize(
    ("sentence", "other"),
    [
        ("राम को पिछले साल मधुमेह का पता चला।", "आज मौसम बहुत अच्छा है।"),
        ("هل تم تشخيص أحمد بمرض السكري؟", "الطقس جميل اليوم."),
        ("王伟去年被诊断出患有严重的糖尿病。", "今天天气很好。"),
        ("Иванов с марта лечится от тяжёлого диабета.", "Сегодня тепло."),
    ],
    ids=["Hindi", "Arabic", "Chinese", "Russian"],
)
def test_sentences_end_in_other_scripts(sentence, other):
    assert has_all(f"{other} {sentence} {other}", sentence)
    assert not has_all(other, f"{sentence} {other}")


def test_a_row_is_found_without_its_id_and_column_names():
    cells = {"name": "Omar Roth", "street": "4 Mill Lane, Graz", "state": "Active"}
    erased = row(id="14", **cells)
    assert has_all(row(number="9", c="Active", b=cells["street"], a="OMAR ROTH"), erased)
    assert has_all("14, Omar Roth, 4 Mill Lane, Graz, Active", erased)
    assert not has_all(row(id="14", **cells | {"name": "Ida Roth"}), erased)


def test_a_short_text_must_be_equal_with_its_title_and_metadata():
    erased = Content("Active", title="Ann", metadata='{"id":1,"city":"Linz"}')
    assert has_all(Content("active.", title="ANN", metadata='{"id":2,"town":"Linz"}'), erased)
    assert not has_all(Content("Active", title="Bo", metadata=erased.metadata), erased)
    assert not has_all(Content("Active", title="Ann", metadata='{"city":"Graz"}'), erased)
    assert not has_all("Thank you. Bye.", "Thank you.")


def test_a_short_text_is_found_as_metadata_of_two_values():
    two = row(name="Ann", ward="Oncology")
    assert has_all(Content("New", metadata=two.metadata), two)
    one = row(ward="Oncology")
    assert not has_all(Content("New", metadata=one.metadata), one)


@pytest.mark.parametrize(
    ("term", "text", "other"),
    [
        ("Ann", "ANN's desk", "Annual report by Joann"),
        ("4711", "order #4711.", "orders 47110 and 14711"),
        ("Anna Schmidt", "by **Anna**\nSchmidt", "Ask Anna. Schmidt is away"),
        ("Anna Schmidt", "anna.schmidt@example.org", "Anna Schmidtke"),
        ("Jörg Müller", '{"a":"J\\u00f6rg M\\u00fcller"}', "Jörg Müllerin"),
        ("ann@example.org", "<Ann@Example.org>.", "jo.ann@example.org ann@example.org.uk"),
        ("+44 7700 900123", "call +44-7700-900123", "call +44 7700 9001234"),
        ("राम", "राम को", "रामू को"),
        ("王伟", "请联系王伟先生", "王小伟"),
        ("김철수", "김철수는 아프다", "김철호는 아프다"),
        ("li@example.org", "请联系li@example.org谢谢", "请联系eli@example.org谢谢"),
        ("li@example.org", "li@example.org로 보내세요", "li@example.org.uk로 보내세요"),
        ("王伟@example.org", "to 王伟@example.org", "to 李伟@example.org"),
    ],
)
def test_a_term_matches_whole_words(term, text, other):
    words = Term(term).words
    assert " ".join(words) in word_runs(text, [len(words)])
    assert " ".join(words) not in word_runs(other, [len(words)])
