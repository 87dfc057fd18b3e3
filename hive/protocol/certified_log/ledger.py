"""The certified log of one node, and the applications' state at its end.

A restart loads the last snapshot and replays the entries after it. Voters and archives keep all
entries, and fetch those that a snapshot skipped. Other nodes prune them (see `history`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Annotated, Final

from hive.errors import DamagedMetadata, MalformedFrame, ProtocolViolation, StoreError
from hive.protocol.certified_log.application import Application, Applied, Outcome
from hive.protocol.certified_log.certificates import verify_certificate
from hive.protocol.certified_log.charter import Charter, SignedCharter
from hive.protocol.certified_log.entries import Certified, Command, Entry, VoterSet
from hive.protocol.certified_log.quorum import Configuration
from hive.protocol.certified_log.storage import PREFIX, Storage
from hive.protocol.fields import Id, Name, Number
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.state.formats import Formats
from hive.trust.verification.state import TrustState
from hive.wire.codec import Array, Flag, Integer, Octets
from hive.wire.schema import Many, Part, Record, part, record
from hive.wire.version import EXTENSIONS, NEW_FORMATS, OWN

COMMAND_LIFE_ENTRIES: Final = 128
STATE_BYTES_MAX: Final = 256 * 1024 * 1024
CHARTER_KIND: Final = "charter"
"""Applications receive the first entry of a generation as a command of this kind."""
_NO_VOTERS: Final = VoterSet(Configuration(), ())


@part
class _State(Part):
    application: Name
    state: Annotated[bytes, Octets(1, STATE_BYTES_MAX)]


@part
class _Seen(Part):
    command: Id
    index: Number


@record("governance-snapshot", 1, bytes_max=STATE_BYTES_MAX)
class Snapshot(Record):
    """All replicated state between two entries."""

    states: Annotated[tuple[_State, ...], Many(64)] = ()
    seen: Annotated[tuple[_Seen, ...], Many(2**16)] = ()

    @property
    def digest(self) -> bytes:
        """The digest that a checkpoint entry holds."""
        return self.id_of(self.to_body())


@record("governance-position", 1, bytes_max=1024 * 1024)
class Position(Record):
    """Which part of the log this node holds."""

    first: Number = 1
    last: Number = 0
    checkpoint: Number = 0
    milestones: Annotated[tuple[int, ...], Array(Integer(), 2**16)] = ()
    """The entries that hold a voter set. They are kept even below `first`."""
    charter: Annotated[tuple[SignedCharter, ...], Many(1)] = ()
    """The newest charter that starts a generation; the log may not have reached it yet."""
    is_synced: Annotated[bool, Flag()] = False
    rollbacks: Number = 0


@record("governance-upgraded-position", 1, bytes_max=Position.BODY_BYTES_MAX + 64)
class _UpgradedPosition(Record):
    """Stored in place of `Position`, so that a release too old for the log refuses the store."""

    protocol: Number
    position: Position


class Ledger:
    """Verifies, stores and applies certified entries."""

    def __init__(
        self,
        storage: Storage,
        trust: TrustState,
        formats: Formats,
        on_abandon: Callable[[int, int], None],
    ) -> None:
        self._storage, self._trust, self._formats = storage, trust, formats
        self.applications: list[Application] = []
        self.by_kind: dict[str, Application] = {}
        self.position = Position()
        self.last: Entry | None = None
        self.governing: Entry | None = None
        self.seen: dict[bytes, int] = {}
        self.outcomes: BoundedMap[bytes, Outcome] = BoundedMap(8_192)
        self._by_content: BoundedMap[bytes, Outcome] = BoundedMap(8_192)
        """The latest outcome of each recent idempotent command."""
        self.protocol = EXTENSIONS
        """The oldest wire protocol that understands every entry; see `upgrades`."""
        self._stored_protocol = EXTENSIONS
        """The protocol in the stored position. It can be ahead of the log, and never falls."""
        self.version = 0
        """Increases with every change."""
        self.is_recovering = False
        """True while `recover` applies entries that were already applied before the restart."""
        self._on_abandon = on_abandon
        """Called with a range of stored entries that a snapshot or a rollback leaves behind."""

    @property
    def is_upgraded(self) -> bool:
        """Whether an applied entry has raised the log to `NEW_FORMATS`."""
        return self.protocol >= NEW_FORMATS

    @property
    def index(self) -> int:
        """The last applied entry."""
        return self.position.last

    @property
    def head(self) -> bytes:
        """The hash of the last applied entry."""
        return self.last.hash if self.last else self._trust.federation

    @property
    def generation(self) -> int:
        """The generation of the last applied entry."""
        return self.last.generation if self.last else 0

    @property
    def charter(self) -> Charter | None:
        """The newest charter that starts a generation."""
        return self.position.charter[0].charter if self.position.charter else None

    @property
    def is_current(self) -> bool:
        """Whether the log has reached the newest charter."""
        charter = self.charter
        return charter is not None and charter.generation == self.generation

    @property
    def voters(self) -> VoterSet:
        """The voter set that certifies the next entry."""
        return self.governing.voters[0] if self.governing else _NO_VOTERS

    def entry(self, index: int) -> Certified | None:
        """A stored entry; None if this node does not hold it."""
        return self.load(index) if self.holds(index) else None

    def holds(self, index: int) -> bool:
        """Whether this node holds an entry."""
        return self.position.first <= index <= self.index or index in self.position.milestones

    def prune(self, first: int) -> None:
        """Stops holding the entries before `first`, except milestones. The caller deletes them."""
        assert self.position.first <= first <= self.position.checkpoint
        self._move(replace(self.position, first=first))

    def load(self, index: int) -> Certified:
        """An entry that this node holds. Raises `StoreError` if it is lost."""
        certified = self._storage.get(f"entry/{index}", Certified)
        if certified is None:
            raise _damaged(f"entry {index}")
        return certified

    def recover(self) -> None:
        """Rebuilds the state from the store. Raises `StoreError` if the hash chain is broken."""
        position = self._stored_position()
        if position is None:
            return
        self.position, self.is_recovering = position, True
        if position.checkpoint:
            snapshot = self.stored_snapshot()
            if snapshot.digest != self.load(position.checkpoint).entry.checkpoint:
                raise _damaged("the snapshot")
            self._restore(snapshot)
        for index in range(position.checkpoint or 1, position.last + 1):
            entry = self.load(index).entry
            if self.last is not None and entry.previous != self.last.hash:
                raise _damaged(f"entry {index - 1}")
            self._apply(entry)
        if position.milestones:
            self.governing = self.load(position.milestones[-1]).entry
        self.is_recovering = False
        self.version += 1

    def _stored_position(self) -> Position | None:
        if not self._storage.is_stored_as("position", _UpgradedPosition):
            return self._storage.get("position", Position)
        stored = self._storage.get("position", _UpgradedPosition)
        assert stored is not None
        if stored.protocol > OWN.newest:
            problem = f"the governance log needs protocol {stored.protocol}"
            raise StoreError(problem, hint="upgrade hive")
        self._formats.raise_to(stored.protocol)
        self._stored_protocol = stored.protocol
        return stored.position

    def _move(self, position: Position) -> None:
        self.position = position
        protocol = self._stored_protocol = max(self.protocol, self._stored_protocol)
        upgraded = _UpgradedPosition(protocol, position)
        self._storage.put("position", upgraded if protocol > EXTENSIONS else position)
        self.version += 1

    def mark_synced(self) -> None:
        """Notes that this node has caught up with a peer in the current generation."""
        if self.is_current and not self.position.is_synced:
            self._move(replace(self.position, is_synced=True))

    # Entries.

    def adopt(self, signed: SignedCharter) -> None:
        """Stores the already verified charter of a newer generation."""
        self._move(replace(self.position, charter=(signed,), is_synced=False))
        self._reach_charter()

    def _reach_charter(self) -> None:
        signed = self.position.charter[0]
        if self.is_current or self.index < signed.charter.index:
            return
        if (self.index, self.head) == (signed.charter.index, signed.charter.head):
            self._add(Certified(signed.charter.to_entry(), signed.signatures))
        else:
            self.roll_back()

    def roll_back(self) -> None:
        """Discards this node's log, which a reset abandoned, so that the right one is fetched."""
        self._on_abandon(self.position.first, self.index)
        self._restore(Snapshot())
        self.last = self.governing = None
        self._move(Position(charter=self.position.charter, rollbacks=self.position.rollbacks + 1))

    def append(self, certified: Certified) -> None:
        """Applies the next entry. Raises `ProtocolViolation` unless it is certified."""
        entry = certified.entry
        if (entry.index, entry.previous) != (self.index + 1, self.head):
            raise ProtocolViolation(f"entry {entry.index} does not follow entry {self.index}")
        self._verify(certified, self.governing)
        self._add(certified)
        self._reach_charter()

    def _verify(self, certified: Certified, governing: Entry | None) -> None:
        entry, charter = certified.entry, self.charter
        if charter is None or (
            entry.charter and entry.generation >= charter.generation and entry != charter.to_entry()
        ):
            raise ProtocolViolation(f"entry {entry.index} holds a charter that was not adopted")
        verify_certificate(certified, governing, self._trust)

    def _add(self, certified: Certified) -> None:
        entry = certified.entry
        # The digests differ if the voters run an application that this release lacks.
        if entry.checkpoint and (snapshot := self.snapshot()).digest == entry.checkpoint:
            self._storage.put("snapshot", snapshot)
            self.position = replace(self.position, checkpoint=entry.index)
        self._keep(certified)
        self._apply(entry)
        self._move(replace(self.position, last=entry.index))

    def _keep(self, certified: Certified) -> None:
        entry = certified.entry
        self._storage.put(f"entry/{entry.index}", certified)
        if entry.voters:
            self.governing = entry
            milestones = (*self.position.milestones, entry.index)
            self.position = replace(self.position, milestones=milestones)

    def _apply(self, entry: Entry) -> None:
        self.last = entry
        at = Applied(entry.generation, entry.index, entry.at_ms)
        if entry.charter:
            voter = entry.voters[0].members[0]
            origin = voter.node, voter.org, entry.previous, entry.generation, entry.index, 0
            self._run(Command(CHARTER_KIND, entry.charter, *origin), at)
            for application in self.applications:
                application.generation_started()
        for command in entry.commands:
            command_id = command.id
            if command_id not in self.seen:
                self.seen[command_id] = entry.index
                outcome = Outcome(entry.index, self._run(command, at))
                self.outcomes.put(command_id, outcome)
                if self.is_idempotent(command):
                    self._by_content.put(command.content_id, outcome)
        while self.seen and next(iter(self.seen.values())) < entry.index - COMMAND_LIFE_ENTRIES:
            del self.seen[next(iter(self.seen))]

    def is_idempotent(self, command: Command) -> bool:
        """See `Application.idempotent_kinds`."""
        application = self.by_kind.get(command.kind)
        return application is not None and command.kind in application.idempotent_kinds

    def outcome_of_copy(self, command: Command) -> Outcome | None:
        """The outcome of a copy of an idempotent command that its proposer had not yet applied."""
        outcome = self._by_content.get(command.content_id) if self.is_idempotent(command) else None
        return outcome if outcome and command.base < outcome.index <= self.index else None

    def _run(self, command: Command, at: Applied) -> str:
        application = self.by_kind.get(command.kind)
        try:
            return application.apply(command, at) if application else "unknown kind of command"
        except MalformedFrame as error:
            return f"malformed command: {error}"

    def backfill(self, certified: Certified) -> None:
        """Stores the entry before the first one held. Raises `ProtocolViolation`."""
        entry = certified.entry
        if entry.hash != self.load(self.position.first).entry.previous:
            raise ProtocolViolation(f"entry {entry.index} is not part of this log")
        governing = self.entry(entry.voters_index)
        verify_certificate(certified, governing.entry if governing else None, self._trust)
        self._storage.put(f"entry/{entry.index}", certified)
        self._move(replace(self.position, first=entry.index))

    # Snapshots.

    def snapshot(self) -> Snapshot:
        """The state after the last applied entry."""
        states = sorted((each.name, each.snapshot()) for each in self.applications)
        return Snapshot(
            tuple(_State(name, state) for name, state in states if state),
            tuple(_Seen(*each) for each in self.seen.items()),
        )

    def stored_snapshot(self) -> Snapshot:
        """The state before the last checkpoint entry."""
        return self._storage.get("snapshot", Snapshot) or Snapshot()

    def _restore(self, snapshot: Snapshot) -> None:
        states = {each.application: each.state for each in snapshot.states}
        for application in self.applications:
            application.restore(states.get(application.name, b""))
        self.seen = {each.command: each.index for each in snapshot.seen}

    def install(self, milestones: Sequence[Certified], checkpoint: Certified, state: bytes) -> None:
        """Jumps to a checkpoint. Raises `ProtocolViolation` unless all of it is certified."""
        milestones = [each for each in milestones if each.entry.index > self.index]
        governing, index = self.governing, self.index
        for each in (*milestones, checkpoint):
            if each.entry.index <= index or not (each is checkpoint or each.entry.voters):
                raise ProtocolViolation("the snapshot's voter changes are out of order")
            self._verify(each, governing)
            governing, index = each.entry, each.entry.index
        if Snapshot.id_of(state) != checkpoint.entry.checkpoint:
            raise ProtocolViolation("the snapshot does not match its checkpoint")
        snapshot = Snapshot.from_body_untrusted(state)
        self._restore(snapshot)
        self._on_abandon(self.position.first, self.index)
        for application in self.applications:
            application.snapshot_installed()
        self._storage.put("snapshot", snapshot)
        for each in (*milestones, checkpoint):
            self._keep(each)
        self._apply(checkpoint.entry)
        self._move(replace(self.position, first=index, last=index, checkpoint=index))
        self._reach_charter()


def _damaged(what: str) -> StoreError:
    return DamagedMetadata(f"{what} of the governance log is damaged", name=PREFIX)
