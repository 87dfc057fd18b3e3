"""A condition has one winner, or is refused."""

from functools import partial

import pytest
import trio

from hive import initialise
from hive.errors import Conflict, NotFound, StateError
from hive.node.home import Home
from hive.node.issuer.enrolment import join
from tests.support.node.node_world import address, federation, living, run, settled, until

PLACE = {"namespace": "commons/counters"}


def conditions(keyed, plain):
    item = {"text": "1", "key": "k", "if_version": keyed}
    return [
        ("remember", {"text": "1", "key": "new", "if_absent": True}),
        ("remember", item),
        ("remember_many", {"items": [{"text": "first"}, item]}),
        ("update", {"id": keyed, "text": "1", "if_current": True}),
        ("update", {"id": plain, "text": "1", "if_current": True}),
        ("forget", {"key": "k", "if_version": keyed}),
        ("forget", {"key": "k", "if_version": keyed, "dry_run": True}),
    ]


async def stored(call):
    keyed = await call("remember", text="0", key="k")
    return keyed["id"], (await call("remember", text="0"))["id"]


def test_with_two_writing_nodes_each_condition_is_refused_before_any_effect(in_world):
    @in_world
    async def scenario(world):
        for node in ("acme-1", "acme-2"):
            call = partial(world.call, node, **PLACE)
            ids = await stored(call)
            await world.settle()
            before = await call("list")
            for operation, arguments in conditions(*ids):
                with pytest.raises(StateError, match="could succeed both here and on acme") as got:
                    await call(operation, **arguments)
                assert not isinstance(got.value, Conflict)  # a loop would retry that for ever
                assert "check_locally" in got.value.hint
                assert "coordinated = true" in got.value.hint
            assert await call("list") == before


@pytest.mark.parametrize(
    ("node", "options"),
    [("acme-1", {"check_locally": True}), ("acme-2", {"queue": True}), ("bell-1", {})],
    ids=["asked for", "outbox", "partners do not count"],
)
def test_a_local_check_still_tests_the_condition(in_world, node, options):
    @in_world
    async def scenario(world):
        call = partial(world.call, node, **PLACE)
        for at in range(1, len(conditions("", ""))):
            operation, arguments = conditions(*await stored(call))[at]
            await call(operation, **arguments, **options)
            if not arguments.get("dry_run"):
                with pytest.raises((StateError, NotFound), match=r"superseded|version|no memory"):
                    await call(operation, **arguments, **options)


@pytest.mark.virtual_time
def test_a_replica_without_agents_is_no_writing_node(tmp_path):
    initialise(tmp_path / "one")
    first = Home(tmp_path / "one")

    async def main():
        async with living(first) as node:
            invite = (await node.call("invite", name="replica"))["invite"]
            await trio.to_thread.run_sync(partial(join, tmp_path / "two", invite, listen=address()))
        async with federation(first, Home(tmp_path / "two")) as nodes:
            await settled(nodes)
            writes = [each.node.writes for each in nodes]
            await until(lambda: len(writes[0].holders("home")) == 2, "the replica is known")
            await nodes[0].call("remember", text="1", key="k", if_absent=True)
            assert writes[1].other_writers("home")

    run(main)
