from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.authoring import Authoring
from hive.protocol.commands import Join
from hive.protocol.connections.providers import Providers
from hive.protocol.core import Core
from hive.protocol.directory import Directory
from hive.protocol.dispatch import Dispatcher
from hive.protocol.machine import Token
from hive.protocol.neighbours import Neighbours
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.reach.routing import Routing
from hive.protocol.refusals import Refusal
from hive.protocol.replication import Replication
from tests.compatibility.helpers import CONFIG, STRANGER, alone, arguments_of
from tests.support.protocol.ingress_gate import EU


def test_parts_that_a_program_builds_work_together():
    world, node, _ = alone()
    peer, now = node.peer, world.now(node)
    given = arguments_of(peer.core, "quotas", "contacts", "access", "policies")
    core = Core(**given, shares=peer.core.shares, law=CapabilityRules({"acme/eu": ("eu",)}))
    assert core.admissible_set("acme/eu") == ("eu",)

    neighbours = Neighbours(core, CONFIG, peer.introductions.own_record, None, b"seed")
    introductions = neighbours.introductions
    neighbours.now_is(now)
    assert neighbours.asked(Join((("two", 7000),)), now) == [ev.Dial(ev.Endpoint("two", 7000))]
    neighbours.ticked(now)
    assert neighbours.deadline > now.monotonic_us
    neighbours.datagram(ev.DatagramOpened(STRANGER, ev.DISCOVERY, b"junk"), now)
    assert neighbours.directory.discovery.counts.malformed == 1
    assert neighbours.verified(neighbours, Token(1), (True,), now) == []
    assert neighbours.record_signed(Token(1), b"", now) == []
    assert (neighbours.disconnected(STRANGER), core.connected) == (None, {})

    near = introductions, neighbours.hierarchy, neighbours.named
    replication = Replication(core, CONFIG, *near, b"seed")
    replication.locate = neighbours.directory.locate
    assert introductions.wants_stream == replication.wants_stream
    replication.asked_about("bell/news", now)
    assert replication.disseminator.wants("bell/news")
    assert replication.interest_heard(STRANGER, ("acme",), now) == []
    assert replication.said(STRANGER, b"junk", now) == []
    replication.heard(STRANGER, b"junk", now, is_small_talk=False)
    assert replication.reconciler.malformed_count == 1
    assert Routing(core, neighbours, replication)._handshakes is introductions

    directory = Directory(core, CONFIG, introductions=introductions, regions=(), seed=b"seed")
    providers = Providers(core, CONFIG.providers, introductions, directory.scope)
    providers.wanted = replication.disseminator
    assert (directory.name, providers.wanted) == ("discovery", replication.disseminator)

    records = RecordSync(core, CONFIG.recordkeeping, lambda sender, record: None)
    records.recover(now)
    assert records.agents == peer.recordkeeping.agents != {}
    stores = WriteQueue(core, CONFIG.expiry, records.leaves)
    stores.recover()
    statements = FreshnessGossip(core)
    authorship = Authoring(core, CONFIG.authorship, peer.intake, records.agents, records.sessions)
    dispatcher = Dispatcher(
        core=core,
        intake=peer.intake,
        stores=stores,
        recordkeeping=records,
        statements=statements,
        authorship=authorship,
        accusations=ForkProofs(core, stores),
        replication=replication,
    )
    other = world.federation.orgs["acme"].node("two", EU).to_bytes()
    assert isinstance(dispatcher.of_records((other,), None, now)[0], ev.Store)
    assert dispatcher.statements is statements
    (sign,) = (each for each in statements.ticked(now) if isinstance(each, ev.SignAs))
    _, token = core.tokens.resolve(sign.token)
    assert b"s" * 64 in statements.signed(token, b"s" * 64)
    assert statements.signed(token, b"s" * 64) is None


def test_parts_of_a_peer_take_their_released_arguments():
    world, node, _ = alone()
    peer, now, token = node.peer, world.now(node), Token(10**6)
    assert peer.consequences.recordkeeping is peer.recordkeeping
    assert peer.accusations.verified(token, is_valid=True, now=now) == []
    assert peer.authorship.store_failed(token, Refusal(refusals.STORE_FAILED)) == []
    assert [each for x in peer.extensions.values() for each in x.store_failed(token, now)] == []
