"""Bad input in any format is rejected with its place named."""

import pytest

from hive.errors import ConfigError


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("a.json", {"theme": "dark"}),
        ("a.json", [1]),
        pytest.param("a.json", "[" * 100_000, id="deep"),
        ("a.json", {"current_node": "a", "mapping": {"a": {"parent": "a"}}}),
        ("a.json", {"chat_messages": [3]}),
        ("a.json", {"name": "\ud800", "observations": []}),
        ("a.json", {"text": "a", "valid_from": "2024-05-01", "valid_until": "2023-05-01"}),
        ("a.csv", "text,valid_from\na,01/02/2024"),
        ("a.csv", 'text,tags\n"a,b\nc,d'),
        ("a.csv", "text,tags\na,b,c"),
        ("a.zip", "PK\3\4"),
    ],
)
def test_bad_input_names_the_file(parsed, name, content):
    with pytest.raises(ConfigError, match=name):
        parsed(name, content)
