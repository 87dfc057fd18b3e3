"""A node as replica: it exchanges certified entries with any linked peer.

The leader pushes each entry. Other nodes announce their position a moment later, and a node that
is behind fetches from those that are ahead, one at a time. Everything received is verified.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property
from typing import Final

from hive.errors import LocalError, MalformedFrame, ProtocolViolation, StateError
from hive.protocol.certified_log.charter import VOTERS, SignedCharter, verify_charter
from hive.protocol.certified_log.entries import Certified
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.certified_log.storage import Storage
from hive.protocol.consensus.forks import Forks
from hive.protocol.consensus.history import checkpoint as trusted
from hive.protocol.consensus.history.pruning import Pruner
from hive.protocol.consensus.history.transfer import Chunk, Package, Transfer, WantChunk
from hive.protocol.consensus.messages import ENTRY_COUNT_MAX, Fetch, InstallSnapshot, Update
from hive.protocol.core import Core
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.machine import earliest
from hive.protocol.messages import WantRecords
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import Now
from hive.wire.ids import PeerId, RecordId

PAGE_BYTES_MAX: Final = 1024 * 1024
FETCH_ROUND_LENGTH: Final = 2
"""The delay between fetches doubles after this many without progress."""
HEARD_COUNT_MAX: Final = 1_024
BACKFILL_ATTEMPTS: Final = 8
"""After this many fetches without progress, a peer is assumed to lack the older entries."""


class Sync:
    """Keeps this node's ledger up to date with those of its peers."""

    def __init__(
        self,
        core: Core,
        config: GovernanceConfig,
        storage: Storage,
        ledger: Ledger,
        pruner: Pruner,
    ) -> None:
        self._core, self._config, self._storage, self._ledger = core, config, storage, ledger
        self._pruner = pruner
        self._transfer = Transfer(config, storage, ledger)
        self.sources: dict[PeerId, tuple[int, int]] = {}
        """Peers that claim entries which this node lacks. Each claim triggers one fetch."""
        self._fetch = Retry(Delays(config.retry_us, 4 * config.retry_us))
        self._announce_at_us = 0
        self._announce_to_all_at_us = 0
        self._reported: dict[PeerId, tuple[int, int]] = {}
        """The positions that peers have sent since the last periodic announcement."""
        self._published = (0, 0)
        self._contradicting: dict[PeerId, None] = {}
        self._backfills: dict[PeerId, tuple[int, int]] = {}
        """For each peer, the fetches of older entries since the last progress, and the time of the
        latest. A reply without entries looks like an announcement, so only attempts can count."""
        self.last_refusal = ""
        self.heard_from: set[PeerId] = set()
        """The first peers that have reported their log positions since this node started."""
        self._highest_claim = (0, 0)
        self.forks = Forks(core, storage, ledger)

    @property
    def _position(self) -> tuple[int, int]:
        return self._ledger.generation, self._ledger.index

    @cached_property
    def _invited(self) -> trusted.TrustedCheckpoint | None:
        return self._storage.get(trusted.NAME, trusted.TrustedCheckpoint)

    @property
    def awaited_checkpoint(self) -> trusted.TrustedCheckpoint | None:
        """The invite's checkpoint, until this node has passed it or a reset has replaced it."""
        invited, charter = self._invited, self._ledger.charter
        is_reset = invited and charter and charter.generation > invited.generation
        return invited if invited and not is_reset and self._ledger.index < invited.index else None

    @property
    def is_backfilling(self) -> bool:
        """Whether this node keeps the history and still lacks some of it."""
        return self._ledger.position.first > 1 and self._pruner.keeps_history

    @property
    def is_history_unavailable(self) -> bool:
        """Whether no connected peer supplies the older entries that this node lacks."""
        counts = (self._backfills.get(peer, (0, 0))[0] for peer in self._core.connected)
        is_asked = all(count >= BACKFILL_ATTEMPTS for count in counts)
        return self.is_backfilling and self._ledger.is_upgraded and is_asked

    @property
    def deadline(self) -> int | None:
        """The next fetch or announcement."""
        has_audience = self._ledger.charter is not None and self._core.connected
        fetch_at_us = self._fetch.due_us if self.sources else None
        if download := self._transfer.download:
            fetch_at_us = min(download.retry.due_us, download.ends_us)
        return earliest(fetch_at_us, self._announce_at_us if has_audience else None)

    @property
    def greeting(self) -> Update:
        """Tells a newly linked peer that the log exists."""
        return Update(*self._position, (), self._ledger.position.charter)

    def heard(self, peer: PeerId, generation: int, index: int) -> None:
        """Notes how far a peer says the log has grown."""
        if peer != self._core.own.peer:
            if len(self.heard_from) < HEARD_COUNT_MAX:
                self.heard_from.add(peer)
            self._highest_claim = max(self._highest_claim, (generation, index))
        if (generation, index) > self._position or self.is_backfilling:
            self.sources[peer] = generation, index

    @property
    def is_behind(self) -> bool:
        """Whether a peer has claimed entries that this node lacks. The claim is not verified."""
        return self._highest_claim > self._position

    def publish(self, now: Now, *, is_leader: bool) -> None:
        """Tells peers that the ledger has grown."""
        ledger, before = self._ledger, self._published
        self._published = self._position
        if before == self._position:
            return
        if before[0] != ledger.generation:
            self._broadcast(self.greeting)
        elif is_leader:
            self._broadcast(Update(*self._position, (ledger.load(ledger.index),)))
        else:
            soon_us = now.monotonic_us + 2 * self._config.retry_us
            self._announce_at_us = min(self._announce_at_us, soon_us)

    def _broadcast(self, update: Update) -> None:
        for peer in self._core.connected:
            self._storage.send(peer, update)

    def _announce(self, now_us: int) -> None:
        """Between the periodic announcements, skips the peers that have reported this position."""
        if now_us >= self._announce_to_all_at_us:
            self._announce_to_all_at_us = now_us + self._config.announce_us
            self._reported.clear()
        self._announce_at_us = self._announce_to_all_at_us
        for peer in self._core.connected:
            if self._reported.get(peer, (-1, 0)) < self._position:
                self._storage.send(peer, Update(*self._position))

    def advance(self, now: Now) -> None:
        """Fetches and announces when due."""
        ledger, now_us = self._ledger, now.monotonic_us
        if now_us >= self._announce_at_us and ledger.charter is not None:
            self._announce(now_us)
        self._transfer.advance(now_us)
        while self.sources and self._fetch.is_due(now_us) and not self._transfer.download:
            peer = next(iter(self.sources))
            if self.sources.pop(peer) > self._position:
                is_invited = ledger.charter is not None and self.awaited_checkpoint is not None
                self._storage.send(peer, WantChunk() if is_invited else Fetch(*self._position))
                self._fetch.attempted(now_us, round_length=FETCH_ROUND_LENGTH)
            elif self.is_backfilling and self._attempt_backfill(peer, now_us):
                self._storage.send(peer, Fetch(ledger.generation, ledger.position.first, True))
                self._fetch.due_us = now_us + self._config.retry_us  # most peers lack the history

    def _attempt_backfill(self, peer: PeerId, now_us: int) -> bool:
        """Counts a fetch, or returns False to slow down fetches from a peer without the entries."""
        count, last_us = self._backfills.get(peer, (0, 0))
        is_futile = count >= BACKFILL_ATTEMPTS and self._ledger.is_upgraded
        if is_futile and now_us < last_us + self._config.announce_us:
            return False
        self._backfills = {p: x for p, x in self._backfills.items() if p in self._core.connected}
        self._backfills[peer] = count + 1, now_us
        return True

    # Receiving.

    def adopt(self, signed: SignedCharter) -> None:
        """Starts the generation of a charter. Raises `LocalError` if it is not acceptable."""
        charter, ledger, trust = signed.charter, self._ledger, self._core.trust
        verify_charter(signed, trust)
        known = ledger.charter
        if charter.action == VOTERS or (known and charter.generation <= known.generation):
            raise StateError(
                "the log is already at or past this charter's generation",
                hint="see `hive governance status`, then make a new charter",
            )
        if ledger.last and ledger.last.at_ms > trust.reign_ends_ms(RecordId(charter.root)):
            raise StateError(
                "the charter was signed by retired root keys", hint="make a new charter"
            )
        self._contradicting.clear()
        self.forks.reset()
        ledger.adopt(signed)

    def receive(self, sender: PeerId, message: Update | Fetch | InstallSnapshot) -> None:
        """Takes one message. What fails verification is dropped, and shown in the status."""
        version = self._ledger.version
        try:
            match message:
                case Fetch():
                    self._serve(sender, message)
                case Update():
                    self._update(sender, message)
                case InstallSnapshot() if message.checkpoint.entry.index > self._ledger.index:
                    self._install(sender, message)
        except (ProtocolViolation, MalformedFrame, LocalError) as error:
            self.last_refusal = f"from {sender.hex()[:12]}: {error}"
        if self._ledger.version != version:
            self._fetch.reset()

    def receive_transfer(self, sender: PeerId, message: WantChunk | Chunk, now: Now) -> None:
        """Takes one message of a snapshot that travels in chunks."""
        ledger = self._ledger
        if isinstance(message, WantChunk):
            self._transfer.serve(sender, message)
            return
        try:
            package = self._transfer.receive(sender, message, now.monotonic_us)
            if package is None or package.checkpoint.entry.index <= ledger.index:
                return
            if ledger.index and not ledger.is_current:  # the sender may have pruned the fork
                self._suspect_own_branch(sender)
            self._install(sender, package)
            self._fetch.reset()
        except (ProtocolViolation, MalformedFrame, LocalError) as error:
            self.last_refusal = f"from {sender.hex()[:12]}: {error}"

    def _install(self, sender: PeerId, snapshot: InstallSnapshot | Package) -> None:
        if invited := self.awaited_checkpoint:
            invited.check(snapshot.milestones, snapshot.checkpoint.entry)
        generation, index = self._position
        was_current, policies = self._ledger.is_current, self._core.policies.versions
        self._ledger.install(snapshot.milestones, snapshot.checkpoint, snapshot.state)
        if was_current and generation == self._ledger.generation:
            self.forks.snapshot_installed(index, policies)
        self.heard(sender, self._ledger.generation, self._ledger.index + 1)

    def _update(self, sender: PeerId, update: Update) -> None:
        ledger = self._ledger
        for signed in update.charter:
            charter, known = signed.charter, ledger.charter
            if self._core.trust.signed(RecordId(charter.root)) is None:
                self._storage.send(sender, WantRecords((charter.root,)))
            elif known is None or (charter != known and charter.generation >= known.generation):
                self.adopt(signed)
        if ledger.charter is not None and update.generation < ledger.charter.generation:
            return
        if self.awaited_checkpoint:
            self.heard(sender, update.generation, update.index)
            return
        if ledger.charter is not None:
            self._reported[sender] = update.generation, update.index
        self.forks.received(sender, update)
        first = ledger.position.first
        for certified in update.entries:
            self._take(sender, certified)
        self._pruner.received(sender, update)
        if ledger.is_upgraded and ledger.position.first < first:  # few peers have the history
            self.sources = {sender: (update.generation, update.index), **self.sources}
        if update.generation == ledger.generation and update.index <= ledger.index:
            ledger.mark_synced()
        self.heard(sender, update.generation, update.index)

    def _take(self, sender: PeerId, certified: Certified) -> None:
        ledger, entry = self._ledger, certified.entry
        if entry.index == ledger.index + 1:
            if entry.previous != ledger.head and ledger.index and not ledger.is_current:
                self._suspect_own_branch(sender)
            else:
                ledger.append(certified)
        elif 0 < entry.index == ledger.position.first - 1 and self.is_backfilling:
            ledger.backfill(certified)
            self._backfills.clear()

    def _suspect_own_branch(self, sender: PeerId) -> None:
        """Rolls the log back, because the reset seems to continue a different branch than this node
        holds. The claim is unverified, so each peer can cause only one rollback."""
        if sender not in self._contradicting:
            self._contradicting[sender] = None
            self._ledger.roll_back()

    # Serving.

    def _serve(self, peer: PeerId, fetch: Fetch) -> None:
        position = self._ledger.position
        if not position.charter:
            return
        is_older = fetch.generation < self._ledger.generation
        indexes = range(fetch.index + 1, position.last + 1)
        is_far = position.checkpoint - fetch.index > self._config.checkpoint_entries
        snapshot, needs_snapshot = None, is_far or fetch.index + 1 < position.first
        is_chunked = needs_snapshot and self._ledger.is_upgraded and not fetch.is_backward
        if fetch.is_backward:
            indexes = range(fetch.index - 1, 0, -1)
        elif is_chunked or (needs_snapshot and (snapshot := self._snapshot(fetch))):
            indexes = indexes[:1]
        charter = position.charter if is_older else ()
        self._storage.send(peer, Update(*self._position, self.page(indexes), charter))
        if snapshot is not None:
            self._storage.send(peer, snapshot)
        elif is_chunked:
            self._transfer.serve(peer, WantChunk())

    def page(self, indexes: Iterable[int]) -> tuple[Certified, ...]:
        """As many of these entries as fit one frame, up to the first that is not held."""
        page: list[Certified] = []
        size = 0
        for index in indexes:
            certified = self._ledger.entry(index)
            if certified is None or len(page) == ENTRY_COUNT_MAX or size > PAGE_BYTES_MAX:
                break
            page.append(certified)
            size += len(certified.to_body())
        return tuple(page)

    def _snapshot(self, fetch: Fetch) -> InstallSnapshot | None:
        ledger, checkpoint = self._ledger, self._ledger.position.checkpoint
        between = [each for each in ledger.position.milestones if fetch.index < each < checkpoint]
        state = ledger.stored_snapshot().to_body()
        message = InstallSnapshot(tuple(map(ledger.load, between)), ledger.load(checkpoint), state)
        try:
            message.to_body()
        except MalformedFrame:
            return None
        return message
