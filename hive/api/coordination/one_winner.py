"""Refuses a claim or a condition that two nodes could decide differently.

Every organisation competes for a claim, so each holder of its namespace counts. A key or a memory
belongs to one organisation, so for a condition only that organisation's writing nodes count.
"""

from __future__ import annotations

from collections.abc import Container

from hive.api import outbox
from hive.api.calls.call import Call
from hive.errors import StateError
from hive.node.coordination.hints import how_to_coordinate
from hive.node.coordination.requests import is_coordinated
from hive.policy.approvals import policy_of
from hive.trust.capability import covers_namespace
from hive.wire.ids import PeerId


def require_one_orderer(call: Call, namespace: str) -> None:
    """For a claim. Without a policy, its orderer is the only holder, or the only pool."""
    node = call.node
    if node.is_copy:
        raise StateError("this store was restored or copied", hint="run `hive up` first")
    if is_coordinated(node, namespace):
        return
    holders = [holder.peer for holder in node.writes.holders(namespace)]
    cause = f"several nodes hold {namespace}, so claims there need a coordinated namespace"
    remedy = ""
    if node.access.holders.of(namespace)[1:]:
        raise StateError(cause, hint=_how_to_coordinate(call, namespace))
    if node.pool and call.caller.pool_term:
        if names := _rivals(call, holders):
            cause += f": {names} may be in another pool"
            remedy = f"start {names} without `http_pool`, or retire a lost node. Otherwise, "
        elif node.own.peer in holders or not holders:
            return
    elif not holders[1:]:
        return
    elif len(pools := node.network.linked_pools()) == 1:
        (name,) = pools
        cause = f"pool {name} orders the claims in {namespace}, and this node is not in it"
        remedy = f"claim at a node of pool {name}. To claim at any node, "
    raise StateError(cause, hint=remedy + _how_to_coordinate(call, namespace))


def require_one_winner(call: Call, namespace: str, condition: str, *, has_key: bool = True) -> None:
    """Raises `StateError` if another node could accept a write with the same condition.

    `condition` is the argument's name. An orderer decides only about keys, so a memory without one
    is not protected by a coordinated namespace. A queued write is checked again when it is sent.
    """
    node = call.node
    if call.earlier.ids or (has_key and is_coordinated(node, namespace)):
        return
    if call.may_queue and (call.outbox_use.is_asked or outbox.is_offline(call, namespace)):
        return
    others = node.writes.other_writers(namespace)
    is_pooled = node.pool and call.caller.pool_term
    if not (names := _rivals(call, others) if is_pooled else ", ".join(others.values())):
        return
    remedies = [] if has_key else ["store the memory under a key"]
    if not is_coordinated(node, namespace):
        remedies.append(_how_to_coordinate(call, namespace))
    raise StateError(
        f"`{condition}` could succeed both here and on {names}; nothing was changed",
        hint="pass `check_locally` (--check-locally) to check it on this node only, or `hive "
        f"retire` a node that is lost. For one winner among all nodes, {', and '.join(remedies)}",
    )


def _rivals(call: Call, among: Container[PeerId]) -> str:
    """On a pool's primary, the names of those nodes that may be in another pool."""
    pool, term = call.node.pool, call.caller.pool_term
    rivals = pool.outsiders.rivals(term) if pool and term else ()
    return ", ".join(rival.name for rival in rivals if rival.peer in among)


def _how_to_coordinate(call: Call, namespace: str) -> str:
    for action in call.node.approvals.actions():
        proposal = action.proposal
        applies = proposal.source and covers_namespace(proposal.namespace, namespace)
        if applies and action.is_open(call.now_ms) and policy_of(proposal).coordinated:
            return f"its policy is not active yet: see `hive policy pending {action.id.hex()[:16]}`"
    return how_to_coordinate(call.node.access, call.node.store, namespace)
