"""Turns the orderer's entries for some keys into their values. Every reader of a key uses this.

An entry names a key's value. A key without one has *inherited* its value: the latest version, of
any owner, that was first written outside the table. That is a version from before coordination, or
a restored or moved copy of one. If the value is erased, the key is absent.

After a table is lost, a key can also inherit a version that was written under it, unless
`hive.node.coordination.outcomes` knows better.

An adapter's keys belong to one organisation. The first organisation that writes such a key takes
the entry that all share. Any other uses its own.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from itertools import count
from typing import Final, NamedTuple

import trio

from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.delta import Header
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import Version, key_digest, uncommitted_among
from hive.memory.parts import is_adapter_namespace
from hive.memory.reissue import first_signed_ms, origins_of
from hive.node import clocks
from hive.node.coordination.outcomes import Outcome, is_removed
from hive.node.coordination.requests import Coordinating, Ordering
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.policy.table import Period
from hive.protocol.coordination.messages import ANY_REVISION, TTL_MS_MAX, Change, Status, Verb
from hive.protocol.coordination.table import ENDED_KEPT_MS, LOCK_US, NO_VALUE, Entry
from hive.wire.clock import HLC_AHEAD_MS_MAX, hlc_wall_ms
from hive.wire.ids import DeltaId, RecordId

Stored = Mapping[bytes, Sequence[Version]]
"""The versions of one key, by organisation."""
_TICKETS: Final = count(1)


class Value(NamedTuple):
    """What the order says about one key."""

    entry: Entry
    id: DeltaId | None = None
    """The version that the order names, even if it is erased or has not arrived."""
    held: Held | None = None
    """That version, if it is readable here."""
    is_missing: bool = False
    """The key has a value that has not arrived, or is cut off."""
    is_contested: bool = False
    """It is inherited, and would differ after an erasure, or on a node that knows less."""
    is_recovered: bool = False
    """The table that named the value is lost, so this is only the latest stored version."""
    has_expired_successor: bool = False
    """A later version's expiry hides it. That is wrong if the later one was never committed."""


class KeyTable:
    """One request about some keys of a namespace. `org` matters only for an adapter's keys."""

    def __init__(
        self,
        node: Coordinating,
        namespace: str,
        org: bytes | None = None,
        period: Period | None = None,
    ) -> None:
        """With `period`, the values are those that the keys had when it ended."""
        self._node, self.namespace, self._org = node, namespace, org or node.own.org
        self.period, self.ordering = period, Ordering(node, namespace, period)
        self._owners = node.access.holders.owners(namespace)
        self._is_per_org = is_adapter_namespace(namespace)
        self._entries: dict[str, list[Entry]] = {}
        self._stored: dict[str, Stored] = {}
        self._asked_ms, self._is_lost = 0, False
        self.values: dict[str, Value] = {}
        self.ticket = 0
        """Orders the requests of a process, whose answers can overtake each other."""

    @property
    def may_swap(self) -> bool:
        return self._node.own.org in self._owners and not self._node.is_copy

    def may_inherit(self, key: str, header: Header) -> bool:
        return not self.values[key].entry.revision and self._rank(header) is not None

    async def ask(self, verb: Verb, keys: Sequence[str]) -> None:
        """Reads or locks the keys' entries. Call `resolve` next."""
        kinds = ["key", f"key-of-{self._org.hex()}"][: 1 + self._is_per_org]
        keys = list(dict.fromkeys(keys))
        self.ticket = next(_TICKETS)
        self._asked_ms = clocks.now_ms()
        changes = [Change(self.ordering.digest(kind, key)) for key in keys for kind in kinds]
        entries = iter((await self.ordering.ask(verb, changes)).entries)
        self._entries = {key: [next(entries) for _ in kinds] for key in keys}

    def assume_lost(self, keys: Iterable[str]) -> None:
        """Replaces `ask` where no replica can answer."""
        self._is_lost = True
        self._entries = {key: [Entry(b"")] * (1 + self._is_per_org) for key in keys}

    @property
    def _lost_ms(self) -> float:
        """The table knows nothing of the versions that were signed before this time."""
        lease = self._node.governance.orderer_lease(self.ordering.prefix)
        return math.inf if self._is_lost else lease.emptied_ms

    async def resolve(self, is_void: Callable[[bytes], bool] = lambda id: False) -> None:
        """Fills `values`, from the entries and the versions that are stored now.

        No key inherits a version for which `is_void` holds.
        """
        self._stored = await self._versions(list(self._entries))
        entries = {key: self._entry_of(key) for key in self._entries}
        inherited = await self._inherited([k for k, x in entries.items() if self._inherits(x)])
        for key, entry in entries.items():
            candidates = [each for each in inherited.get(key, ()) if not is_void(each.id)]
            possible = candidates if entry.revision else self._not_ruled_out(candidates)
            self.values[key] = value = self._value(key, entry, possible)
            if possible[-1:] != candidates[-1:]:
                self.values[key] = value._replace(is_contested=True)
            await trio.lowlevel.checkpoint()

    def _not_ruled_out(self, inherited: list[Version]) -> list[Version]:
        """Applies what this node saved of a lost table's answers."""
        outcomes, prefix = self._node.key_outcomes, self.ordering.prefix
        for at, each in reversed(list(enumerate(inherited))):
            is_known = each.signed_ms < self._lost_ms
            outcome = outcomes.of(prefix, each.id) if is_known else Outcome.NONE
            if outcome is not Outcome.FAILED:
                return [] if outcome is Outcome.ENDED else inherited[: at + 1]
        return []

    async def _versions(self, keys: Sequence[str], *, whole: bool = False) -> dict[str, Stored]:
        """The versions that nothing replaces, or with `whole` all of them."""

        def of(index: GraphIndex, org: bytes, key: str) -> list[Version]:
            table = index.versions
            found = table.with_key(key_digest(self.namespace, org.hex(), key))
            families, versions = table.memory_of(found[0]) if found else ([], [])
            if whole:
                return [x for each in families for x in table.newest(each)]
            return [each for each in versions if not each.replaced_hlc]

        def read(index: GraphIndex) -> dict[str, Stored]:
            return {key: {org: of(index, org, key) for org in self._owners} for key in keys}

        return await self._node.graph.read_always(read, need=Need([self.namespace])) if keys else {}

    def _entry_of(self, key: str) -> Entry:
        shared, *others = self._entries[key]
        if not others:
            return shared
        own, writer = others[0], self._org_of(DeltaId(shared.value))
        if own.revision:  # a stored table may have a later write in the shared entry
            return shared if writer == self._org and shared.revision > own.revision else own
        if shared.revision:
            return shared if writer in (None, self._org) else own
        return own if any(x for org, x in self._stored[key].items() if org != self._org) else shared

    def _org_of(self, id: DeltaId) -> bytes | None:
        history = self._node.history
        header = history.header_of(id) or history.header_of(history.current_id(id))
        return self._node.trust.org_of(RecordId(header.leaf)) if header else None

    def _inherits(self, entry: Entry) -> bool:
        """An entry that names an inherited version yields to a later one, as after a restore."""
        header = self._node.history.header_of(DeltaId(entry.value)) if entry.revision else None
        return not entry.revision or (header is not None and self._rank(header) is not None)

    def _rank(self, header: Header) -> tuple[int, int] | None:
        """The place of a version among those that a key can inherit; None for an ordered write."""
        if max(header.epochs, default=0) < self.ordering.epoch:
            return hlc_wall_ms(header.hlc), header.hlc
        if not (origins := origins_of(header)):
            return None
        first = self._node.history.header_of(origins[0].id)
        is_ordered = first is not None and max(first.epochs, default=0) >= self.ordering.epoch
        return None if is_ordered else (origins[0].signed_at_ms, header.hlc)

    def _covers(self, header: Header) -> bool:
        return self.period is None or self.period.covers(header.epochs)

    async def _inherited(self, keys: Sequence[str]) -> dict[str, list[Version]]:
        """For each key, the stored versions that it can inherit, the latest last."""
        node, found = self._node, dict[str, list[Version]]()
        for key, stored in (await self._versions(keys, whole=True)).items():
            before_ms, ranked = self._lost_ms, []
            if self._is_per_org:  # another organisation's put may have taken the shared entry
                shared, stored = self._entries[key][0], {self._org: stored.get(self._org, ())}
                is_taken = self._org_of(DeltaId(shared.value)) not in (None, self._org)
                before_ms = max(before_ms, shared.revision // 1_000 * is_taken)
            for each in (x for versions in stored.values() for x in versions if not x.is_cut_off):
                header = node.history.header_of(each.id)
                is_older = each.signed_ms < before_ms
                older = (each.signed_ms, each.hlc) if is_older else None
                if header and self._covers(header) and (rank := self._rank(header) or older):
                    ranked.append((rank, each))
            found[key] = [each for _, each in sorted(ranked)]
            await trio.lowlevel.checkpoint()
        return found

    def _value(self, key: str, entry: Entry, inherited: Sequence[Version]) -> Value:
        node, is_live = self._node, entry.is_live(clocks.now_ms())
        id = node.history.current_id(DeltaId(entry.value)) if entry.value != NO_VALUE else None
        if inherited:
            named, latest = (x and node.history.header_of(x) for x in (id, inherited[-1].id))
            if not (named and latest) or (self._rank(named) or ()) < (self._rank(latest) or ()):
                id, is_live = inherited[-1].id, True
        is_contested = not entry.revision and (
            sum(not each.replaced_hlc for each in inherited) > 1
            or bool(inherited and self._is_per_org and entry is not self._entries[key][0])
        )
        held = node.store.delta(id) if id else None
        if held and is_removed(node.store, held.delta):
            return Value(entry, is_contested=not entry.revision)
        is_absent = held is None or (
            not held.delta.body and node.render.log_entry(held)["state"] == "missing"
        )
        if id and is_live and is_absent:
            return Value(entry, id, is_missing=True)
        forgotten = [x.id for each in self._stored[key].values() for x in each if x.is_forgotten]
        is_readable = is_live and id not in forgotten and key_of(node, held) == key
        if not (held and is_readable and held.delta.header.namespace == self.namespace):
            held = None
        is_recovered = bool(held and not entry.revision and not self._rank(held.delta.header))
        return Value(
            entry,
            id,
            held,
            is_contested=is_contested,
            is_recovered=is_recovered,
            has_expired_successor=bool(id and node.retention.has_ended_with_later_version(id)),
        )

    def latest_versions(self, key: str) -> list[Version]:
        """The versions that nothing replaces, of the organisations that share this key."""
        stored = self._stored[key]
        return [
            x for org in ([self._org] if self._is_per_org else stored) for x in stored.get(org, ())
        ]

    def foreign_versions(self, key: str) -> list[DeltaId]:
        """Other organisations' latest versions of a key, unless their removal is recorded."""
        value, store = self.values[key], self._node.store
        ids = [x.id for org, each in self._stored[key].items() if org != self._org for x in each]
        ids += [value.id] if value.id and self._org_of(value.id) != self._org else []
        found = {id: store.delta(id) for id in (() if self._is_per_org else ids)}
        return [id for id, held in found.items() if not (held and is_removed(store, held.delta))]

    def outcomes(self, found: Mapping[bytes, Iterable[bytes]]) -> dict[bytes, Outcome]:
        """The outcomes of these versions, which are given by `key_digest`."""
        return {
            id: self._outcome(value, DeltaId(id))
            for key, value in self.values.items()
            for org in self._stored[key]
            for id in found.get(key_digest(self.namespace, org.hex(), key), ())
        }

    def _outcome(self, value: Value, id: DeltaId) -> Outcome:
        if id == value.id or (header := self._node.history.header_of(id)) is None:
            return Outcome.NONE
        if value.held and _signed(header) < _signed(value.held.delta.header):
            return Outcome.ENDED
        writer_may_commit = hlc_wall_ms(header.hlc) > self._asked_ms - LOCK_US // 1_000
        if writer_may_commit:
            return self._node.key_outcomes.of(self.ordering.prefix, id)
        return Outcome.FAILED if value.held else Outcome.ENDED

    async def uncommitted(self, earlier: frozenset[bytes]) -> dict[bytes, dict[bytes, bool]]:
        """By `key_digest`, whether the latest versions are uncommitted, as the `earlier` ones were.

        A key whose value has not arrived is left out.
        """
        found, doubtful = dict[bytes, dict[bytes, bool]](), []
        for key, value in self.values.items():
            for org, leaves in self._stored[key].items():
                if leaves and not value.is_missing and (org == self._org or not self._is_per_org):
                    verdicts = dict.fromkeys((bytes(each.id) for each in leaves), False)
                    found[key_digest(self.namespace, org.hex(), key)] = verdicts
                    if any(map(test := self._test(value, org, earlier), leaves)):
                        doubtful.append((verdicts, leaves, test))
            await trio.lowlevel.checkpoint()

        def read(index: GraphIndex) -> None:
            for verdicts, leaves, test in doubtful:
                verdicts |= dict.fromkeys(uncommitted_among(leaves, index.versions.get, test), True)

        if doubtful:
            await self._node.graph.read_always(read, need=Need([self.namespace]))
        return found

    async def void(self) -> dict[bytes, dict[bytes, bool]]:
        """Like `uncommitted`, for an ended period: all its versions but each value's own history.

        Reads no longer ask an orderer, so a displaced version must count as never written too.
        """
        found = dict[bytes, dict[bytes, bool]]()
        keys = [key for key, value in self.values.items() if not value.is_missing]
        for key, stored in (await self._versions(keys, whole=True)).items():
            for org in [self._org] if self._is_per_org else stored:
                is_void = partial(self._is_void, self.values[key].held, org)
                verdicts = {bytes(each.id): is_void(each) for each in stored.get(org, ())}
                found[key_digest(self.namespace, org.hex(), key)] = verdicts
            await trio.lowlevel.checkpoint()
        return found

    def _is_void(self, value: Held | None, org: bytes, version: Version) -> bool:
        header = self._node.history.header_of(version.id)
        if version.is_cut_off or header is None or not self._covers(header):
            return False
        if value is None or self._org_of(value.delta.id) != org:
            return True
        is_abandoned = not version.replaced_hlc and self._rank(header) is None
        is_later = version[:2] > (value.delta.header.hlc, value.delta.id)
        return version.id != value.delta.id and (is_abandoned or is_later)

    def _test(
        self, value: Value, org: bytes, earlier: frozenset[bytes]
    ) -> Callable[[Version], bool]:
        """Whether a version of an organisation must count as never written."""
        is_own = value.id is not None and self._org_of(value.id) == org
        if not (is_own and value.held) and (self._is_per_org or len(self._owners) == 1):
            return lambda x: x.id != value.id  # nobody else can have displaced it
        # The header outlives an erasure of the value, so earlier versions stay displaced.
        if is_own and value.id and (header := self._node.history.header_of(value.id)):
            last, origins = (header.hlc, value.id), {each.id for each in origins_of(header)}
            return lambda x: (
                x.id != value.id
                and (x[:2] > last or x.id in earlier or not origins.isdisjoint(x.replaces))
            )
        return partial(self._is_after_last_swap, value.entry, earlier, clocks.now_ms())

    def _is_after_last_swap(
        self, entry: Entry, earlier: frozenset[bytes], now_ms: int, version: Version
    ) -> bool:
        """This compares two clocks, so it lets every expiry erase the earlier versions."""
        header = self._node.history.header_of(version.id)
        if header is None or self._rank(header) or 0 < version.expires_at_ms <= now_ms:
            return False
        if entry.revision:
            return version.signed_ms > entry.revision // 1_000
        return version.id in earlier or version.signed_ms > now_ms - ENDED_KEPT_MS // 2

    async def swap(self, values: Mapping[str, tuple[bytes, int]]) -> None:
        """Commits each key's new id, with the time at which it ends, and ends the lock."""
        # An entry must stay for good if an inherited version would reappear without it.
        checked = {key for key, value in self.values.items() if value.entry.until_ms}
        ending = [key for key, (_, end_ms) in values.items() if end_ms and key not in checked]
        if unlocked := [key for key in values if key not in self.values]:
            parts = KeyTable(self._node, self.namespace)  # their expiry follows a locked head
            await parts.ask(Verb.READ, unlocked)
            await parts.resolve()
            self._entries |= parts._entries
            self.values |= parts.values
        inherited = await self._inherited(ending)
        changes, now_ms = [], clocks.now_ms()
        for key, (id, end_ms) in values.items():
            old, is_kept = self.values[key].entry, any(x.has_body for x in inherited.get(key, ()))
            is_long_over = not old.is_live(now_ms - HLC_AHEAD_MS_MAX)  # it may be dropped
            expected = ANY_REVISION if key in unlocked else 0 if is_long_over else old.revision
            ttl_ms = min(max(1, end_ms - now_ms), TTL_MS_MAX) if end_ms and not is_kept else 0
            changes.append(Change(old.key, expected, id, ttl_ms))
        ticket, answer = next(_TICKETS), await self.ordering.ask(Verb.SWAP, changes)
        if answer.status is not Status.OK:
            cause = "this write was delayed, and another has replaced the key"
            raise self.ordering.unavailable(cause, answer.is_uncertain)
        for key, entry in zip(values, answer.entries, strict=True):
            self._entries[key] = [entry if x.key == entry.key else x for x in self._entries[key]]
            self.values[key] = Value(entry)
        self.ordering, self.ticket = Ordering(self._node, self.namespace), ticket  # a new nonce


def key_of(node: Coordinating, held: Held | None) -> str | None:
    """The key of a readable version."""
    if held is None or held.state is not State.LIVE:
        return None
    content = views.content_in(node.retention.as_of_now(held).delta)
    return content.key if content else None


def _signed(header: Header) -> tuple[int, int]:
    return first_signed_ms(header), header.hlc
