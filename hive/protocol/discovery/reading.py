"""The records found by one read: verified, awaiting verification, or from an unknown signer.

The limits are separate, so that one party's flood cannot hide another's record. Each responder has
a limit on records and on bad signatures (a few are normal after a key rotation). Each organisation
has a limit on verified records, and unverifiable records have a total limit.

A record from an unknown signer cannot be verified, and anyone can forge a high sequence number.
Each responder therefore has one vote per *slot* (a record kind and signer), and several versions
are returned, those with the most votes first, for the caller to try. A slot with fewer than half
the votes of the leading slot is left out. Otherwise a few liars could hide a real record among many
invented ones.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from hive.errors import MalformedFrame
from hive.protocol.discovery.events import FoundRecord
from hive.protocol.discovery.records import KeyBook, Opened, open_untrusted
from hive.protocol.discovery.service import check_of, is_org_true
from hive.protocol.machine import Check
from hive.protocol.peer_records import SignedRecord
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.ids import Digest, Inception, PeerId

_Slot = tuple[str, Inception]


class Reading:
    """Collects the records of one key, and keeps the newest per slot."""

    def __init__(self, key: bytes, key_book: KeyBook, config: DiscoveryConfig) -> None:
        self._key = key
        self._key_book = key_book
        self._config = config
        self._seen: dict[Digest, bool] = {}
        self._of_sender: dict[PeerId, int] = {}
        self._bad_of_sender: dict[PeerId, int] = {}
        self._pending: dict[Digest, tuple[Opened, PeerId]] = {}
        self._attested: dict[Inception | None, dict[_Slot, Opened]] = {}
        self._votes: dict[_Slot, dict[PeerId, Opened]] = {}
        self._slots_added: Counter[PeerId] = Counter()
        self._holders: dict[PeerId, dict[_Slot, tuple[int, int]]] = {}

    @property
    def is_waiting(self) -> bool:
        """Whether any signature is awaiting verification."""
        return bool(self._pending)

    @property
    def seen_count(self) -> int:
        """The number of distinct records seen. Paging stops at a page that adds none."""
        return len(self._seen)

    def take_verified(self, held: Iterable[Opened]) -> None:
        """Adds records from the local store, which were verified when they were stored."""
        for opened in held:
            self._seen[opened.digest] = True
            self._keep(opened)

    def take(
        self, sender: PeerId, untrusted: Sequence[SignedRecord], wall_us: int
    ) -> tuple[list[Check], tuple[Digest, ...]]:
        """Adds a peer's records. Returns the signature checks to run, and an id for each."""
        checks: list[Check] = []
        digests: list[Digest] = []
        for signed in untrusted:
            opened = self._open(signed, wall_us)
            if opened is None:
                continue
            self._note_holder(sender, opened)
            identity = Digest(opened.digest + signed.signature)
            key = self._key_book.signing_key(opened.record.inception)
            org = self._key_book.org_of(opened.record.inception) if key else None
            is_new = self._has_room(sender, identity)
            if key is None or org is None:
                if identity in self._seen:
                    self._vote(sender, opened)
            elif is_new and is_org_true(opened, org):
                self._pending[identity] = opened, sender
                checks.append(check_of(opened, key))
                digests.append(identity)
        return checks, tuple(digests)

    def _note_holder(self, sender: PeerId, opened: Opened) -> None:
        ranks = self._holders.setdefault(sender, {})
        if len(ranks) < self._config.records_per_key_max or opened.slot in ranks:
            ranks[opened.slot] = opened.rank

    def _has_room(self, sender: PeerId, identity: Digest) -> bool:
        """Counts the record as seen if it is new and its sender is within its limits."""
        of_sender = self._of_sender.get(sender, 0)
        bad_count = self._bad_of_sender.get(sender, 0)
        if (
            identity in self._seen
            or of_sender >= self._config.records_per_key_max
            or bad_count >= self._config.bad_records_max
        ):
            return False
        self._of_sender[sender] = of_sender + 1
        self._seen[identity] = True
        return True

    def _vote(self, sender: PeerId, opened: Opened) -> None:
        """Records the sender's one vote for an unverifiable slot. Equal records share an object."""
        votes = self._votes.get(opened.slot)
        if votes is None:
            is_full = len(self._votes) >= self._config.records_per_read_max
            if is_full and self._slots_added[sender] >= self._config.unattested_per_peer_min:
                return
            self._slots_added[sender] += 1
            votes = self._votes[opened.slot] = {}
        same = (each for each in votes.values() if each.signed == opened.signed)
        known = votes.get(sender)
        if known is None or known.rank < opened.rank:
            votes[sender] = next(same, opened)

    def take_verdicts(self, digests: Sequence[Digest], verdicts: Sequence[bool]) -> None:
        """Applies a batch's verification results, in order.

        No verdicts means that the batch was not checked, so the same records may be received again.
        """
        if not verdicts:
            for identity in digests:
                self._pending.pop(identity, None)
                self._seen.pop(identity, None)
        for identity, is_good in zip(digests, verdicts, strict=False):
            opened, sender = self._pending.pop(identity, (None, None))
            if opened is not None and is_good:
                self._keep(opened)
            elif sender is not None:
                self._bad_of_sender[sender] = self._bad_of_sender.get(sender, 0) + 1

    def newest(self) -> tuple[FoundRecord, ...]:
        """The newest verified record of each slot, then the most voted unverifiable ones."""
        attested = self._newest_attested()
        unverified = [votes for slot, votes in self._votes.items() if slot not in attested]
        unverified.sort(key=len, reverse=True)
        heard = [
            FoundRecord(opened.signed, opened.record, False)
            for votes in unverified
            if 2 * len(votes) >= len(unverified[0])
            for opened in _by_votes(votes.values())[: self._config.unattested_per_slot_max]
        ]
        return (
            *(FoundRecord(o.signed, o.record, True) for o in attested.values()),
            *heard[: self._config.records_per_read_max],
        )

    def _newest_attested(self) -> dict[_Slot, Opened]:
        return {slot: o for share in self._attested.values() for slot, o in share.items()}

    def stale_holders(self, peers: Iterable[PeerId]) -> list[tuple[PeerId, Opened]]:
        """The (peer, newest record) pairs for the `peers` that returned an outdated record."""
        attested = self._newest_attested()
        return [
            (peer, newest)
            for peer in peers
            for slot, rank in self._holders.get(peer, {}).items()
            if (newest := attested.get(slot)) is not None and rank < newest.rank
        ]

    def _keep(self, opened: Opened) -> None:
        org = self._key_book.org_of(opened.record.inception)
        share = self._attested.setdefault(org, {})
        _keep_newest(share, opened, self._config.records_per_org_read_max)

    def _open(self, untrusted: SignedRecord, wall_us: int) -> Opened | None:
        try:
            opened = open_untrusted(untrusted)
        except MalformedFrame:
            return None
        is_fitting = opened.key == self._key and not opened.has_ended(wall_us)
        return opened if is_fitting else None


def _by_votes(votes: Iterable[Opened]) -> list[Opened]:
    """The distinct records, ordered by votes and then by recency."""
    counts = Counter(votes)
    return sorted(counts, key=lambda each: (counts[each], each.rank), reverse=True)


def _keep_newest(held: dict[_Slot, Opened], opened: Opened, slots_max: int) -> None:
    known = held.get(opened.slot)
    if known is None and len(held) >= slots_max:
        return
    if known is None or known.rank < opened.rank:
        held[opened.slot] = opened
