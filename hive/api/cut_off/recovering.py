"""Takes the deltas that this node lacks from a backup or a Postgres copy.

Each passes ingress like a peer's. The unsent writes of a revoked node are beyond its seal, and are
kept as cut-off entries.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from functools import partial
from typing import Final, NamedTuple, TypeAlias

import trio

from hive.api.calls.call import Call
from hive.api.calls.drafts import refused
from hive.api.projects.recovery import may_import
from hive.errors import MalformedFrame
from hive.memory.deltas.delta import Delta, parse_delta_untrusted
from hive.node.concurrency import turns
from hive.node.node import Node
from hive.protocol.commands import Import, Imported, KeepSealed
from hive.wire.ids import RecordId

HEALING_S_MAX: Final = 30
"""A fork that takes longer to heal is reported as cut-off entries."""
POLL_S: Final = 0.1

Missing: TypeAlias = Callable[[], AsyncGenerator[tuple[bytes, ...]]]
"""Lists pages of the untrusted envelopes that the logs lack now."""


class Recovered(NamedTuple):
    admitted_count: int
    cut_off_count: int
    refused_count: int


async def recover(call: Call, missing: Missing, *, is_own_store: bool = False) -> Recovered:
    """The trust records of the deltas must have been admitted.

    `is_own_store` says that they are this node's whole store, which had accepted them before.
    """
    admissible = missing if is_own_store else partial(_admissible, call, missing)
    first_count = await _submit(call, admissible, Import)
    absent_count = first_count
    while absent_count and (left := await _submit(call, admissible, Import)) < absent_count:
        absent_count = left  # a delta may depend on one that comes later
    cut_off_count = await _submit(call, admissible, KeepSealed) if absent_count else 0
    if cut_off_count and call.node.facades.writes.is_healing():
        await _wait_for_healing(call.node)
        absent_count = await _submit(call, admissible, Import)
        cut_off_count = await _submit(call, admissible, KeepSealed) if absent_count else 0
    if cut_off_count:
        call.warnings.append(cut_off_warning(cut_off_count))
    return Recovered(first_count - absent_count, cut_off_count, absent_count - cut_off_count)


async def _wait_for_healing(node: Node) -> None:
    """A reverted node may have written since its revert. The saved writes then fork its log."""
    with trio.move_on_after(HEALING_S_MAX):
        while node.facades.writes.is_healing():
            await turns.sleep(POLL_S)


def is_excluded(node: Node, delta: Delta) -> bool:
    """No forget would reach a copy outside a strict interest."""
    is_unwanted = node.settings.is_outside_strict_interest(delta.header.namespace)
    return is_unwanted or node.access.region_refusal(delta.header) is not None


def is_wanted(node: Node, delta: Delta) -> bool:
    """A partner's writes return from its own nodes. A write of an unknown author is tried, so that
    its refusal is reported."""
    if node.access.policies.is_retired(delta.header.namespace):
        return False
    return node.trust.org_of(RecordId(delta.header.leaf)) in (node.own.org, None)


def excluded_namespaces(node: Node, deltas: Iterable[Delta]) -> set[str]:
    """The namespaces of those wanted deltas that this node's region or interest excludes."""
    wanted = (delta for delta in deltas if is_wanted(node, delta))
    return {delta.header.namespace for delta in wanted if is_excluded(node, delta)}


def decoded(untrusted: bytes) -> Delta | None:
    """None for a malformed envelope, which ingress refuses and reports."""
    try:
        return parse_delta_untrusted(untrusted)
    except MalformedFrame:
        return None


async def _admissible(call: Call, missing: Missing) -> AsyncGenerator[tuple[bytes, ...]]:
    async with aclosing(missing()) as pages:
        async for page in pages:
            if checked := tuple(filter(partial(may_import, call), page)):
                yield checked


def cut_off_warning(count: int) -> str:
    return (
        f"a revocation, a fork or a reset cut off {count:,} of the entries, which this node now "
        "keeps hidden: read them with `hive cut-off list`, and run `hive cut-off restore --all`"
    )


async def _submit(call: Call, missing: Missing, command: type[Import | KeepSealed]) -> int:
    """Passes every page to a command, and returns the sum of its counts."""
    count = 0
    async with aclosing(missing()) as pages:
        async for page in pages:
            answer = await call.node.driver.ask(command(page))
            if not isinstance(answer, Imported):
                raise refused(answer)
            count += answer.count
    return count
