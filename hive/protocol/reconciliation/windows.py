"""Step three: finds the ids that differ within the differing buckets.

The initiator groups the buckets, oldest first, into *windows* of bounded size. If one side has few
deltas in a window, it lists its session ids (8 bytes each). Otherwise the initiator sends coded
symbols (12 bytes each, about 1.4 per difference; see `iblt`) until the responder has decoded them
or a list would be cheaper. Each side then knows what the other lacks, and adds it to an offer for
the other to pull. Session ids are only hints: the pulled deltas must still pass ingress.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from typing import Final

import numpy as np

from hive.protocol.limits.slices import Work
from hive.protocol.reconciliation.elements import (
    ChargeWork,
    Elements,
    Window,
    code,
    numbers_of_untrusted,
    read,
    steps_of,
)
from hive.protocol.reconciliation.fetcher import Fetcher
from hive.protocol.reconciliation.iblt import peel
from hive.protocol.reconciliation.iblt import unpack_untrusted as unpack_symbols_untrusted
from hive.protocol.reconciliation.messages import (
    PLACE_BYTES_MAX,
    SHORT_ID_COUNT_MAX,
    SYMBOL_BYTES,
    CodedSymbols,
    Done,
    Found,
    Ids,
    LaidOut,
    WantIds,
    WantSymbols,
)
from hive.protocol.reconciliation.offers import Offers
from hive.protocol.reconciliation.replica import Replica
from hive.protocol.reconciliation.session import Dirty, Session
from hive.protocol.reconciliation.short_ids import Numbers, is_among, pack, unpack_untrusted
from hive.protocol.settings.reconciliation import BUCKET_COUNT_MAX, ReconciliationConfig
from hive.protocol.state.digests import SHORT_BYTES
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

Outgoing = Ids | WantIds | CodedSymbols | WantSymbols | Found | LaidOut | Done

SYMBOLS_FIRST: Final = 16
"""The fewest coded symbols in the first message. Enough for 8 differences."""

SYMBOLS_DOUBLED_MAX: Final = 128
"""Below this count, each batch doubles the symbols: a round trip costs more than extra bytes."""


class WindowsStep:
    """Compares the ids in differing buckets, one window at a time."""

    def __init__(
        self,
        config: ReconciliationConfig,
        replica: Replica,
        fetcher: Fetcher,
        offers: Offers,
        org_of: Callable[[PeerId], bytes],
    ) -> None:
        self._config = config
        self._replica = replica
        self._fetcher = fetcher
        self._offers = offers
        self._org_of = org_of
        self._open: list[Session] = []
        self.refused_count = 0

    # The initiator.

    def start(self, session: Session, charge_work: ChargeWork) -> Work[list[Outgoing]]:
        """Starts the next window. Returns no message if none is left or there is no room."""
        session.window = None
        while session.dirty and self._has_room(session):
            window = self._next_window(session)
            replies = yield from self._begin(session, window, charge_work)
            if replies:
                session.window = window
                session.awaiting += 1
                return replies
        session.dirty.clear()
        return []

    def on_want_symbols(
        self, session: Session, message: WantSymbols, charge_work: ChargeWork
    ) -> Work[list[Outgoing]]:
        """Sends more symbols, or switches to a list once that is cheaper."""
        window = self._window(session, message.namespace)
        if window is None or not len(window.symbols) or message.first != len(window.symbols):
            return []
        sent = len(window.symbols)
        is_small = sent < SYMBOLS_DOUBLED_MAX
        more = sent + (sent if is_small else sent // self._config.symbols_growth)
        if more * SYMBOL_BYTES > self._list_bytes(window) or more > self._config.symbols_max:
            return self._switch_to_list(session, window)
        if not (yield from code(window, more, self._replica.digests.slice, charge_work)):
            return []
        return [self._coded(session, window, sent)]

    def on_found(
        self, session: Session, message: Found, charge_work: ChargeWork, now_us: MonotonicUs
    ) -> Work[list[Outgoing]]:
        """Offers what the peer lacks, queues its offer for pulling, and starts the next window."""
        window = self._window(session, message.namespace)
        if window is None or window.elements is None:
            return []
        count = self._offer_requested(session, window, message, now_us)
        self._queue_pull(session, message.namespace, message.laid_out, now_us)
        if not session.is_own:
            session.window = None
            return [LaidOut(session.id, message.namespace, count)]
        replies: list[Outgoing] = [LaidOut(session.id, message.namespace, count)] if count else []
        session.awaiting -= 1
        return replies + (yield from self.start(session, charge_work))

    def on_laid_out(
        self, session: Session, message: LaidOut, charge_work: ChargeWork, now_us: MonotonicUs
    ) -> Work[list[Outgoing]]:
        """Queues the peer's offer for pulling. For the initiator, this ends the window."""
        self._queue_pull(session, message.namespace, message.count, now_us)
        if not session.is_own or self._window(session, message.namespace) is None:
            return []
        session.awaiting -= 1
        return (yield from self.start(session, charge_work))

    # Both roles.

    def on_ids(
        self, session: Session, message: Ids, charge_work: ChargeWork, now_us: MonotonicUs
    ) -> Work[list[Outgoing]]:
        """Collects a page of the peer's list, and replies with `Found` after the last."""
        is_new = bool(message.numbers) and not session.is_own
        window = (
            self._open_window(session, message)
            if is_new
            else self._window(session, message.namespace)
        )
        if window is None:
            return [Done(session.id)] if is_new else []
        window.pages.append(unpack_untrusted(message.ids))
        if sum(map(len, window.pages)) > self._config.elements_max:
            return [Done(session.id)]
        if not message.is_last:
            return []
        own = yield from self._read(session, window, charge_work)
        if own is None:
            return [Done(session.id)]
        return [self._found(session, window, own, window.listed, now_us, is_listed=True)]

    # The responder.

    def on_want_ids(
        self, session: Session, message: WantIds, charge_work: ChargeWork
    ) -> Work[list[Outgoing]]:
        """Replies with the session ids of this node's deltas in the buckets."""
        window = self._open_window(session, message)
        if window is None or (yield from self._read(session, window, charge_work)) is None:
            return [Done(session.id)]
        return list(self._pages(session, window))

    def on_symbols(
        self, session: Session, message: CodedSymbols, charge_work: ChargeWork, now_us: MonotonicUs
    ) -> Work[list[Outgoing]]:
        """Decodes the symbols received so far, and replies with `Found` or asks for more."""
        window = session.window
        if message.first == 0:
            window = self._open_window(session, message)
        if window is None or window.namespace != message.namespace:
            return [Done(session.id)]
        if message.first != len(window.heard) or not message.symbols:
            return []
        window.heard.extend(unpack_symbols_untrusted(message.symbols))
        count = len(window.heard)
        if count > self._config.symbols_max or not charge_work(count):
            return [Done(session.id)]
        own = yield from self._read(session, window, charge_work)
        if own is None:
            return [Done(session.id)]
        slice = self._replica.digests.slice
        if not (yield from code(window, count, slice, charge_work)):
            return [Done(session.id)]
        shown, is_whole = peel(window.symbols.without(window.heard))
        slice.spend(count)
        if not is_whole:
            return [WantSymbols(session.id, message.namespace, count)]
        return [self._found(session, window, own, shown, now_us, is_listed=False)]

    # Helpers.

    def _has_room(self, session: Session) -> bool:
        self._open = [each for each in self._open if each.window is not None and not each.is_over]
        if any(each is session for each in self._open):
            return True
        if len(self._open) >= self._config.windows_max and not self._make_room(session.peer):
            self.refused_count += 1
            return False
        self._open.append(session)
        return True

    def _make_room(self, peer: PeerId) -> bool:
        """Closes the oldest window of the organisation with the most windows, if it has at least
        two more than the peer's organisation.

        Otherwise peers that never finish their lists could hold every window.
        """
        orgs = [self._org_of(each.peer) for each in self._open]
        counts = Counter(orgs)
        org, most = counts.most_common(1)[0]
        if most < counts[self._org_of(peer)] + 2:
            return False
        self._open.pop(orgs.index(org)).window = None
        return True

    def _next_window(self, session: Session) -> Window:
        namespace, level, dirty = session.dirty[0]
        taken, total = list[Dirty](), 0
        while dirty and len(taken) < BUCKET_COUNT_MAX:
            if taken and total + dirty[0].count > self._config.window_elements:
                break
            taken.append(dirty.popleft())
            total += taken[-1].count
        if not dirty:
            session.dirty.popleft()
        return Window(
            namespace,
            level,
            tuple(each.number for each in taken),
            sum(each.own_count for each in taken),
            sum(each.their_count for each in taken),
            sum(max(1, abs(each.own_count - each.their_count)) for each in taken),
        )

    def _begin(
        self, session: Session, window: Window, charge_work: ChargeWork
    ) -> Work[list[Outgoing]]:
        if (yield from self._read(session, window, charge_work)) is None:
            return []
        first = max(SYMBOLS_FIRST, window.differences_min * 3 // 2)
        if 2 * first * SYMBOL_BYTES >= self._list_bytes(window) or first > self._config.symbols_max:
            return self._switch_to_list(session, window)
        if not (yield from code(window, first, self._replica.digests.slice, charge_work)):
            return []
        return [self._coded(session, window, 0)]

    def _list_bytes(self, window: Window) -> int:
        return SHORT_BYTES * min(window.own_count, window.their_count)

    def _switch_to_list(self, session: Session, window: Window) -> list[Outgoing]:
        """Switches to a list of ids, which the side with fewer deltas sends."""
        if window.own_count <= window.their_count:
            return list(self._pages(session, window))
        steps = steps_of(window.numbers)
        return [WantIds(session.id, window.namespace, window.level, steps)]

    def _coded(self, session: Session, window: Window, first: int) -> CodedSymbols:
        steps = () if first else steps_of(window.numbers)
        run = window.symbols.pack(first)
        return CodedSymbols(session.id, window.namespace, window.level, steps, first, run)

    def _pages(self, session: Session, window: Window) -> Iterator[Ids]:
        assert window.elements is not None
        shorts, start = window.elements.shorts, 0
        while True:
            end = start + SHORT_ID_COUNT_MAX
            yield Ids(
                session.id,
                window.namespace,
                window.level,
                () if start else steps_of(window.numbers),
                end >= len(shorts),
                pack(shorts[start:end]),
            )
            if end >= len(shorts):
                return
            start = end

    def _window(self, session: Session, namespace: str) -> Window | None:
        window = session.window
        return window if window is not None and window.namespace == namespace else None

    def _open_window(
        self, session: Session, message: Ids | WantIds | CodedSymbols
    ) -> Window | None:
        """Opens the window that the initiator's message names, if there is room."""
        session.window = None
        numbers = numbers_of_untrusted(message.numbers, message.level)
        if numbers and self._has_room(session):
            session.window = Window(message.namespace, message.level, numbers)
        return session.window

    def _read(
        self, session: Session, window: Window, charge_work: ChargeWork
    ) -> Work[Elements | None]:
        if window.elements is None:
            window.elements = yield from read(
                self._replica.reader,
                window,
                session.key,
                self._replica.digests.slice,
                charge_work,
                self._config.elements_max,
            )
        return window.elements

    def _found(
        self,
        session: Session,
        window: Window,
        own: Elements,
        shown: Numbers,
        now_us: MonotonicUs,
        *,
        is_listed: bool,
    ) -> Found:
        """Offers what the peer lacks and reports what this node lacks.

        `shown` is the peer's list if `is_listed`, and otherwise the symmetric difference.
        """
        is_shown = is_among(own.shorts, shown)
        is_unknown = ~is_among(shown, own.shorts[is_shown])
        lacked = own.ids_at(~is_shown if is_listed else is_shown)
        count = self._offer(session, window.namespace, lacked, now_us)
        unknown = pack(shown[is_unknown])
        places = np.packbits(is_unknown, bitorder="little").tobytes() if is_listed else b""
        if not is_listed or len(unknown) <= len(places) or len(places) > PLACE_BYTES_MAX:
            places = b""
        else:
            unknown = b""
        if not session.is_own:
            session.window = None
        return Found(session.id, window.namespace, count, unknown, places)

    def _offer_requested(
        self, session: Session, window: Window, message: Found, now_us: MonotonicUs
    ) -> int:
        assert window.elements is not None
        own = window.elements
        if message.places:
            packed = np.frombuffer(message.places, np.uint8)
            mask = np.zeros(len(own), np.bool_)
            named = np.unpackbits(packed, bitorder="little")[: len(own)].astype(np.bool_)
            mask[: len(named)] = named
        else:
            mask = is_among(own.shorts, unpack_untrusted(message.ids))
        return self._offer(session, window.namespace, own.ids_at(mask), now_us)

    def _offer(self, session: Session, namespace: str, ids: bytes, now_us: MonotonicUs) -> int:
        return self._offers.add(session.peer, session.id, namespace, ids, now_us)

    def _queue_pull(
        self, session: Session, namespace: str, count: int, now_us: MonotonicUs
    ) -> None:
        fetcher = self._fetcher
        if count and (
            fetcher.holds.skips_offer(session.peer, namespace, now_us)
            or fetcher.add_parcel(session.peer, session.id, namespace, count)
        ):
            session.found += 1
