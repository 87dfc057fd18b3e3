"""The index of trust records, in both stores."""

from dataclasses import replace

from hive.protocol.ports import PutRecord
from hive.trust.archive import RecordArchive
from hive.trust.envelope import sign_record
from hive.trust.records import DAY_MS
from simulations.world.federation import FOUNDED_MS, found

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
