"""Watches resume from saved positions, describe replayed events, and leave room for calls."""

from contextlib import aclosing, closing
from itertools import islice

import anyio
import pytest
from hypothesis import given, settings, strategies

from hive import AsyncClient, connect, errors
from hive.api.errors import from_plain, to_plain, to_problem
from hive.client.positions import Positions
from tests.support.node.node_world import eventually


@pytest.mark.parametrize("encode", [to_plain, to_problem])
@pytest.mark.parametrize(
    ("error", "is_retryable"),
    [
        (errors.StoreError("Postgres is down"), True),
        (errors.StateError("full", is_retryable=True), True),
        (errors.Refused("no_lease", 7), True),
        (errors.Refused("law_denied", 12), False),
        (errors.NotYetDurable("stored"), False),
        (errors.NotFound("no key 'connected clients'"), False),
    ],
)
def test_an_error_says_whether_a_retry_can_help(encode, error, is_retryable):
    assert encode(error)["retryable"] is is_retryable
    assert from_plain(encode(error)).is_retryable is is_retryable


def test_a_program_that_stops_after_any_change_gets_each_change_once(served):
    with connect(served.url, token=served.token) as hive:
        ids = hive.remember_many([{"text": str(n)} for n in range(8)], namespace="home/saved")
        heard = []
        start = {"from_start": True}
        for count in (2, 1, 3, 2):
            with closing(hive.watch(prefix="home/saved", **start)) as watch:
                heard += islice(watch, count)
            start = {"cursor": heard[-1]["cursor"]}
    assert [change["id"] for change in heard] == ids


@settings(max_examples=20)
@given(strategies.randoms(use_true_random=True))
def test_positions_survive_pages_of_any_size_and_order(draw):
    heard = []
    positions = Positions("0")
    while (start := int(positions.cursor)) < 60:
        end = min(60, start + draw.randint(1, 9))
        changes = [{"id": str(row)} for row in draw.sample(range(start, end), end - start)]
        for change in positions.new_changes({"changes": changes, "cursor": str(end)}):
            heard.append(int(change["id"]))
            if draw.random() < 0.3:
                positions = Positions(change["cursor"])
                break
    assert sorted(heard) == list(range(60))


def test_a_repeated_change_is_dropped():
    positions = Positions()
    pages = [{"changes": [{"id": id} for id in ids], "cursor": ids} for ids in ("ab", "bca")]
    assert [change["id"] for page in pages for change in positions.new_changes(page)] == [*"abc"]


def test_a_change_is_delivered_again_when_its_body_arrives():
    positions = Positions()
    states = ("missing", "missing", "live", "superseded")
    pages = [{"changes": [{"id": "a", "state": state}], "cursor": "c"} for state in states]
    heard = [change["state"] for page in pages for change in positions.new_changes(page)]
    assert heard == ["missing", "live"]


def test_a_replay_says_which_versions_were_replaced(served):
    hive = served.operator
    for key, state in [("task/1", "open"), ("task/2", "open"), ("task/1", "done")]:
        hive.remember("Repair the pump", key=key, metadata={"state": state})
    hive.update(hive.remember("Oil it", metadata={"state": "open"})["id"], text="Grease it")
    changes = hive.changes(where={"state": "open"}, from_start=True)["changes"]
    assert [change["state"] for change in changes] == ["superseded", "live"] * 2


def test_a_link_has_its_triple_until_it_is_erased(served):
    hive = served.operator
    cursor = hive.changes()["cursor"]
    triple = {"subject": "Ann Lee", "relation": "works_at", "object": "Acme Ltd"}
    link = hive.link(*triple.values())
    assert triple.items() <= hive.changes(cursor=cursor)["changes"][0].items()
    hive.forget([link["id"]])
    assert "Ann Lee" not in str(hive.changes(cursor=cursor))


@pytest.mark.integration
@pytest.mark.parametrize("more", [{}, {"wait_s": 60}], ids=["streams", "polls"])
def test_seventy_waiting_watches_leave_their_client_room_for_calls(served, more):
    agents = served.living.node.agents
    heard = []

    async def wait(hive):
        async with aclosing(hive.watch(**more)) as watch:
            heard.append((await anext(watch))["text"])

    async def main():
        hive = AsyncClient(served.url, token=served.token)
        async with hive, anyio.create_task_group() as tasks:
            for _ in range(70):
                tasks.start_soon(wait, hive)
            await anyio.to_thread.run_sync(
                eventually, lambda: agents.waiting_count == 70, "all wait"
            )
            await hive.remember("wakes them")

    eventually(lambda: agents.waiting_count == 0, "earlier watches have ended")
    anyio.run(main)
    assert heard == ["wakes them"] * 70
