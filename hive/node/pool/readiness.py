"""Says why a node of a pool should get no calls."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple, Protocol

from hive.node.pool.fetcher import Fetcher
from hive.node.pool.traits import differences
from hive.node.pool.voting import Voting, now_us
from hive.node.pool.watchdog import Watchdog
from hive.node.reporting.findings import Code
from hive.protocol.certified_log.entries import Voter
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX
from hive.protocol.pool.membership import Membership
from hive.protocol.pool.messages import REQUIRED_TRAITS, Phase
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId

ELECTION_GRACE_US: Final = 7 * SECOND_US
"""A node stays ready for this long without a lease, while its calls wait. Otherwise an election
would take all nodes out of the balancer at once."""
LOST_REMEDY: Final = (
    "Start the missing nodes, or repair the network. Remove one that is lost for good with "
    "`hive retire NAME`."
)


class PoolView(Protocol):
    can_search: bool
    current_at_us: int | None
    fetchers: dict[PeerId, Fetcher]
    membership: Membership
    voting: Voting
    watchdog: Watchdog

    def is_current(self) -> bool: ...

    def hears_majority(self) -> bool: ...


class Obstacle(NamedTuple):
    code: Code
    cause: str
    """Shown without a token, so it names no node and no namespace."""
    remedy: str
    detail: str = ""


NO_PRIMARY: Final = Obstacle(
    Code.POOL_NOT_CURRENT,
    "This node has no contact with a working primary.",
    "If this lasts, check the links between the pool's nodes with `hive peers`.",
)


def obstacle(pool: PoolView) -> Obstacle | None:
    membership = pool.membership
    if found := misfit(pool):
        return found
    if membership.phase >= Phase.STOPPING:
        return Obstacle(Code.STOPPING, "This node is stopping.", "Use another node.")
    if membership.is_sidelined:
        return failing_disk(pool)
    if membership.election is None:
        return _forming(pool)
    if not (pool.is_current() or pool.hears_majority()):
        cause = "This node reaches no majority of its pool."
        return Obstacle(
            Code.POOL_NO_MAJORITY, cause, LOST_REMEDY, f"missing: {names(absent(pool))}"
        )
    since_us = pool.current_at_us
    is_recent = since_us is not None and (
        now_us() - since_us < ELECTION_GRACE_US or pool.voting.is_silence_excused
    )
    if is_recent and pool.can_search and membership.own in membership.voters:
        return None
    if membership.own in membership.peers and membership.leader is None:
        return NO_PRIMARY
    return Obstacle(
        Code.POOL_NOT_CURRENT,
        "This node is catching up with its pool.",
        "Wait. If this lasts, look at this node's other findings.",
        "; ".join(fetcher.failure for fetcher in pool.fetchers.values() if fetcher.failure),
    )


def failing_disk(pool: PoolView) -> Obstacle:
    return Obstacle(
        Code.POOL_DISK_FAILING,
        "This node's commits fail or are late.",
        "Free space on the home's volume, or repair it. The node then returns by itself.",
        pool.watchdog.failure,
    )


def misfit(pool: PoolView) -> Obstacle | None:
    """An obstacle that only the operator can remove."""
    membership = pool.membership
    if other := pool.voting.other_pool:
        return Obstacle(
            Code.POOL_MISFIT,
            "This node is still a member of another pool than the one in `http_pool`.",
            "Correct `http_pool`, and restart it. To move it to another pool, first run it once "
            "without that setting.",
            f"it belongs to {other!r}, and the setting is {membership.pool!r}",
        )
    if not pool.voting.is_eligible:
        return Obstacle(
            Code.POOL_MISFIT,
            "This node lacks the rights for a pool: it is neither a first node nor a full standby.",
            "Run `hive invite NAME --standby` on a node of the pool and `hive join` with that "
            "invite here, or remove `http_pool`.",
        )
    if membership.leader == membership.own:
        return None
    leaders = [hello for hello in membership.live(now_us()).values() if hello.is_leader]
    required = [trait for trait in membership.traits if trait.name in REQUIRED_TRAITS]
    if leaders and (found := differences(required, leaders[0].traits)):
        return Obstacle(
            Code.POOL_MISFIT,
            f"This node differs from its pool in: {', '.join(found)}.",
            "Run the pool's release here. For another region or other rights, "
            "choose another name in `http_pool`.",
            "; ".join(found.values()),
        )
    if membership.own not in membership.peers and len(membership.peers) >= VOTER_COUNT_MAX:
        cause = f"The pool already has {VOTER_COUNT_MAX} nodes."
        return Obstacle(Code.POOL_MISFIT, cause, "Remove one of them, or remove `http_pool` here.")
    return None


def state_of(pool: PoolView, member: Voter) -> str:
    """`ready`, `unready`, `stopping` or `unreachable`."""
    if member.peer == pool.membership.own:
        return pool.membership.phase.name.lower()
    hello = pool.membership.live(now_us()).get(member.peer)
    return Phase(hello.phase).name.lower() if hello else "unreachable"


def absent(pool: PoolView) -> list[Voter]:
    return [member for member in pool.membership.members if state_of(pool, member) == "unreachable"]


def names(members: Iterable[Voter]) -> str:
    return ", ".join(sorted(member.name for member in members))


def _forming(pool: PoolView) -> Obstacle:
    silent = pool.membership.silent(now_us())
    return Obstacle(
        Code.POOL_FORMING,
        "This node has not joined its pool yet. A new pool needs an answer from every standby of "
        "its region.",
        LOST_REMEDY if silent else "Wait a few seconds.",
        f"missing: {names(silent)}" if silent else "",
    )
