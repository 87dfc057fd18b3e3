from __future__ import annotations

import pytest

from hive.protocol.machine import Verify
from hive.protocol.membership.author import Author
from hive.protocol.membership.cell import Cell
from hive.protocol.membership.messages import INCARNATION_MAX, Signed, Standing
from hive.protocol.membership.statements import StatementHandler
from hive.protocol.settings.membership import SwimConfig
from tests.protocol.membership.helpers import LAN, all_see, cell, deaths, tell
from tests.protocol.membership.membership_network import SECOND, Network
from tests.support.protocol.inspection import in_standing


def test_a_false_accusation_is_refuted_everywhere() -> None:
    network = cell(12)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    for name in ("n0", "n5", "n7"):
        tell(network, name, liar, liar.says(victim.peer, Standing.SUSPECT, 1))
    network.run(10 * SECOND)
    assert all_see(network, "n2", Standing.ALIVE)
    assert network.nodes["n2"].swim.incarnation == 2
    assert deaths(network) == 0


def test_stale_suspicion_does_not_override_newer_incarnation() -> None:
    network = cell(6)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    tell(network, "n0", victim, victim.says(victim.peer, Standing.ALIVE, 5))
    tell(network, "n0", liar, liar.says(victim.peer, Standing.SUSPECT, 1))
    assert network.standing("n2", "n0") == Standing.ALIVE


def test_an_accusation_at_an_incarnation_that_the_subject_never_signed_is_ignored() -> None:
    network = cell(6)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    for standing in (Standing.SUSPECT, Standing.DEAD):
        for name in network.nodes:
            tell(network, name, liar, liar.says(victim.peer, standing, INCARNATION_MAX))
    network.run(10 * SECOND)
    assert all_see(network, "n2", Standing.ALIVE)
    assert network.nodes["n2"].swim.incarnation == 1
    assert network.nodes["n0"].swim.tally.unproven_accusations > 0


def test_forged_statements_about_another_member_are_ignored() -> None:
    network = cell(4)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    true = liar.says(victim.peer, Standing.SUSPECT, 1)
    other = network.nodes["n3"].identity.peer
    tell(network, "n0", liar, liar.says(victim.peer, Standing.ALIVE, 9))
    tell(network, "n0", liar, liar.says(victim.peer, Standing.LEFT, 9))
    tell(network, "n0", liar, Signed(other, true.subject, 1, 1, true.signature))
    tell(network, "n0", liar, Signed(victim.peer, victim.peer, 0, 9, true.signature))
    assert network.standing("n2", "n0") == Standing.ALIVE
    assert network.nodes["n0"].swim.incarnation == 1
    assert network.nodes["n0"].swim.tally.bad_signatures == 2


def test_another_members_dead_statement_counts_only_as_a_suspicion() -> None:
    network = cell(12)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    tell(network, "n0", liar, liar.says(victim.peer, Standing.DEAD, 1))
    assert network.standing("n2", "n0") == Standing.SUSPECT
    network.run(5 * SECOND)
    assert all_see(network, "n2", Standing.ALIVE)


def test_accusations_over_the_rate_limit_are_dropped() -> None:
    network = cell(40)
    liar = network.nodes["n1"].identity
    victims = [node.identity.peer for node in network.nodes.values() if node.identity != liar]
    for peer in victims[1:]:
        tell(network, "n0", liar, liar.says(peer, Standing.SUSPECT, 1))
    suspects = in_standing(network.nodes["n0"].swim.view, Standing.SUSPECT)
    assert len(suspects) == LAN.accusations_burst
    network.run(10 * SECOND)
    assert deaths(network) == 0


def test_colluding_accusers_cannot_get_a_responsive_member_declared_dead() -> None:
    """Threat (malicious peer): Declaring a live member dead.
    Defence: Accusations need an incarnation that the member signed, and it can refute them.
    """
    network = cell(20, loss_per_mille=20)
    liars = [network.nodes[f"n{number}"].identity for number in (1, 2)]
    victim = network.nodes["n9"].identity
    for _ in range(10):
        for liar in liars:
            incarnation = network.nodes["n9"].swim.incarnation
            for name in network.nodes:
                tell(network, name, liar, liar.says(victim.peer, Standing.SUSPECT, incarnation))
        network.run(3 * SECOND)
    assert deaths(network) == 0


@pytest.mark.parametrize(("orgs", "seconds"), [(1, 3.5), (6, 10.5)])
def test_one_org_can_shorten_the_suspicion_timeout_fully_only_in_a_single_org_cell(
    orgs: int, seconds: float
) -> None:
    """All four accusers are of one organisation, so in a mixed cell they count as one."""
    network = Network(SwimConfig.for_internet())
    network.add_converged(24, orgs=orgs)
    node, victim = network.nodes["n1"], network.nodes["n3"].identity
    cell = Cell(network.config, node.identity.introduction, b"seed", 1, node.swim.view)
    handler = StatementHandler(cell, Author(cell))
    accusers = [network.nodes[f"n{number}"].identity for number in (0, 6, 12, 18)]
    lies = tuple(accuser.says(victim.peer, Standing.SUSPECT, 1) for accuser in accusers)
    handler.receive(accusers[0].peer, lies)
    (verify,) = cell.take_outbox()
    assert isinstance(verify, Verify)
    handler.verified(verify.token, (True,) * 4)
    assert cell.suspicions.deadline == seconds * SECOND - network.config.ping_timeout_us


def test_accusations_at_future_incarnations_cause_only_one_refutation() -> None:
    network = cell(4)
    liar, victim = network.nodes["n1"].identity, network.nodes["n2"].identity
    ahead = [liar.says(victim.peer, Standing.SUSPECT, number) for number in range(1, 8)]
    tell(network, "n2", liar, *ahead)
    assert network.nodes["n2"].swim.incarnation == 2
