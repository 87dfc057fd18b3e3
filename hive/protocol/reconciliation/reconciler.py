"""Pairwise anti-entropy: finds and fetches exactly the deltas that push missed.

A session starts with a few peers each round, with each new peer, and after each fetch. `Probe`
carries one SHA-256 digest over all namespaces that both sides may hold. Equal digests end the
session, for under 100 bytes in total. Otherwise the responder lists its namespaces with two digests
each. Where there are many, it skips the ranges of names whose digests match (`views`). The
initiator compares the namespaces that differ in up to three steps:

- `heads`: the last position and id of every log. Logs have no gaps, so heads determine which ids
  are held, and they reveal forks.
- `buckets`: SHA-256 over (id, state) in a tree of time buckets, if heads are too many or show no
  difference. This is range-based reconciliation (Meyer, arXiv 2212.13567) with a fixed tree, which
  makes collision-resistant digests cacheable; additive fingerprints could be forged.
- `windows`: the ids in the differing buckets, as a list or as a rateless IBLT (`iblt`).

Short digests and ids on the wire are keyed by both sides' salts, which are new in each session.
Nobody can craft collisions, and an accidental one disappears in the next session.

Missing deltas are then requested: by log range after step one, or from the peer's *offer* after
step three. `fetcher` keeps a bounded window of requests, and `server` replies within a budget. If
a stream breaks, the next session finds the rest. Scanning, hashing and encoding run in time slices
(`slices`) and are charged to the budget of the peer that caused them.

Fetched `Deltas` pass ingress like any others, and the caller reports stored ones with `Changed`.
After a fetch the peer is probed again, until the roots match. Roots that differ with nothing to
exchange (different interests, a quarantine) are skipped for `settled_us` unless one changes.

While writes keep arriving and sessions find nothing to fetch, up to `SKIPPED_ROUNDS_MAX` rounds in
a row are skipped. The first round after the writes always runs.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import assert_never

from hive.errors import MalformedFrame
from hive.protocol.limits.slices import Jobs, Work
from hive.protocol.machine import Received, Send, Ticked
from hive.protocol.messages import Deltas, WantDeltas
from hive.protocol.ports import StoreReader
from hive.protocol.reconcile_events import Changed, ReconcileRequested, Replied
from hive.protocol.reconciliation.bodies import Bodies
from hive.protocol.reconciliation.config import ReconcilerPorts
from hive.protocol.reconciliation.dialogue import Dialogue, Outgoing
from hive.protocol.reconciliation.elements import ChargeWork
from hive.protocol.reconciliation.events import (
    Agreed,
    Effect,
    Event,
    PeerConnected,
    PeerGone,
    Reconciled,
    Taken,
)
from hive.protocol.reconciliation.fetcher import Fetcher, Gap
from hive.protocol.reconciliation.holds import REVIEW_US, Holds
from hive.protocol.reconciliation.messages import (
    REQUEST_COUNT_MAX,
    SESSION_BYTES,
    Done,
    Probe,
    Pull,
    Same,
    Served,
    SessionMessage,
    WantChains,
    parse_untrusted,
)
from hive.protocol.reconciliation.offers import Offers
from hive.protocol.reconciliation.replica import FEW_NAMESPACES, Admissible, Replica
from hive.protocol.reconciliation.server import Answer, Server
from hive.protocol.reconciliation.session import Session, session_key
from hive.protocol.reconciliation.settled import Settled
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.protocol.state.digests import Digests
from hive.protocol.state.stalls import Work as StalledWork
from hive.trust.records import chain_digest
from hive.wire.clock import SECOND_US, Hlc, MonotonicUs, Now
from hive.wire.ids import Digest, Inception, PeerId
from hive.wire.randomness import Stream

Charge = Callable[[PeerId, int, MonotonicUs], bool]
"""Charges a number of signature checks to a peer's budget. Returns False if it is used up."""

_NO_ROOT = Digest(b"")
PROBE_BURST = 8
CACHED_PER_READ = 32
"""Comparing this many namespaces of a cached view costs about as much as reading one."""
SKIPPED_ROUNDS_MAX = 3
WRITING_US = SECOND_US
"""A round may be skipped if the replica has changed within this time."""
INBOX_MAX = 24
"""Messages queued per session while a reply is being computed. Enough for the pages of one list."""


class Reconciler:
    """The reconciliation state machine. Each of its messages is one labelled record on a stream."""

    def __init__(
        self,
        config: ReconciliationConfig,
        reader: StoreReader,
        admissible: Admissible,
        stream: Stream,
        charge: Charge,
        ports: ReconcilerPorts,
    ) -> None:
        self._stalls = ports.stalls
        self._config = config
        self._charge = charge
        self.org_of = ports.org_of
        self.notices = ports.notices
        self._stream = stream
        self._digests = Digests(reader, config.namespaces_cached_max, config.leaves_cached_max)
        self._jobs = Jobs(
            self._digests.slice, config.slice_lines, config.slice_pause_us, ports.gives_way
        )
        self._replica = Replica(
            reader, admissible, self._digests, ports.is_standing, ports.prefixes_for, ports.view_key
        )
        self._opened_at_us = 0
        self.uncompared: dict[PeerId, None] = {}
        """Peers with which no session has ended since they connected."""
        self._holds = Holds(ports.load_in, self.uncompared)
        self._fetcher = Fetcher(config, reader, self._stalls, self._holds)
        self.bodies = Bodies(config, self._replica, self._fetcher, stream, ports.owner_of)
        self._server = Server(config, self._replica, ports.owner_of, ports.as_shown)
        self._offers = Offers(config, self._org_of, ports.hidden)
        self._dialogue = Dialogue(config, self._replica, self._fetcher, self._offers, self._org_of)
        self._peers: dict[PeerId, int] = {}
        self._due: dict[PeerId, MonotonicUs] = {}
        self._rests_until: dict[PeerId, MonotonicUs] = {}
        self._sessions: dict[tuple[PeerId, bool], Session] = {}
        self._settled = Settled(config)
        self._tallies: dict[PeerId, dict[str, list[int]]] = {}
        self._opening: dict[PeerId, None] = {}
        self._probes: dict[PeerId, Probe] = {}
        self._replies: dict[PeerId, deque[Iterator[Answer]]] = {}
        """The unfinished replies to each peer. One slice is sent at `_reply_at`, in turns."""
        self._reply_at = MonotonicUs(0)
        self._uncharged_lines: dict[PeerId, int] = {}
        self._round_at: MonotonicUs | None = None
        self._round_wait_us = config.round_interval_us
        self._is_idle = False
        self._writing_until_us = 0
        self._skipped_count = 0
        self._ask_count_at_round = -1
        """The requests for deltas until the last round that ran."""
        self.deadline: MonotonicUs | None = None
        """When the next round, probe, slice or timeout is due."""
        self._now_us = MonotonicUs(0)
        self._out: list[Effect] = []
        self.first_met_us: MonotonicUs | None = None
        self.is_fetching = self._fetcher.is_fetching
        self.reconsider = self._fetcher.reconsider
        self.reconsider_all = self._fetcher.reconsider_all
        self.is_claimed = self._fetcher.is_claimed
        self.malformed_count = 0
        self.ignored_count = 0
        self.unpaid_count = 0

    def _org_of(self, peer: PeerId) -> bytes:
        return self.org_of(peer)

    def _next_due(self) -> MonotonicUs | None:
        times = [*self._due.values(), *(each.deadline for each in self._sessions.values())]
        parts = (self._round_at, self._fetcher.deadline, self._jobs.deadline, self._holds.deadline)
        times += [MonotonicUs(at) for at in parts if at is not None]
        times += [self._reply_at] if self._replies else []
        return min(times, default=None)

    @property
    def counters(self) -> dict[str, int]:
        """Counters for metrics."""
        return {
            "malformed": self.malformed_count,
            "ignored": self.ignored_count,
            "asks": self._fetcher.ask_count,
            "asks_timed_out": self._fetcher.timed_out_count,
            "asks_dropped": self._fetcher.dropped_count,
            "serving_throttled": self._server.throttled_count,
            "comparisons_refused": self._dialogue.windows.refused_count,
            "comparisons_unpaid": self.unpaid_count,
            "lines_read": self._digests.slice.spent_count,
        }

    def handle(self, event: Event, now: Now) -> Sequence[Effect]:
        """Handles one event and returns its effects in order."""
        now_us = self._now_us = now.monotonic_us
        match event:
            case PeerConnected():
                self._on_connected(event.peer, now_us)
            case PeerGone():
                self._on_disconnected(event.peer)
            case Received():
                self._on_frame(event.sender, event.untrusted_payload, now_us)
            case Changed():
                self.changed(event.namespace, event.hlc, now_us)
            case Taken():
                self._fetcher.note_taken(event.peer, event.count, now_us)
                if event.has_bodies:  # it may have more bodies
                    self.probe_soon(event.peer, now_us)
            case Replied():
                self._fetcher.replied(event.peer, event.size, now_us)
            case ReconcileRequested():
                self._request(event.peer, now_us)
            case Ticked():
                self._tick(now_us)
            case _:
                assert_never(event)
        self._jobs.run(now_us)
        self._advance(now_us)
        self.deadline = self._next_due()
        effects, self._out = self._out, []
        return effects

    def changed(self, namespace: str, stamp: Hlc | None, now_us: MonotonicUs) -> None:
        """Invalidates the digests that a stored write has changed. See `Changed`."""
        self._replica.changed(namespace, stamp)
        self._writing_until_us = now_us + WRITING_US
        self._reset_interval(now_us)

    @property
    def has_fetches(self) -> bool:
        """Whether a fetch is under way, and so waits for `Taken` and `Changed`."""
        return self._fetcher.has_fetches

    def probe_soon(self, peer: PeerId, now_us: MonotonicUs) -> None:
        """Plans a session with a peer that has deltas which this node lacks."""
        if peer in self._peers and peer not in self._holds.skipped:
            self._due.setdefault(peer, MonotonicUs(now_us + self._config.follow_up_us))
            self.deadline = self._next_due()

    def fetch(self, peer: PeerId, gap: Gap, now_us: MonotonicUs) -> None:
        """Fetches a gap that was found outside a session."""
        if peer in self._peers:
            self._fetcher.add(peer, gap, now_us)
            self.deadline = self._next_due()

    @property
    def is_catching_up(self) -> bool:
        """Whether a fetch is under way that has delivered deltas."""
        return self._fetcher.is_catching_up

    def want_chain(
        self, author: Inception, writer: Inception, namespace: str, first: int, last: int
    ) -> bytes:
        """Encodes a request for a range of one log, which any peer answers with `Deltas`."""
        chain = chain_digest(author, writer, namespace)
        gap = Gap(namespace, chain, first, last, b"")
        return WantChains(0, (self._fetcher.want(gap),)).to_body()

    def catch_up(self, now_us: int) -> tuple[int, dict[PeerId, int]]:
        """The deltas fetched in the latest catch-up, and those still to come from each peer."""
        return self._fetcher.fetched_count, self._fetcher.remaining(now_us)

    def has_fetched_from(self, peer: PeerId, now_us: int) -> bool:
        """Whether a comparison with the peer has ended, and no fetch or follow-up remains."""
        is_comparing = peer in self.uncompared or peer in self._due or self._is_under_way(peer)
        is_fetching = peer in self._fetcher.remaining(now_us) or self._fetcher.is_holding(peer)
        return peer in self._peers and not (is_comparing or is_fetching)

    @property
    def is_at_rest(self) -> bool:
        """Whether rounds have slowed down, because nothing changed and all probed peers agreed."""
        return self._round_wait_us > self._config.round_interval_us

    def _on_connected(self, peer: PeerId, now_us: MonotonicUs) -> None:
        if peer in self._peers or len(self._peers) >= self._config.peers_max:
            return
        self._peers[peer], self.uncompared[peer] = now_us, None
        if self.first_met_us is None:
            self.first_met_us = now_us
        self._due[peer] = MonotonicUs(now_us + self._stream.below(self._config.greeting_us))
        if self._round_at is None:
            self._plan_round(now_us)
        self._reset_interval(now_us)

    def _on_disconnected(self, peer: PeerId) -> None:
        self._peers.pop(peer, None)
        self.uncompared.pop(peer, None)
        self._due.pop(peer, None)
        self._rests_until.pop(peer, None)
        self._replica.forget(peer)
        self._settled.forget(peer)
        self._dialogue.forget(peer)
        self._fetcher.forget(peer)
        self._server.forget(peer)
        self._replies.pop(peer, None)
        self._offers.forget(peer)
        self._probes.pop(peer, None)
        self._uncharged_lines.pop(peer, None)
        for is_own in (True, False):
            self._drop((peer, is_own))
        self._flush(peer)
        if not self._peers:
            self._round_at = None

    def _plan_round(self, now_us: MonotonicUs) -> None:
        longer_us = min(2 * self._round_wait_us, self._config.round_rest_us)
        is_calm = self._is_idle and not self._sessions  # no reply is outstanding
        self._round_wait_us = longer_us if is_calm else self._config.round_interval_us
        self._is_idle = True
        jitter_us = self._stream.below(self._config.round_jitter_us + 1)
        self._round_at = MonotonicUs(now_us + self._round_wait_us + jitter_us)

    def _reset_interval(self, now_us: MonotonicUs) -> None:
        """Returns to the shortest round interval, because something changed or differs."""
        self._is_idle = False
        if self._round_at is not None and self.is_at_rest:
            planned_at = self._round_at
            self._plan_round(now_us)
            self._round_at = min(self._round_at, planned_at)
            self._is_idle = False
            self.deadline = self._next_due()

    def _request(self, peer: PeerId | None, now_us: MonotonicUs) -> None:
        for each in self._sample() if peer is None else [peer]:
            self._settled.invalidate(each)
            self._rests_until.pop(each, None)
            self._open(each, now_us)

    def _sample(self) -> list[PeerId]:
        return self._stream.sample(list(self._peers), self._config.round_peers)

    def _tick(self, now_us: MonotonicUs) -> None:
        if (skipped := self._holds.take_due(now_us)) is not None:
            self._open(skipped, now_us)
        if self._replies and now_us >= self._reply_at:
            self._send_slice(next(iter(self._replies)), now_us)
        for key in [key for key, each in self._sessions.items() if now_us >= each.deadline]:
            self._drop(key)
            self._flush(key[0])
        for peer in [peer for peer, at in self._due.items() if now_us >= at]:
            self._open_in_turn(peer, now_us)
        if self._round_at is not None and now_us >= self._round_at:
            self._plan_round(now_us)
            self._run_round(now_us)

    def _run_round(self, now_us: MonotonicUs) -> None:
        has_fetched = self._fetcher.ask_count != self._ask_count_at_round
        is_writing = now_us < self._writing_until_us
        if is_writing and not has_fetched and self._skipped_count < SKIPPED_ROUNDS_MAX:
            self._skipped_count += 1
            self._is_idle = False
            return
        self._skipped_count = 0
        self._ask_count_at_round = self._fetcher.ask_count
        for peer in self._sample():
            self._open_in_turn(peer, now_us)

    def _open_in_turn(self, peer: PeerId, now_us: MonotonicUs) -> None:
        is_early = now_us < self._opened_at_us + self._holds.session_spacing_us()
        if is_early and peer not in self.uncompared:
            self._due[peer] = MonotonicUs(now_us + REVIEW_US - now_us % REVIEW_US)
        else:
            self._opened_at_us = now_us
            self._open(peer, now_us)

    def _open(self, peer: PeerId, now_us: MonotonicUs) -> None:
        self._due.pop(peer, None)
        if now_us < self._rests_until.get(peer, 0):
            self._due[peer] = self._rests_until[peer]
            return
        key = (peer, True)
        if peer in self._peers and not self._is_under_way(peer) and self._has_room(key):
            self._opening[peer] = None
            self._jobs.add(self._probe(peer))

    def _is_under_way(self, peer: PeerId) -> bool:
        """Whether a session with the peer is open in either role. One session repairs both."""
        is_open = (peer, True) in self._sessions or (peer, False) in self._sessions
        return is_open or peer in self._opening or peer in self._probes

    def _probe(self, peer: PeerId) -> Work[None]:
        root = yield from self._replica.refresh(peer)
        self._opening.pop(peer, None)
        key = (peer, True)
        if peer not in self._peers or self._is_under_way(peer) or not self._has_room(key):
            return
        session = self._new_session(peer, self._salt(), root, self._now_us)
        session.is_own, session.awaiting = True, 1
        self._sessions[key] = session
        self._send(peer, Probe(session.id, session.own_root))
        self._want_bodies(peer, self._now_us)

    def _drop(self, key: tuple[PeerId, bool]) -> None:
        session = self._sessions.pop(key, None)
        if session is not None:
            session.is_over = True
            session.inbox.clear()
            session.window = None

    def _has_room(self, key: tuple[PeerId, bool]) -> bool:
        return key in self._sessions or len(self._sessions) < self._config.sessions_max

    def _salt(self) -> bytes:
        return self._stream.bits(8 * SESSION_BYTES).to_bytes(SESSION_BYTES, "big")

    def _new_session(
        self, peer: PeerId, id: bytes, own_root: Digest, now_us: MonotonicUs
    ) -> Session:
        return Session(
            peer=peer,
            id=id,
            is_own=False,
            deadline=MonotonicUs(now_us + self._config.session_timeout_us),
            last_deadline=MonotonicUs(now_us + self._config.session_longest_us),
            own_root=own_root,
            their_root=_NO_ROOT,
        )

    def _want_bodies(self, peer: PeerId, now_us: MonotonicUs) -> None:
        if (want := self.bodies.want(peer, now_us)) is not None:
            self._send(peer, want)

    def _on_frame(self, sender: PeerId, untrusted_payload: bytes, now_us: MonotonicUs) -> None:
        try:
            message = parse_untrusted(untrusted_payload)
        except MalformedFrame:
            self.malformed_count += 1
            return
        if sender not in self._peers:
            self.ignored_count += 1
            return
        match message:
            case Probe():
                self._on_probe(sender, message, now_us)
            case WantChains(ask=0):  # it repairs a gap, beside any reply in progress
                self._send_answer(sender, self._server.answer_chains(sender, message, now_us))
            case WantChains():
                self._reply(sender, self._server.slices_of_chains(sender, message, now_us), now_us)
            case Pull():
                slices = self._server.slices_of_pull(sender, message, self._offers, now_us)
                self._reply(sender, slices, now_us)
            case WantDeltas():
                self._send_answer(sender, self._server.answer_ids(sender, message, now_us))
            case Served():
                self._fetcher.served(sender, message, now_us)
            case _:
                self._on_session_message(sender, message, now_us)

    def _on_probe(self, sender: PeerId, probe: Probe, now_us: MonotonicUs) -> None:
        """Queues the reply to a probe, limited to one per `follow_up_us` (burst `PROBE_BURST`)."""
        spent_until = max(self._peers[sender], now_us) + self._config.follow_up_us
        key = (sender, False)
        is_over_limit = spent_until - now_us > PROBE_BURST * self._config.follow_up_us
        if is_over_limit or not self._has_room(key) or not self._should_answer(sender, probe):
            self.ignored_count += 1
            return
        self._peers[sender] = spent_until
        self._drop(key)
        if sender not in self._probes:
            self._jobs.add(self._answer_probe(sender))
        self._probes[sender] = probe

    def _should_answer(self, sender: PeerId, probe: Probe) -> bool:
        """Whether to answer the probe. If both sides probed at once, the lower salt initiates."""
        own = self._sessions.get((sender, True))
        if own is None or own.key:
            return True
        if own.id <= probe.session:
            return False
        self._end(own)
        return True

    def _answer_probe(self, sender: PeerId) -> Work[None]:
        root = yield from self._replica.refresh(sender)
        probe, key, now_us = self._probes.pop(sender, None), (sender, False), self._now_us
        if probe is None or not self._has_room(key):
            return
        self._drop(key)
        if root == probe.root or self._settled.holds(sender, root, Digest(probe.root), now_us):
            self._send(sender, Same(probe.session, root == probe.root))
            self._rest(sender)
            self._fetcher.in_step(sender, self._peers)
            if root == probe.root:
                self._agree(sender)
            return
        self._reset_interval(now_us)
        session = self._new_session(sender, probe.session, root, now_us)
        session.their_root, session.salt = Digest(probe.root), self._salt()
        session.key = session_key(session.id, session.salt)
        self._sessions[key] = session
        self._send(sender, self._dialogue.roots(session, ""))

    def _on_session_message(
        self, sender: PeerId, message: SessionMessage, now_us: MonotonicUs
    ) -> None:
        session = self._session_of(sender, message.session)
        if session is None:
            self.ignored_count += 1
            return
        session.messages += 1
        if not isinstance(message, Same):
            self._reset_interval(now_us)
        if session.messages > self._config.session_messages_max:
            self._end(session)
            return
        deadline = now_us + self._config.session_timeout_us
        session.deadline = MonotonicUs(min(deadline, session.last_deadline))
        session.inbox.append(message)
        if len(session.inbox) > INBOX_MAX:
            self._end(session)
        elif not session.is_busy:
            session.is_busy = True
            self._jobs.add(self._process_inbox(session))

    def _process_inbox(self, session: Session) -> Work[None]:
        """Answers a session's queued messages in order."""
        while session.inbox and not session.is_over:
            message = session.inbox.popleft()
            answer = self._dialogue.answer(session, message, self._charger(session), self._now_us)
            replies = yield from answer
            if session.is_over:
                return
            for each in replies:
                self._send(session.peer, each)
                if isinstance(each, Done):
                    self._end(session)
            self._conclude(session, message)
        session.is_busy = False

    def _conclude(self, session: Session, message: SessionMessage) -> None:
        if session.is_over or isinstance(message, Done | Same):
            self.uncompared.pop(session.peer, None)
        if isinstance(message, Done):
            if session.is_own:
                self._end(session)
            elif not session.is_over:
                self._end(session)
                if self._replica.shared_counts.get(session.peer, 0) <= FEW_NAMESPACES:
                    self._settled.compared(session, self._replica.root(session.peer), self._now_us)
        elif isinstance(message, Same) and session.is_own:
            self._end(session)
            self._fetcher.in_step(session.peer, self._peers)
            if message.is_equal:
                self._agree(session.peer)

    def _charger(self, session: Session) -> ChargeWork:
        """Returns a function that charges index lines to the rate limit of the session's peer,
        converted to signature checks."""

        def pay(lines: int) -> bool:
            if session.is_over:
                return False
            caused = self._uncharged_lines.get(session.peer, 0) + lines
            checks, self._uncharged_lines[session.peer] = divmod(
                caused, self._config.lines_per_check
            )
            if checks and not self._charge(session.peer, checks, self._now_us):
                self.unpaid_count += 1
                return False
            return True

        return pay

    def _session_of(self, peer: PeerId, id: bytes) -> Session | None:
        for is_own in (True, False):
            session = self._sessions.get((peer, is_own))
            if session is not None and session.id == id:
                return session
        return None

    def _end(self, session: Session) -> None:
        session.is_over = True
        key = (session.peer, session.is_own)
        if self._sessions.get(key) is session:
            self._drop(key)
        self._flush(session.peer)
        # A session that reached the limit has left namespaces to compare, so skip the pause.
        if len(session.namespaces) < self._config.session_namespaces_max:
            self._rest(session.peer)

    def _rest(self, peer: PeerId) -> None:
        """Pauses sessions with the peer in proportion to the work of the last one, if they share
        many namespaces. This bounds the share of time spent comparing."""
        shared_count = self._replica.shared_counts.get(peer, 0)
        if shared_count > FEW_NAMESPACES and peer in self._peers:
            count = self._replica.read_counts.get(peer) or shared_count // CACHED_PER_READ
            rest_us = count * self._config.rest_per_namespace_us
            self._rests_until[peer] = MonotonicUs(self._now_us + rest_us)

    def _agree(self, peer: PeerId) -> None:
        self._stalls.advanced(StalledWork.REPLICATION, peer)
        self.uncompared.pop(peer, None)
        if self._due.pop(peer, None):  # the pending probe is unnecessary, but bodies may be missing
            self._want_bodies(peer, self._now_us)
        self._flush(peer)
        self._out.append(Agreed(peer))

    def _reply(self, peer: PeerId, slices: Iterator[Answer], now_us: MonotonicUs) -> None:
        """Starts a reply, or queues it behind the peer's earlier ones."""
        if peer in self._replies:
            self._replies[peer].append(slices)
        else:
            self._replies[peer] = deque([slices], REQUEST_COUNT_MAX)
            self._send_slice(peer, now_us)

    def _send_slice(self, peer: PeerId, now_us: MonotonicUs) -> None:
        replies = self._replies.pop(peer)
        answer = next(replies[0])
        self._send_answer(peer, answer)
        if any(isinstance(each, Served) for each in answer.messages):
            replies.popleft()
        if replies:
            self._replies[peer] = replies
            self._reply_at = MonotonicUs(now_us + self._config.slice_pause_us)

    def _send_answer(self, peer: PeerId, answer: Answer) -> None:
        if answer.counts:
            self._settled.invalidate(peer)
        for message in answer.messages:
            self._send(peer, message)
        self._out += [Send(peer, frame) for frame in self.notices(peer, answer.forgotten)]
        for namespace, count in answer.counts.items():
            self._tally(peer, namespace)[1] += count

    def _tally(self, peer: PeerId, namespace: str) -> list[int]:
        return self._tallies.setdefault(peer, {}).setdefault(namespace, [0, 0])

    def _flush(self, peer: PeerId) -> None:
        for namespace, (received, sent) in self._tallies.pop(peer, {}).items():
            self._out.append(Reconciled(peer, namespace, received, sent))

    def _advance(self, now_us: MonotonicUs) -> None:
        moved = self._fetcher.advance(now_us)
        for taken in moved.taken:
            self._tally(taken.peer, taken.namespace)[0] += taken.count
        for peer, want in moved.asks:
            self._send(peer, want)
        for peer in moved.finished:
            if peer in self._peers:
                self._due[peer] = MonotonicUs(now_us + self._config.follow_up_us)

    def _send(self, peer: PeerId, message: Outgoing | WantChains | Pull | Deltas | Served) -> None:
        self._out.append(Send(peer, message.to_body()))
