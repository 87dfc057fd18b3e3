"""What the thief of a rotated key can do to its owner's log."""

from __future__ import annotations

from itertools import permutations

from hive.memory.deltas.delta import Delta
from hive.memory.proofs.fork import ForkProof, fork_proof
from hive.protocol.messages import Deltas, Forks, Records
from hive.trust.envelope import parse_untrusted, sign_record
from hive.trust.identity.issuing import issue_session
from hive.trust.records import SealEntry
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.wire.ids import FederationId, Inception
from hive.wire.schema import Record
from simulations.peers.world.federation import Federation
from tests.protocol.peer_history import (
    AT_MS,
    HOUR_MS,
    PEERS,
    digest_of,
    log,
    observer,
    pen,
    tell,
)
from tests.support.protocol.ingress_gate import Pen
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.trust.rotations import rotate_agent, rotate_node


def rotated() -> tuple[Federation, list[Record], list[Delta], list[Delta], ForkProof]:
    """The records, erin's log under her first and second key, and a fork made with the first."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    erin, writer = acme.agent("erin", AT_MS - HOUR_MS), acme.node("acme-1", EU, AT_MS - HOUR_MS)
    stolen = pen(federation, erin, writer)
    former = log(stolen, "e1", "e2")
    rotation = rotate_agent(
        acme.issuer,
        acme.issuer_key,
        erin,
        revealed=key("erin-next"),
        next_digest=key("erin-3").public.digest,
        seal=[SealEntry(former[1].header.chain, 2, former[1].id)],
        now_ms=AT_MS,
    )
    new = Pen(federation, rotation.record, writer, key("erin-next"), key("acme-1"))
    later = log(new, "e3", "e4", after=former[1])
    one, other = (log(stolen, text, after=former[1])[0] for text in ("yes", "no"))
    signed = (erin, writer, rotation.record, rotation.revocation)
    records: list[Record] = [Records((each.to_bytes(),)) for each in signed]
    return federation, records, former, later, fork_proof(one, other)


def test_a_fork_by_a_rotated_key_removes_nothing_that_its_successor_wrote() -> None:
    """Threat (key thief): Forking with an old key.
    Defence: A fork proof affects only its own generation.
    """
    federation, records, former, later, proof = rotated()
    told = [Deltas((each.to_bytes(),)) for each in (*former, *later)]
    accusation = Forks((proof.to_bytes(),))
    digests = {}
    for messages in permutations((records[2:], told[:2], told[2:], [accusation])):
        _, node = observer(federation)
        tell(_, node, [*records[:2], *(each for some in messages for each in some)])
        held = [node.store.delta(each.id) is not None for each in (*former, *later)]
        digests[digest_of(node)] = held
    assert list(digests.values()) == [[True] * 4]


def test_rewriting_positions_that_a_seal_removed_is_no_fork_in_any_order() -> None:
    """A stolen session wrote, its revocation truncated the log, and the agent continued from
    there."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, writer = acme.agent("ann", AT_MS - HOUR_MS), acme.node("acme-1", EU, AT_MS - HOUR_MS)
    session = issue_session(
        ann, key("ann"), key=key("stand-in").public, not_before_ms=AT_MS - HOUR_MS // 2
    )
    own = pen(federation, ann, writer)
    first = log(own, "a1")
    stolen = log(own, "a2", "a3", after=first[0], leaf=session.id, author_key=key("stand-in"))
    anew = log(own, "A2", after=first[0])
    seal = [SealEntry(first[0].header.chain, 1, first[0].id)]
    end = make_revocation(
        federation=FederationId(federation.id),
        org=Inception(ann.record.org),
        signer_record=acme.issuer.id,
        subject=Inception(session.id),
        generation=0,
        reason=COMPROMISED,
        at_ms=AT_MS,
        seal=seal,
    )
    known = [Records((each.to_bytes(),)) for each in (ann, writer, session)]
    parts: list[list[Record]] = [
        [Records((sign_record(end, acme.issuer_key).to_bytes(),))],
        [Deltas((each.to_bytes(),)) for each in stolen],
        [Deltas((each.to_bytes(),)) for each in anew],
        [Forks((fork_proof(stolen[0], anew[0]).to_bytes(),))],
    ]
    for order in permutations(parts):
        world, node = observer(federation)
        tell(world, node, [*known, Deltas((first[0].to_bytes(),))])
        for some in (*order, *order):
            tell(world, node, some)
        held = [node.store.delta(each.id) is not None for each in (*stolen, *anew)]
        assert held == [False, False, True]
        again = world.add_observer(store=node.store, boot=2)
        for each in (node, again):
            assert not each.peer.core.quarantine.has_author(Inception(ann.record.inception), 0)


def test_continuing_after_a_node_key_rotation_is_no_fork_to_a_peer_that_learns_of_it_late() -> None:
    """The node's seal removed what was written under its old key. Its agents kept their keys."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, writer = acme.agent("ann", AT_MS - HOUR_MS), acme.node("acme-1", EU, AT_MS - HOUR_MS)
    former = pen(federation, ann, writer)
    taken = log(former, "a1", "a2", "a3")
    rotation = rotate_node(
        acme.issuer,
        acme.issuer_key,
        writer,
        revealed=key("acme-1-next"),
        next_digest=key("acme-1-third").public.digest,
        datagram_key=writer.record.datagram_key,
        seal=[SealEntry(taken[0].header.chain, 1, taken[0].id)],
        now_ms=AT_MS,
    )
    new = Pen(federation, ann, rotation.record, key("ann"), key("acme-1-next"))
    anew = log(new, "A2", after=taken[0])
    known = [Records((each.to_bytes(),)) for each in (ann, writer, rotation.record)]
    parts: list[list[Record]] = [
        [Records((rotation.revocation.to_bytes(),))],
        [Deltas((each.to_bytes(),)) for each in taken[1:]],
        [Deltas((each.to_bytes(),)) for each in anew],
    ]
    for order in permutations(parts):
        world, node = observer(federation)
        tell(world, node, [*known, Deltas((taken[0].to_bytes(),))])
        for some in (*order, *order):
            tell(world, node, some)
        held = [node.store.delta(each.id) is not None for each in (*taken, *anew)]
        assert held == [True, False, False, True]
        assert not node.store.forks()


def test_a_newer_keys_delta_with_an_unknown_predecessor_truncates_nothing() -> None:
    """Otherwise its author could make peers drop and refetch a long log repeatedly."""
    federation, records, former, later, _ = rotated()
    world, node = observer(federation)
    tell(world, node, [*records[:3], *(Deltas((each.to_bytes(),)) for each in former)])
    acme = federation.orgs["acme"]
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    signed = parse_untrusted(records[2].envelopes[0])  # type: ignore[attr-defined]
    new = Pen(federation, signed, writer, key("erin-next"), key("acme-1"))  # type: ignore[arg-type]
    stray = new.write("stray", after=former[0], admitted_at_ms=AT_MS, previous=later[0].id)
    tell(world, node, [Deltas((stray.to_bytes(),))])
    assert [node.store.delta(each.id) is not None for each in former] == [True, True]


def test_a_delta_that_two_peers_sent_before_its_record_replaces_the_old_keys_delta() -> None:
    """Both copies wait for the record. The first truncates the log, so the second finds it
    truncated."""
    federation, records, former, *_ = rotated()
    world, node = observer(federation)
    known, renewed = records[:2], records[2]
    tell(world, node, [*known, *(Deltas((each.to_bytes(),)) for each in former)])
    writer = federation.orgs["acme"].node("acme-1", EU, AT_MS - HOUR_MS)
    signed = parse_untrusted(renewed.envelopes[0])  # type: ignore[attr-defined]
    new = Pen(federation, signed, writer, key("erin-next"), key("acme-1"))  # type: ignore[arg-type]
    anew = log(new, "E2", after=former[0])[0]
    for peer in PEERS:
        tell(world, node, [Deltas((anew.to_bytes(),))], peer)
    tell(world, node, [renewed])
    assert node.store.delta(anew.id) is not None
    assert node.store.delta(former[1].id) is None
