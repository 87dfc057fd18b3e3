"""Claims: exclusive, expiring holds on a name. A claim is an entry in the orderer's table."""

from __future__ import annotations

from itertools import groupby
from operator import itemgetter
from typing import Annotated, Final

import trio

from hive.api.calls.arguments import Namespace, Prefix
from hive.api.calls.call import Call, agent_name
from hive.api.calls.content import checked_key
from hive.api.calls.drafts import refused
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Claim, Warned
from hive.api.calls.schema import ECHO_MAX, Range
from hive.api.coordination.one_winner import require_one_orderer
from hive.batches import batched
from hive.errors import Conflict, QuorumNotMet
from hive.node import clocks
from hive.node.coordination.lost_tables import is_damaged, was_lost_recently
from hive.node.coordination.requests import Ordering, is_coordinated
from hive.node.monitoring.writes import with_nodes
from hive.node.presentation.erased_scopes import shown_name
from hive.protocol.commands import Declined
from hive.protocol.coordination.messages import ANY_REVISION, Change, Status, Verb
from hive.protocol.coordination.service import Ordered
from hive.protocol.coordination.table import Entry
from hive.protocol.refusals import NO_LEASE, NOT_FRESH, Refusal
from hive.trust.capability import REMEMBER, covers_namespace
from hive.trust.identity.departures import departures
from hive.wire.ids import Inception

TTL_S: Final = 60
START_WAIT_S: Final = 5
"""A node that has just started lacks a policy lease and a freshness statement."""
READ_COUNT: Final = 512
"""Names in one request to the orderer."""
DEPARTURE_SPREAD_MS: Final = 60_000
"""How long after its departure an orderer may still have served an organisation."""

_Name = Annotated[str, Range(1, 1_024), "What is claimed, such as the id of a task."]
_Ttl = Annotated[int, Range(1, 86_400), "Seconds from now until the claim ends."]
_Fence = Annotated[int, Range(1, ANY_REVISION - 1), "The number that `claim` returned."]


class HeldClaim(Claim):
    """A live claim."""

    holder: Annotated[str, "The agent's name."]


class ClaimList(Warned):
    """Sorted by namespace and name."""

    claims: list[HeldClaim]


@operation(agents=True, needs=REMEMBER, stores_deltas=False, cost=Cost.ANSWER)
async def claim(call: Call, name: _Name, namespace: Namespace = None, ttl_s: _Ttl = TTL_S) -> Claim:
    """Claim a name for a time, so that no other worker takes the same task. Fails if it is held."""
    return await _change(call, name, call.namespace(namespace), 0, ttl_s)


@operation(agents=True, needs=REMEMBER, stores_deltas=False, cost=Cost.ANSWER)
async def claim_renew(
    call: Call, name: _Name, fence: _Fence, namespace: Namespace = None, ttl_s: _Ttl = TTL_S
) -> Claim:
    """Extend a claim of this agent; its fencing number stays. Fails if the claim has ended."""
    return await _change(call, name, call.namespace(namespace), fence, ttl_s)


@operation(agents=True, needs=REMEMBER, stores_deltas=False, cost=Cost.ANSWER)
async def claim_release(
    call: Call, name: _Name, fence: _Fence, namespace: Namespace = None
) -> Claim:
    """End a claim of this agent now. Fails if the claim has ended."""
    return await _change(call, name, call.namespace(namespace), fence, 0)


@operation(agents=True, needs=REMEMBER, stores_deltas=False, cost=Cost.ANSWER)
async def claim_end(call: Call, name: _Name, namespace: Namespace = None) -> Claim:
    """End a claim whose fencing number is lost: the caller's, or for the operator any agent's."""
    namespace = call.namespace(namespace)
    await _require_may_write(call, namespace)
    require_one_orderer(call, namespace)
    for holder, held in await _held(call, namespace, [name]):
        return await _change(call, name, namespace, held["fence"], 0, holder)
    if ended := await _ended_earlier(call, namespace, name):
        return ended
    whose = (
        "this agent" if call.acts_as_agent else "an agent of this organisation, or a revoked one,"
    )
    raise Conflict(
        f"{name[:ECHO_MAX]!r} is not claimed by {whose} in {namespace}",
        hint="check the namespace with `hive claim --list`",
    )


@operation(agents=True, read_only=True, needs=REMEMBER, cost=Cost.ANSWER)
async def claim_list(call: Call, prefix: Prefix = "") -> ClaimList:
    """List the live claims made through this node: the caller's, or for the operator all."""
    names = (x for x in call.node.claim_names.live(call.now_ms) if covers_namespace(prefix, x[0]))
    found, tables = list[HeldClaim](), set[str]()
    for namespace, group in groupby(names, itemgetter(0)):
        if call.sees_everything or call.allows(REMEMBER, namespace):
            tables.add(Ordering(call.node, namespace).prefix)
            try:
                found += [x for _, x in await _held(call, namespace, [name for _, name in group])]
            except QuorumNotMet as error:
                call.warnings.append(f"Some claims are not listed: {error}")
    for table in sorted(tables):
        if was_lost_recently(call.node, table) or is_damaged(call.node, table):
            call.warnings.append(
                f"the table of {table or 'this node'} is damaged or was lost, so earlier claims "
                "may have ended: see `hive doctor`"
            )
    return {"claims": found}


def _ordering(call: Call, namespace: str) -> Ordering:
    if call.node.pool and call.caller.pool_term and not is_coordinated(call.node, namespace):
        return call.node.pool.ordering(namespace, call.caller.pool_term)
    return Ordering(call.node, namespace)


async def _held(call: Call, namespace: str, names: list[str]) -> list[tuple[Inception, HeldClaim]]:
    """The live claims among these names that the caller may end, with their holders."""
    ordering = _ordering(call, namespace)
    found = []
    for batch in batched(names, READ_COUNT):
        changes = (Change(ordering.digest("claim", checked_key(name))) for name in batch)
        entries = (await ordering.ask(Verb.READ, changes)).entries
        for name, entry in zip(batch, entries, strict=True):
            holder = Inception(entry.value)
            if entry.is_live(call.now_ms) and _may_end(call, entry):
                held = HeldClaim(
                    name=name,
                    namespace=shown_name(call.node.store, namespace),
                    fence=entry.revision,
                    expires_at_ms=entry.until_ms,
                    holder=_name_of(call, holder),
                )
                found.append((holder, held))
    return found


def _may_end(call: Call, claim: Entry) -> bool:
    """An operator may end the claims of its organisation, and those of a revoked agent."""
    node, holder = call.node, Inception(claim.value)
    if call.acts_as_agent:
        return holder == call.agent
    if node.agents.record_of(holder):
        return True
    if records := node.trust.named(holder.hex(), call.now_ms):
        is_own = any(node.trust.org_of(each.id) == node.own.org for each in records)
        return is_own or all(node.records.is_revoked(each.id) for each in records)
    # Only an agent that has written is known, so any claim from before a departure may be its own.
    claimed_ms = claim.revision // 1_000 - DEPARTURE_SPREAD_MS
    return any(claimed_ms <= each.at_ms for each in departures(node.trust).values())


def _name_of(call: Call, agent: Inception) -> str:
    return agent_name(call.node, agent) or agent.hex()[:12]


async def _change(
    call: Call, name: str, namespace: str, fence: int, ttl_s: int, holder: Inception | None = None
) -> Claim:
    await _require_may_write(call, namespace)
    require_one_orderer(call, namespace)
    ordering = _ordering(call, namespace)
    shown = repr(name[:ECHO_MAX])
    key = ordering.digest("claim", checked_key(name))
    change = Change(key, fence, holder or call.agent, ttl_s * 1_000)
    if ttl_s:
        call.node.claim_names.add(namespace, name, call.now_ms, change.ttl_ms)
    answer = await _order(call, ordering, change)
    (entry,) = answer.entries
    call.node.claim_names.ends_at(namespace, name, entry.until_ms)
    if call.node.pool:
        call.node.pool.source.share_claim_name(namespace, name, entry.until_ms)
    if answer.status is Status.OK:
        end_ms = entry.until_ms
        return Claim(name=name, namespace=namespace, fence=entry.revision, expires_at_ms=end_ms)
    if not fence:
        winner, hint = f"agent {_name_of(call, Inception(entry.value))}", ""
        if entry.value == call.agent:
            winner = f"another worker of {winner}"
        if _may_end(call, entry):
            hint = "; if its worker is gone, end it with `hive claim NAME --end`"
        left_s = max(1, round(entry.until_ms / 1e3 - clocks.read().wall_us / 1e6))
        raise Conflict(
            f"{shown} is claimed by {winner} for another {left_s} s",
            hint=f"take other work, or try again later{hint}",
        )
    if answer.is_uncertain and not ttl_s:
        raise ordering.unavailable("the claim ended while the orderer changed", True)
    raise Conflict(
        f"this agent does not hold {shown} in {namespace} with the fencing number {fence}",
        hint="if the namespace and number are right, the claim has expired or was released: "
        "stop the work, or claim the name again",
    )


async def _order(call: Call, ordering: Ordering, change: Change) -> Ordered:
    """With an `Idempotency-Key`, a repeat gets the first request's claim while that lasts."""
    verb = Verb.EXTEND if change.expected else Verb.SWAP
    if journal := call.caller.journal:
        answer = await ordering.ask(verb, [change], journal.nonce)
        has_expired = change.ttl_ms and not answer.entries[0].is_live(call.now_ms)
        if (answer.status is Status.OK or answer.is_uncertain) and not has_expired:
            return answer
    # An orderer also repeats a conflict to the same nonce, although the name may be free by now.
    return await ordering.ask(verb, [change])


async def _ended_earlier(call: Call, namespace: str, name: str) -> Claim | None:
    """The claim that an earlier request with this call's `Idempotency-Key` has ended."""
    if (journal := call.caller.journal) is None:
        return None
    ordering = _ordering(call, namespace)
    key = ordering.digest("claim", checked_key(name))
    (entry,) = (await ordering.ask(Verb.READ, [Change(key)])).entries
    if entry.nonce != journal.nonce:
        return None
    return Claim(name=name, namespace=namespace, fence=entry.revision, expires_at_ms=entry.until_ms)


async def _require_may_write(call: Call, namespace: str) -> None:
    """A claim needs what a new memory needs: the capability, the policy and a fresh node."""
    node = call.node
    refusal: Refusal | None = None

    def is_decided() -> bool:
        nonlocal refusal
        refusal = node.writes.refusal(call.agent, namespace)
        return refusal is None or refusal.reason not in (NO_LEASE, NOT_FRESH)

    await node.driver.progressed.until(is_decided, trio.current_time() + START_WAIT_S)
    if refusal:
        raise refused(Declined(with_nodes(node, refusal, namespace)))
