"""The harness for whole nodes: a seed replays, and each fault has its effect."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
import trio

from hive.errors import HiveError, Refused, TransportError
from hive.store.lock import LOCK_FILE
from simulations.nodes import world as worlds
from simulations.nodes.machine import NodeDown

PAIR = ("acme-1", "bell-1")


async def write(world, node, text, agent=None):
    return (await world.call(node, "remember", agent, text=text, namespace="commons"))["id"]


async def texts(world, node):
    return sorted(each["text"] for each in (await world.call(node, "list"))["memories"])


async def eventful(world):
    ids = [await write(world, name, f"pump of {name}") for name in world.names]
    world.partition("cora-1")
    await world.call("bell-1", "forget", ids=[ids[2]])
    await world.call("bell-1", "compact")
    await world.revert("acme-2")
    await world.jump(2)
    await world.settle()
    return world.fingerprint, ids, await world.call("cora-1", "recall", text="pump")


@pytest.mark.integration
@pytest.mark.release
def test_a_seed_replays_in_a_process_with_another_hash_order(in_world):
    program = f"from {__name__} import eventful, worlds;print(worlds.run_world(5, eventful))"
    replayed = subprocess.check_output(
        [sys.executable, "-c", program],
        cwd=Path(__file__).parents[3],
        env={**os.environ, "PYTHONHASHSEED": "1234"},
        text=True,
    )
    assert replayed.strip() == str(in_world(eventful, seed=5))


def test_a_crash_keeps_acknowledged_writes_and_loses_uncommitted_ones(in_world):
    async def scenario(world):
        async def interrupted():
            with pytest.raises(NodeDown):
                await write(world, "bell-1", "uncommitted")

        await write(world, "bell-1", "acknowledged")
        async with trio.open_nursery() as nursery:
            nursery.start_soon(interrupted)
            await trio.testing.wait_all_tasks_blocked()
            await world.crash("bell-1")
        lock = world.machines["bell-1"].home.store / LOCK_FILE
        assert lock.read_text(), "the store must look like that of a killed process"
        assert "left" not in [line.get("state") for line in world.log("acme-1")]
        await world.settle()
        assert await texts(world, "bell-1") == await texts(world, "acme-1") == ["acknowledged"]
        await world.stop("bell-1")
        assert not lock.read_text()
        assert "left" in [line.get("state") for line in world.log("acme-1")]

    in_world(scenario, names=PAIR)


def test_a_partition_stops_replication_and_freshness_until_it_heals(in_world):
    async def scenario(world):
        world.partition("bell-1")
        await write(world, "bell-1", "isolated")
        await world.advance(45)
        assert await texts(world, "acme-1") == []
        with pytest.raises(Refused, match="fresh"):
            await write(world, "bell-1", "late")
        await world.settle()
        assert await texts(world, "acme-1") == ["isolated"]

    in_world(scenario, names=PAIR)


def test_a_reverted_node_keeps_its_identity_and_heals_its_fork(in_world):
    async def scenario(world):
        await write(world, "acme-1", "a")
        await world.snapshot("acme-1")
        await write(world, "acme-1", "b")
        await world.settle()
        world.partition("acme-1")
        await world.revert("acme-1")
        assert await texts(world, "acme-1") == ["a"]
        await write(world, "acme-1", "c")
        await world.settle()
        assert await texts(world, "bell-1") == await texts(world, "acme-1") == ["a", "b", "c"]
        assert (await world.call("bell-1", "status"))["healed_forks"] == 1

    in_world(scenario, names=PAIR)


@pytest.mark.parametrize(("fault", "expected"), [("crash", ["a"]), ("revert", [])])
def test_a_stalled_stream_outlives_a_crash_but_not_a_revert(in_world, fault, expected):
    async def scenario(world):
        world.partition("acme-1")
        await write(world, "acme-1", "a")
        await world.advance(1)
        await getattr(world, fault)("acme-1")
        await world.crash("acme-1")
        world.heal()
        await world.advance(1)
        assert await texts(world, "bell-1") == expected

    in_world(scenario, names=PAIR)


def test_revocations_cut_off_what_the_issuer_has_not_seen(in_world):
    @in_world
    async def _(world):
        await write(world, "acme-2", "seen")
        await world.settle()
        world.partition("acme-2")
        unseen = await write(world, "acme-2", "unseen")
        await world.revoke_agent("acme-2", "acme-2-agent")
        await world.settle()
        assert await texts(world, "bell-1") == ["seen"]
        assert unseen in str(await world.call("acme-2", "cut_off_list"))
        with pytest.raises(HiveError, match="revoked"):
            await write(world, "acme-2", "refused")

        revoked, bell = world.node("acme-2"), world.node("bell-1")
        await world.revoke_node("acme-2")
        await world.settle()
        assert world.members == ("acme-1", "bell-1", "cora-1")
        with pytest.raises(TransportError, match="refused the connection"):
            await revoked.networking.listener.streams.dial(bell.tls_address, bell.own.inception)


def test_after_a_jump_records_are_renewed_and_forgotten_text_leaves_the_files(in_world):
    @in_world
    async def _(world):
        id, began_ms = await write(world, "bell-1", "zebra4711"), world.now_ms
        await world.settle()
        assert "store/data.mdb" in world.files_containing("cora-1", "zebra4711")
        await world.call("bell-1", "forget", ids=[id])
        await world.settle()
        await world.jump(120)
        await world.settle()
        assert (world.now_ms - began_ms) // 86_400_000 == 120
        for name in world.names:
            assert world.files_containing(name, "zebra4711") == []
            await write(world, name, name)
        await world.settle()
        assert await texts(world, "cora-1") == list(world.names)


def test_a_certificate_of_an_untrusted_issuer_fails_the_handshake(in_world):
    async def scenario(world):
        acme, bell = map(world.node, PAIR)
        acme.networking.listener.contexts.trust(())
        await acme.networking.listener.streams.dial(bell.tls_address, bell.own.inception)

    with pytest.raises(TransportError, match=r"handshake .* certificate"):
        in_world(scenario, names=PAIR)


def test_settle_names_the_replicas_that_differ(in_world, monkeypatch):
    async def scenario(world):
        monkeypatch.setattr(worlds, "SETTLE_S_MAX", 1)
        monkeypatch.setattr(world, "heal", lambda: None)
        world.partition("bell-1")
        await write(world, "bell-1", "isolated")
        await world.settle()

    with pytest.raises(worlds.NotSettled, match="differ in namespace commons"):
        in_world(scenario, names=PAIR)


def test_an_exception_in_a_node_ends_the_run(in_world):
    async def divide():
        return 1 / 0

    async def scenario(world):
        world.node("bell-1").nursery.start_soon(divide)
        await world.advance(5)

    with pytest.raises(ZeroDivisionError):
        in_world(scenario, names=PAIR)


def test_the_product_never_switches_to_seeded_secrets():
    root = Path(__file__).parents[3]
    sources = [*root.glob("hive/**/*.py"), *root.glob("cli/**/*.py")]
    users = [path for path in sources if "SIMULATED" in path.read_text(encoding="utf-8")]
    assert users == [root / "hive/node/clocks.py"]
