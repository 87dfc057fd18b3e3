import json

import pytest

from hive.importers import json_values


def test_dense_json_is_decoded_through_a_window(monkeypatch):
    monkeypatch.setattr(json_values, "DECODED_BYTES_MAX", 0)
    monkeypatch.setattr(json_values, "WINDOW_CHARACTERS", 16)
    values = [{"a": number} if number % 3 else number * 1_001 for number in range(60)]
    found = json_values.values_of(json.dumps(values), json.JSONDecoder())
    assert [each.value for each in found] == values
    with pytest.raises(json_values.InvalidJson, match="no record ends"):
        list(json_values.values_of(json.dumps({"a": values}), json.JSONDecoder()))
