"""The client side of the DHT: lookups, reads and publications in progress.

A query runs its lookup, then verifies signatures (a read) or stores (a publication). A stage ends
when nothing is outstanding or time is up. Queries share handshakes.

To locate a peer, the contact that named it is asked before a full read, which costs about 100
requests. The read is cancelled once the peer has completed a handshake. Few such reads run at once
for one contact's names: when many handshakes time out together, the cause is usually overload.

Reads and publications wait for the join lookup. They ask every peer in a region whose size is
estimated from the routing table, and with only a bootstrap contact in it that is the whole network.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Final, TypeAlias

from hive.errors import MalformedFrame
from hive.protocol.discovery.config import DiscoveryConfig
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
from hive.protocol.discovery.service import Attesting, Service, Verifications
from hive.protocol.discovery.shortlist import Candidate, Standing
from hive.protocol.discovery.storage import StoreVerdict
from hive.protocol.discovery.table import Table
from hive.protocol.machine import Token
from hive.wire.clock import Now
from hive.wire.ids import PeerId

SEARCHES_PER_SOURCE_MAX: Final = 2
"""Reads running at once for peers that one contact named."""


@dataclass(frozen=True, slots=True)
class Querying:
    """A find or read of an errand: the page asked for, and how many pointers in all."""

    errand: int
    pointers_wanted: int
    skip_records: int = 0
    skip_pointers: int = 0

    def request(self, target: bytes, *, is_read: bool) -> Callable[[int], Request]:
        """The message, but for its request id."""
        if not is_read:
            return partial(Find, target=target, skip=self.skip_pointers)
        return partial(
            Read, key=target, skip_records=self.skip_records, skip_pointers=self.skip_pointers
        )

    def next_page(self, answer: Found | Records, *, has_news: bool) -> Querying | None:
        """What to ask next of a peer that did not say all that is wanted."""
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
        return Querying(self.errand, self.pointers_wanted, skip_records, skip_pointers)


@dataclass(frozen=True, slots=True)
class Storing:
    """A store of an errand's record."""

    errand: int


@dataclass(frozen=True, slots=True)
class Asking:
    """A question to whoever named a peer: where is it?"""

    peer: PeerId


@dataclass(frozen=True, slots=True)
class Repairing:
    """A store that corrects a holder of an older record; nobody waits for it."""


@dataclass(frozen=True, slots=True)
class Probing:
    """A ping that settles whether a contact still answers."""


Purpose: TypeAlias = Querying | Storing | Asking | Repairing | Probing


@dataclass(frozen=True, slots=True)
class Wish:
    """What an errand is for: a lookup, a read (`is_read`) or a publication (`opened`)."""

    target: bytes
    token: Token | None = None
    is_read: bool = False
    opened: Opened | None = None
    is_join: bool = False
    told_by: PeerId | None = None
    """For a search, the contact that named the peer."""

    @property
    def is_for_record(self) -> bool:
        """Whether liars gain by misleading it: then it takes disjoint paths."""
        return self.is_read or self.opened is not None

    def reads(self, key: bytes) -> bool:
        """Whether it is a read of this key."""
        return self.is_read and self.target == key

    def in_vain(self) -> list[DiscoveryEffect]:
        """Its answer where nothing could be done."""
        if self.token is None:
            return []
        if self.is_read:
            return [RecordFound(self.token, ())]
        if self.opened is not None:
            return [Published(self.token, 0)]
        return [LookupFinished(self.token, ())]


@dataclass(slots=True)
class Query:
    """One wish under way."""

    wish: Wish
    lookup: Lookup
    ends_at: int
    reading: Reading | None
    has_found: bool = False
    stored_count: int = 0
    storing: dict[PeerId, None] = field(default_factory=dict)

    @property
    def doubt_at(self) -> int | None:
        """When an open query of its lookup falls into doubt."""
        return None if self.has_found else self.lookup.doubt_at


class Queries:
    """All errands, those that wait, and the introductions they need."""

    def __init__(
        self,
        own: PeerId,
        config: DiscoveryConfig,
        table: Table,
        rpc: Rpc[Purpose],
        key_book: KeyBook,
        verifications: Verifications,
        service: Service,
    ) -> None:
        self._own = own
        self._config = config
        self._table = table
        self._rpc = rpc
        self._key_book = key_book
        self._verifications = verifications
        self._service = service
        self._number = 0
        self._errands: dict[int, Query] = {}
        self._waiting: list[Wish] = []
        self._handshakes: dict[PeerId, int] = {}
        self._named: dict[PeerId, Wish] = {}
        """Peers that somebody named, until the word of that one has proved true or false."""
        self.publishing: Callable[[Opened, Now, int], None] = lambda opened, now, count: None
        """Called with the size of the table when the lookup of a publication starts."""
        self.has_joined = False
        self.finished_count = 0

    def __len__(self) -> int:
        return len(self._errands)

    @property
    def is_joining(self) -> bool:
        """Whether the lookup of our own id is running."""
        return bool(self._errands) and any(each.wish.is_join for each in self._errands.values())

    def is_introducing(self, peer: PeerId) -> bool:
        """Whether an errand waits for a peer that it was told of."""
        return peer in self._handshakes

    @property
    def deadline(self) -> int | None:
        """When an errand or introduction runs out; both begin in order of time."""
        times = [errand.ends_at for errand in self._errands.values()]
        times += list(self._handshakes.values())[:1]
        for errand in self._errands.values():
            times += [] if errand.doubt_at is None else [errand.doubt_at]
        return min(times, default=None)

    def begin(self, wish: Wish, now: Now) -> list[DiscoveryEffect]:
        """Starts an errand, or lets it wait for a free place."""
        if not self._may_start(wish):
            if len(self._waiting) >= self._config.lookups_waiting_max:
                return wish.in_vain()
            self._waiting.append(wish)
            return []
        if wish.is_read and not len(self._table) and not self._service.live(wish.target, now):
            self.finished_count += 1  # nobody to ask, and nothing kept here
            return wish.in_vain()
        if wish.opened is not None:
            self.publishing(wish.opened, now, len(self._table))
        paths = self._config.record_paths if wish.is_for_record else self._config.refresh_paths
        start = self._table.nearest(to_integer(wish.target), self._config.k * paths)
        lookup = Lookup(
            wish.target,
            self._own,
            start,
            paths,
            self._table.network_bits(),
            self._config,
            self._thoroughness(wish),
            is_background=wish.token is None or wish.opened is not None,
        )
        self._table.touch(lookup.target, now.monotonic_us)
        reading = Reading(wish.target, self._key_book, self._config) if wish.is_read else None
        if reading is not None:
            reading.take_verified([kept.opened for kept in self._service.live(wish.target, now)])
        self._number += 1
        ends_at = now.monotonic_us + self._config.lookup_timeout_us
        self._errands[self._number] = Query(wish, lookup, ends_at, reading)
        return self._advance(self._number, now)

    def _may_start(self, wish: Wish) -> bool:
        if len(self._errands) >= self._config.lookups_max:
            return False
        if wish.told_by in self._busy_sources():
            return False
        return not (wish.is_for_record and self.is_joining)

    def _busy_sources(self) -> list[PeerId]:
        """The contacts for whose names no further read may start."""
        counts = Counter(errand.wish.told_by for errand in self._errands.values())
        return [peer for peer, count in counts.items() if peer and count >= SEARCHES_PER_SOURCE_MAX]

    def _next_waiting(self) -> Wish | None:
        """Takes the oldest wish whose source is not busy, if it may start."""
        busy = self._busy_sources()
        for index, wish in enumerate(self._waiting):
            if wish.told_by not in busy:
                return self._waiting.pop(index) if self._may_start(wish) else None
        return None

    def seek(self, wish: Wish, told_by: PeerId, now: Now) -> list[DiscoveryEffect]:
        """Looks for a peer: first by asking who named it."""
        peer = PeerId(wish.target)
        if peer in self._named:
            return wish.in_vain()
        make = partial(Find, target=peer, skip=0)
        send = self._rpc.ask(told_by, make, Asking(peer), now.monotonic_us)
        if send is None:
            return self.begin(wish, now)
        self._named[peer] = wish
        return [send]

    def _told(self, peer: PeerId, answer: Answer | None, now: Now) -> list[DiscoveryEffect]:
        """Follows the word of whoever named a peer; where it has none, the network is asked."""
        if peer not in self._named:
            return []
        nearest = answer.pointers[:1] if isinstance(answer, Found) else ()
        for named, untrusted_address in map(split_pointer_untrusted, nearest):
            effects = self._introduce(peer, untrusted_address, now) if named == peer else None
            if effects is not None:
                return effects
        return self.begin(self._named.pop(peer), now)

    def is_reading(self, key: bytes) -> bool:
        """Whether a read of the key is running or waiting."""
        running = (errand.wish for errand in self._errands.values())
        return any(wish.reads(key) for wish in (*running, *self._waiting))

    def cancel_reads(self, key: bytes, now: Now) -> list[DiscoveryEffect]:
        """Ends every read of the key without a result."""
        effects: list[DiscoveryEffect] = []
        for wish in [wish for wish in self._waiting if wish.reads(key)]:
            self._waiting.remove(wish)
            effects += self._spared(wish)
        for number, errand in list(self._errands.items()):
            if errand.wish.reads(key):
                effects += [*errand.wish.in_vain(), *self._end(number, now)]
        return effects

    def _thoroughness(self, wish: Wish) -> Thoroughness | None:
        if not wish.is_for_record:
            return None
        config = self._config
        possible = config.contacts_per_org_max * self._table.org_count()
        region = self._table.region_of(config.region_peers)
        # The paths to our own id start among the siblings, so they share the k nearest.
        width = -(-config.k // config.record_paths) if wish.target == self._own else None
        return Thoroughness(region, min(config.diverse_min, config.k, possible), width)

    def contact_verified(self, contact: Contact, now: Now) -> list[DiscoveryEffect]:
        """A session stands: whoever waits for it asks."""
        self._handshakes.pop(contact.peer, None)
        sought = self._named.pop(contact.peer, None)
        effects = [] if sought is None else self._spared(sought)
        for number, errand in list(self._errands.items()):
            candidate = errand.lookup.candidate(contact.peer)
            if candidate is not None and candidate.standing is Standing.INTRODUCING:
                self._ask(number, errand, candidate, contact, now, effects)
        return effects

    def unreachable(self, peer: PeerId, now: Now) -> list[DiscoveryEffect]:
        """No session came about."""
        self._handshakes.pop(peer, None)
        effects: list[DiscoveryEffect] = []
        for number, errand in list(self._errands.items()):
            if errand.lookup.candidate(peer) is not None:
                errand.lookup.failed(peer)
                effects += self._advance(number, now)
        sought = self._named.pop(peer, None)
        return effects if sought is None else [*effects, *self.begin(sought, now)]

    def _spared(self, wish: Wish) -> list[DiscoveryEffect]:
        self.finished_count += 1
        return wish.in_vain()

    def answered(
        self, exchange: Exchange[Purpose], answer: Answer, now: Now
    ) -> list[DiscoveryEffect]:
        """Takes the answer to a query or store."""
        purpose = exchange.purpose
        match purpose:
            case Querying():
                return self._queried(exchange.peer, purpose, answer, now)
            case Storing():
                is_kept = isinstance(answer, Stored) and answer.verdict == StoreVerdict.STORED
                return self._stored(purpose.errand, exchange.peer, is_kept=is_kept, now=now)
            case Asking():
                return self._told(purpose.peer, answer, now)
            case _:
                return []

    def failed(self, exchange: Exchange[Purpose], now: Now) -> list[DiscoveryEffect]:
        """An exchange got no answer, or an absurd one."""
        purpose = exchange.purpose
        match purpose:
            case Querying(errand=number) if number in self._errands:
                self._errands[number].lookup.failed(exchange.peer)
                return self._advance(number, now)
            case Storing():
                return self._stored(purpose.errand, exchange.peer, is_kept=False, now=now)
            case Asking():
                return self._told(purpose.peer, None, now)
            case _:
                return []

    def verified(
        self, attesting: Attesting, verdicts: Sequence[bool], now: Now
    ) -> list[DiscoveryEffect]:
        """Takes the verdicts on what a read found."""
        errand = self._errands.get(attesting.errand)
        if errand is None or errand.reading is None:
            return []
        errand.reading.take_verdicts(attesting.digests, verdicts)
        return self._advance(attesting.errand, now)

    def expire(self, now: Now) -> list[DiscoveryEffect]:
        """Ends introductions and errands whose time is up."""
        effects: list[DiscoveryEffect] = []
        late = [p for p, due_at in self._handshakes.items() if due_at <= now.monotonic_us]
        for peer in late:
            effects += self.unreachable(peer, now)
        for number, errand in list(self._errands.items()):
            if errand.doubt_at is not None and errand.doubt_at <= now.monotonic_us:
                errand.lookup.doubt(now.monotonic_us)
                effects += self._advance(number, now)
        over = [n for n, errand in self._errands.items() if errand.ends_at <= now.monotonic_us]
        for number in over:
            if number in self._errands:
                effects += self._next_stage(number, now, is_late=True)
        return effects

    def _advance(self, number: int, now: Now) -> list[DiscoveryEffect]:
        errand = self._errands[number]
        if errand.has_found:
            return self._next_stage(number, now, is_late=False) if errand.reading else []
        effects: list[DiscoveryEffect] = []
        while candidates := errand.lookup.next_queries(now.monotonic_us):
            for candidate in candidates:
                contact = self._table.contact(candidate.id)
                if contact is not None:
                    self._ask(number, errand, candidate, contact, now, effects)
                elif (
                    found := self._introduce(candidate.id, candidate.untrusted_address, now)
                ) is None:
                    errand.lookup.failed(candidate.id)
                else:
                    effects += found
        if not errand.lookup.is_done:
            return effects
        for candidate in errand.lookup.next_pages(now.monotonic_us):
            wanted = candidate.pointer_count + self._config.k
            query = Querying(number, wanted, SKIP_MAX, candidate.pointer_count)
            self._query(errand, candidate.id, query, now, effects)
        if errand.lookup.is_done:
            effects += self._next_stage(number, now, is_late=False)
        return effects

    def _introduce(
        self, peer: PeerId, untrusted_address: bytes, now: Now
    ) -> list[DiscoveryEffect] | None:
        """Wants a session, unless that is under way; None where the address is none."""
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
        errand: Query,
        candidate: Candidate,
        contact: Contact,
        now: Now,
        effects: list[DiscoveryEffect],
    ) -> None:
        candidate.standing = Standing.ASKED
        candidate.contact = contact
        self._query(errand, contact.peer, Querying(number, self._config.k), now, effects)

    def _query(
        self,
        errand: Query,
        peer: PeerId,
        query: Querying,
        now: Now,
        effects: list[DiscoveryEffect],
    ) -> None:
        make = query.request(errand.wish.target, is_read=errand.wish.is_read)
        send = self._rpc.ask(peer, make, query, now.monotonic_us)
        if send is not None:
            effects.append(send)

    def _queried(
        self, peer: PeerId, query: Querying, answer: Answer, now: Now
    ) -> list[DiscoveryEffect]:
        errand = self._errands.get(query.errand)
        candidate = errand.lookup.candidate(peer) if errand is not None else None
        if errand is None or candidate is None:
            return []
        effects: list[DiscoveryEffect] = []
        has_news = True
        if isinstance(answer, Records) and errand.reading is not None:
            seen_count = errand.reading.seen_count
            effects += self._attest(query.errand, errand.reading, peer, answer, now)
            has_news = errand.reading.seen_count > seen_count
        if isinstance(answer, (Found, Records)):
            self._turn_page(errand, candidate, query, answer, has_news, now, effects)
        else:
            errand.lookup.failed(peer)
        return effects + self._advance(query.errand, now)

    def _attest(
        self, number: int, reading: Reading, peer: PeerId, answer: Records, now: Now
    ) -> list[DiscoveryEffect]:
        checks, digests = reading.take(peer, answer.records, now.wall_us)
        return [self._verifications.ask(checks, Attesting(number, digests))] if checks else []

    def _turn_page(
        self,
        errand: Query,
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
            errand.lookup.answered(candidate.id, answer.pointers, has_more=has_more)
        elif errand.lookup.learnt(candidate.id, answer.pointers):
            self._query(errand, candidate.id, next_page, now, effects)
        else:
            errand.lookup.failed(candidate.id)

    def _next_stage(self, number: int, now: Now, *, is_late: bool) -> list[DiscoveryEffect]:
        errand = self._errands[number]
        if errand.reading is not None:
            errand.has_found = True
            if errand.reading.is_waiting and not is_late:
                return []
            effects = self._repair(errand, now)
            records = errand.reading.newest()
            if errand.wish.token is not None:
                effects.append(RecordFound(errand.wish.token, records))
            return effects + self._end(number, now)
        if errand.wish.opened is not None:
            if not errand.has_found:
                return self._begin_storing(number, errand, errand.wish.opened, now)
            return self._end_storing(number, errand, now)
        effects = []
        if errand.wish.token is not None:
            effects.append(LookupFinished(errand.wish.token, errand.lookup.closest()))
        self.has_joined = self.has_joined or errand.wish.is_join
        return effects + self._end(number, now)

    def _begin_storing(
        self, number: int, errand: Query, opened: Opened, now: Now
    ) -> list[DiscoveryEffect]:
        errand.has_found = True
        errand.ends_at = now.monotonic_us + self._config.lookup_timeout_us
        effects: list[DiscoveryEffect] = []
        for contact in errand.lookup.holders():
            send = self._rpc.ask(
                contact.peer,
                partial(Store, signed=opened.signed),
                Storing(number),
                now.monotonic_us,
            )
            if send is not None:
                errand.storing[contact.peer] = None
                effects.append(send)
        return effects if errand.storing else self._end_storing(number, errand, now)

    def _stored(
        self, number: int, peer: PeerId, *, is_kept: bool, now: Now
    ) -> list[DiscoveryEffect]:
        errand = self._errands.get(number)
        if errand is None:
            return []
        errand.storing.pop(peer, None)
        errand.stored_count += is_kept
        return [] if errand.storing else self._end_storing(number, errand, now)

    def _end_storing(self, number: int, errand: Query, now: Now) -> list[DiscoveryEffect]:
        effects: list[DiscoveryEffect] = []
        if errand.wish.token is not None:
            effects.append(Published(errand.wish.token, errand.stored_count))
        return effects + self._end(number, now)

    def _repair(self, errand: Query, now: Now) -> list[DiscoveryEffect]:
        effects: list[DiscoveryEffect] = []
        if errand.reading is None:
            return effects
        nearest = [contact.peer for contact in errand.lookup.closest()]
        for peer, opened in errand.reading.stale_holders(nearest):
            make = partial(Store, signed=opened.signed)
            send = self._rpc.ask(peer, make, Repairing(), now.monotonic_us)
            if send is not None:
                effects.append(send)
        return effects

    def _end(self, number: int, now: Now) -> list[DiscoveryEffect]:
        del self._errands[number]
        self.finished_count += 1
        effects: list[DiscoveryEffect] = []
        while self._waiting and (wish := self._next_waiting()) is not None:
            effects += self.begin(wish, now)
        return effects
