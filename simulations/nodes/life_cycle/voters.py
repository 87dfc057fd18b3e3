"""Runs `hive governance reset` when a lost identity takes the voters' majority with it."""

from __future__ import annotations

from typing import Final

from hive.node.concurrency.waiting import until

from ..session import Session

CATCH_UP_S_MAX: Final = 120


def voters_of(session: Session, node: str) -> list[str]:
    return [voter.node.hex() for voter in session.world.node(node).governance.status().voters]


def ends_quorum(session: Session, identity: str, voters: list[str]) -> bool:
    """`identity` has just been noted as lost."""
    remaining = [voter for voter in voters if voter not in session.lost]
    return identity in voters and 2 * len(remaining) <= len(voters)


async def recover_quorum(session: Session, node: str) -> None:
    """Makes a holder of the root the only voter, once it has caught up."""
    catch_up = session.world.node(node).networking.first_catch_up
    has_caught_up = await until(lambda: not catch_up.is_pending(), 0.25, CATCH_UP_S_MAX)
    session.expect("P9", node, "the new voter catches up", has_caught_up, True)
    if voters_of(session, node):  # a backup may predate the log
        drafted = await session.call(node, "governance_draft", action="reset")
        await session.call(node, "governance_apply", charter=drafted["charter"])
        await session.world.snapshot(node)
        session.may_lack_voters |= session.deployment.has_voting_pool
