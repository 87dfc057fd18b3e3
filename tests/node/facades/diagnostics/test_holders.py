from __future__ import annotations

from hive.node.facades.diagnostics.holders import findings, fork_findings
from hive.protocol.certified_log.charter import RESET
from tests.protocol.consensus.helpers import is_level, reverted_while_cut_off
from tests.protocol.erasure.helpers import contested, erase_as_protocol_4


def test_doctor_reports_a_forked_log_and_the_reset_in_its_hint_repairs_it():
    def warnings():
        return [each["code"] for each in fork_findings(hive.cluster.peers[other.number])]

    hive, voter, other = reverted_while_cut_off()
    hive.run = lambda s: hive.world.run(hive.world.now_us + int(s * 1e6))  # no invariant checks
    while hive.log(voter).index <= hive.log(other).index:
        assert hive.increment(voter).ok
    hive.heal()
    hive.until(lambda: "governance_forked" in warnings())
    assert hive.submit(voter, RESET, [voter]).ok
    hive.until(lambda: is_level(hive))
    assert hive.increment(other).ok
    assert not warnings()


def test_doctor_reports_a_memory_erased_only_by_other_orgs_until_its_owner_forgets_it():
    world, (acme, bell, corp), agents, target = contested()
    assert not findings(acme.peer)
    erase_as_protocol_4(world, bell, target)
    world.run_until(lambda: findings(acme.peer), 90)
    (finding,) = findings(acme.peer)
    assert (finding["code"], finding["detail"]) == ("disputed_forget", target.hex()[:16])
    assert not findings(corp.peer)
    world.forget(acme, agents[0], target)
    world.run(1)
    assert not findings(acme.peer)
    assert len(set(world.digests())) == 1
