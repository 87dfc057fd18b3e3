import pytest

from tests.importers.formats.helpers import MAY


@pytest.mark.parametrize("date", ["2024-05-01T02:00+02:00", "1 May 2024", MAY, MAY / 1_000])
def test_records_keep_dates_and_other_fields(parsed, date):
    document = parsed("a.json", [{"content": "a", "createdAt": date, "valid_from": date, "x": 1}])
    assert [(item.created_at_ms, item.valid_from_ms) for item in document.items] == [(MAY, MAY)]
    assert (document.items[0].metadata, document.left_out) == ('{"x":1}', {})


def test_a_repeated_key_is_named(parsed):
    document = parsed("a.json", '[{"text": "a", "room": "cellar", "room": "attic"}]')
    assert document.left_out == {"all but the last value of the key `room`": 1}
