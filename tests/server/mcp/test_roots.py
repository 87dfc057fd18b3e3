"""The requests for a host's roots, and what its answers mean."""

import json

import pytest
import trio
import trio.testing

from hive.errors import HiveError
from hive.server.mcp.roots import ANSWER_S, RootRequests, folders_of


def test_only_local_folders_count():
    uris = ["https://example.org/a", "file://server/a", "file:///my%20caf%C3%A9#1", 7, "", "/b"]
    roots = [*({"uri": uri} for uri in uris), None, {}, {"uri": "file://localhost/c"}]
    assert folders_of({"roots": roots}) == ["/my café#1", "/b", "/c"]
    assert folders_of({"roots": 7}) == folders_of(None) == []


@pytest.mark.parametrize(
    ("capabilities", "answer", "expected"),
    [
        ({"roots": {}}, {"result": {"roots": [{"uri": "file:///shop"}]}}, (["/shop"], 1, 0)),
        ({"roots": {}}, {"error": {"code": -32_601, "message": "not found"}}, ([], 1, 0)),
        ({"roots": {}}, None, ("retry", 1, ANSWER_S)),
        ({}, None, ([], 0, 0)),
    ],
    ids=["roots", "error", "silence", "not offered"],
)
def test_only_a_host_that_says_so_has_no_roots(capabilities, answer, expected):
    async def send(text):
        ids.append(json.loads(text)["id"])
        if answer:
            assert requests.receive({"id": ids[-1], **answer})

    async def main():
        try:
            folders = await requests.ask()
        except HiveError as error:
            folders = "retry" if error.is_retryable else "fail"
        return folders, len(ids), trio.current_time()

    ids, requests = [], RootRequests(send)
    assert not requests.receive({"method": "initialize", "params": {"capabilities": capabilities}})
    assert trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0)) == expected
    assert all(requests.receive({"id": id, "result": {}}) for id in ids)  # late, and dropped
