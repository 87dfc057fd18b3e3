from __future__ import annotations

from hive.protocol.machine import Received
from hive.protocol.membership.messages import Nack, Ping, PingRequest, Standing
from tests.protocol.membership.helpers import LAN, MILLISECOND, Lone, cell_of
from tests.protocol.membership.membership_network import SECOND


def test_a_ping_request_flood_does_not_exhaust_the_helpers() -> None:
    """Threat (malicious peer): Hiding a failure.
    Defence: Rate limits per requester for pings and indirect probes.
    """
    network = cell_of(12, orgs=4)
    liar, gone = (network.nodes[name].identity.peer for name in ("n0", "n1"))
    network.kill("n1")
    network.run(15 * SECOND)
    network.kill("n5")
    for number in range(800):
        for name in network.nodes:
            for sequence in range(4 * number, 4 * number + 4):
                network.feed(name, Received(liar, PingRequest(sequence + 1, gone).to_body()))
        network.run(10 * MILLISECOND)
    others = [name for name in network.nodes if name not in ("n0", "n1", "n5")]
    assert {network.standing("n5", at) for at in others} == {Standing.DEAD}


def test_forcing_nacks_does_not_use_up_the_helpers_accusation_budget() -> None:
    network = cell_of(12, orgs=4)
    liar, others = network.nodes["n0"].identity.peer, [f"n{number}" for number in range(1, 12)]
    for second in range(16):
        if second == 8:
            network.kill("n5")
        network.partition(["n0"], others)
        for name in others:
            for sequence in range(1, 5):
                network.feed(name, Received(liar, PingRequest(sequence, liar).to_body()))
        network.run(360 * MILLISECOND)
        network.heal()
        network.run(640 * MILLISECOND)
    seen = {network.standing("n5", at) for at in others if at != "n5"}
    assert seen == {Standing.DEAD}


def test_a_helper_pings_three_times_before_it_nacks() -> None:
    lone = Lone(("asker", "subject"))
    asker, subject = lone.others
    lone.sent.clear()
    lone.feed(Received(asker.peer, PingRequest(77, subject.peer).to_body()))
    for at in range(0, LAN.nack_timeout_us + 1, 10_000):
        lone.tick_until(at)
    relayed = [m for r, m in lone.sent if isinstance(m, Ping) and r == subject.peer]
    assert len({m.sequence for m in relayed if not m.statements}) >= 1
    assert sum(isinstance(message, Nack) for _, message in lone.sent) == 1
    sequences = [m.sequence for m in relayed]
    assert max(sequences.count(number) for number in sequences) == 3
