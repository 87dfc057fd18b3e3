"""The governance log of one node, as a sans-I/O machine.

The host feeds it with `receive`, `propose` and `read`, then calls `advance` and performs the
result. It also calls `advance` when `deadline` is due. Until a charter arrives the log stores
nothing, sends nothing and has no deadline.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING

from hive.errors import MalformedFrame, StateError
from hive.protocol.certified_log.application import Application
from hive.protocol.certified_log.charter import SignedCharter
from hive.protocol.certified_log.storage import Output, SignRequest
from hive.protocol.certified_log.stored_log import StoredLog
from hive.protocol.consensus import messages as m
from hive.protocol.consensus.history.pruning import Pruner
from hive.protocol.consensus.history.transfer import Chunk, WantChunk
from hive.protocol.consensus.raft import Role
from hive.protocol.consensus.relaying import may_relay
from hive.protocol.consensus.requests import Requests
from hive.protocol.consensus.schedule import AnchorSchedule
from hive.protocol.consensus.sync import Sync
from hive.protocol.core import Core
from hive.protocol.machine import earliest
from hive.protocol.ports import DropMeta, PutMeta
from hive.protocol.roster.members import ListedNodes
from hive.protocol.settings.governance import GovernanceConfig
from hive.trust.records import NodeRecord
from hive.trust.verification.archive import RecordArchive
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId, peer_id
from hive.wire.schema import Record

if TYPE_CHECKING:
    from hive.protocol.consensus.voter import VoterRole


class GovernanceLog:
    """Composes the roles of replica, client and voter. It is the participant of `stored`."""

    def __init__(
        self,
        core: Core,
        config: GovernanceConfig,
        admit_records: Callable[[tuple[bytes, ...], Now], None],
        *,
        is_copy: bool,
        listed: ListedNodes,
    ) -> None:
        self.core, self.config, self.admit_records = core, config, admit_records
        stored = StoredLog(core, config, listed, self)
        self.stored = stored
        self.storage = stored.storage
        self.ledger = stored.ledger
        self.members = stored.members
        self.roster = stored.roster
        self.reconfiguration = stored.reconfiguration
        self.upgrades = stored.upgrades
        self.pruner = Pruner(core, config, self.storage, self.ledger)
        self.sync = Sync(core, config, self.storage, self.ledger, self.pruner)
        self.requests = Requests(core, config, self.storage, self.ledger)
        self.propose = self.requests.propose
        self.read = self.requests.read
        self.has_quorum_answered = self.requests.has_quorum_answered
        self.entry = self.ledger.entry
        self.voter: VoterRole | None = None
        self.schedule = AnchorSchedule(core, config, self.ledger, self.roster, self.requests)
        self.is_copy = is_copy
        """Whether the node's store was restored or copied."""
        self._version = 0

    def register(self, application: Application) -> None:
        """See `StoredLog.register`."""
        self.stored.register(application)

    def abandoned(self, first: int, last: int) -> None:
        self.pruner.abandoned(first, last)

    @property
    def is_enabled(self) -> bool:
        return self.stored.is_enabled

    @property
    def is_catching_up(self) -> bool:
        return self.stored.is_catching_up

    @property
    def is_leader(self) -> bool:
        """Whether this node believes that it is the leader."""
        if self.voter is None:
            return False
        return self.voter.raft.role is Role.LEADER

    @property
    def index(self) -> int:
        """The last applied entry."""
        return self.ledger.index

    @property
    def generation(self) -> int:
        """1 after enabling, and higher after each reset."""
        return self.ledger.generation

    @property
    def deadline(self) -> MonotonicUs | None:
        """When `advance` is next needed."""
        if not self.is_enabled:
            has_work = self.requests.open or self.sync.sources
            return earliest(self.requests.deadline, self.sync.deadline) if has_work else None
        if self._version != self.ledger.version:
            return MonotonicUs(0)
        return earliest(
            self.requests.deadline,
            self.sync.deadline,
            self.pruner.deadline,
            self.storage.retry_at_us,
            self.voter.deadline if self.voter else None,
            *[each.deadline for each in self.ledger.applications],
        )

    def start_generation(self, signed: SignedCharter) -> None:
        """Enables or resets the log at the operator's request. Raises `LocalError`."""
        charter, ledger = signed.charter, self.ledger
        if charter == ledger.charter:
            return
        if (charter.index, charter.head) != (ledger.index, ledger.head):
            raise StateError(
                f"the charter continues entry {charter.index} ({charter.head.hex()[:12]}), but "
                f"this node's log ends at entry {ledger.index} ({ledger.head.hex()[:12]})"
            )
        self.sync.adopt(signed)
        ledger.mark_synced()

    def receive(self, sender: PeerId, message: Record, now: Now) -> None:
        """Takes one untrusted message from an authenticated peer."""
        if isinstance(message, WantChunk | Chunk):
            self.sync.receive_transfer(sender, message, now)
            return
        if isinstance(message, m.Update | m.Fetch | m.InstallSnapshot):
            self.sync.receive(sender, message)
            return
        if isinstance(message, m.Append | m.ReadReply):
            self.sync.heard(sender, message.generation, message.index)
        if isinstance(message, m.ReadReply | m.Rejected):
            self.requests.receive(sender, message)
        if isinstance(message, m.Read):
            self._answer_read(sender, message.nonce)
        elif self.voter and isinstance(message, m.VoterMessage):
            try:
                self.voter.receive(sender, message, now)
            except MalformedFrame as error:  # an oversized entry has no hash
                self.sync.last_refusal = f"from {sender.hex()[:12]}: {error}"
        elif isinstance(message, m.Submit) and self.is_enabled:
            self._relay(sender, message)

    def _relay(self, sender: PeerId, message: m.Submit) -> None:
        command = message.command
        is_from_author = sender == peer_id(command.node, command.org)
        if is_from_author and may_relay(self.core, self.core.own.peer, command):
            for voter in self.ledger.voters.configuration.electorate:
                if voter != self.core.own.peer:
                    self.storage.send_now(voter, message)

    def _answer_read(self, sender: PeerId, nonce: int) -> None:
        reply: Record = m.Update(self.generation, self.index)
        if self.voter is not None:
            generation, index = self.voter.raft.generation, self.voter.read_index
            reply = m.ReadReply(nonce, generation, index, self.is_leader)
        if not self.is_enabled:
            return
        if self.storage.is_pending("raft") or self.storage.is_pending("position"):
            self.storage.send(sender, reply)
        else:  # a lease does not wait for the index of anchors
            self.storage.send_now(sender, reply)

    def advance(self, now: Now) -> tuple[list[Output], tuple[PutMeta | DropMeta, ...]]:
        """Does all that is due. Returns the outputs to perform now and a batch to store.

        Report the write with `storage.stored` or `storage.failed`, then call `advance` again.
        """
        outputs: list[Output] = []
        writes: tuple[PutMeta | DropMeta, ...] = ()
        has_work = True
        while has_work:
            self._step(now)
            ready, batch = self.storage.flush(now.monotonic_us)
            writes, has_work = writes or batch, False
            for output in ready:
                if isinstance(output, SignRequest) or output[0] != self.core.own.peer:
                    outputs.append(output)
                else:
                    self.receive(*output, now)
                    has_work = True
        return outputs, writes

    def _step(self, now: Now) -> None:
        """Does what is due in memory. The next `advance` returns the outputs and writes."""
        if self.voter and self.ledger.is_current and (certified := self.voter.certificate()):
            self.ledger.append(certified)
            self.ledger.mark_synced()
        has_changed, self._version = self._version != self.ledger.version, self.ledger.version
        if has_changed:
            self.sync.publish(now, is_leader=self.is_leader)
            self._update_role(now)
        if self.voter:
            self.voter.advance(now)
        for each in self.ledger.applications if self.is_enabled else ():
            if has_changed or (each.deadline is not None and each.deadline <= now.monotonic_us):
                each.poll(now)
        self.requests.advance(now)
        self.sync.advance(now)
        self.pruner.advance(now)

    def _update_role(self, now: Now) -> None:
        ledger = self.ledger
        if self.voter and (not ledger.is_current or self.voter.raft.generation != self.generation):
            self.voter = None
        is_member = ledger.is_current and ledger.voters.find(self.core.own.peer) is not None
        if self.voter and not is_member:
            self.voter.advance(now)  # a removed leader hands over
            self.voter = None
        elif is_member and not self.voter and not self.has_lost_votes:
            self.voter = self.make_voter(now)

    def make_voter(self, now: Now) -> VoterRole:
        """Creates the `VoterRole` when this node becomes a voter or learner."""
        from hive.protocol.consensus.voter import VoterRole

        return VoterRole(self, now)

    @property
    def has_lost_votes(self) -> bool:
        """Whether this node is listed as a voter but its store may lack votes that it has cast.

        That is true of a restored or copied store, and of one created after the node was nominated.
        Such a node must not vote.
        """
        listed = self.ledger.voters.find(self.core.own.peer)
        return listed is not None and (self.is_copy or self._enrolled_ms > listed.since_ms)

    @cached_property
    def _enrolled_ms(self) -> int:
        """The start of the first record of this node that entered this store."""
        first = RecordArchive(self.core.reader).first_of_node(self.core.own.inception)
        if first and isinstance(first.record, NodeRecord):
            return first.record.not_before_ms
        chain = self.core.trust.chain_of(self.core.own.record)
        return chain.not_before_ms if chain else 0
