"""A node finds a distant holder of what it wants, without revealing a restricted name.

The cell is too large for a full mesh. One peer holds a namespace, the other stores refuse it, and
the holder is not the reader's neighbour. Each rule has a control without it, in which the reader
finds nothing or the name leaks.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.memory.deltas.log import State
from hive.policy.rules import CapabilityRules
from hive.protocol import events as ev
from hive.protocol.commands import Authored
from hive.protocol.config import PeerConfig
from hive.protocol.connections.providers import Providers, Told, name_digest, prefixes_of
from hive.protocol.discovery.events import FoundRecord, RecordFound, RecordRequested
from hive.protocol.discovery.records import ProviderRecord, provider_key
from hive.protocol.discovery.scoped import Scope
from hive.protocol.dissemination.events import MemberKnown
from hive.protocol.limits.quota import QuotaConfig
from hive.protocol.peer_records import SignedRecord
from hive.protocol.ports import PutDelta, Truncate
from hive.protocol.settings.connections import ProviderConfig
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.protocol.settings.dissemination import DisseminationConfig, ViewConfig
from hive.store.memory_store import MemoryStore
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from hive.wire.clock import SECOND_US, MonotonicUs, Now, WallUs
from hive.wire.ids import Inception, PeerId, digest, peer_id
from tests.support.protocol.builders import make_providers
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import Node, World

SPACE = "commons/otters"
EVERYBODY = Scope((), lambda peer: None)
MINUTE_US = 60 * SECOND_US
SPARSE = DisseminationConfig(
    cell=ViewConfig(
        active_max=2, own_choice_min=1, mesh_max=0, outlook_count=0, successor_retry_us=0
    )
)
FULL = PeerConfig(dissemination=SPARSE, quota=QuotaConfig(namespace_bytes_max=1))
"""The settings of a peer whose quota lets it store nothing."""


BRIEF = replace(
    DiscoveryConfig.for_lan(),
    record_lifetime_us=5 * MINUTE_US,
    record_lifetime_jitter_us=SECOND_US,
    republish_interval_us=2 * MINUTE_US,
    republish_jitter_us=SECOND_US,
    sweep_interval_us=SECOND_US,
)
"""Shortens the intervals from hours to minutes."""


def wanting(*prefixes: str) -> PeerConfig:
    return PeerConfig(dissemination=SPARSE, interest=prefixes or ("",))


def hide_from_view(node: Node, hidden: Node) -> None:
    """Keeps `node` from drawing `hidden` as a gossip neighbour, whatever the seed."""
    view = node.peer.replication.disseminator.cell
    handle = view.handle

    def without_hidden(event, now):
        is_hidden = isinstance(event, MemberKnown) and event.member == peer_of(hidden)
        return [] if is_hidden else handle(event, now)

    view.handle = without_hidden


def crowd(
    reader_config: PeerConfig, *, has_headers: bool = False, count: int = 10
) -> tuple[World, Node, Node, Signed[AgentRecord]]:
    """A holder, a reader that is not its neighbour, and many between them that hold nothing."""
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    holder = world.add("acme", "holder", agents=(agent,), is_issuer=True, config=wanting())
    others = [world.add("bell", f"other {number}", config=FULL) for number in range(count)]
    world.join_all(holder, *others)
    world.run(15)
    world.remember(holder, agent, "otters hold hands", "otters sleep afloat", namespace=SPACE)
    world.run(30)
    bare = MemoryStore()
    for held in holder.store.rows_after(0, 10) if has_headers else ():  # type: ignore[arg-type]
        bare.apply([PutDelta(replace(held.delta, body=b""), State.LIVE)])
    reader = world.add("bell", "reader", agents=(agent,), config=reader_config, store=bare)
    for one, other in ((holder, reader), (reader, holder)):
        hide_from_view(one, other)
    world.join_all(others[0], reader)
    return world, holder, reader, agent


def count_held(node: Node, namespace: str = SPACE) -> int:
    return len(node.store.summaries(namespace, 0, 2**63, 100))  # type: ignore[arg-type]


def peer_of(node: Node) -> bytes:
    return node.peer.core.own.peer


@pytest.mark.slow
@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_reader_finds_a_holder_that_is_not_its_neighbour(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(Providers, "_seek", lambda self, told, now: None)
    world, holder, reader, _ = crowd(wanting("commons"))
    world.run(40)
    assert peer_of(holder) not in reader.peer.replication.disseminator.cell.active
    assert count_held(reader) == (0 if is_twin else 2)
    found = reader.peer.directories.main.providers.names_of(holder.peer.core.own.peer)
    assert found == (() if is_twin else ("commons",))


@pytest.mark.slow
@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_recall_of_a_namespace_that_is_not_held_fetches_it(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(Providers, "asked_about", lambda self, prefix, now: None)
    world, _, reader, agent = crowd(wanting())
    world.run(40)
    assert count_held(reader) == 0
    world.recall(reader, agent, "otters", prefix=SPACE)
    world.run(40)
    assert count_held(reader) == (0 if is_twin else 2)


@pytest.mark.slow
@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_missing_body_is_fetched_from_a_provider_of_its_namespace(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(Providers, "_seek", lambda self, told, now: None)
    world, _, reader, _ = crowd(wanting(), has_headers=True)
    assert len(reader.store.missing_bodies(10)) == 2
    world.run(45)
    assert len(reader.store.missing_bodies(10)) == (2 if is_twin else 0)


def datagrams_of(world: World, monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    """Records every datagram that the peers send from now on."""
    said: list[bytes] = []
    perform = world._perform_one

    def watch(node: Node, effect: ev.Effect) -> None:
        if isinstance(effect, ev.SendDatagram):
            said.append(effect.payload)
        perform(node, effect)

    monkeypatch.setattr(world, "_perform_one", watch)
    return said


def names_told(said: list[bytes], name: str) -> bool:
    marks = (name.encode(), name_digest(name), provider_key(name_digest(name)))
    return any(mark in payload for payload in said for mark in marks)


@pytest.mark.parametrize("is_twin", [False, True], ids=["product", "twin"])
def test_a_restricted_name_is_neither_provided_nor_sought_in_the_global_dht(
    is_twin: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_twin:
        monkeypatch.setattr(Providers, "_may_reveal", lambda self, name: True)
        monkeypatch.setattr(Providers, "_belongs_here", lambda self, name: True)
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    said = datagrams_of(world, monkeypatch)
    law = CapabilityRules({"commons/patients": ("eu",), "commons/wards": ("eu",)})
    agent = federation.orgs["acme"].agent("ann")
    config = PeerConfig(interest=("commons/notes", "commons/wards/x"))
    one = world.add("acme", "one", agents=(agent,), is_issuer=True, law=law, config=config)
    two = world.add("bell", "two", region="us", law=law)
    world.join_all(one, two)
    world.run(5)
    world.remember(one, agent, "free", namespace="commons/notes")
    world.remember(one, agent, "confined", namespace="commons/patients/a")
    world.recall(one, agent, "whatever", prefix="commons/patients/b")
    world.run(60)
    assert count_held(one, "commons/patients/a") == 1
    assert names_told(said, "commons/notes"), "an unrestricted name is published"
    assert names_told(said, "commons")
    for name in ("commons/patients", "commons/patients/a", "commons/patients/b", "commons/wards/x"):
        assert names_told(said, name) == is_twin, name


def record_at(holder: Node, name: str) -> ProviderRecord | None:
    kept = holder.peer.discovery._service.store.get(provider_key(name_digest(name))) or ()
    for each in kept:
        assert isinstance(each.opened.record, ProviderRecord)
        return each.opened.record
    return None


def pair(config: ProviderConfig | None = None) -> tuple[World, Node, Node, Signed[AgentRecord]]:
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    settings = PeerConfig(providers=config or ProviderConfig(), discovery=BRIEF)
    one = world.add("acme", "one", agents=(agent,), is_issuer=True, config=settings)
    two = world.add("bell", "two", is_issuer=True, config=replace(FULL, discovery=BRIEF))
    world.join_all(one, two)
    world.run(5)
    return world, one, two, agent


@pytest.mark.slow
def test_a_provider_record_is_renewed_before_it_expires_and_expires_with_its_signer() -> None:
    world, one, two, agent = pair(ProviderConfig(life_us=6 * MINUTE_US))
    world.remember(one, agent, "otters", namespace=SPACE)
    world.run(30)
    first = record_at(two, SPACE)
    assert first is not None
    assert one.peer.directories.main.providers.provided[SPACE] == 1
    world.run(4 * 60)
    later = record_at(two, SPACE)
    assert later is not None
    assert later.sequence > first.sequence
    assert later.not_after > first.not_after
    world.stop(one)
    world.run(6 * 60)
    assert record_at(two, SPACE) is None, "nobody republishes the record of a stopped node"


def test_the_provider_record_of_a_namespace_that_is_no_longer_held_expires() -> None:
    world, one, two, agent = pair(ProviderConfig(life_us=3 * MINUTE_US))
    request = world.remember(one, agent, "otters", namespace=SPACE)
    world.run(30)
    assert isinstance(one.answers[request], Authored)
    assert record_at(two, SPACE) is not None
    for chain in [head.chain for head in one.store.heads(SPACE)]:
        one.store.apply([Truncate(chain, 0)])
    world.run(4 * 60)
    assert one.peer.directories.main.providers.provided == {}
    assert record_at(two, SPACE) is None


def test_peers_with_too_many_namespaces_advertise_different_subsets() -> None:
    world, one, two, agent = pair(ProviderConfig(provided_max=6))
    for number in range(20):
        world.remember(one, agent, "x", namespace=f"commons/topic-{number}")
    world.run(60)
    provided = one.peer.directories.main.providers.provided
    assert len(provided) == 6
    other = make_providers(
        two.peer.core,
        ProviderConfig(provided_max=6),
        two.peer.handshakes,
        EVERYBODY,
        two.peer.directories.main,
    )
    other._core = replace(two.peer.core, reader=one.store)
    assert len(other._chosen()) == 6
    assert set(other._chosen()) != set(provided), "another peer publishes other names"


def test_a_provider_record_published_after_a_restart_has_a_higher_sequence_number() -> None:
    world, one, two, agent = pair()
    world.remember(one, agent, "otters", namespace=SPACE)
    world.run(30)
    before = record_at(two, SPACE)
    world.stop(one)
    world.run(5)
    again = world.add("acme", "one", is_issuer=True, store=one.store, boot=2, is_recovered=True)
    world.join_all(two, again)
    world.run(60)
    after = record_at(two, SPACE)
    assert before is not None
    assert after is not None
    assert after.sequence > before.sequence


def test_nothing_is_signed_before_this_peer_is_in_the_dht() -> None:
    federation = found("acme", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    alone = world.add("acme", "one", agents=(agent,), is_issuer=True)
    world.run(5)
    world.remember(alone, agent, "otters", namespace=SPACE)
    world.run(120)
    providers = alone.peer.directories.main.providers
    assert count_held(alone) == 1
    assert providers.provided == {}
    assert providers.ticked(world.now(alone), is_joined=False) == Told()


def read_of(providers: Providers, at_us: int, *found: FoundRecord) -> list[PeerId]:
    """The peers that a node looks up after reading these provider records."""
    now = Now(MonotonicUs(at_us), WallUs(at_us))
    providers.asked_about("commons/seals", now)
    told = providers.ticked(now, is_joined=True)
    (token,) = (each.token for each in told.requests if isinstance(each, RecordRequested))
    sought, _ = providers.found(RecordFound(token, found), now) or ([], [])
    return sought


def provider(node: int, org: bytes) -> FoundRecord:
    inception = Inception(digest("test/node", bytes([node])))
    record = ProviderRecord(name_digest("commons/seals"), inception, Inception(org * 32), 1, 2**62)
    return FoundRecord(SignedRecord(record.to_body(), bytes(64)), record, is_attested=True)


def test_one_organisation_that_claims_every_name_hides_no_other_holder() -> None:
    _, _, reader, _ = pair()
    providers = make_providers(
        reader.peer.core,
        ProviderConfig(),
        reader.peer.handshakes,
        EVERYBODY,
        reader.peer.directories.main,
    )
    liars = [provider(number, b"e") for number in range(60)]
    honest = provider(99, b"h")
    peer = peer_id(Inception(honest.record.inception), Inception(b"h" * 32))
    assert peer in read_of(providers, 0, *liars, honest)


def test_a_provider_that_did_not_help_ranks_after_an_untried_one() -> None:
    _, _, reader, _ = pair()
    config = ProviderConfig()
    providers = make_providers(
        reader.peer.core, config, reader.peer.handshakes, EVERYBODY, reader.peer.directories.main
    )
    holders = [provider(number, b"h") for number in range(2 * config.holders_max)]
    first = read_of(providers, 0, *holders)
    second = read_of(providers, config.seek_interval_us, *holders)
    assert len({*first, *second}) == len(holders)


def test_prefixes_are_whole_segments() -> None:
    assert prefixes_of("acme/research/x") == ["acme/research/x", "acme/research", "acme"]
    assert ProviderConfig().look_interval_us == 10 * SECOND_US


def test_few_holders_publish_a_common_name_and_others_take_over_when_they_are_lost() -> None:
    federation = found("acme")
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    writer = world.add("acme", "writer", agents=(agent,), is_issuer=True)
    nodes = [writer, *(world.add("acme", f"holder {number}") for number in range(7))]
    world.join_all(*nodes)
    world.run(15)
    world.remember(writer, agent, "otters hold hands", namespace=SPACE)
    for _ in range(2):
        world.run(30)
        publishers = [
            node for node in nodes if node.peer.directories.main.providers.provided.get(SPACE)
        ]
        assert len(publishers) == 2
        for node in publishers:
            world.stop(node)
            nodes.remove(node)
