"""The verified withdrawals that a node holds: which deltas their writers gave up after a fork."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import count
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.delta import Header
from hive.memory.proofs.withdrawal import SignedWithdrawal, Withdrawn
from hive.protocol.ports import PutMeta, StoreReader
from hive.wire.ids import Digest

WITHDRAWALS_OF_LOG_MAX: Final = 64
WITHDRAWALS_OF_ORG_MAX: Final = 4_096
"""Beyond either limit a fork stays in quarantine. Each withdrawal takes about 1 kB."""
WITHDRAWAL_META: Final = "withdrawal/"


class WithdrawnBranches:
    """Withdrawals by log. Like a fork proof, each covers its own key generation and older ones."""

    def __init__(self) -> None:
        self.by_id: dict[Digest, Withdrawn] = {}
        self._by_chain: dict[Digest, list[tuple[Withdrawn, int]]] = {}
        self._counts: Counter[bytes] = Counter()

    def __contains__(self, chain: Digest) -> bool:
        return chain in self._by_chain

    def has_room(self, chain: Digest, org: bytes) -> bool:
        """Whether one more withdrawal of this log and this writer's organisation is accepted."""
        is_log_full = len(self._by_chain.get(chain, ())) >= WITHDRAWALS_OF_LOG_MAX
        return not is_log_full and self._counts[org] < WITHDRAWALS_OF_ORG_MAX

    def add(self, withdrawn: Withdrawn, generation: int, org: bytes) -> bool:
        """Adds a verified withdrawal. Returns False if it is known or a limit is reached."""
        if withdrawn.id in self.by_id or not self.has_room(withdrawn.proof.chain, org):
            return False
        self.by_id[withdrawn.id] = withdrawn
        self._by_chain.setdefault(withdrawn.proof.chain, []).append((withdrawn, generation))
        self._counts[org] += 1
        return True

    def covers(self, header: Header, generation: int) -> bool:
        """Whether a delta that a key of this generation signed is withdrawn."""
        found = self._by_chain.get(header.chain, ())
        return any(generation <= upto and each.covers(header) for each, upto in found)

    def first_sequence(self, chain: Digest) -> int | None:
        """The lowest position of a log at which a branch was withdrawn."""
        return min((each.proof.sequence for each, _ in self._by_chain.get(chain, ())), default=None)

    def last_hlc(self, chain: Digest) -> int:
        """The timestamp that new deltas of a log must exceed."""
        return max((each.last_hlc for each, _ in self._by_chain.get(chain, ())), default=0)


def parse_stored(value: bytes) -> Withdrawn | None:
    """Parses a stored withdrawal. Returns None if it was purged or is damaged."""
    try:
        return Withdrawn.of_untrusted(SignedWithdrawal.from_body_untrusted(value))
    except MalformedFrame:
        return None


def stored_withdrawals(reader: StoreReader) -> Iterator[PutMeta]:
    """The store's entries for withdrawals, which are numbered from 0 without gaps."""
    for number in count():
        name = f"{WITHDRAWAL_META}{number}"
        if (value := reader.meta(name)) is None:
            return
        yield PutMeta(name, value)
