from datetime import UTC, datetime

import pytest

from hive.search.ranking.folding import fingerprint
from hive.search.text.dates import DAY_MS, Prefer, named_period, preference, read_dates
from hive.search.text.names import name_terms

NOW_MS = int(datetime(2026, 3, 11, 15, tzinfo=UTC).timestamp()) * 1_000  # a Wednesday


def days(first_ms, last_ms):
    assert (first_ms % DAY_MS, (last_ms + 1) % DAY_MS) == (0, 0)
    return " ".join(f"{datetime.fromtimestamp(ms // 1_000, UTC):%F}" for ms in (first_ms, last_ms))


@pytest.mark.parametrize(
    ("words", "period"),
    [
        ("in May 2023", "2023-05-01 2023-05-31"),
        ("in February, 2024", "2024-02-01 2024-02-29"),
        ("on 8 May, 2023", "2023-05-08 2023-05-08"),
        ("on May 8th 2023", "2023-05-08 2023-05-08"),
        ("on 2023-05-08", "2023-05-08 2023-05-08"),
        ("on Feb 29", "2024-02-29 2024-02-29"),
        ("in 2023", "2023-01-01 2023-12-31"),
        ("in May", "2025-05-01 2025-05-31"),
        ("in March", "2026-03-01 2026-03-31"),
        ("last March", "2025-03-01 2025-03-31"),
        ("today", "2026-03-11 2026-03-11"),
        ("yesterday", "2026-03-10 2026-03-10"),
        ("the day before yesterday", "2026-03-09 2026-03-09"),
        ("last Tuesday", "2026-03-10 2026-03-10"),
        ("last Wednesday", "2026-03-04 2026-03-04"),
        ("on Friday", "2026-03-06 2026-03-06"),
        ("last week", "2026-03-02 2026-03-08"),
        ("last weekend", "2026-03-07 2026-03-08"),
        ("last month", "2026-02-01 2026-02-28"),
        ("three days ago", "2026-03-08 2026-03-08"),
        ("in the last 10 days", "2026-03-01 2026-03-11"),
        ("since January 2026", "2026-01-01 2026-03-11"),
        ("before 2024", "1970-01-01 2023-12-31"),
        ("between 2021 and 2023", "2021-01-01 2023-12-31"),
        ("from May to July 2023", "2023-05-01 2023-07-31"),
    ],
)
def test_a_date_in_a_question_is_read(words, period):
    (found,) = read_dates(f"What broke {words}?", NOW_MS)
    assert days(*found[1:]) == period
    assert found.text in words


@pytest.mark.parametrize(
    "text",
    ["May I march?", "port 2023", "OPS-2023-05", "on 31 February 2023", "in 2023.4", "USA Today",
     "who owns 2 may be asked", "the last week of term", "in 2000 ms", "after 2048 requests",
     "the last day to file the tax return", "the last week to enrol", "Did we hear from Jan?",
     "after 2000 records", "in 2048-bit RSA", "date.today()", "the `today` flag", "Bo's last week",
     "a call from April", "in June's office", "the last Friday of the month"],
)  # fmt: skip
def test_other_words_are_not_dates(text):
    assert read_dates(text, NOW_MS) == []


@pytest.mark.parametrize(
    ("question", "period"),
    [
        ("What is due in January?", "2027-01-01 2027-01-31"),
        ("What is due in March?", "2026-03-01 2026-03-31"),
        ("What was due in January?", "2026-01-01 2026-01-31"),
        ("What is planned on Friday?", "2026-03-13 2026-03-13"),
        ("Who will come on 2 March?", "2027-03-02 2027-03-02"),
        ("What is new since Friday?", "2026-03-06 2026-03-11"),
        ("Where is the file that we printed on Friday?", "2026-03-06 2026-03-06"),
    ],
)
def test_the_tense_decides_between_a_past_and_a_coming_date(question, period):
    assert days(*read_dates(question, NOW_MS)[0][1:]) == period


def test_a_filter_names_exactly_one_period():
    assert days(*named_period("2024-02", NOW_MS)) == "2024-02-01 2024-02-29"
    assert days(*named_period("yesterday", NOW_MS)) == "2026-03-10 2026-03-10"
    for text in ("", "2024-13", "0000", "2024-02-30", "2024-02-01T10:00", "May 2023 or so"):
        assert named_period(text, NOW_MS) is None


def test_a_question_about_the_past_does_not_prefer_the_newer():
    assert preference("Which tool is used to deploy?") is Prefer.NEWER
    assert preference("When was the pump last replaced?") is Prefer.NEWER
    assert preference("Who is the previous owner?", "The previous owner is Bo") is Prefer.NEWER
    assert preference("What was the initial timeout?") is Prefer.OLDER
    assert preference("Which team used to own billing?") is Prefer.OLDER
    assert preference("What was the code?") is Prefer.NEITHER
    assert preference("Where did Ann use to live?") is Prefer.OLDER


@pytest.mark.parametrize(
    "piece", ["A", "A ", "Aa of ", "1.", "a_", "\u0301", "\ud800", "May 1 ", "-"]
)
def test_degenerate_text_is_read_without_error(piece):
    text = piece * (65_536 // len(piece))
    assert len(fingerprint(text)) == 8
    assert len(name_terms(text)) <= 64
    assert len(read_dates(text, NOW_MS)) <= 4
