"""Truncates author logs after a fork, a seal or a later key generation.

A cut hides the log's tail at once. The store then removes it from the end, `BIT_COUNT` deltas per
transaction, because each costs about 150 µs and one long cut would stall the node. Remaining work
is persisted and resumes after a restart. The log cannot be extended until its last batch has been
submitted.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice
from typing import Final

from hive.protocol.machine import Token
from hive.protocol.ports import PutFork, PutMeta, PutRecord, StoreReader, Truncate, Write, noted
from hive.wire.codec import Array, Fields, Integer, Octets, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Digest

BIT_COUNT: Final = 256
"""Deltas cut by one store. More end it sooner and let the node answer later. 64 to 1,024."""
CUTS_META: Final = "cuts"
_KEPT: Final = Array(Fields((Octets(DIGEST_BYTES, DIGEST_BYTES), Integer())), 2**20)
_KEPT_BYTES_MAX: Final = 64 * 1024 * 1024


class LogCuts:
    """Where logs end that were cut, as long as the disk holds more of them."""

    def __init__(self, reader: StoreReader) -> None:
        self._reader = reader
        self._ends: dict[Digest, int] = {}
        """The lowest end of each log that the disk has not cut there yet."""
        self._put_off = noted(reader, CUTS_META, _parse_kept) or {}
        self._under_way: dict[Token, dict[Digest, int]] = {}
        self._room = BIT_COUNT
        self._ends.update(self._put_off)

    def __bool__(self) -> bool:
        return bool(self._ends)

    def end_of(self, chain: Digest) -> int | None:
        """The last position that is left of a log that is being cut."""
        return self._ends.get(chain)

    def hides(self, chain: Digest, sequence: int) -> bool:
        """Whether a position was cut, wherever it still lies."""
        return sequence > self._ends.get(chain, sequence)

    def is_closed(self, chain: Digest) -> bool:
        """Whether nothing may continue the log yet."""
        return chain in self._put_off

    # From the decision to the disk.

    def decide(self, chain: Digest, end: int) -> None:
        """Nothing above this position counts from now on."""
        self._ends[chain] = min(end, self._ends.get(chain, end))
        size = self._size_above(chain, end)
        if chain in self._put_off or size > self._room:
            self._put_off[chain] = min(end, self._put_off.get(chain, end))
        else:
            self._room -= size

    def _size_above(self, chain: Digest, end: int) -> int:
        head = self._reader.head(chain)
        return 0 if head is None else max(0, head.sequence - end)

    def without_put_off(self, writes: Sequence[Write]) -> tuple[Write, ...]:
        """The writes of a store without cuts that are put off; these are noted beside whatever
        caused them."""
        self._room = BIT_COUNT
        done = tuple([each for each in writes if not self._is_put_off(each)])
        is_cause = self._put_off and any(isinstance(each, PutFork | PutRecord) for each in done)
        return (*done, self.note()) if is_cause or len(done) < len(writes) else done

    def _is_put_off(self, write: Write) -> bool:
        if isinstance(write, PutMeta):
            return write.name == CUTS_META  # of a store that failed: another counts by now
        return isinstance(write, Truncate) and write.chain in self._put_off

    def note(self) -> PutMeta:
        """What is still to be cut, to be kept."""
        return PutMeta(CUTS_META, encode(tuple(self._put_off.items())))

    def next_bits(self) -> tuple[Truncate, ...]:
        """What one store cuts of that; logs of which it is the last bit are open again."""
        room, bits = BIT_COUNT, list[Truncate]()
        for chain, end in tuple(islice(self._put_off.items(), BIT_COUNT)):
            size = self._size_above(chain, end)
            if size > room:
                bits.append(Truncate(chain, end + size - room))
                self._put_off[chain] = self._put_off.pop(chain)  # others are next
                break
            bits.append(Truncate(chain, end))
            del self._put_off[chain]
            room -= max(size, 1)
            if not room:
                break
        return tuple(bits)

    # What becomes of stores.

    def begin(self, token: Token, writes: Iterable[Write]) -> None:
        """These writes are on their way to the disk."""
        cuts = [each for each in writes if isinstance(each, Truncate)]
        ends = {cut.chain: cut.last_sequence for cut in cuts if cut.chain not in self._put_off}
        if ends:
            self._under_way[token] = ends

    def settle(self, token: Token) -> None:
        """The disk has them."""
        self._end(self._under_way.pop(token, {}))

    def fail(self, token: Token) -> None:
        """The disk did not take them: they are put off, unless a later one cuts as much."""
        ends = self._under_way.pop(token, {})
        later = [cuts for other, cuts in self._under_way.items() if other > token]
        for chain, end in ends.items():
            if all(cuts.get(chain, end + 1) > end for cuts in later):
                self._put_off[chain] = min(end, self._put_off.get(chain, end))
        self._end(ends)

    def _end(self, chains: Iterable[Digest]) -> None:
        """Other cuts of the same logs may still be to come."""
        for chain in chains:
            to_come = [cuts[chain] for cuts in self._under_way.values() if chain in cuts]
            to_come += [self._put_off[chain]] if chain in self._put_off else []
            if to_come:
                self._ends[chain] = min(to_come)
            else:
                self._ends.pop(chain, None)


def _parse_kept(note: bytes) -> dict[Digest, int]:
    return dict(decode_untrusted(note, _KEPT, bytes_max=_KEPT_BYTES_MAX))
