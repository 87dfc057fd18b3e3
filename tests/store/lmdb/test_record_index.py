"""The index of trust records, in both stores."""

from dataclasses import replace

from hive.protocol.ports import DropRecords, PutRecord
from hive.store.memory_store import MemoryStore
from hive.trust.envelope import sign_record
from hive.trust.identity.issuing import NodePlace, issue_session
from hive.trust.records import DAY_MS
from hive.trust.verification.archive import RecordArchive
from simulations.peers.world.federation import FOUNDED_MS, found

ACME, BELL = found(("acme", "bell"), "index").orgs.values()


def put(store, records):
    store.apply([PutRecord(each.id, each.to_bytes()) for each in records])
    return RecordArchive(store)


def test_current_records_are_found_whatever_the_order_of_arrival(store):
    daily = [ACME.agent("ann", FOUNDED_MS + day * DAY_MS) for day in range(30)]
    stored = put(store, [*daily[::2], *daily[::-1]])
    (series,) = stored.series_named("ann")
    assert stored.oldest(series) == daily[0]
    assert stored.current(series, FOUNDED_MS + 5 * DAY_MS + 1) == daily[4:]
    assert stored.current(series, FOUNDED_MS + 500 * DAY_MS) == daily[-1:]
    assert stored.usage(daily[0].record.org) == (30, sum(len(s.to_bytes()) for s in daily), 1)
    assert list(store.record_index(b"")) == list(store.record_index(b"", descending=True))[::-1]


def test_another_organisation_cannot_hide_an_agent_by_attesting_its_key(store):
    ann, other = ACME.agent("ann"), BELL.agent("ann", FOUNDED_MS + DAY_MS)
    stored = put(
        store, [ann, sign_record(replace(other.record, key=ann.record.key), BELL.issuer_key)]
    )
    series = stored.series_of(ann.record.key.digest)
    assert [ann] in [stored.current(each, FOUNDED_MS + 9 * DAY_MS) for each in series]


def test_dropping_records_leaves_the_index_of_a_store_that_never_had_them(store):
    days = [FOUNDED_MS + day * DAY_MS for day in range(4)]
    place = NodePlace("eu", "zone-a", "cell-1")
    agents = [ACME.agent(name, at_ms) for name in ("ann", "bob") for at_ms in days]
    nodes = [BELL.node(name, place, at_ms) for name in ("one", "two") for at_ms in days]
    key = ACME.key("session").public
    session = issue_session(agents[1], ACME.key("ann"), key=key, not_before_ms=days[1])
    gone = [ACME.issuer, *agents[1:3], *agents[4:], *nodes[:2], *nodes[4:], session]
    everything = [ACME.record, ACME.issuer, *agents, *nodes, session]
    put(store, everything)
    store.apply([DropRecords(tuple(each.id for each in reversed(gone)))] * 2)
    expected = MemoryStore()
    put(expected, [each for each in everything if each not in gone])
    assert list(store.records()) == list(expected.records())
    assert list(store.record_index(b"")) == list(expected.record_index(b""))
    assert put(store, [nodes[4]]).first_of_node(nodes[4].record.inception) == nodes[4]
