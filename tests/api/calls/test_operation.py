"""Results and bodies are encoded and decoded without loss."""

import json

import pytest
import trio

from hive.api.calls.pacing import encode_result
from hive.memory.deltas.bodies import Content, body_for, content_of, parse_body_untrusted
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.metadata import parse_metadata


@pytest.mark.parametrize("count", [0, 16, 17, 32, 100])
def test_results_encoded_in_slices_are_the_same_json(count):
    result = {"first": None, "hits": [{"é": [n]} for n in range(count)], "last": []}
    assert json.loads(trio.run(encode_result, result)) == result


@pytest.mark.parametrize(
    ("fields", "memory_version", "supersede_version"),
    [
        ({"source": "s"}, 1, 1),
        ({"tags": ("t",)}, 1, 2),
        ({"valid_until_ms": 5}, 1, 2),
        ({"title": "t"}, 2, 2),
        ({"confidence": 0.0}, 2, 2),
        ({"kind": "k", "priority": 3, "metadata": '{"a":1}', "created_at_ms": 7}, 2, 2),
    ],
)
def test_the_lowest_sufficient_body_version_is_written(fields, memory_version, supersede_version):
    cases = ((Kind.MEMORY, None, memory_version), (Kind.SUPERSEDE, b"t" * 32, supersede_version))
    for kind, target, version in cases:
        content = Content("text", **fields, supersedes=target)
        body = parse_body_untrusted(kind, body_for(content, bytes(32)).to_body())
        assert (body.VERSION, content_of(body)) == (version, content)


@pytest.mark.parametrize(
    "text",
    ["{", "[]", '{"a":NaN}', '{"a":1e999}', '{"a":"\\ud800"}', '{"a":' * 99 + "1" + "}" * 99],
)
def test_invalid_metadata_from_a_peer_reads_as_empty(text):
    assert parse_metadata(text) == {}
