"""The checks of a call that a queued write skips. `hive.node.memories.admission` has the others.

Ingress does not know whether enough holders exist, and it never sees a retry that finds its write
already stored.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from hive.api.calls.drafts import refused
from hive.errors import StateError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import ACTION_OF, Kind
from hive.node.monitoring.writes import with_nodes
from hive.node.node import Node
from hive.policy.decisions import DENY, Decision
from hive.protocol.commands import Declined
from hive.protocol.durability.commands import CheckWrite
from hive.protocol.refusals import LAW_DENIED, NOT_COVERED, Refusal
from hive.trust.verification.chain import Chain


class Writer(Protocol):
    """What the checks use of a `Call`."""

    node: Node
    now_ms: int
    durability: str

    @property
    def chain(self) -> Chain: ...

    def allows(self, action: int, namespace: str) -> bool: ...


async def require_storable(call: Writer, namespace: str, drafts: Sequence[Draft]) -> None:
    """Raises a `HiveError` if admissible drafts must not be passed to ingress now."""
    if call.node.is_copy:
        raise StateError(
            "this store was restored or copied and needs a new identity before it can write",
            hint="run `hive up` while a node with your organisation's issuer key is reachable; if "
            "the original node was revoked, `hive join` with a new invite in a new home, and "
            "give this home to `hive retire NAME --from HOME` on the first node or a standby",
        )
    await _require_holders(call, namespace, drafts)


def require_repeatable(call: Writer, namespace: str, kinds: Sequence[int]) -> None:
    """Raises `Refused` unless the agent could make a write of one of these kinds now.

    The need for approval does not count, so that the retry of an approved write finds it.
    """
    decisions = [decide(call, x, namespace) for x in kinds if call.allows(ACTION_OF[x], namespace)]
    if all(each.effect == DENY for each in decisions):
        why = decisions[0].reason if decisions else f"{call.chain.name} in {namespace}"
        detail = f"{why}; what an earlier request wrote stays stored"
        raise refused(Declined(Refusal(LAW_DENIED if decisions else NOT_COVERED, detail)))


def decide(call: Writer, kind: int, namespace: str) -> Decision:
    """What the policies say about a write by the acting agent."""
    node = call.node
    return node.access.decide_write(call.chain, kind, namespace, node.own.region, call.now_ms)


def decide_expiry(call: Writer, namespace: str) -> Decision:
    """An expiry is a forget in advance, so it needs a policy that allows forgets outright."""
    return decide(call, Kind.FORGET, namespace)


async def _require_holders(call: Writer, namespace: str, drafts: Sequence[Draft]) -> None:
    """Checks the class and the lag bound. Forgets are exempt: an outage must not stop erasure."""
    if not call.node.writes.depends_on_replicas(namespace, call.durability):
        return
    if any(each.kind != Kind.FORGET for each in drafts):
        if call.node.writes.has_enough_holders(namespace, call.durability):
            return
        answer = await call.node.driver.ask(CheckWrite(namespace, call.durability))
        if isinstance(answer, Declined):
            raise refused(Declined(with_nodes(call.node, answer.refusal, namespace)))
