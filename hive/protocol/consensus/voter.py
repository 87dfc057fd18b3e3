"""A node as voter: it validates proposals, runs Raft, and signs what is committed.

The leader batches the waiting proposals into one entry, and starts the next entry when that one is
certified. Every voter therefore validates against the same applied state. Proposals go to all
voters, so a new leader already has them and followers notice a leader that ignores one.

A slow voter must not get more work because it is slow. So a proposal expires unless its node keeps
retransmitting it, and only one copy of an idempotent command enters the log.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final, Protocol

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.protocol.certified_log.application import RETRY, Validation
from hive.protocol.certified_log.certificates import is_endorsed
from hive.protocol.certified_log.entries import (
    COMMAND_COUNT_MAX,
    COMMAND_LABEL,
    PAYLOAD_BYTES_MAX,
    Certified,
    Command,
    Endorsement,
    Entry,
    verify_cached,
)
from hive.protocol.certified_log.ledger import COMMAND_LIFE_ENTRIES, Ledger
from hive.protocol.certified_log.members import Members
from hive.protocol.certified_log.reconfiguration import Reconfiguration
from hive.protocol.certified_log.storage import SignRequest, Storage
from hive.protocol.consensus.messages import (
    EVIDENCE_BYTES_MAX,
    EVIDENCE_COUNT_MAX,
    REASON_CHARACTERS_MAX,
    Append,
    Endorse,
    Rejected,
    RequestVote,
    Slot,
    Submit,
    VoterMessage,
)
from hive.protocol.consensus.raft import HardState, Raft, Role
from hive.protocol.consensus.relaying import may_relay
from hive.protocol.consensus.schedule import AnchorSchedule
from hive.protocol.consensus.sync import Sync
from hive.protocol.core import Core
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.bounded import SharedMap, in_turn
from hive.protocol.machine import earliest
from hive.protocol.messages import ID_COUNT_MAX, WantRecords
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import HLC_AHEAD_MS_MAX, MILLISECOND_US, Now
from hive.wire.ids import Digest, PeerId, peer_id

POOL_COUNT_MAX: Final = 2_048
POOL_BYTES_MAX: Final = 32 * 1024 * 1024


class Host(Protocol):
    """The parts of the log that a voter uses."""

    core: Core
    config: GovernanceConfig
    storage: Storage
    ledger: Ledger
    members: Members
    schedule: AnchorSchedule
    sync: Sync
    reconfiguration: Reconfiguration
    admit_records: Callable[[tuple[bytes, ...], Now], None]


@dataclass(slots=True)
class _Pooled:
    command: Command
    sender: PeerId
    since_us: int
    heard_us: int
    forwarding: Retry
    check_at_us: int = 0
    check_count: int = 0


class VoterRole:
    """Exists while this node is a voter or learner of the current generation."""

    def __init__(self, host: Host, now: Now) -> None:
        self._host, self._config, self._own = host, host.config, host.core.own.peer
        self._storage, self._ledger, self._now = host.storage, host.ledger, now
        base = self._ledger.last
        assert base is not None
        state = self._storage.get("raft", HardState)
        if state is None or state.generation != base.generation:
            state = HardState(base.generation)
        log = base, self._ledger.voters.configuration, state, self.is_valid
        self.raft = Raft(self._own, self._config, host.core.stream, *log, now.monotonic_us)
        self._recovered_index = self.raft.last.index
        self._pool: SharedMap[bytes, _Pooled] = SharedMap(POOL_COUNT_MAX, POOL_BYTES_MAX)
        self._endorsements: dict[PeerId, Endorse] = {}
        self._signing = b""
        self._sign_retry = Retry(Delays(self._config.retry_us, 2 * self._config.retry_us))
        self._forward_delays = Delays(self._config.retry_us, 8 * self._config.retry_us)
        self._progress_us = self._review_at_us = int(now.monotonic_us)
        self._distrusted_until_us: dict[PeerId, int] = {}
        self._catch_up_until_us = now.monotonic_us + self._config.stall_us
        self._resumed_us: int | None = None
        self.has_client = False
        """Whether a client of this node has proposed something since a start or clock jump."""

    @property
    def deadline(self) -> int | None:
        """Raft's timer, or the next check of unfinished work."""
        is_busy = len(self._pool) or self.raft.slots
        return earliest(self.raft.deadline, self._review_at_us if is_busy else None)

    @property
    def read_index(self) -> int:
        """An upper bound on what this voter has signed, including before its last restart."""
        return max(self.raft.commit, min(self._recovered_index, self.raft.last.index))

    def receive(self, sender: PeerId, message: VoterMessage, now: Now) -> None:
        """Takes one message."""
        self._set_time(now)
        now_us = now.monotonic_us
        match message:
            case Submit() if self.was_paused_within(self._config.retry_us) and sender != self._own:
                pass
            case Submit():
                self._enqueue(sender, message.command)
            case Rejected():
                self._second_refusal(sender, message.command)
            case Endorse():
                if sender == message.endorsement.voter in self.raft.configuration.electorate:
                    self._endorsements[sender] = message
            case Append() | RequestVote() if now_us < self._distrusted_until_us.get(sender, 0):
                pass
            case _:
                self.raft.step(sender, message, now_us)

    def _set_time(self, now: Now) -> None:
        """Detects a pause of this node, which otherwise gets here in every `anchor_us`.

        The proposals that follow it have waited in the sockets, and may have timed out. They carry
        no time, so they are ignored for a moment. Those that are still wanted are retransmitted.
        """
        config = self._config
        if now.monotonic_us - self._now.monotonic_us > config.anchor_us + 4 * config.retry_us:
            self._resumed_us = now.monotonic_us
        self._now = now

    def was_paused_within(self, duration_us: int) -> bool:
        """Whether a pause of this node has ended so recently."""
        resumed_us = self._resumed_us
        return resumed_us is not None and self._now.monotonic_us - resumed_us <= duration_us

    def advance(self, now: Now) -> None:
        """Runs timers, proposes and signs. Raft's messages are sent once its state is stored."""
        self._set_time(now)
        now_us, raft = now.monotonic_us, self.raft
        base = self._ledger.last
        if base is not None and base is not raft.base:
            raft.compact(base, self._ledger.voters.configuration, now_us)
            self._progress_us = now_us
        if now_us >= self._catch_up_until_us and self._host.core.clock.jump_us(now) <= 0:
            self.has_client = False
        raft.tick(now_us)
        if now_us >= self._review_at_us:
            self._review_at_us = now_us + self._config.heartbeat_us
            self._review()
        if raft.role is Role.LEADER and not raft.slots and raft.transferee is None:
            self._lead()
        if raft.commit > raft.base.index:
            self._sign(raft.slots[0].entry.hash)
        if raft.is_dirty:
            raft.is_dirty = False
            self._storage.put("raft", raft.hard_state)
        for peer, message in raft.outbox:
            self._storage.send(peer, message)
        raft.outbox.clear()

    # Validation.

    def _check(self, at_ms: int | None = None) -> Validation:
        """The context for validation: a follower's for an entry dated `at_ms`, or without `at_ms`
        the leader's at the current time."""
        is_leader = at_ms is None
        if at_ms is None:
            # A sole voter's entry times may decrease. Otherwise one entry dated in the future would
            # block it permanently.
            floor_ms = 0 if self.raft.is_alone else self.raft.base.at_ms
            at_ms = max(floor_ms, self._now.wall_us // MILLISECOND_US)
        trust, revocations = self._host.core.trust, self._host.members.revocations
        return Validation(trust, revocations, self._now, at_ms, is_leader)

    def _verdict(self, command: Command, check: Validation, source: PeerId) -> str:
        check.missing.clear()
        try:
            verdict = self.validate(command, check)
        except MalformedFrame as error:
            verdict = f"malformed command: {error}"
        if check.missing:
            self._storage.send(source, WantRecords(tuple(check.missing[:ID_COUNT_MAX])))
            return RETRY
        return verdict

    def _next_source(self, pooled: _Pooled) -> PeerId:
        """Whom the leader asks for missing records: the sender, then each neighbour, in turn.

        The sender may lack them too. To count a vote, for example, a restarted leader needs the
        records of the earlier approvers, which can be agents of a third organisation.
        """
        sources = pooled.sender, *self._host.core.connected
        source = sources[pooled.check_count % len(sources)]
        pooled.check_count += 1
        return source

    def validate(self, command: Command, check: Validation) -> str:
        """Checks a command's age and signature, then asks its application."""
        ledger, application = self._ledger, self._ledger.by_kind.get(command.kind)
        if (command.generation, command.base) > (ledger.generation, ledger.index):
            return RETRY
        is_old = command.base + COMMAND_LIFE_ENTRIES <= ledger.index
        if is_old or command.generation != ledger.generation:
            return "the proposal is stale: its node is behind the log"
        # Not refused, so that the proposer gets the outcome of the copy that was applied.
        if check.is_leader and ledger.outcome_of_copy(command):
            return RETRY
        node = check.chain(command.record)
        if node is None or node.kind != "node":
            return "the proposing node's record is expired or revoked"
        is_named = (node.identity, node.org) == (command.node, command.org)
        if not is_named or not verify_cached(
            node.key, COMMAND_LABEL, command.id, command.signature
        ):
            return "the proposal's signature is invalid"
        return application.validate(command, check) if application else "unknown kind of command"

    def is_valid(self, slot: Slot, previous: Entry) -> bool:
        """Whether this follower accepts the leader's entry."""
        entry, ledger, leader = slot.entry, self._ledger, self.raft.leader or self._own
        empty = previous.successor(entry.term)
        if entry == empty:
            return not slot.evidence
        if previous.hash != ledger.head or sum(map(len, slot.evidence)) > EVIDENCE_BYTES_MAX:
            return False
        if replace(entry, at_ms=empty.at_ms, commands=(), voters=(), checkpoint=b"") != empty:
            return False
        latest_ms = max(previous.at_ms, self._now.wall_us // MILLISECOND_US + HLC_AHEAD_MS_MAX)
        if not previous.at_ms <= entry.at_ms <= latest_ms:
            return False
        if entry.checkpoint and entry.checkpoint != ledger.snapshot().digest:
            return False
        if entry.voters:
            step = self._host.reconfiguration.next_step(ledger.voters)
            return entry.voters[0] == step and not entry.commands
        check = self._check(entry.at_ms)
        for command in entry.commands:
            verdict = self._verdict(command, check, self._own)
            if check.missing:
                self._host.admit_records(slot.evidence, self._now)
                verdict = self._verdict(command, check, leader)
            if verdict:
                return False
        return True

    # Proposals.

    def _enqueue(self, sender: PeerId, command: Command) -> None:
        now_us, command_id = self._now.monotonic_us, command.id
        is_direct = sender == peer_id(command.node, command.org)
        if command_id in self._ledger.seen:
            return
        pooled = self._pool.get(command_id)
        if pooled is not None and is_direct:
            pooled.command, pooled.sender, pooled.heard_us = command, sender, now_us
        elif pooled is None and (is_direct or self._may_forward(sender, command)):
            pooled = _Pooled(command, sender, now_us, now_us, Retry(self._forward_delays))
            org = self._host.core.budgets.org_of(sender)
            self._pool.put(org, command_id, pooled, len(command.payload))

    def _may_forward(self, sender: PeerId, command: Command) -> bool:
        is_voter = sender in self.raft.configuration.electorate
        return is_voter or may_relay(self._host.core, sender, command)

    def _refuse(self, command: Command, reason: str, others: tuple[PeerId, ...] = ()) -> None:
        self._pool.pop(command.id)
        rejected = Rejected(command.id, reason[:REASON_CHARACTERS_MAX])
        for peer in dict.fromkeys((peer_id(command.node, command.org), *others)):
            self._storage.send(peer, rejected)

    def _second_refusal(self, sender: PeerId, command_id: bytes) -> None:
        """Drops a proposal that the leader refused. If voters may lie, validates it first."""
        pooled = self._pool.get(command_id)
        if pooled is None or sender != self.raft.leader:
            return
        if not self.raft.configuration.liars:
            self._pool.pop(command_id)
            return
        verdict = self._verdict(pooled.command, self._check(), pooled.sender)
        if verdict not in ("", RETRY):
            self._refuse(pooled.command, verdict)

    def _lead(self) -> None:
        """Appends the next step of a voter change, or else the valid proposals."""
        if self._may_be_reverted() or self._may_be_ahead():
            return
        raft, ledger = self.raft, self._ledger
        step = self._host.reconfiguration.next_step(ledger.voters)
        promoted = step.configuration.voters if step else ()
        learners = [peer for peer in promoted if peer in raft.configuration.learners]
        is_ready = step is not None and all(map(self._has_caught_up, learners))
        if not is_ready and (not len(self._pool) or self._is_gathering()):
            return
        check = self._check()
        entry = replace(raft.base.successor(raft.term), at_ms=check.at_ms)
        if step is not None and is_ready:
            entry = replace(entry, voters=(step,))
        elif commands := self._batch(check):
            entry = replace(entry, commands=commands)
        else:
            return
        if entry.index - ledger.position.checkpoint >= self._config.checkpoint_entries:
            entry = replace(entry, checkpoint=ledger.snapshot().digest)
        self._progress_us = self._now.monotonic_us
        raft.append(Slot(entry, self._evidence(check)), self._now.monotonic_us)

    def _is_background(self, command: Command) -> bool:
        application = self._ledger.by_kind.get(command.kind)
        return application is not None and command.kind in application.background_kinds

    def _is_gathering(self) -> bool:
        """Whether the pool has only background commands, and others may soon share their entry."""
        if not self._host.schedule.is_large or len(self._pool) >= COMMAND_COUNT_MAX:
            return False
        now_us, config = self._now.monotonic_us, self._config
        pool = [pooled for id, pooled in self._pool.items() if id not in self._ledger.seen]
        if not pool or not all(self._is_background(each.command) for each in pool):
            return False
        is_new = now_us - min(each.since_us for each in pool) < config.heartbeat_us
        return is_new or now_us - self._progress_us < config.retry_us

    def _may_be_reverted(self) -> bool:
        """Whether a sole voter that has just started should first compare its log with its peers'.

        After a revert to a disk snapshot, its own routine proposals would fork the log. The wait is
        short, and a client does not wait for a silent peer, because the node may be offline.
        """
        host = self._host
        if self._now.monotonic_us >= self._catch_up_until_us or not self.raft.is_alone:
            return False
        # The roster is part of the log, so a reverted one may lack the peer that is ahead.
        if host.sync.is_behind:
            return True
        # One answer is not enough, because that peer may be as stale as the snapshot.
        peers = (peer_id(member.node, member.org) for member in host.members.nodes.values())
        silent = (peer for peer in peers if peer != self._own and peer not in host.sync.heard_from)
        return not self.has_client and len(host.members.nodes) > 1 and any(silent)

    def _may_be_ahead(self) -> bool:
        """Whether a sole voter's routine entries should wait for a peer to confirm a clock jump.

        An entry dated in the future would end pending actions and drop nodes from the roster.
        """
        core, listed = self._host.core, self._host.members.nodes
        if self.has_client or not self.raft.is_alone or core.clock.jump_us(self._now) <= 0:
            return False
        return len(listed) > 1 and core.own.inception in listed

    def _has_caught_up(self, learner: PeerId) -> bool:
        silent_us = self._now.monotonic_us - self.raft.heard_us.get(learner, 0)
        is_close = self.raft.match(learner) >= max(1, self.raft.base.index - 1)
        return is_close and silent_us < self._config.election_us

    def _batch(self, check: Validation) -> tuple[Command, ...]:
        """Takes valid proposals from each organisation in turn, and background commands last."""
        commands: dict[bytes, Command] = {}
        room, now_us = PAYLOAD_BYTES_MAX, self._now.monotonic_us
        queue = in_turn(self._pool.items(), lambda item: item[1].command.org)
        for command_id, pooled in sorted(queue, key=lambda x: self._is_background(x[1].command)):
            command = pooled.command
            if len(commands) == COMMAND_COUNT_MAX:
                break
            if command_id in self._ledger.seen or self._ledger.outcome_of_copy(command):
                self._pool.pop(command_id)
            elif now_us >= pooled.check_at_us and len(command.payload) <= room:
                verdict = self._verdict(command, check, self._next_source(pooled))
                if verdict == RETRY:
                    pooled.check_at_us = now_us + self._config.heartbeat_us // 2
                elif verdict:
                    self._refuse(command, verdict, self.raft.configuration.electorate)
                else:
                    key = command.content_id if self._ledger.is_idempotent(command) else command_id
                    commands.setdefault(key, command)
                    room -= len(command.payload)
        return tuple(commands.values())

    def _evidence(self, check: Validation) -> tuple[bytes, ...]:
        """The records that validation used. Followers fetch any that do not fit."""
        envelopes, size = [], 0
        for record in list(check.used)[:EVIDENCE_COUNT_MAX]:
            if signed := check.trust.recalled(record):
                envelope = signed.to_bytes()
                size += len(envelope)
                if size <= EVIDENCE_BYTES_MAX:
                    envelopes.append(envelope)
        return tuple(envelopes)

    def _review(self) -> None:
        """Expires proposals, and replaces a leader that makes no progress."""
        raft, config, now_us = self.raft, self._config, self._now.monotonic_us
        stalled_us = now_us - max(self._progress_us, raft.leader_since_us)
        if raft.role is Role.LEADER and raft.slots and stalled_us > config.stall_us:
            raft.resign(now_us)
        for command_id, pooled in self._pool.items():
            if command_id in self._ledger.seen or now_us - pooled.heard_us > 4 * config.retry_us:
                self._pool.pop(command_id)
            elif raft.leader is not None and raft.leader != self._own:
                self._watch(raft.leader, pooled)

    def _watch(self, leader: PeerId, pooled: _Pooled) -> None:
        """Forwards a waiting proposal, and stops following a leader that may be censoring it."""
        config, now_us = self._config, self._now.monotonic_us
        waited_us = now_us - max(pooled.since_us, self.raft.leader_since_us)
        if now_us - self.raft.leader_since_us < 2 * config.retry_us:
            pooled.forwarding.reset()
        if waited_us < 2 * config.retry_us or now_us < pooled.check_at_us:
            return
        pooled.check_at_us = now_us + config.retry_us
        if pooled.forwarding.is_due(now_us):
            pooled.forwarding.attempted(now_us)
            self._storage.send(leader, Submit(pooled.command))
        if not self.raft.configuration.liars:
            return
        if self._verdict(pooled.command, self._check(), pooled.sender):
            pooled.since_us = now_us
        elif waited_us > config.stall_us:
            self._distrusted_until_us[leader] = now_us + 5 * config.stall_us

    # Certificates.

    def _sign(self, entry_hash: Digest) -> None:
        now_us = self._now.monotonic_us
        if entry_hash != self._signing:
            self._signing = entry_hash
            self._sign_retry.reset()
        if self._sign_retry.is_due(now_us) and self._own in self.raft.configuration.electorate:
            self._sign_retry.attempted(now_us)
            done = partial(self._signed, entry_hash)
            self._storage.emit(SignRequest(Entry.LABEL, entry_hash, done))

    def _signed(self, entry_hash: Digest, signature: bytes) -> None:
        key = self._host.core.own.key
        endorse = Endorse(entry_hash, Endorsement(self._own, key, signature))
        for peer in self.raft.configuration.electorate:
            self._storage.send(peer, endorse)

    def certificate(self) -> Certified | None:
        """The next entry, once a quorum has signed it."""
        entry, voters = self.raft.entry(self._ledger.index + 1), self._ledger.voters
        if entry is None or entry.previous != self._ledger.head:
            return None
        signers = [peer for peer, each in self._endorsements.items() if each.hash == entry.hash]
        if not voters.configuration.is_quorum(signers):
            return None
        signatures = (self._endorsements[peer].endorsement for peer in sorted(signers))
        valid = {each.voter: each for each in signatures if is_endorsed(voters, entry.hash, each)}
        is_certified = voters.configuration.is_quorum(valid)
        return Certified(entry, tuple(valid.values())) if is_certified else None
