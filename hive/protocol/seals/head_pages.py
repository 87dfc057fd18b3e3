"""Stores, serves and fetches the pages of signed roots over log heads (`trust.head_tree`).

A node fetches only roots that one of its components wants, so peers cannot fill its store. It asks
one neighbour at a time and stays with one that answers. Otherwise it tries the next, with a growing
delay, so a withheld page costs little. Every node serves the pages that it has.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import islice
from typing import Annotated, Final, Protocol

from hive.errors import MalformedFrame
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.limits.backoff import Delays
from hive.protocol.limits.requests import Fetch
from hive.protocol.machine import Token
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import DropMeta, PutMeta
from hive.protocol.refusals import Refusal
from hive.trust.seals.head_tree import DEPTH_MAX, HeadPage, HeadRoot, PagedHeads
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.codec import Array, Integer
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import PeerId
from hive.wire.schema import Many, Record, record

BATCH_PAGE_COUNT: Final = 4
"""Pages in one reply. Verifying one takes about 2 ms."""
WANTED_PAGE_COUNT: Final = 256
CHECKS_PER_PAGE: Final = 25
REQUESTS_PER_TICK: Final = 16
DELAYS: Final = Delays(SECOND_US // 2, 30 * SECOND_US)


@record("want-head-pages", 1, bytes_max=2_048)
class WantHeadPages(Record):
    """Asks for any few of these pages. A peer that has none of them does not answer."""

    root: HeadRoot
    numbers: Annotated[tuple[int, ...], Array(Integer(0, 1 << DEPTH_MAX), WANTED_PAGE_COUNT)]


@record("head-pages", 1, bytes_max=FRAME_BYTES_MAX)
class HeadPageBatch(Record):
    """Untrusted pages."""

    pages: Annotated[tuple[HeadPage, ...], Many(BATCH_PAGE_COUNT)]


class PageStore(Protocol):
    """Where the pages of some roots are kept."""

    def missing(self, root: HeadRoot) -> Sequence[int]:
        """The numbers of the pages to fetch; empty for a root that is not kept here."""

    def page(self, root: HeadRoot, number: int) -> HeadPage | None:
        """A page to serve."""

    def add(self, page: HeadPage, now: Now) -> Effects:
        """Stores a verified page that was missing."""


class HeadPages(Component):
    """Exchanges pages. Roots passed to `publish` or `want` are kept in the store's metadata."""

    frames = (WantHeadPages, HeadPageBatch)

    def __init__(self, core: Core, write_queue: WriteQueue) -> None:
        super().__init__(core)
        self._write_queue = write_queue
        self._trees: dict[HeadRoot, PagedHeads] = {}
        self._stores: list[PageStore] = [self]
        self._subscribers: list[Callable[[HeadRoot, Now], Effects]] = []
        self._fetches: dict[HeadRoot, Fetch] = {}
        self._due_us: int | None = None
        self._storing: dict[Token, Sequence[HeadPage]] = {}

    # For other components. Each bounds the roots that it wants.

    def heads(self, root: HeadRoot) -> PagedHeads:
        """The pages of a root that are here. They stay in memory and are served until `release`."""
        if root not in self._trees:
            heads = self._trees[root] = PagedHeads(root)
            for number in range(root.page_count):
                if page := self._read(root, number):
                    heads.add(page)
        return self._trees[root]

    def publish(self, pages: Sequence[HeadPage]) -> Effects:
        """Stores and serves pages that this node built."""
        kept = [page for page in pages if self.heads(page.root).add(page)]
        if not kept:
            return []
        token = self.store_token()
        self._storing[token] = kept
        return [self._write_queue.store(token, tuple(map(put_page, kept)))]

    def want(self, root: HeadRoot, source: PeerId | None = None) -> None:
        """Fetches the missing pages, first from `source`. Call it again after a restart."""
        if not self.heads(root).is_complete:
            self.fetch(root, source)

    def release(self, root: HeadRoot) -> Effects:
        """Stops fetching and serving a root, and erases its pages."""
        self._trees.pop(root, None)
        return self.erase_unused(root)

    def erase_unused(self, root: HeadRoot) -> Effects:
        """Erases a root's pages from the metadata, unless a component uses them."""
        if root in self._trees:
            return []
        names = (_name(root, number) for number in range(root.page_count))
        writes = tuple(DropMeta(name) for name in names if self.core.reader.meta(name))
        return [self._write_queue.store(self.core.tokens.fresh(), writes)] if writes else []

    def subscribe(self, callback: Callable[[HeadRoot, Now], Effects]) -> None:
        """Calls back after pages of a root have arrived."""
        self._subscribers.append(callback)

    def add_store(self, store: PageStore) -> None:
        """Serves another store's pages, and gives it the pages of roots passed to `fetch`."""
        self._stores.append(store)

    def fetch(self, root: HeadRoot, source: PeerId | None = None) -> None:
        """Fetches the pages of a root that any store lacks."""
        if source is not None or root not in self._fetches:
            self._fetches[root], self._due_us = Fetch(DELAYS, source), 0
            self.reschedule()

    # The `PageStore` of the roots passed to `publish` and `want`.

    def missing(self, root: HeadRoot) -> Sequence[int]:
        return self._trees[root].missing() if root in self._trees else ()

    def page(self, root: HeadRoot, number: int) -> HeadPage | None:
        return self._trees[root].page(number) if root in self._trees else None

    def add(self, page: HeadPage, now: Now) -> Effects:
        return self.publish([page])

    def _read(self, root: HeadRoot, number: int) -> HeadPage | None:
        """None for an absent or damaged page, which is then fetched."""
        body = self.core.reader.meta(_name(root, number))
        try:
            return HeadPage.from_body_untrusted(body) if body else None
        except MalformedFrame:
            return None

    def stored(self, token: Token, now: Now) -> Effects:
        self._storing.pop(token, None)
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        pages = self._storing.pop(token, ())
        self._write_queue.retry_later(put_page(page) for page in pages if page.root in self._trees)
        return []

    # The exchange.

    def cost(self, message: Record) -> Cost:
        if isinstance(message, HeadPageBatch):
            return 1 + CHECKS_PER_PAGE * len(message.pages), 0
        return CHECKS_PER_PAGE * BATCH_PAGE_COUNT, 1

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, HeadPageBatch):
            return self._take(message.pages, sender, now)
        assert isinstance(message, WantHeadPages)
        found = (self._find(message.root, number) for number in message.numbers)
        pages = tuple(islice(filter(None, found), BATCH_PAGE_COUNT))
        return self.send(sender, HeadPageBatch(pages)) if pages else []

    def _find(self, root: HeadRoot, number: int) -> HeadPage | None:
        return next(filter(None, (store.page(root, number) for store in self._stores)), None)

    def _take(self, untrusted: Sequence[HeadPage], sender: PeerId, now: Now) -> Effects:
        effects: Effects = []
        advanced: dict[HeadRoot, None] = {}
        for page in untrusted:
            stores = [each for each in self._stores if page.number in each.missing(page.root)]
            if stores and not page.is_valid():
                self.core.budgets.blame(sender, now.monotonic_us)
                break
            for store in stores:
                effects += store.add(page, now)
                advanced[page.root] = None
        for root in advanced:
            self.fetch(root, sender)
            effects += [effect for each in self._subscribers for effect in each(root, now)]
        return effects

    @property
    def deadline(self) -> MonotonicUs | None:
        if self._due_us is None or self.core.now is None:
            return None
        return MonotonicUs(max(self._due_us, self.core.now.monotonic_us))

    def connected(self, peer: PeerId, now: Now) -> Effects:
        for fetch in self._fetches.values():
            if fetch.source not in self.core.connected:
                fetch.source, fetch.due_us, self._due_us = peer, 0, 0
        return []

    def ticked(self, now: Now) -> Effects:
        if self._due_us is None or now.monotonic_us < self._due_us:
            return []
        speaks = self.core.contacts.speaks
        peers = [peer for peer in self.core.connected if speaks(peer, self.version)]
        due = (root for root, fetch in self._fetches.items() if fetch.is_due(now.monotonic_us))
        effects: Effects = []
        for root in list(islice(due, REQUESTS_PER_TICK)):
            effects += self._request(root, peers, now)
        self._due_us = min((fetch.due_us for fetch in self._fetches.values()), default=None)
        if self._due_us is not None:
            self._due_us = max(self._due_us, now.monotonic_us + DELAYS.first_us // 4)
        return effects

    def _request(self, root: HeadRoot, peers: Sequence[PeerId], now: Now) -> Effects:
        """Asks the next peer. The root moves to the back of the queue, or leaves it if complete."""
        fetch = self._fetches.pop(root)
        missing = list(dict.fromkeys(n for store in self._stores for n in store.missing(root)))
        if not missing:
            return []
        self._fetches[root] = fetch
        drafted = (self._read(root, number) for number in missing[:BATCH_PAGE_COUNT])
        if pages := [page for page in drafted if page and page.root == root and page.is_valid()]:
            return self._take(pages, self.core.own.peer, now)  # stored before the root was signed
        peer, round_length = fetch.next_peer(peers), max(1, len(peers))
        rounds = fetch.attempt_count // round_length
        fetch.attempted(now.monotonic_us, round_length)
        if peer is None:
            return []
        first = rounds * WANTED_PAGE_COUNT % len(missing)  # withheld pages must not hide others
        numbers = (missing[first:] + missing[:first])[:WANTED_PAGE_COUNT]
        return self.send(peer, WantHeadPages(root, tuple(numbers)))


def _name(root: HeadRoot, number: int) -> str:
    return f"head-page/{root.digest.hex()}/{root.count}/{number}"


def put_page(page: HeadPage) -> PutMeta:
    """The write that keeps a page in the store's metadata."""
    return PutMeta(_name(page.root, page.number), page.to_body())
