"""The node serves plain calls itself, and hands a connection to hypercorn on any other request."""

import pytest

from hive.server.http import direct
from tests.support.node.server_world import status_on

BODY = b'{"text": "x"}'


@pytest.fixture
def direct_paths(monkeypatch):
    """The paths of the requests that hypercorn did not see."""
    paths, take_head = [], direct.DirectServer._take_head

    def recording(self):
        if scope := take_head(self):
            paths.append(scope["path"])
        return scope

    monkeypatch.setattr(direct.DirectServer, "_take_head", recording)
    return paths


def with_header(head, line):
    return head[:-2] + line + b"\r\n\r\n"


def statuses_until_closed(connection):
    with connection.makefile("rb") as responses:
        return [int(each[:3]) for each in responses.read().split(b"HTTP/1.1 ")[1:]]


def test_pipelined_requests_are_answered_in_order_when_hypercorn_takes_over(served, direct_paths):
    requests = [
        served.head("remember", len(BODY)) + BODY,
        served.head("unknown", len(BODY)) + BODY,
        b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n",
        with_header(served.head("remember", 2), b"Connection: close") + b"[]",
    ]
    with served.raw(b"".join(requests)) as connection:
        assert statuses_until_closed(connection) == [200, 404, 200, 400]
    assert direct_paths == ["/v1/remember", "/v1/unknown"]


def test_a_request_may_arrive_byte_by_byte_and_close_its_connection(served, direct_paths):
    with served.raw() as connection:
        for byte in with_header(served.head("recall", len(BODY)), b"Connection: close") + BODY:
            connection.sendall(bytes([byte]))
        assert statuses_until_closed(connection) == [200]
    assert direct_paths == ["/v1/recall"]


def test_the_connection_outlasts_a_long_poll(served, direct_paths):
    poll = b'{"wait_s": 0.05}'
    with served.raw(served.head("changes", len(poll)) + poll) as connection:
        assert status_on(connection) == 200
        connection.sendall(served.head("destination", 0))
        assert status_on(connection) == 200
    assert direct_paths == ["/v1/changes", "/v1/destination"]


@pytest.mark.parametrize(
    ("line", "status"),
    [
        (b"Content-Length: 1", 400),
        (b"Content-Length : 1", 400),
        (b"Transfer-Encoding: gzip", 501),
        (b"X-Note: a\nContent-Length: 1", 400),
        (b"X-Note: a\r\n folded", 200),
        (b"Expect: 100-continue", 200),
    ],
)
def test_a_request_with_unusual_headers_is_left_to_hypercorn(served, direct_paths, line, status):
    with served.raw(with_header(served.head("recall", len(BODY)), line) + BODY) as connection:
        assert status_on(connection) == status
    assert not direct_paths
