"""Truncates author logs after a fork, a seal or a later key generation.

A truncation hides the log's tail at once. The store then removes it from the end,
`TRUNCATION_BATCH_COUNT` deltas per transaction, because each costs about 150 µs and one long
truncation would stall the node. Remaining work is persisted and resumes after a restart. The log
cannot be extended until its last batch has been submitted.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Final

from hive.protocol.machine import Token
from hive.protocol.ports import PutFork, PutMeta, PutRecord, StoreReader, Truncate, Write, noted
from hive.wire.codec import Array, Fields, Integer, Octets, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Digest

TRUNCATION_BATCH_COUNT: Final = 256
"""Deltas removed per transaction. More finish a truncation sooner but delay other writes.
64–1,024."""
CUTS_META: Final = "cuts"
_KEPT: Final = Array(Fields((Octets(DIGEST_BYTES, DIGEST_BYTES), Integer())), 2**20)
_KEPT_BYTES_MAX: Final = 64 * 1024 * 1024


class LogCuts:
    """The new end of each truncated log, while the disk still holds deltas beyond it."""

    def __init__(self, reader: StoreReader) -> None:
        self._reader = reader
        self._ends: dict[Digest, int] = {}
        """The lowest end of each log whose truncation is not yet durable."""
        self._deferred = noted(reader, CUTS_META, _parse_kept) or {}
        self._in_flight: dict[Token, dict[Digest, int]] = {}
        self._room = TRUNCATION_BATCH_COUNT
        self._ends.update(self._deferred)

    def __bool__(self) -> bool:
        return bool(self._ends)

    @property
    def is_backlogged(self) -> bool:
        """Whether more logs wait to be truncated than one transaction can finish."""
        return len(self._deferred) > TRUNCATION_BATCH_COUNT

    def end_of(self, chain: Digest) -> int | None:
        """The last remaining position of a log that is being truncated, or None."""
        return self._ends.get(chain)

    def hides(self, chain: Digest, sequence: int) -> bool:
        """Whether the position was cut off, even if it is still on disk."""
        return sequence > self._ends.get(chain, sequence)

    def is_closed(self, chain: Digest) -> bool:
        """Whether the log cannot be extended yet, because part of its truncation is deferred."""
        return chain in self._deferred

    # Deciding and scheduling truncations.

    def decide(self, chain: Digest, end: int) -> None:
        """Hides the positions above `end`, and defers the truncation if it is too large for one
        write."""
        self._ends[chain] = min(end, self._ends.get(chain, end))
        size = self._size_above(chain, end)
        if chain in self._deferred or size > self._room:
            self._deferred[chain] = min(end, self._deferred.get(chain, end))
        else:
            self._room -= size

    def _size_above(self, chain: Digest, end: int) -> int:
        head = self._reader.head(chain)
        return 0 if head is None else max(0, head.sequence - end)

    def without_deferred(self, writes: Sequence[Write]) -> tuple[Write, ...]:
        """Removes deferred truncations from a transaction, and adds the metadata that persists
        them.

        That metadata is committed together with the fork or record that caused the truncation.
        """
        self._room = TRUNCATION_BATCH_COUNT
        done = tuple([each for each in writes if not self._is_deferred(each)])
        is_cause = self._deferred and any(isinstance(each, PutFork | PutRecord) for each in done)
        return (*done, self.note()) if is_cause or len(done) < len(writes) else done

    def _is_deferred(self, write: Write) -> bool:
        if isinstance(write, PutMeta):
            return write.name == CUTS_META  # an outdated note from a failed write
        return isinstance(write, Truncate) and write.chain in self._deferred

    def note(self) -> PutMeta:
        """The write that persists the deferred truncations."""
        return PutMeta(CUTS_META, encode(tuple(self._deferred.items())))

    def next_batch(self) -> tuple[Truncate, ...]:
        """The next batch of deferred truncations. A log whose truncation it completes can be
        extended again."""
        if not self._deferred:
            return ()
        room = TRUNCATION_BATCH_COUNT
        bits: list[Truncate] = []
        for chain, end in tuple(islice(self._deferred.items(), TRUNCATION_BATCH_COUNT)):
            size = self._size_above(chain, end)
            if size > room:
                bits.append(Truncate(chain, end + size - room))
                self._deferred[chain] = self._deferred.pop(chain)  # move to the back
                break
            bits.append(Truncate(chain, end))
            del self._deferred[chain]
            room -= max(size, 1)
            if not room:
                break
        return tuple(bits)

    # Results of transactions.

    def begin(self, token: Token, writes: Iterable[Write]) -> None:
        """Records the truncations in a transaction that was submitted."""
        cuts = [each for each in writes if isinstance(each, Truncate)]
        ends = {cut.chain: cut.last_sequence for cut in cuts if cut.chain not in self._deferred}
        if ends:
            self._in_flight[token] = ends

    def settle(self, token: Token) -> None:
        """Handles a transaction that became durable."""
        if ends := self._in_flight.pop(token, None):
            self._end(ends)

    def fail(self, token: Token) -> None:
        """Defers the truncations of a failed transaction, unless a later one removes at least as
        much."""
        ends = self._in_flight.pop(token, {})
        later = [cuts for other, cuts in self._in_flight.items() if other > token]
        for chain, end in ends.items():
            if all(cuts.get(chain, end + 1) > end for cuts in later):
                self._deferred[chain] = min(end, self._deferred.get(chain, end))
        self._end(ends)

    def _end(self, chains: Iterable[Digest]) -> None:
        """Recomputes the ends of these logs from their remaining truncations."""
        for chain in chains:
            to_come = [cuts[chain] for cuts in self._in_flight.values() if chain in cuts]
            to_come += [self._deferred[chain]] if chain in self._deferred else []
            if to_come:
                self._ends[chain] = min(to_come)
            else:
                self._ends.pop(chain, None)


def _parse_kept(note: bytes) -> dict[Digest, int]:
    return dict(decode_untrusted(note, _KEPT, bytes_max=_KEPT_BYTES_MAX))
