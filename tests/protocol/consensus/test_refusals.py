"""What a node refuses: bad charters, certificates, snapshots, commands and entries."""

from dataclasses import replace

import pytest

from hive.errors import ConfigError, ProtocolViolation, StateError
from hive.protocol.certified_log.anchors import index as anchors
from hive.protocol.certified_log.anchors.table import CLOSE_ROOTS, CloseRoots
from hive.protocol.certified_log.certificates import verify_certificate
from hive.protocol.certified_log.charter import RESET, verify_charter
from hive.protocol.certified_log.entries import Endorsement, Entry
from hive.protocol.certified_log.ledger import Ledger, Snapshot
from hive.protocol.certified_log.members import Roster
from hive.protocol.certified_log.reconfiguration import VoterKey
from hive.protocol.certified_log.storage import Storage
from hive.protocol.consensus.messages import Slot, Update
from hive.protocol.consensus.service import Propose
from hive.protocol.state.formats import Formats
from simulations.peers.governance.charters import charter
from simulations.peers.world.federation import found, key
from tests.protocol.consensus.consensus_world import Governed


@pytest.fixture(scope="module")
def hive():
    made = Governed(nodes=4)
    made.index = [made.increment(made.nodes[0]).index for _ in range(4)][-1]
    return made


@pytest.fixture
def log(hive):
    return hive.log(hive.nodes[0])


def reset(hive, voters=(0,), faults=0, federation=None):
    records = [hive.nodes[each].identity.record for each in voters]
    last = hive.log(hive.nodes[0]).ledger.last
    return charter(federation or hive.world.federation, RESET, last, records, faults)


@pytest.mark.parametrize(("voters", "faults"), [((), 0), ((0, 0, 1), 0), ((0, 1, 2), 1)])
def test_impossible_quorums_are_refused(hive, log, voters, faults):
    with pytest.raises(ConfigError):
        verify_charter(reset(hive, voters, faults), log.core.trust)


def test_a_charter_needs_the_roots_threshold(hive, log):
    good = reset(hive)
    verify_charter(good, log.core.trust)
    short = replace(good, signatures=good.signatures[:1])
    for bad in (
        short,
        short.signed(key("stranger")),
        replace(good, signatures=short.signatures * 2),
        replace(good, charter=replace(good.charter, generation=9)),
        reset(hive, federation=found(("acme", "bell"), "another")),
    ):
        with pytest.raises(StateError):
            verify_charter(bad, log.core.trust)
        log.sync.receive(hive.nodes[1].id, Update(2, 99, (), (bad,)))
        assert log.ledger.charter.generation == 1


def test_short_and_forged_certificates_are_refused(hive, log):
    """Threat (malicious peer): Forging governance entries.
    Defence: Nodes apply only entries that a quorum signed.
    """
    good, stranger = log.entry(hive.index), key("stranger")
    verify_certificate(good, log.ledger.governing, log.core.trust)
    first, second, *_ = good.certificate
    forged = Endorsement(second.voter, stranger.public, stranger.sign(Entry.LABEL, good.entry.hash))
    certificates = (), (first,), (first, first), (first, forged)
    for bad in (
        *(replace(good, certificate=each) for each in certificates),
        replace(good, certificate=(first, replace(first, voter=second.voter))),
        replace(good, entry=replace(good.entry, commands=())),
        log.entry(1),
    ):
        with pytest.raises(ProtocolViolation):
            verify_certificate(bad, log.ledger.governing, log.core.trust)


def test_a_snapshot_must_match_a_certified_checkpoint(log):
    ledger = Ledger(
        Storage(log.core.reader),
        log.core.trust,
        formats=Formats(),
        on_abandon=lambda first, last: None,
    )
    ledger.adopt(log.ledger.position.charter[0])
    checkpoint = log.entry(log.ledger.position.checkpoint)
    state = log.ledger.stored_snapshot().to_body()
    for bad in ((checkpoint, Snapshot().to_body()), (replace(checkpoint, certificate=()), state)):
        with pytest.raises(ProtocolViolation):
            ledger.install((), *bad)
    assert ledger.index == 1
    ledger.install((), checkpoint, state)
    with pytest.raises(ProtocolViolation):
        ledger.backfill(replace(log.entry(ledger.index - 1), certificate=()))


def test_followers_validate_what_the_leader_sends(hive, log):
    last, command = log.ledger.last, log.entry(hive.index).entry.commands[0]
    entry, voters = replace(last.successor(last.term), commands=(command,)), log.ledger.voters
    alone = replace(voters.configuration, voters=(hive.nodes[0].id,))
    assert log.voter.is_valid(Slot(entry), last)
    for change in (
        {"commands": (replace(command, nonce=1),)},
        {"at_ms": last.at_ms - 1},
        {"at_ms": hive.now_ms + 60_000},
        {"checkpoint": bytes(32)},
        {"voters": (replace(voters, configuration=alone),), "commands": ()},
        {"charter": log.entry(1).entry.charter},
    ):
        assert not log.voter.is_valid(Slot(replace(entry, **change)), last), change


def test_the_anchors_of_an_old_log_are_validated(old_log):
    hive = Governed(nodes=2, voters=1)
    voter, replica = hive.nodes
    none = bytes(32)
    foreign = anchors.Anchor(
        anchors.AuthorLog(none, "bell", (), ()), anchors.AnchoredHead(1, none, none, none)
    )
    for node, kind, payload, reason in (
        (voter, "anchor", anchors.Anchors((foreign,), True), "outside"),
        (voter, "close", anchors.Close(hive.now_ms + 60_000), "in the past"),
        (replica, "close", anchors.Close(1), "only a voter"),
        (voter, CLOSE_ROOTS, CloseRoots(1, ()), "must first be upgraded"),
    ):
        assert reason in hive.ask(node, Propose(kind, payload.to_body())).outcome.refusal


def test_built_in_commands_are_validated(hive, log):
    voter, replica = hive.nodes[0], hive.nodes[3]
    member = next(iter(log.members.nodes.values()))
    for node, kind, payload, reason in (
        (voter, "close", anchors.Close(1), "takes anchor roots instead"),
        (voter, CLOSE_ROOTS, CloseRoots(hive.now_ms + 60_000, ()), "in the past"),
        (replica, CLOSE_ROOTS, CloseRoots(1, ()), "only a voter"),
        (voter, "members", Roster((replace(member, region="moon"),)), "does not match"),
        (voter, "members", Roster((), (member.record,)), "not a revocation"),
        (voter, "members", anchors.Close(1), "malformed"),
        (voter, "charter", reset(hive).charter, "root's signatures"),
        (voter, "voters", replace(reset(hive), signatures=()), "0 of 2"),
        (replica, "voter-key", VoterKey(log.ledger.voters.members[0]), "not those"),
    ):
        assert reason in hive.ask(node, Propose(kind, payload.to_body())).outcome.refusal
