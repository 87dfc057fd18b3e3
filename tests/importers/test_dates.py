import pytest

from hive.errors import ConfigError
from hive.graph.model import format_time
from hive.importers.dates import AmbiguousDate, DateReader


def read(text, file="", order=None):
    return format_time(DateReader(file, order).period(text, "date").start_ms)


@pytest.mark.parametrize(
    "text",
    [
        *(
            "1/15/26",
            "15/1/2026",
            "15-01-2026",
            "15.01.26",
            "15. 1. 2026",
            "2026.01.15",
            "2026/1/15",
        ),
        *(
            "15-Jan-2026",
            "15-Jan-26",
            "15JAN2026",
            "2026年1月15日",
            "2026년 1월 15일",
            "2026 Jan 15",
        ),
        *("@January 15, 2026", "Thursday, January 15th, 2026", "Jan. 15 2026", "15. Januar 2026"),
        *("15 de enero de 2026", "1/15/2026 12:00 AM", "2026/01/15 1:00:00 AM GMT+1"),
        *("Thu, 15 Jan 2026 05:30:00 +0530", "January 14, 2026 7:00 PM (EST)"),
        *("Thu Jan 15 00:00:00 2026", "Thu Jan 15 01:00:00 CET 2026", "2026:01:15 00:00:00"),
        *("Thu Jan 15 01:00:00 2026 +0100", "15/Jan/2026:01:00:00 +0100"),
    ],
)
def test_a_date_that_can_mean_only_one_day(text):
    assert read(text) == "2026-01-15T00:00:00Z"


@pytest.mark.parametrize(
    "text", ["15-17 Jan 2026", "Jan 15", "30/02/2026", "15 Jui 2026", "1/15/26 9:00 IST", "1.2.3"]
)
def test_no_date_is_made_up(text):
    with pytest.raises(ConfigError, match="not a valid time"):
        read(text)


@pytest.mark.parametrize("text", ["01/02/2024", "1/2/24", "01-02-2024 10:30"])
def test_other_dates_or_the_user_settle_the_order(text):
    assert read(text, "13/02/2024")[:10] == read(text, order="dmy")[:10] == "2024-02-01"
    assert read(text, "2/13/24")[:10] == read(text, order="mdy")[:10] == "2024-01-02"
    for file in ("", "2024-02-13 1.13.10", "13/02/2024 02/13/2024"):
        with pytest.raises(AmbiguousDate) as refused:
            read(text, file)
        assert "--date-order" in refused.value.hint


@pytest.mark.parametrize(
    ("name", "content"),
    [("a.csv", "text,date\na,01.02.2024"), ("a.json", [{"text": "a", "date": "01/02/2024"}])],
)
def test_a_record_with_an_ambiguous_date_is_refused(parsed, name, content):
    with pytest.raises(ConfigError, match=rf"{name}:\d: date '01.02.2024' is ambiguous"):
        parsed(name, content)
    (item,) = parsed(name, content, date_order="dmy").items
    assert format_time(item.created_at_ms) == "2024-02-01T00:00:00Z"


def test_a_named_month_is_that_whole_month():
    assert DateReader().period("January 2026", "date") == DateReader().period("2026-01", "date")


def test_only_other_dates_with_dots_settle_one_with_dots():
    for file in ("13.01.2024", "13. 1. 2024", "on 13.01.24."):
        assert read("01.02.2024", file)[5:10] == "02-01"
    assert read("01.02.2024", "01.13.2024")[5:10] == "01-02"
    for file in ("", "1.13.10", "10.20.30.40", "1/13/2024", "1.13.2024 13.1.2024"):
        with pytest.raises(AmbiguousDate):
            read("01.02.2024", file)


def test_front_matter_reads_a_date_with_dots_day_first(parsed):
    (item,) = parsed("a.md", "---\ndate: 01.02.2024\n---\nText").items
    assert format_time(item.created_at_ms) == "2024-02-01T00:00:00Z"


@pytest.mark.parametrize(
    ("text", "time"),
    [
        ("20260517103000", "2026-05-17T10:30:00Z"),
        ("20260517103000.5Z", "2026-05-17T10:30:00.500Z"),
        (202605171030, "2026-05-17T10:30:00Z"),
        ("2026-05-17+02:00", "2026-05-16T22:00:00Z"),
        ("2026-05-17-05:00", "2026-05-17T05:00:00Z"),
        ("2026-05-17Z", "2026-05-17T00:00:00Z"),
        ("1779013800000", "2026-05-17T10:30:00Z"),
        ("946684800000", "2000-01-01T00:00:00Z"),
        ("2026051710", "2034-03-15T16:08:30Z"),
    ],
)
def test_compact_timestamps_and_zones_after_a_date(text, time):
    assert read(text) == time


def test_an_invalid_compact_timestamp_is_no_unix_time():
    with pytest.raises(ConfigError, match="not a valid time"):
        read("20261317103000")
