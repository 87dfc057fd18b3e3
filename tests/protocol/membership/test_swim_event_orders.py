"""No order of events makes `Swim` raise.

Members join, leave, lie and are retired at random, while signing and verification are delayed.
"""

from __future__ import annotations

import pytest

from hive.protocol.machine import Received
from hive.protocol.membership.events import Joined, LeaveRequested, Retired
from hive.protocol.membership.messages import Gossip, Standing
from hive.protocol.settings.membership import SwimConfig
from hive.wire.randomness import Stream
from tests.protocol.membership.membership_network import SECOND, Event, Network
from tests.support.tiers import first_by_default

MILLISECOND = 1_000
DELAYS_US = 0, 1, MILLISECOND, 300 * MILLISECOND, 2 * SECOND
PAUSES_US = MILLISECOND, 100 * MILLISECOND, 800 * MILLISECOND, 5 * SECOND
HAPPENINGS = "retired", *["joined"] * 5, *["said"] * 7, "up or down", "restarted", "left"
SAID = Standing.SUSPECT, Standing.DEAD, Standing.ALIVE, Standing.LEFT


class Late(Network):
    """A network that completes signing and verification after random delays."""

    def __init__(self, seed: bytes) -> None:
        super().__init__(SwimConfig.for_lan(), seed=seed, loss_per_mille=50)
        self.draws = Stream(seed, "events")

    def _answer(self, node, event: Event) -> None:
        self._put(DELAYS_US[self.draws.below(len(DELAYS_US))], node.identity.name, event)

    def anyone(self) -> str:
        """The name of a random node."""
        return f"n{self.draws.below(len(self.nodes))}"

    def disturb(self, step: int) -> None:
        """Applies one random event to a random node."""
        one, other = self.anyone(), self.anyone()
        match HAPPENINGS[self.draws.below(len(HAPPENINGS))]:
            case "retired":
                self.feed(one, Retired(self.nodes[other].identity.peer))
            case "joined":
                self.feed(one, Joined(self.nodes[other].identity.introduction))
            case "said":
                self._say(one, other, self.anyone())
            case "up or down":
                self.nodes[one].is_up = self.draws.below(4) > 0
            case "restarted":
                self.restart(one, step + 2 << 32)
            case _:
                self.feed(one, LeaveRequested())

    def _say(self, hearer: str, author: str, subject: str) -> None:
        about = self.nodes[subject]
        incarnation = about.swim.incarnation + self.draws.below(2)
        standing = SAID[self.draws.below(len(SAID))]
        said = self.nodes[author].identity.says(about.identity.peer, standing, incarnation)
        sender = self.nodes[self.anyone()].identity.peer
        self.feed(hearer, Received(sender, Gossip((said,)).to_body()))
        if self.draws.below(4) == 0:
            self.feed(hearer, Retired(self.nodes[author].identity.peer))


@pytest.mark.parametrize("seed", first_by_default(6, range(24)))
def test_no_order_of_events_raises_an_exception(seed: int) -> None:
    network = Late(seed.to_bytes(1, "big"))
    network.add_converged(4 + seed % 3, orgs=1 + seed % 2)
    for step in range(120):
        network.disturb(step)
        network.run(PAUSES_US[network.draws.below(len(PAUSES_US))])
    assert any(node.news for node in network.nodes.values())
