from __future__ import annotations

import pytest

from hive.protocol.reconciliation.turns import Turn
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import SECOND_US
from tests.support.protocol.reconciliation_world import (
    Replica,
    World,
    chain_of,
    memory,
    peer,
    pen_of,
)

HELD = ReconciliationConfig().session_namespaces_max


def beyond_quota(names: int, logs: int) -> tuple[World, Replica, Replica]:
    """Two replicas. The first refuses everything under `acme/n…`, which the second holds."""
    full = Replica(peer(1), refuses=lambda delta: delta.header.namespace.startswith("acme/n"))
    other = Replica(peer(2))
    world = World(full, other)
    for number in range(names * logs):
        pen = pen_of(number, f"acme/n{number // logs:03}")
        world.give(other, chain_of(pen, [memory("too much")]))
    world.connect()
    world.run(60 * SECOND_US)
    return world, full, other


@pytest.mark.slow
@pytest.mark.parametrize("name", ["bell/notes", "acme/z"], ids=["another's", "its own"])
def test_permanently_different_namespaces_do_not_starve_others(name: str) -> None:
    world, full, other = beyond_quota(names=3 * HELD, logs=1)
    for writer, reader in ((other, full), (full, other)):
        (late,) = chain_of(pen_of(1_000 + writer.id[0], name), [memory("let in")])
        world.give(writer, [late])
        world.run(120 * SECOND_US)
        assert reader.store.has(late.id)


@pytest.mark.parametrize(("names", "logs", "late"), [(3, 60, 1), (5, 70, 70)], ids=["heads", "ids"])
def test_an_organisation_over_its_quota_does_not_delay_the_repair_of_another(
    names: int, logs: int, late: int
) -> None:
    world, full, other = beyond_quota(names, logs)
    lost = [chain_of(pen_of(1_000 + each, "bell/notes"), [memory("lost")]) for each in range(late)]
    for chain in lost:
        world.give(other, chain)
    world.run(40 * SECOND_US)
    assert all(full.store.has(delta.id) for (delta,) in lost)


def test_every_namespace_is_compared_and_no_organisation_waits_for_another() -> None:
    names = sorted(f"{org}/n{number:02}" for org in ("acme", "bell", "corp") for number in range(9))
    names[-8:] = []  # corp keeps one namespace
    turn, compared = Turn(), list[list[str]]()
    for _ in range(9):
        turn, held = _session(turn, names, room=4, page=5)
        compared.append(held)
    assert dict.fromkeys(sorted(name for held in compared for name in held)) == dict.fromkeys(names)
    assert max(at for at, held in enumerate(compared[:3]) if "corp/n00" in held) == 2


def _session(turn: Turn, names: list[str], room: int, page: int) -> tuple[Turn, list[str]]:
    """Simulates a session in which all names differ. Returns the next turn and those compared."""
    held: list[str] = []
    after: str | None = ""
    while after is not None:
        behind = [name for name in names if name > after]
        until = behind[page - 1] if len(behind) > page else None
        first, last = turn.span(after, until)
        for name in names:
            if name > first and (last is None or name <= last) and name not in held:
                held.append(name)
                if len(held) == room:
                    return turn.left_off(after, name), held
        after = turn.next_page(after, until)
    return Turn(), held
