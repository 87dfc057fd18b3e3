"""Takes the deltas that this node lacks from a backup or a Postgres copy.

Each passes ingress like a peer's. The unsent writes of a revoked node are beyond its seal, and are
kept as cut-off entries.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Iterable
from contextlib import aclosing
from functools import partial
from itertools import filterfalse
from typing import NamedTuple, TypeAlias

from hive.api.calls.call import Call
from hive.api.calls.drafts import refused
from hive.errors import MalformedFrame
from hive.memory.deltas.delta import Delta, parse_delta_untrusted
from hive.node.node import Node
from hive.protocol.commands import Import, Imported, KeepSealed
from hive.wire.ids import Inception, RecordId

Missing: TypeAlias = Callable[[], AsyncGenerator[tuple[bytes, ...], None]]
"""Lists pages of the untrusted envelopes that the logs lack now."""


class Recovered(NamedTuple):
    admitted_count: int
    cut_off_count: int
    refused_count: int


async def recover(call: Call, missing: Missing, *, is_retirement: bool = False) -> Recovered:
    """The trust records of the deltas must have been admitted."""
    if is_retirement:
        missing = partial(_without_unchecked_writes, call, missing)
    first_count = await _submit(call, missing, Import)
    absent_count = first_count
    while absent_count and (left := await _submit(call, missing, Import)) < absent_count:
        absent_count = left  # a delta may depend on one that comes later
    cut_off_count = await _submit(call, missing, KeepSealed) if absent_count else 0
    if cut_off_count:
        call.warnings.append(cut_off_warning(cut_off_count))
    return Recovered(first_count - absent_count, cut_off_count, absent_count - cut_off_count)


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


async def _without_unchecked_writes(
    call: Call, missing: Missing
) -> AsyncGenerator[tuple[bytes, ...], None]:
    """Leaves out what unrevoked nodes wrote in a namespace where sharing has stopped.

    A lost node can have such writes from another lost node. No seal makes them late writes yet, so
    ingress would send them to the former partners.
    """
    node = call.node

    def is_unchecked(untrusted: bytes) -> bool:
        delta = decoded(untrusted)
        if delta is None or not node.relocator.is_closed(delta.header.namespace):
            return False
        writer = node.roster.find(Inception(delta.header.writer))
        if writer is None or writer.is_removed or writer.member.org != node.own.org:
            return False
        warning = (
            f"the unsent writes of {writer.member.name} in {delta.header.namespace} were left out, "
            "because sharing has stopped there. If it is lost too, retire it with the same --from"
        )
        if warning not in call.warnings:
            call.warnings.append(warning)
        return True

    async with aclosing(missing()) as pages:
        async for page in pages:
            if checked := tuple(filterfalse(is_unchecked, page)):
                yield checked


def cut_off_warning(count: int) -> str:
    return (
        f"a revocation, a fork or a reset cut off {count:,} of the deltas, which this node now "
        "keeps for a limited time: read them with `hive cut-off list`, and run `hive cut-off "
        "restore --all`"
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
