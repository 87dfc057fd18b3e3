"""The node's log suppresses repeated lines, and only those."""

from __future__ import annotations

import io
import json
from pathlib import Path

import pytest

from hive.errors import Refused
from hive.node.reporting.logs import Log
from hive.protocol import refusals
from hive.protocol.events import MemberNews, RefusedNews
from hive.protocol.refusals import Refusal
from hive.wire.ids import PeerId
from tests.support.node.node_world import Skew, found, living, run


def test_changes_of_different_members_in_one_second_are_all_logged(skew: Skew) -> None:
    stream = io.StringIO()
    log = Log(stream, "info")
    one, other = PeerId(b"a" * 20), PeerId(b"b" * 20)
    for news in (
        MemberNews(one, "alive", 1),
        MemberNews(other, "alive", 1),
        MemberNews(other, "dead", 1),
        MemberNews(other, "dead", 1),
    ):
        log.note(news)
    lines = [json.loads(line) for line in stream.getvalue().splitlines()]
    assert [(line["peer"], line["state"]) for line in lines] == [
        (one.hex(), "alive"),
        (other.hex(), "alive"),
        (other.hex(), "dead"),
    ]
    assert all("reason" not in line for line in lines)


def test_two_alternating_refusals_log_one_line_each(skew: Skew) -> None:
    stream = io.StringIO()
    log = Log(stream, "info")
    for _ in range(1_000):
        for reason in (refusals.MALFORMED, refusals.NO_SESSION):
            log.note(RefusedNews(Refusal(reason), None, b""))
    assert len(stream.getvalue().splitlines()) <= 4, "two, or the same in the next second too"


def test_a_node_without_any_freshness_statement_says_so(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))

    async def main() -> None:
        async with living(realm.member("acme"), is_online=False) as one:
            with pytest.raises(Refused, match="fewer issuers have sent statements"):
                await one.call("remember", text="x", agent="me", namespace="commons/notes")

    run(main)
