"""Rate limits of a peer, its organisation and its subnet, and the penalties for faults."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.commands import Import
from hive.protocol.config import PeerConfig
from hive.protocol.discovery.contact import subnet_of
from hive.protocol.limits.rate_limits import FULL_HEALTH, BudgetConfig, Budgets, Home, Lack
from hive.protocol.messages import Deltas, Records, StatementsWanted, WantRecords
from hive.wire.clock import SECOND_US, MonotonicUs
from hive.wire.ids import Inception, PeerId, peer_id
from tests.protocol.peer_history import AT_MS, HOUR_MS, PEERS, log, observer, pen, tell
from tests.support.protocol.builders import make_budgets
from tests.support.protocol.inspection import account_count
from tests.support.protocol.peer_federation import US, found
from tests.support.protocol.peer_world import Node, World

ACME, BELL = Inception(b"a" * 32), Inception(b"b" * 32)
POOR = BudgetConfig(
    bytes_per_second=1_000,
    verifications_per_second=10,
    requests_per_second=5,
    served_bytes_per_second=1_000,
    burst_seconds=1,
    org_multiple=2,
    subnet_multiple=3,
)


def peer(number: int) -> PeerId:
    return PeerId(number.to_bytes(20, "big"))


def place(budgets: Budgets, who: PeerId, org: Inception, subnet: str) -> None:
    """Assigns the peer to an organisation and a subnet."""
    homes = getattr(budgets.home_of, "__self__", None)
    if not isinstance(homes, dict):
        homes = dict[PeerId, Home]()
        budgets.home_of = homes.get
    homes[who] = Home(org, subnet)


def at(seconds: float) -> MonotonicUs:
    return MonotonicUs(int(seconds * SECOND_US))


def paid(budgets: Budgets, who: PeerId, now: MonotonicUs, count: int = 100) -> int:
    """How many of these charges of 100 bytes succeed."""
    return sum(budgets.pay(who, 100, 0, now) is None for _ in range(count))


def test_each_kind_of_token_limits_its_own_cost_and_refills() -> None:
    for cost, most in (((100, 0, 0), 10), ((0, 1, 0), 10), ((0, 0, 1), 5)):
        budgets = make_budgets(POOR)
        size, checks, asks = cost
        taken = [budgets.pay(peer(1), size, checks, at(1), requests=asks) for _ in range(50)]
        assert taken.count(None) == most
        assert set(taken) == {None, Lack.OVER_BUDGET}
        assert budgets.pay(peer(1), size, checks, at(60), requests=asks) is None


def test_many_peers_of_one_organisation_cost_no_more_than_its_share() -> None:
    """Threat (hostile organisation): Sybil floods.
    Defence: Rate limits per peer, organisation and subnet.
    """
    budgets = make_budgets(POOR)
    for number in range(20):
        place(budgets, peer(number), ACME, f"10.0.{number}.0/24")
    place(budgets, peer(99), BELL, "10.1.0.0/24")
    total = sum(paid(budgets, peer(number), at(1), 10) for number in range(20))
    assert total == 10 * POOR.org_multiple
    assert budgets.pay(peer(19), 100, 0, at(1)) is Lack.CROWDED
    assert budgets.health(peer(19)) == FULL_HEALTH
    assert paid(budgets, peer(99), at(1)) == 10


def test_many_organisations_in_one_subnet_cost_no_more_than_its_share() -> None:
    budgets = make_budgets(POOR)
    for number in range(20):
        org = Inception(number.to_bytes(32, "big"))
        place(budgets, peer(number), org, "10.0.0.0/24")
    total = sum(paid(budgets, peer(number), at(1), 10) for number in range(20))
    assert total == 10 * POOR.subnet_multiple


def test_replies_are_charged_by_size_and_debt_delays_requests() -> None:
    budgets = make_budgets(POOR)
    assert budgets.pay(peer(1), 10, 1, at(1), requests=1) is None
    budgets.served(peer(1), 5_000, at(1))
    assert budgets.pay(peer(1), 10, 1, at(2), requests=1) is Lack.OVER_BUDGET
    assert budgets.pay(peer(1), 10, 1, at(2)) is None
    assert budgets.pay(peer(1), 10, 1, at(7), requests=1) is None


def test_a_faulty_peer_is_banned_for_a_limited_time() -> None:
    budgets = make_budgets(BudgetConfig())
    for _ in range(30):
        budgets.blame(peer(1), at(1))
    assert budgets.newly_shunned() == [peer(1)]
    assert budgets.newly_shunned() == []
    assert budgets.is_shunned(peer(1), at(2))
    assert budgets.pay(peer(1), 1, 0, at(2)) is Lack.SHUNNED
    assert budgets.pay(peer(1), 1, 0, at(32)) is None
    assert budgets.health(peer(1)) < 500
    assert budgets.pay(peer(1), 1, 0, at(300)) is None
    assert budgets.health(peer(1)) == FULL_HEALTH


def test_health_and_tokens_recover_while_a_peer_stays_active() -> None:
    budgets = make_budgets(BudgetConfig(requests_per_second=50))
    for _ in range(10):
        budgets.blame(peer(1), at(1))
    while budgets.pay(peer(1), 1, 0, at(1), requests=1) is None:
        pass
    for frame in range(60_000):
        budgets.pay(peer(1), 100, 1, at(1 + frame / 200))
    assert budgets.health(peer(1)) == FULL_HEALTH
    assert paid(budgets, peer(1), at(301)) == 100
    assert budgets.pay(peer(1), 1, 0, at(301), requests=50) is None


def test_a_hostile_organisation_does_not_starve_another_in_its_subnet_by_faults() -> None:
    budgets = make_budgets(BudgetConfig())
    place(budgets, peer(0), BELL, "10.0.0.0/24")
    for number in range(1, 100):
        place(budgets, peer(number), ACME, "10.0.0.0/24")
        for _ in range(30):
            budgets.blame(peer(number), at(1))
    assert budgets.pay(peer(0), 1 << 20, 1_000, at(1), requests=100) is None


def test_one_bad_peer_does_not_starve_its_organisation_or_subnet() -> None:
    budgets = make_budgets(BudgetConfig())
    for number in (1, 2):
        place(budgets, peer(number), ACME, "10.0.0.0/24")
    for second in range(1, 1_000):
        budgets.blame(peer(1), at(second))
    assert budgets.pay(peer(2), 1 << 20, 1_000, at(1_000)) is None
    assert budgets.health(peer(2)) == FULL_HEALTH


def test_a_penalised_peers_account_is_not_evicted() -> None:
    budgets = make_budgets(BudgetConfig(peer_count_max=8))
    for _ in range(30):
        budgets.blame(peer(0), at(1))
    for number in range(1, 100):
        place(budgets, peer(number), ACME, f"10.0.{number}.0/24")
    assert budgets.is_shunned(peer(0), at(3))
    assert account_count(budgets) <= 8 + 1 + 8


def test_rate_limit_state_is_dropped_once_a_peer_has_recovered() -> None:
    budgets = make_budgets(POOR)
    for number in range(50):
        org = ACME if number else BELL
        place(budgets, peer(number), org, f"10.0.{number}.0/24")
        budgets.pay(peer(number), 100, 0, at(1))
    budgets.blame(peer(3), at(1))
    budgets.served(peer(4), 100_000, at(1))
    assert budgets.account_counts == {"peers": 50, "orgs": 2, "subnets": 50}
    for frame in range(100):
        budgets.pay(peer(0), 1, 0, at(3 + frame / 100))
    assert budgets.account_counts == {"peers": 3, "orgs": 2, "subnets": 2}
    assert budgets.health(peer(3)) < FULL_HEALTH
    assert budgets.pay(peer(4), 1, 0, at(4), requests=1) is Lack.OVER_BUDGET
    assert paid(budgets, peer(7), at(4)) == 10


@settings(deadline=None)
@given(
    st.lists(
        st.tuples(
            st.integers(0, 30),
            st.sampled_from(["pay", "blame", "served", "place"]),
            st.integers(0, 3_000),
            st.integers(0, 2_000_000),
        ),
        max_size=80,
    )
)
def test_no_sequence_of_charges_exceeds_burst_plus_refill(
    history: list[tuple[int, str, int, int]],
) -> None:
    budgets = make_budgets(BudgetConfig(peer_count_max=64, **_without_presets()))
    now, spent = 0, 0
    for number, act, amount, pause_us in history:
        now += pause_us
        moment = MonotonicUs(now)
        match act:
            case "pay":
                if budgets.pay(peer(number), amount, 0, moment) is None and number == 0:
                    spent += amount
            case "blame":
                budgets.blame(peer(number), moment)
            case "served":
                budgets.served(peer(number), amount, moment)
            case _:
                org = ACME if number % 2 else BELL
                place(budgets, peer(number), org, f"10.0.{number % 5}.0/24")
        assert 0 < budgets.health(peer(number)) <= FULL_HEALTH
    assert spent <= 1_000 + 1_000 * now // SECOND_US + 1
    assert account_count(budgets) <= 31 + 2 + 5


def _without_presets() -> dict[str, int]:
    return {"bytes_per_second": 1_000, "burst_seconds": 1, "org_multiple": 2}


# Full peers.


def pair(config: PeerConfig | None = None) -> tuple[World, Node, Node]:
    world = World(found("acme", "bell", threshold=1))
    one = world.add("acme", "one", config=config, is_issuer=True)
    other = world.add("bell", "other")
    world.join_all(one, other)
    world.run(5)
    return world, one, other


def test_a_peer_that_sends_junk_loses_its_stream_and_is_admitted_again_later() -> None:
    """Threat (malicious peer): Invalid messages.
    Defence: Faults lower the peer's score until it is temporarily banned.
    """
    world, one, other = pair()
    mine, theirs = one.peer.core.own.peer, other.peer.core.own.peer
    assert theirs in one.peer.core.connected
    for _ in range(40):
        world._put(0, mine, ev.FrameReceived(theirs, b"\x92\xa7records\xc0"))
    world.run(1)
    assert theirs not in one.peer.core.connected
    codes = [n.refusal.reason for n in one.news if isinstance(n, ev.RefusedNews)]
    assert refusals.SHUNNED in codes
    world.run(10)
    assert theirs not in one.peer.core.connected
    world.run(40)
    assert theirs in one.peer.core.connected


def test_a_banned_peer_stays_a_member_and_is_served_nothing() -> None:
    world, one, other = pair()
    mine, theirs = one.peer.core.own.peer, other.peer.core.own.peer
    for _ in range(40):
        one.peer.core.budgets.blame(theirs, world.now(one).monotonic_us)
    ask = ev.DatagramOpened(theirs, ev.INTRODUCTION_WANTED, b"")
    assert not any(isinstance(e, ev.SendDatagram) for e in one.peer.handle(ask, world.now(one)))
    world.run(15)
    standing = {member.peer: member.standing.name for member in one.peer.hierarchy.cell.view}
    assert standing[theirs] == "ALIVE"
    assert mine in {member.peer for member in other.peer.hierarchy.cell.view}


def test_undecodable_datagrams_are_charged_to_their_sender() -> None:
    world, one, other = pair()
    theirs = other.peer.core.own.peer
    for kind in (ev.MEMBERSHIP, ev.DISCOVERY):
        before = one.peer.core.budgets.health(theirs)
        one.peer.handle(ev.DatagramOpened(theirs, kind, b"\xc1junk"), world.now(one))
        assert one.peer.core.budgets.health(theirs) < before


@pytest.mark.parametrize("asked", ["record", "statements"])
def test_a_peer_that_requests_too_many_reply_bytes_is_refused(asked: str) -> None:
    """Threat (malicious peer): Expensive requests.
    Defence: Response bytes, signatures and reconciliation work are charged to the peer.
    """
    config = PeerConfig(budget=BudgetConfig(served_bytes_per_second=2_000, burst_seconds=1))
    world, one, other = pair(config)
    theirs = other.peer.core.own.peer
    record = WantRecords((one.peer.core.own.record,))
    wanted = (record if asked == "record" else StatementsWanted(1)).to_body()
    sent = 0
    for _ in range(100):
        effects = one.peer.handle(ev.FrameReceived(theirs, wanted), world.now(one))
        sent += sum(len(e.payload) for e in effects if isinstance(e, ev.SendFrame))
    assert 0 < sent < 10_000


def test_an_empty_deltas_frame_is_charged() -> None:
    world, one, other = pair(PeerConfig(budget=BudgetConfig(verifications_per_second=20)))
    frame = ev.FrameReceived(other.peer.core.own.peer, Deltas(()).to_body())
    told = [each for _ in range(200) for each in one.peer.handle(frame, world.now(one))]
    reasons = {each.refusal.reason for each in told if isinstance(each, ev.RefusedNews)}
    assert refusals.OVER_BUDGET in reasons


@pytest.mark.parametrize("lacks_record", [False, True])
def test_a_peer_whose_stream_broke_while_its_deltas_waited_is_not_blamed(
    lacks_record: bool,
) -> None:
    """Otherwise an attacker on the path could get honest peers shunned by breaking streams.

    Threat (network attacker): Getting honest peers banned.
    Defence: Refusals caused by broken streams or missing records carry no penalty.
    """
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, writer = acme.agent("ann", AT_MS - HOUR_MS), acme.node("acme-1", US, AT_MS - HOUR_MS)
    first, *others = log(pen(federation, ann, writer), *map(str, range(40)))
    world, node = observer(federation)
    records = Records((writer.to_bytes(), ann.to_bytes()))
    tell(world, node, [] if lacks_record else [records], sender=PEERS[1])
    tell(world, node, [Deltas((delta.to_bytes(),)) for delta in others])
    world._put(0, node.peer.core.own.peer, ev.StreamClosed(PEERS[0]))
    tell(world, node, [records, Deltas((first.to_bytes(),))], sender=PEERS[1])
    assert node.peer.core.budgets.health(PEERS[0]) == FULL_HEALTH
    assert node.store.delta(others[-1].id)


def test_presenting_another_nodes_record_does_not_change_that_nodes_subnet_account() -> None:
    federation = found("acme", "bell", threshold=1)
    shown = federation.orgs["bell"].node("bell-1", US, AT_MS - HOUR_MS)
    world, node = observer(federation)
    who = peer_id(Inception(shown.record.inception), Inception(shown.record.org))
    introductions, now = node.peer.handshakes, world.now(node)
    crowded, own = ev.Endpoint("10.9.9.9", 7_440), ev.Endpoint("10.1.1.1", 7_440)
    node.peer.handle(ev.Greeted(b"c" * 16, crowded, (shown.to_bytes(),)), now)
    assert introductions.known.get(who) is not None
    assert node.peer.core.budgets.home_of(who) is None
    node.peer.handle(ev.Reached(who, own), now)
    assert node.peer.core.budgets.home_of(who) == Home(
        Inception(shown.record.org), subnet_of(own.host)
    )


def test_a_refused_import_does_not_block_later_imports() -> None:
    """For example, a bundle from another region."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, writer = acme.agent("ann", AT_MS - HOUR_MS), acme.node("acme-1", US, AT_MS - HOUR_MS)
    by = pen(federation, ann, writer)
    foreign = log(by, *map(str, range(200)), residency=("us",))
    (good,) = log(by, "good", namespace="acme/notes")
    world, node = observer(federation)
    tell(world, node, [Records((each.to_bytes(),)) for each in (ann, writer)])
    for some in (foreign, [good]):
        world.ask(node, Import(tuple(delta.to_bytes() for delta in some)))
        world.run(0.001)
    assert node.store.has(good.id)
    assert not node.store.has(foreign[0].id)
