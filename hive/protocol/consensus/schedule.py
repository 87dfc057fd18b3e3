"""When a node anchors its own writes, and when it stands in for another writer.

Every node applies every command, so the rate of anchors must not grow with the federation. A node
therefore has one *turn* in each *round*, and a round lasts one `anchor_us` for every four active
nodes. Twenty nodes share a turn on the wall clock, so that their anchors share a log entry and its
signatures. A skewed clock only costs an entry of its own. The frontier waits for a whole round.

A log that stays unanchored for a round is *late*. The owners of its namespace then stand in one
after another: the voters first, then in the order of the roster. Their back-off counts only the
intervals in which the voters answered a read promptly. Otherwise every back-off would run out
during an outage of the voters, and all owners would stand in when it ends.
"""

from __future__ import annotations

from typing import Final

from hive.memory.deltas.log import Head
from hive.protocol.certified_log.application import Outcome
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.consensus.requests import Requests
from hive.protocol.core import Core
from hive.protocol.roster.members import Member
from hive.protocol.roster.nodes import NodeRoster
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import MILLISECOND_US, Now

NODES_PER_INTERVAL: Final = 4
NODES_PER_TURN: Final = 20
INTERVALS_PER_STAND_IN: Final = 2
"""One because the owners' timers are not aligned, and one for the anchor to reach the others."""


class AnchorSchedule:
    """This node's turns and back-offs. They affect liveness only, so nodes need not agree."""

    def __init__(
        self,
        core: Core,
        config: GovernanceConfig,
        ledger: Ledger,
        roster: NodeRoster,
        requests: Requests,
    ) -> None:
        self._core, self._config, self._ledger = core, config, ledger
        self._roster, self._requests = roster, requests
        self._active: list[Member] = []
        """In the order in which they stand in."""
        self.round_us = config.anchor_us
        """The longest that a writer may be waiting for its turn."""
        self._may_shorten_at_us = self._confirm_at_us = 0
        self.turn_at_us = 0
        """When this node's next turn begins."""
        self.is_turn = True
        """Set when a turn begins. The caller clears it once it has proposed all its anchors."""
        self.confirmed_count = 0
        """The clock of the back-offs: the intervals in which `confirm` found the log working."""

    @property
    def is_large(self) -> bool:
        """Whether there are so many nodes that their anchors should be handled in batches."""
        return len(self._active) >= 2 * NODES_PER_INTERVAL

    @property
    def grace_us(self) -> int:
        """How far the frontier stays behind the clock."""
        return self._config.grace_us + self.round_us - self._config.anchor_us

    @property
    def last_stand_in_us(self) -> int:
        """The time after which even the last owner has stood in for a writer."""
        return self.grace_us + INTERVALS_PER_STAND_IN * len(self._active) * self._config.anchor_us

    def advance(self, now: Now) -> None:
        """Follows the roster, and begins a turn if one is due."""
        now_us, now_ms = now.monotonic_us, now.wall_us // MILLISECOND_US
        voters = {each.node for each in self._ledger.voters.members}
        active = (each.member for each in self._roster.agreed() if each.state(now_ms) == "active")
        self._active = sorted(active, key=lambda each: each.node not in voters)
        round_us = interval_us = self._config.anchor_us
        if self.is_large:
            round_us *= len(self._active) // NODES_PER_INTERVAL
        # When the roster shrinks, the writers may already have waited for most of a longer round.
        if round_us >= self.round_us or now_us >= self._may_shorten_at_us:
            self.round_us, self._may_shorten_at_us = round_us, now_us + round_us
        if round_us == interval_us:
            self.is_turn, self.turn_at_us = True, now_us + interval_us
        elif now_us >= self.turn_at_us:
            self.is_turn, self.turn_at_us = True, self._next_turn_us(round_us, now)
        else:
            self.turn_at_us = min(self.turn_at_us, self._next_turn_us(round_us, now))

    def _next_turn_us(self, round_us: int, now: Now) -> int:
        earlier_count = self._rank_among(self._active) // NODES_PER_TURN * NODES_PER_TURN
        offset_us = earlier_count // NODES_PER_INTERVAL * self._config.anchor_us
        margin_us = self._config.retry_us  # a timer that fires early must not repeat the turn
        return now.monotonic_us + margin_us + (offset_us - now.wall_us - margin_us) % round_us

    def _rank_among(self, members: list[Member]) -> int:
        own = self._core.own.inception
        return next((at for at, each in enumerate(members) if each.node == own), len(members))

    # Standing in.

    def back_off_count(self, head: Head) -> int:
        """The confirmed intervals for which a log must be late before this node anchors it."""
        owners = self._core.access.holders.owners(head.namespace)
        others = [each for each in self._active if each.org in owners and each.node != head.writer]
        return 1 + INTERVALS_PER_STAND_IN * self._rank_among(others)

    def confirm(self, now: Now) -> None:
        """Checks, at most once in an interval, that the log works and that this node is current."""
        interval_us = self._config.anchor_us
        if now.monotonic_us >= self._confirm_at_us:
            self._confirm_at_us = now.monotonic_us + interval_us - self._config.retry_us
            self._requests.read(now, self._confirmed, timeout_us=interval_us * 2 // 3)

    def _confirmed(self, outcome: Outcome) -> None:
        self.confirmed_count += outcome.ok and self._requests.reported_leader is not None
