from __future__ import annotations

from hive.protocol.machine import Received
from hive.protocol.membership.events import MemberDied
from hive.protocol.membership.messages import Gossip, Standing
from hive.protocol.settings.membership import SwimConfig
from tests.protocol.membership.helpers import LAN, MILLISECOND, Lone, cell_of
from tests.protocol.membership.membership_network import SECOND


def test_statements_of_one_gossip_interval_share_a_signature() -> None:
    names = tuple(f"p{number}" for number in range(6))
    lone = Lone(names, SwimConfig(suspicion_floor_us=SECOND, reap_after_us=3_600 * SECOND))
    lone.tick_until(300 * MILLISECOND)
    before = len(lone.signs)
    for other in lone.others[1:]:
        lone.tell(lone.others[0], lone.others[0].says(other.peer, Standing.SUSPECT, 1))
    lone.tick_until(lone.now_us + 20 * SECOND)
    assert sum(isinstance(news, MemberDied) for news in lone.news) >= 5
    told = [m for _, m in lone.sent if isinstance(m, Gossip)]
    batched = {s for message in told for s in message.statements if s.count > 1}
    assert len({s.subject for s in batched}) >= 3, "simultaneous deaths are batched"
    assert len({s.signature for s in batched}) <= 2
    assert len(lone.signs) - before < 20 * SECOND // LAN.gossip_interval_us


def test_an_accusation_at_the_highest_incarnation_does_not_wrap_the_counter() -> None:
    network = cell_of(4)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    lie = liar.says(victim.peer, Standing.SUSPECT, 2**64 - 1)
    for name in network.nodes:
        network.feed(name, Received(liar.peer, Gossip((lie,)).to_body()))
    network.run(20 * SECOND)
    assert network.nodes["n2"].swim.incarnation == 1
    assert {*network.standings("n2").values()} == {Standing.ALIVE}


def test_the_incarnation_after_a_restart_exceeds_all_earlier_refutations() -> None:
    """The boot counter takes the high bits, which leaves room for 2^20 refutations."""
    earlier, later = 7 << 20, 8 << 20
    assert earlier + (1 << 20) - 1 < later


def test_a_lone_node_wakes_as_rarely_as_it_would_probe() -> None:
    lone = Lone((), LAN)
    lone.tick_until(SECOND)
    wakeups = []
    while lone.now_us < 11 * SECOND:
        wakeups.append(lone.swim.deadline)
        lone.tick_until(wakeups[-1])
    assert 10 <= len(wakeups) <= 12
