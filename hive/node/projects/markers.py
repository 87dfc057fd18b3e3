"""Writes and finds *markers*: facts about sharing that travel in a shared namespace.

A marker is a forget whose targets are no deltas. So it erases nothing, no listing shows it, a
withdrawal leaves it, and one lookup finds it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from hive.errors import StateError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import SALT_BYTES, Header, Kind
from hive.node import clocks
from hive.node.memories.admission import error_of
from hive.node.presentation import views
from hive.node.projects.writer import Relocating
from hive.protocol.commands import Author, Declined
from hive.protocol.ports import StoreReader
from hive.wire.ids import DeltaId


class Marker(NamedTuple):
    org: bytes
    header: Header
    body: ForgetBody


def markers_of(store: StoreReader, target: DeltaId) -> Iterator[Marker]:
    """Any organisation can write one, so the caller must check `org`."""
    for forget in store.forgets_of(target):
        held = store.delta(forget.forgetting)
        if held and isinstance(body := views.body_of(held.delta), ForgetBody):
            yield Marker(forget.org, held.delta.header, body)


def can_write_markers(node: Relocating) -> bool:
    is_member = not node.facades.departure.is_out
    return is_member and node.facades.network.is_fresh() and not node.store.is_read_only


async def write_marker(
    node: Relocating, namespace: str, targets: Sequence[DeltaId], reason: str
) -> None:
    """The default agent signs it. Raises a `HiveError`."""
    if (agent := node.agents.find(node.settings.agent)) is None:
        raise StateError("this node has no default agent", hint="set `agent` in config.toml")
    await node.agents.use(agent)
    body = ForgetBody(clocks.entropy(SALT_BYTES), tuple(targets), reason)
    answer = await node.driver.ask(Author(agent, namespace, (Draft(Kind.FORGET, body),)))
    if isinstance(answer, Declined):
        raise error_of(answer.refusal)
