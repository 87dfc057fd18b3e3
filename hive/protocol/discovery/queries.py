"""The client side of the DHT: lookups, reads and publications in progress.

A query runs its lookup, then verifies signatures (a read) or stores (a publication). A stage ends
when nothing is outstanding or time is up. Queries share handshakes.

A *search* locates a peer that a contact mentioned. It first asks that contact for the address,
because a full read costs about 100 requests. The read is cancelled once the peer has completed a
handshake. Only `SEARCHES_PER_SOURCE_MAX` such reads run at once per mentioning contact: when many
handshakes time out together, the cause is usually overload.

Reads and publications wait for the join lookup. They query every peer in a region whose size is
estimated from the routing table. If the table held only a bootstrap contact, that region would be
the whole network.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import field
from functools import partial
from typing import Final, TypeAlias

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.contact import (
    Contact,
    address_from_untrusted,
    split_pointer_untrusted,
    to_integer,
)
from hive.protocol.discovery.events import (
    DiscoveryEffect,
    Introduce,
    LookupFinished,
    Published,
    RecordFound,
)
from hive.protocol.discovery.lookup import Lookup, Thoroughness
from hive.protocol.discovery.messages import (
    SKIP_MAX,
    Answer,
    Find,
    Found,
    Read,
    Records,
    Request,
    Store,
    Stored,
)
from hive.protocol.discovery.reading import Reading
from hive.protocol.discovery.records import KeyBook, Opened
from hive.protocol.discovery.rpc import Exchange, Rpc
from hive.protocol.discovery.service import PendingRead, Service, Verifications
from hive.protocol.discovery.shortlist import Candidate, Standing
from hive.protocol.discovery.storage import StoreVerdict
from hive.protocol.discovery.table import Table
from hive.protocol.machine import Token
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import Now
from hive.wire.ids import PeerId

SEARCHES_PER_SOURCE_MAX: Final = 2
"""The most reads that run at once to locate peers mentioned by the same contact."""


@dataclass(frozen=True, slots=True)
class Querying:
    """Purpose of a `Find` or `Read`: its query, its page, and the total of pointers wanted."""

    query_id: int
    pointers_wanted: int
    skip_records: int = 0
    skip_pointers: int = 0

    def request(self, target: bytes, *, is_read: bool) -> Callable[[int], Request]:
        """A function that builds the request from its request id."""
        if not is_read:
            return partial(Find, target=target, skip=self.skip_pointers)
        return partial(
            Read, key=target, skip_records=self.skip_records, skip_pointers=self.skip_pointers
        )

    def next_page(self, answer: Found | Records, *, has_news: bool) -> Querying | None:
        """The request for the peer's next page, or None if no more is needed."""
        skip_pointers = self.skip_pointers + len(answer.pointers)
        is_short = bool(answer.pointers) and skip_pointers < self.pointers_wanted
        if isinstance(answer, Found):
            is_more, skip_records = answer.has_more and is_short, 0
        else:
            is_more = answer.has_more_pointers and is_short
            is_more = is_more or (answer.has_more_records and has_news)
            skip_records = min(SKIP_MAX, self.skip_records + len(answer.records))
        if not is_more or skip_pointers > SKIP_MAX:
            return None
        return Querying(self.query_id, self.pointers_wanted, skip_records, skip_pointers)


@dataclass(frozen=True, slots=True)
class Storing:
    """Purpose of a `Store` that is part of a publication."""

    query_id: int


@dataclass(frozen=True, slots=True)
class Asking:
    """Purpose of a `Find` sent to the contact that named `peer`, to learn its address."""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class Repairing:
    """Purpose of a `Store` that updates a stale copy (read repair). Its reply is ignored."""


@dataclass(frozen=True, slots=True)
class Probing:
    """Purpose of a `Ping` that checks whether a contact still answers."""


Purpose: TypeAlias = Querying | Storing | Asking | Repairing | Probing


@dataclass(frozen=True, slots=True)
class QuerySpec:
    """A request for a lookup, a read (`is_read`) or a publication (`opened`)."""

    target: bytes
    token: Token | None = None
    is_read: bool = False
    opened: Opened | None = None
    is_join: bool = False
    told_by: PeerId | None = None
    """For a search, the contact that named the peer."""

    @property
    def is_for_record(self) -> bool:
        """Whether it reads or publishes a record, and therefore uses `record_paths`."""
        return self.is_read or self.opened is not None

    def reads(self, key: bytes) -> bool:
        """Whether it is a read of this key."""
        return self.is_read and self.target == key

    def empty_result(self) -> list[DiscoveryEffect]:
        """The effect that answers the request with an empty result, if it has a token."""
        if self.token is None:
            return []
        if self.is_read:
            return [RecordFound(self.token, ())]
        if self.opened is not None:
            return [Published(self.token, 0)]
        return [LookupFinished(self.token, ())]


@dataclass(slots=True)
class Query:
    """A lookup, read or publication in progress."""

    spec: QuerySpec
    lookup: Lookup
    ends_at: int
    reading: Reading | None
    has_found: bool = False
    stored_count: int = 0
    storing: dict[PeerId, None] = field(default_factory=dict)

    @property
    def overdue_at(self) -> int | None:
        """When the lookup's next open query becomes slow or doubtful."""
        return None if self.has_found else self.lookup.overdue_at


class Queries:
    """The running and queued queries, and the handshakes that they wait for."""

    def __init__(
        self,
        own: PeerId,
        config: DiscoveryConfig,
        table: Table,
        rpc: Rpc[Purpose],
        key_book: KeyBook,
        verifications: Verifications,
        service: Service,
        publishing: Callable[[Opened, Now, int], None],
    ) -> None:
        self._own = own
        self._config = config
        self._table = table
        self._rpc = rpc
        self._key_book = key_book
        self._verifications = verifications
        self._service = service
        self._number = 0
        self._queries: dict[int, Query] = {}
        self._waiting: list[QuerySpec] = []
        self._handshakes: dict[PeerId, int] = {}
        self._searches: dict[PeerId, QuerySpec] = {}
        """Searches waiting for the address from the contact that named the peer, or for its
        handshake.
        """
        self.publishing = publishing
        """Called with the size of the table when the lookup of a publication starts."""
        self.has_joined = False
        self.finished_count = 0

    def __len__(self) -> int:
        return len(self._queries)

    @property
    def is_joining(self) -> bool:
        """Whether the lookup of our own id is running."""
        return bool(self._queries) and any(each.spec.is_join for each in self._queries.values())

    def is_introducing(self, peer: PeerId) -> bool:
        """Whether a query is waiting for a handshake with the peer."""
        return peer in self._handshakes

    @property
    def deadline(self) -> int | None:
        """The next query or handshake timeout. `_handshakes` is ordered by deadline."""
        times = [running.ends_at for running in self._queries.values()]
        times += list(self._handshakes.values())[:1]
        for running in self._queries.values():
            times += [] if running.overdue_at is None else [running.overdue_at]
        return min(times, default=None)

    def begin(self, spec: QuerySpec, now: Now) -> list[DiscoveryEffect]:
        """Starts a query, or queues it if it may not start yet."""
        if not self._may_start(spec):
            if len(self._waiting) >= self._config.lookups_waiting_max:
                return spec.empty_result()
            self._waiting.append(spec)
            return []
        if spec.is_read and not len(self._table) and not self._service.live(spec.target, now):
            self.finished_count += 1  # no contacts and no local record
            return spec.empty_result()
        if spec.opened is not None:
            self.publishing(spec.opened, now, len(self._table))
        paths = self._config.record_paths if spec.is_for_record else self._config.refresh_paths
        start = self._table.nearest(to_integer(spec.target), self._config.k * paths)
        lookup = Lookup(
            spec.target,
            self._own,
            start,
            paths,
            self._table.network_bits(),
            self._config,
            self._thoroughness(spec),
            is_background=spec.token is None or spec.opened is not None,
        )
        self._table.touch(lookup.target, now.monotonic_us)
        reading = Reading(spec.target, self._key_book, self._config) if spec.is_read else None
        if reading is not None:
            reading.take_verified([kept.opened for kept in self._service.live(spec.target, now)])
        self._number += 1
        ends_at = now.monotonic_us + self._config.lookup_timeout_us
        self._queries[self._number] = Query(spec, lookup, ends_at, reading)
        return self._advance(self._number, now)

    def _may_start(self, spec: QuerySpec) -> bool:
        if len(self._queries) >= self._config.lookups_max:
            return False
        if spec.told_by in self._busy_sources():
            return False
        return not (spec.is_for_record and self.is_joining)

    def _busy_sources(self) -> list[PeerId]:
        """The contacts whose searches have reached `SEARCHES_PER_SOURCE_MAX` running reads."""
        counts = Counter(running.spec.told_by for running in self._queries.values())
        return [peer for peer, count in counts.items() if peer and count >= SEARCHES_PER_SOURCE_MAX]

    def _next_waiting(self) -> QuerySpec | None:
        """Takes the oldest queued request whose source is not busy, if it may start."""
        busy = self._busy_sources()
        for index, spec in enumerate(self._waiting):
            if spec.told_by not in busy:
                return self._waiting.pop(index) if self._may_start(spec) else None
        return None

    def seek(self, spec: QuerySpec, told_by: PeerId, now: Now) -> list[DiscoveryEffect]:
        """Locates a peer, starting with a `Find` to the contact that named it."""
        peer = PeerId(spec.target)
        if peer in self._searches:
            return spec.empty_result()
        make = partial(Find, target=peer, skip=0)
        send = self._rpc.ask(told_by, make, Asking(peer), now.monotonic_us)
        if send is None:
            return self.begin(spec, now)
        self._searches[peer] = spec
        return [send]

    def _follow_referral(
        self, peer: PeerId, answer: Answer | None, now: Now
    ) -> list[DiscoveryEffect]:
        """Tries the address from the contact that named `peer`, or else starts a full read."""
        if peer not in self._searches:
            return []
        nearest = answer.pointers[:1] if isinstance(answer, Found) else ()
        for named, untrusted_address in map(split_pointer_untrusted, nearest):
            effects = self._introduce(peer, untrusted_address, now) if named == peer else None
            if effects is not None:
                return effects
        return self.begin(self._searches.pop(peer), now)

    def is_reading(self, key: bytes) -> bool:
        """Whether a read of the key is running or waiting."""
        started = (running.spec for running in self._queries.values())
        return any(spec.reads(key) for spec in (*started, *self._waiting))

    def cancel_reads(self, key: bytes, now: Now) -> list[DiscoveryEffect]:
        """Ends every read of the key without a result."""
        effects: list[DiscoveryEffect] = []
        for spec in [spec for spec in self._waiting if spec.reads(key)]:
            self._waiting.remove(spec)
            effects += self._finish_empty(spec)
        for number, running in list(self._queries.items()):
            if running.spec.reads(key):
                effects += [*running.spec.empty_result(), *self._end(number, now)]
        return effects

    def _thoroughness(self, spec: QuerySpec) -> Thoroughness | None:
        if not spec.is_for_record:
            return None
        config = self._config
        possible = config.contacts_per_org_max * self._table.org_count()
        region = self._table.region_of(config.region_peers)
        # A lookup of our own id starts at the nearest nodes, so its paths divide the k nearest.
        width = -(-config.k // config.record_paths) if spec.target == self._own else None
        return Thoroughness(region, min(config.diverse_min, config.k, possible), width)

    def contact_verified(self, contact: Contact, now: Now) -> list[DiscoveryEffect]:
        """Sends the queries that were waiting for a session with this contact."""
        self._handshakes.pop(contact.peer, None)
        sought = self._searches.pop(contact.peer, None)
        effects = [] if sought is None else self._finish_empty(sought)
        for number, running in list(self._queries.items()):
            candidate = running.lookup.candidate(contact.peer)
            if candidate is not None and candidate.standing is Standing.INTRODUCING:
                self._ask(number, running, candidate, contact, now, effects)
        return effects

    def unreachable(self, peer: PeerId, now: Now) -> list[DiscoveryEffect]:
        """Handles a failed handshake."""
        self._handshakes.pop(peer, None)
        effects: list[DiscoveryEffect] = []
        for number, running in list(self._queries.items()):
            if running.lookup.candidate(peer) is not None:
                running.lookup.failed(peer)
                effects += self._advance(number, now)
        sought = self._searches.pop(peer, None)
        return effects if sought is None else [*effects, *self.begin(sought, now)]

    def _finish_empty(self, spec: QuerySpec) -> list[DiscoveryEffect]:
        self.finished_count += 1
        return spec.empty_result()

    def answered(
        self, exchange: Exchange[Purpose], answer: Answer, now: Now
    ) -> list[DiscoveryEffect]:
        """Handles the reply to a find, read or store."""
        purpose = exchange.purpose
        match purpose:
            case Querying():
                return self._on_query_reply(exchange.peer, purpose, answer, now)
            case Storing():
                is_kept = isinstance(answer, Stored) and answer.verdict == StoreVerdict.STORED
                return self._stored(purpose.query_id, exchange.peer, is_kept=is_kept, now=now)
            case Asking():
                return self._follow_referral(purpose.peer, answer, now)
            case _:
                return []

    def failed(self, exchange: Exchange[Purpose], now: Now) -> list[DiscoveryEffect]:
        """Handles an exchange that got no valid reply."""
        purpose = exchange.purpose
        match purpose:
            case Querying(query_id=number) if number in self._queries:
                self._queries[number].lookup.failed(exchange.peer)
                return self._advance(number, now)
            case Storing():
                return self._stored(purpose.query_id, exchange.peer, is_kept=False, now=now)
            case Asking():
                return self._follow_referral(purpose.peer, None, now)
            case _:
                return []

    def verified(
        self, attesting: PendingRead, verdicts: Sequence[bool], now: Now
    ) -> list[DiscoveryEffect]:
        """Handles the verification results for records that a read found."""
        running = self._queries.get(attesting.query_id)
        if running is None or running.reading is None:
            return []
        running.reading.take_verdicts(attesting.digests, verdicts)
        return self._advance(attesting.query_id, now)

    def expire(self, now: Now) -> list[DiscoveryEffect]:
        """Times out overdue handshakes and queries."""
        effects: list[DiscoveryEffect] = []
        late = [p for p, due_at in self._handshakes.items() if due_at <= now.monotonic_us]
        for peer in late:
            effects += self.unreachable(peer, now)
        for number, running in list(self._queries.items()):
            if running.overdue_at is not None and running.overdue_at <= now.monotonic_us:
                running.lookup.mark_overdue(now.monotonic_us)
                effects += self._advance(number, now)
        over = [n for n, running in self._queries.items() if running.ends_at <= now.monotonic_us]
        for number in over:
            if number in self._queries:
                effects += self._next_stage(number, now, is_late=True)
        return effects

    def _advance(self, number: int, now: Now) -> list[DiscoveryEffect]:
        running = self._queries[number]
        if running.has_found:
            return self._next_stage(number, now, is_late=False) if running.reading else []
        effects: list[DiscoveryEffect] = []
        while candidates := running.lookup.next_queries(now.monotonic_us):
            for candidate in candidates:
                contact = self._table.contact(candidate.id)
                if contact is not None:
                    self._ask(number, running, candidate, contact, now, effects)
                elif (
                    found := self._introduce(candidate.id, candidate.untrusted_address, now)
                ) is None:
                    running.lookup.failed(candidate.id)
                else:
                    effects += found
        if not running.lookup.is_done:
            return effects
        for candidate in running.lookup.next_pages(now.monotonic_us):
            wanted = candidate.pointer_count + self._config.k
            query = Querying(number, wanted, SKIP_MAX, candidate.pointer_count)
            self._query(running, candidate.id, query, now, effects)
        if running.lookup.is_done:
            effects += self._next_stage(number, now, is_late=False)
        return effects

    def _introduce(
        self, peer: PeerId, untrusted_address: bytes, now: Now
    ) -> list[DiscoveryEffect] | None:
        """Requests a handshake unless one is in progress. Returns None for a malformed address."""
        if peer in self._handshakes:
            return []
        try:
            address = address_from_untrusted(untrusted_address)
        except MalformedFrame:
            return None
        self._handshakes[peer] = now.monotonic_us + self._config.introduction_timeout_us
        return [Introduce(peer, address)]

    def _ask(
        self,
        number: int,
        running: Query,
        candidate: Candidate,
        contact: Contact,
        now: Now,
        effects: list[DiscoveryEffect],
    ) -> None:
        candidate.standing = Standing.ASKED
        candidate.contact = contact
        self._query(running, contact.peer, Querying(number, self._config.k), now, effects)

    def _query(
        self,
        running: Query,
        peer: PeerId,
        query: Querying,
        now: Now,
        effects: list[DiscoveryEffect],
    ) -> None:
        make = query.request(running.spec.target, is_read=running.spec.is_read)
        send = self._rpc.ask(peer, make, query, now.monotonic_us)
        if send is not None:
            effects.append(send)

    def _on_query_reply(
        self, peer: PeerId, query: Querying, answer: Answer, now: Now
    ) -> list[DiscoveryEffect]:
        running = self._queries.get(query.query_id)
        candidate = running.lookup.candidate(peer) if running is not None else None
        if running is None or candidate is None:
            return []
        effects: list[DiscoveryEffect] = []
        has_news = True
        if isinstance(answer, Records) and running.reading is not None:
            seen_count = running.reading.seen_count
            effects += self._verify_records(query.query_id, running.reading, peer, answer, now)
            has_news = running.reading.seen_count > seen_count
        if isinstance(answer, (Found, Records)):
            self._on_page(running, candidate, query, answer, has_news, now, effects)
        else:
            running.lookup.failed(peer)
        return effects + self._advance(query.query_id, now)

    def _verify_records(
        self, number: int, reading: Reading, peer: PeerId, answer: Records, now: Now
    ) -> list[DiscoveryEffect]:
        checks, digests = reading.take(peer, answer.records, now.wall_us)
        return [self._verifications.ask(checks, PendingRead(number, digests))] if checks else []

    def _on_page(
        self,
        running: Query,
        candidate: Candidate,
        query: Querying,
        answer: Found | Records,
        has_news: bool,
        now: Now,
        effects: list[DiscoveryEffect],
    ) -> None:
        candidate.pages += 1
        candidate.pointer_count = query.skip_pointers + len(answer.pointers)
        next_page = query.next_page(answer, has_news=has_news)
        if next_page is None or candidate.pages >= self._config.pages_max:
            has_more = answer.has_more if isinstance(answer, Found) else answer.has_more_pointers
            running.lookup.answered(candidate.id, answer.pointers, has_more=has_more)
        elif running.lookup.add_pointers(candidate.id, answer.pointers):
            self._query(running, candidate.id, next_page, now, effects)
        else:
            running.lookup.failed(candidate.id)

    def _next_stage(self, number: int, now: Now, *, is_late: bool) -> list[DiscoveryEffect]:
        running = self._queries[number]
        if running.reading is not None:
            running.has_found = True
            if running.reading.is_waiting and not is_late:
                return []
            effects = self._repair(running, now)
            records = running.reading.newest()
            if running.spec.token is not None:
                effects.append(RecordFound(running.spec.token, records))
            return effects + self._end(number, now)
        if running.spec.opened is not None:
            if not running.has_found:
                return self._begin_storing(number, running, running.spec.opened, now)
            return self._end_storing(number, running, now)
        effects = []
        if running.spec.token is not None:
            effects.append(LookupFinished(running.spec.token, running.lookup.closest()))
        self.has_joined = self.has_joined or running.spec.is_join
        return effects + self._end(number, now)

    def _begin_storing(
        self, number: int, running: Query, opened: Opened, now: Now
    ) -> list[DiscoveryEffect]:
        running.has_found = True
        running.ends_at = now.monotonic_us + self._config.lookup_timeout_us
        effects: list[DiscoveryEffect] = []
        for contact in running.lookup.holders():
            send = self._rpc.ask(
                contact.peer,
                partial(Store, signed=opened.signed),
                Storing(number),
                now.monotonic_us,
            )
            if send is not None:
                running.storing[contact.peer] = None
                effects.append(send)
        return effects if running.storing else self._end_storing(number, running, now)

    def _stored(
        self, number: int, peer: PeerId, *, is_kept: bool, now: Now
    ) -> list[DiscoveryEffect]:
        running = self._queries.get(number)
        if running is None:
            return []
        running.storing.pop(peer, None)
        running.stored_count += is_kept
        return [] if running.storing else self._end_storing(number, running, now)

    def _end_storing(self, number: int, running: Query, now: Now) -> list[DiscoveryEffect]:
        effects: list[DiscoveryEffect] = []
        if running.spec.token is not None:
            effects.append(Published(running.spec.token, running.stored_count))
        return effects + self._end(number, now)

    def _repair(self, running: Query, now: Now) -> list[DiscoveryEffect]:
        effects: list[DiscoveryEffect] = []
        if running.reading is None:
            return effects
        nearest = [contact.peer for contact in running.lookup.closest()]
        for peer, opened in running.reading.stale_holders(nearest):
            make = partial(Store, signed=opened.signed)
            send = self._rpc.ask(peer, make, Repairing(), now.monotonic_us)
            if send is not None:
                effects.append(send)
        return effects

    def _end(self, number: int, now: Now) -> list[DiscoveryEffect]:
        del self._queries[number]
        self.finished_count += 1
        effects: list[DiscoveryEffect] = []
        while self._waiting and (spec := self._next_waiting()) is not None:
            effects += self.begin(spec, now)
        return effects
