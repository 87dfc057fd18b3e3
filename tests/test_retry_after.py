"""Every form in which a server names a pause."""

import pytest

from hive.retry_after import retry_after_s

NOW = {"date": "Sun, 06 Nov 1994 08:49:00 GMT"}


@pytest.mark.parametrize(
    ("headers", "pause_s"),
    [
        ({"retry-after": "60"}, 60),
        ({"retry-after": "1.5"}, 2),
        ({"retry-after": "9" * 5_000}, 300),
        ({"retry-after": "60", "retry-after-ms": "2500"}, 3),
        ({"retry-after": "60", "retry-after-ms": "nan"}, 60),
        ({"retry-after": "Sun, 06 Nov 1994 08:49:37 GMT", **NOW}, 37),
        ({"retry-after": "Sunday, 06-Nov-94 08:49:37 GMT", **NOW}, 37),
        ({"retry-after": "Sun Nov  6 08:49:37 1994", **NOW}, 37),
        ({"retry-after": "Sun, 06 Nov 1994 08:49:37 GMT"}, 0),
        ({"retry-after": "Sun, 66 Nov 1994 08:49:37 GMT"}, None),
        ({"retry-after": "-1"}, None),
        ({}, None),
    ],
)
def test_a_pause_is_read_as_seconds_milliseconds_or_a_date(headers, pause_s):
    assert retry_after_s(headers) == pause_s
