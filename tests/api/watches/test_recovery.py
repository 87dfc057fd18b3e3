"""Watches resume from saved positions, describe replayed events, and leave room for calls."""

from contextlib import aclosing, closing
from itertools import islice

import anyio
import pytest

from hive import AsyncClient, connect
from tests.support.node.node_world import eventually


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
