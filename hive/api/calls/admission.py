"""The checks of a write that ingress cannot make. Every write of a `Call` passes them.

Ingress applies capabilities and policies to each new delta. It does not know whether enough holders
exist, it accepts any expiry, and it never sees a retry that finds its write already stored.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from hive.api.calls.drafts import refused
from hive.errors import NotPermitted, StateError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import ACTION_OF, Kind
from hive.memory.deltas.expiry import expires_at_ms, expiry_in
from hive.node.monitoring.writes import with_nodes
from hive.node.node import Node
from hive.policy.decisions import ALLOW, DENY, Decision
from hive.policy.regions import admits
from hive.protocol.commands import Declined
from hive.protocol.durability.commands import CheckWrite
from hive.protocol.refusals import LAW_DENIED, NOT_COVERED, OUTSIDE_POLICY_REGIONS, Refusal
from hive.trust.verification.chain import Chain
from hive.wire.ids import DeltaId


class Writer(Protocol):
    """What the checks use of a `Call`."""

    node: Node
    now_ms: int
    durability: str

    @property
    def chain(self) -> Chain: ...

    def allows(self, action: int, namespace: str) -> bool: ...


async def require_admissible(
    call: Writer, namespace: str, drafts: Sequence[Draft], *, is_restore: bool = False
) -> None:
    """Raises a `HiveError` if the drafts must not be passed to ingress."""
    if call.node.is_copy:
        raise StateError(
            "this store was restored or copied and needs a new identity before it can write",
            hint="run `hive up` while a node with your organisation's issuer key is reachable; if "
            "the original node was revoked, `hive join` with a new invite in a new home",
        )
    _require_interest(call, namespace, drafts)
    if not is_restore:
        _require_expirable(call, namespace, drafts)
    await _require_holders(call, namespace, drafts)


def require_queueable(call: Writer, namespace: str, drafts: Sequence[Draft]) -> None:
    """Raises a `HiveError` if what this node knows already rules the drafts out."""
    access = call.node.access
    _require_interest(call, namespace, drafts)
    _require_expirable(call, namespace, drafts)
    for kind in dict.fromkeys(each.kind for each in drafts):
        if not call.allows(ACTION_OF[kind], namespace):
            raise refused(Declined(Refusal(NOT_COVERED, f"{call.chain.name} in {namespace}")))
        if (decision := decide(call, kind, namespace)).effect == DENY:
            raise refused(Declined(Refusal(LAW_DENIED, decision.reason)))
    if not admits(access.rules.regions(namespace), call.node.own.region):
        raise refused(Declined(Refusal(OUTSIDE_POLICY_REGIONS)))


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


def _require_expirable(call: Writer, namespace: str, drafts: Sequence[Draft]) -> None:
    if not call.node.access.policies.of(namespace):
        return
    if draft := next((each for each in drafts if _sets_expiry(call, each)), None):
        expiry, write = decide_expiry(call, namespace), decide(call, draft.kind, namespace)
        if expiry.effect != ALLOW and write.effect != DENY:  # ingress reports a denied write
            raise NotPermitted(
                f"a memory in {namespace} cannot have an expiry: {expiry.reason}",
                hint="leave the expiry out; `valid_until` ends a memory without erasing it",
            )


def _sets_expiry(call: Writer, draft: Draft) -> bool:
    """False for a version that keeps or postpones the expiry of the one that it replaces."""
    if not (at_ms := expiry_in(draft.parents)):
        return False
    if draft.kind != Kind.SUPERSEDE:
        return True
    replaced = call.node.history.header_of(DeltaId(draft.parents[0]))
    return not (replaced and 0 < expires_at_ms(replaced) <= at_ms)


def _require_interest(call: Writer, namespace: str, drafts: Sequence[Draft]) -> None:
    """Refuses a write outside a strict interest, except a forget in a namespace stored here."""
    if not call.node.settings.is_outside_strict_interest(namespace):
        return
    is_erasure = all(each.kind == Kind.FORGET for each in drafts)
    if not (is_erasure and call.node.store.heads(namespace, 1)):
        raise StateError(
            f"{namespace} is outside this node's strict interest, so nothing was written",
            hint="write through a node that replicates it, or add it to `interest` in "
            "config.toml and restart this node",
        )


async def _require_holders(call: Writer, namespace: str, drafts: Sequence[Draft]) -> None:
    """Checks the class and the lag bound. Forgets are exempt: an outage must not stop erasure."""
    if not call.node.writes.depends_on_replicas(namespace, call.durability):
        return
    kinds = {each.kind for each in drafts} - {Kind.FORGET}
    # An agent without the capability gets ingress's refusal, and learns nothing of holders.
    if any(call.allows(ACTION_OF[kind], namespace) for kind in kinds):
        if call.node.writes.has_enough_holders(namespace, call.durability):
            call.node.driver.expect_receipt_request()
            return
        answer = await call.node.driver.ask(CheckWrite(namespace, call.durability))
        if isinstance(answer, Declined):
            raise refused(Declined(with_nodes(call.node, answer.refusal, namespace)))
