"""Who receives a private namespace, and how its holders find each other (P15)."""

from __future__ import annotations

import pytest

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import MemoryBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.proofs.fork import fork_proof
from hive.node.trust.seals import all_heads, seal_of
from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Author
from hive.protocol.dissemination.messages import IHave
from hive.protocol.messages import Deltas, Forks, WantDeltas
from hive.protocol.ports import PutDelta
from hive.trust.envelope import sign_record
from hive.trust.revocation import COMPROMISED, RETIRED, ROTATED, make_revocation
from simulations.peers.world.federation import FOUNDED_MS
from tests.protocol.peer_history import pen
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import Grants, World

BOARD = "acme/board"


def id_of(node):
    return node.peer.core.own.peer


def write(world, node, agent, namespace, text="the bid"):
    request = world.remember(node, agent, text, namespace=namespace)
    world.run(0.5)
    return node.answers[request].ids[0]


class Mesh:
    """Two nodes of acme and one each of bell and corp. `heard` is all that bell receives."""

    def __init__(self):
        self.federation = found("acme", "bell", "corp", threshold=1)
        self.world = world = World(self.federation)
        self.law = law = Grants(self.federation, {})
        self.ann = self.federation.orgs["acme"].agent("ann")
        self.acme = world.add("acme", "acme-1", agents=(self.ann,), is_issuer=True, law=law)
        self.twin, self.bell, self.corp = (
            world.add(org, f"{org}-2", law=law) for org in self.federation.orgs
        )
        self.heard, handle = b"", self.bell.peer.handle

        def listen(event, now):
            self.heard += getattr(event, "untrusted_payload", b"")
            return handle(event, now)

        self.bell.peer.handle = listen
        world.join_all(*world.nodes.values())
        world.run(10)

    def write(self, namespace, text="the bid"):
        return write(self.world, self.acme, self.ann, namespace, text)

    def send(self, sender, receiver, message):
        self.world._put(0, id_of(receiver), ev.FrameReceived(id_of(sender), message.to_body()))
        self.world.run(0.05)


@pytest.fixture
def mesh():
    return Mesh()


def test_a_policy_can_add_and_remove_a_holder(mesh):
    first, other = mesh.write(BOARD), mesh.write("acme/payroll")
    mesh.send(mesh.bell, mesh.acme, WantDeltas((first,)))
    assert mesh.twin.store.has(first)
    assert first[:16] not in mesh.heard
    assert b"the bid" not in mesh.heard
    mesh.law.grants[BOARD] = ("bell",)
    mesh.world.run_until(lambda: mesh.bell.store.has(first), 120)
    assert not mesh.bell.store.has(other)
    assert not mesh.corp.store.namespaces()
    mesh.law.grants.clear()
    mesh.write(BOARD, "the second bid")
    assert b"the second bid" not in mesh.heard


def test_foreign_data_that_is_already_stored_is_kept_and_not_passed_on(mesh):
    mesh.world.partition([mesh.acme], [mesh.twin])
    held = mesh.acme.store.delta(mesh.write(BOARD))
    mesh.corp.store.apply([PutDelta(held.delta, held.state)])
    for asker in (mesh.bell, mesh.twin):
        mesh.send(asker, mesh.corp, WantDeltas((held.delta.id,)))
    mesh.world.run(20)
    assert mesh.corp.store.has(held.delta.id)
    assert not mesh.twin.store.has(held.delta.id)
    assert BOARD.encode() not in mesh.heard


def test_a_node_that_sends_private_data_is_refused_but_not_banned(mesh):
    delta = mesh.acme.store.delta(mesh.write(BOARD)).delta
    for _ in range(40):
        mesh.send(mesh.acme, mesh.bell, Deltas((delta.to_bytes(),)))
        mesh.send(mesh.acme, mesh.bell, IHave(BOARD, delta.id[:16], b"\1"))
    assert not mesh.bell.store.namespaces()
    assert id_of(mesh.acme) in mesh.bell.peer.core.connected


def test_a_fork_proof_is_sent_only_to_holders_of_its_namespace(mesh):
    author = pen(mesh.federation, mesh.ann, mesh.federation.orgs["acme"].node("acme-1", EU))
    proof = fork_proof(*(author.write(text, namespace=BOARD) for text in ("yes", "no")))
    mesh.send(mesh.twin, mesh.acme, Forks((proof.to_bytes(),)))
    mesh.world.partition([mesh.acme], [mesh.bell])
    mesh.world.heal()
    mesh.world.run(20)
    assert mesh.twin.store.forks()
    assert BOARD.encode() not in mesh.heard


def test_a_private_parent_id_is_blinded_only_in_a_namespace_with_more_holders(mesh):
    secret, public = mesh.write(BOARD), mesh.write("commons/news")
    blinded = mesh.acme.store.delta(secret).delta.blinded_id
    draft = Draft(Kind.MEMORY, MemoryBody(bytes(32), "so", "", (), 0, 0), (secret, public))
    for namespace, cited in (("commons/news", blinded), ("acme/plans", secret)):
        request = mesh.world.ask(mesh.acme, Author(mesh.ann.record.inception, namespace, (draft,)))
        mesh.world.run(1)
        header = mesh.acme.store.delta(mesh.acme.answers[request].ids[0]).delta.header
        assert set(header.parents) == {cited, public}
    assert secret[:16] not in mesh.heard


def test_one_receipt_covers_only_namespaces_with_the_same_holders(mesh):
    tops = ["acme"] * 5 + ["commons"] * 3
    requests = [
        mesh.world.remember(mesh.acme, mesh.ann, "x", namespace=f"{top}/{n}")
        for n, top in enumerate(tops)
    ]
    mesh.world.run(1)
    covered = {}
    for top, request in zip(tops, requests, strict=True):
        delta = mesh.acme.store.delta(mesh.acme.answers[request].ids[0]).delta
        covered.setdefault(parse_receipt_untrusted(delta.receipt).body, set()).add(top)
    assert len(covered) < len(tops)
    assert all(len(each) == 1 for each in covered.values())


def test_a_seal_names_no_private_id(mesh):
    secret, public = mesh.write(BOARD), mesh.write("commons/news")
    heads = [entry.head for entry in seal_of(mesh.acme.store, all_heads(mesh.acme.store))]
    assert public in heads
    assert secret not in heads


@pytest.mark.parametrize("reason", [RETIRED, COMPROMISED, ROTATED])
def test_an_expelled_organisation_keeps_what_it_wrote(mesh, reason):
    secret = mesh.write(BOARD)
    public = mesh.write("commons/news")
    org = mesh.acme.peer.core.own.org
    revocation = make_revocation(
        federation=mesh.federation.id,
        org=org,
        signer_record=mesh.federation.root.id,
        subject=org,
        generation=0,
        reason=reason,
        at_ms=FOUNDED_MS + 5_000,
        seal=[],
    )
    mesh.world.ask(mesh.acme, AdmitRecords((sign_record(revocation, key("bell-root")).to_bytes(),)))
    mesh.world.run(1)
    assert mesh.acme.store.has(public)
    assert mesh.acme.store.has(secret)
    assert mesh.acme.store.has(mesh.write(BOARD))


@pytest.mark.parametrize(("reason", "keeps_working"), [(RETIRED, True), (COMPROMISED, False)])
def test_an_organisation_can_revoke_its_own_keys_on_its_own_nodes(mesh, reason, keeps_working):
    secret = mesh.write(BOARD)
    core = mesh.acme.peer.core
    revocation = make_revocation(
        federation=mesh.federation.id,
        org=core.own.org,
        signer_record=core.trust.chain_of(core.own.record).record_ids[1],
        subject=core.own.org,
        generation=0,
        reason=reason,
        at_ms=FOUNDED_MS + 5_000,
    )
    mesh.world.ask(mesh.acme, AdmitRecords((sign_record(revocation, key("acme-org")).to_bytes(),)))
    mesh.world.run(1)
    assert core.member_chain(core.own.record, core.now) is None
    assert bool(core.live_chain(core.own.record, core.now)) == keeps_working
    assert mesh.acme.store.has(secret) == keeps_working
