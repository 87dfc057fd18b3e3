"""Makes reads of audited namespaces durable before their answers leave (P18).

Callers pass their entries to `record`, and release the answer only when it reports success. Each
namespace has at most one write in progress. Entries that arrive meanwhile share the next one, so
concurrent reads cost one signature and one fsync together. A write costs about as much as a recall,
and finishes too soon to collect many. So under load the next write also waits briefly for the reads
that are still being computed, like `commit_delay` in Postgres. A lone reader never waits.

The writes go through `Authoring` and ingress like any other, with the node as their author. They
need neither a policy lease nor freshness, so a node that is cut off keeps serving local reads.

The design of the read log, and its reasons:

- The records are deltas of the namespace itself. They are signed, hash-linked, replicated, anchored
  and repaired like memories, and reach exactly the namespace's holders and regions.
- The node is their author. A reader may have no right to write, or keep its own key. Revoking an
  agent does not touch the records of its reads.
- Nobody can forget them, and no other operation returns them. The audited party cannot remove them,
  and reading the change feed does not add to it.
- Retention does not erase them. An audit trail usually has to outlive its data, and a shorter
  retention must not be a way to remove it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from hive.batches import batched
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.audit import ID_COUNT_MAX, Read, ReadsBody
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import BODY_BYTES_MAX, SALT_BYTES, Kind
from hive.protocol import refusals
from hive.protocol.authoring import Authoring
from hive.protocol.commands import Answer, Author, Command, Declined, ReadsRecorded
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId
from hive.protocol.refusals import Refusal
from hive.trust.capability import covers_namespace
from hive.trust.verification.chain import Chain
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import DIGEST_BYTES, PeerId, digest

WAITING_COUNT_MAX: Final = 16_384
"""Answers that wait for their entries. Further reads are refused until there is room."""
WRITING_COUNT_MAX: Final = 256
"""Namespaces with a write in progress."""
GATHER_US: Final = 100 * MILLISECOND_US
GATHER_COUNT: Final = 16
"""Under load, a write starts after this time or with this many answers, whichever is first."""
_READ_BYTES_MAX: Final = 1_024
"""An upper bound for an encoded entry without its ids."""

Recorded = Callable[[Refusal | None, Now], Effects]


@dataclass(frozen=True, slots=True)
class RecordReads(Command):
    """Records the entries of one answer; answered by `ReadsRecorded` or `Declined`."""

    reads: tuple[Read, ...]
    expects_more: bool = False
    """Whether other reads are in progress on this node, and may soon need entries too."""


@dataclass(slots=True)
class _Waiter:
    done: Recorded
    log_count: int
    refusal: Refusal | None = None


_Group = list[tuple[_Waiter, list[Read]]]


class ReadLog(Component):
    """Writes this node's read logs."""

    commands = (RecordReads,)

    def __init__(self, core: Core, authoring: Authoring, seed: bytes, scope: Sequence[str]) -> None:
        """`scope` is the node's interest if that is strict. A node replicates the namespaces of its
        logs, so it starts none outside `scope` unless it has data there."""
        super().__init__(core)
        self._scope = scope
        self._authoring, self._seed = authoring, seed
        self._queued: dict[str, _Group] = {}
        self._writing: dict[str, _Group] = {}
        self._finished: deque[tuple[str, Answer]] = deque()
        self._waiting_count = self._queued_count = 0
        self._has_work = False
        self._is_busy = False
        """Whether reads overlapped with the last write, so that waiting will probably add some."""
        self._gather_until: MonotonicUs | None = None

    @property
    def deadline(self) -> MonotonicUs | None:
        return self._gather_until

    def ticked(self, now: Now) -> Effects:
        if self._gather_until is not None and now.monotonic_us >= self._gather_until:
            self._gather_until, self._has_work = None, True
        return []

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, RecordReads)
        gather_until = self._gather_until

        def reply(refusal: Refusal | None, now: Now) -> Effects:
            return [Reply(request, Declined(refusal) if refusal else ReadsRecorded())]

        effects = self.record(command.reads, reply, now)
        if command.expects_more and self._is_busy and self._queued_count < GATHER_COUNT:
            self._gather_until = gather_until or MonotonicUs(now.monotonic_us + GATHER_US)
        return effects

    def record(self, reads: Sequence[Read], done: Recorded, now: Now) -> Effects:
        """Calls `done` once: with None when every entry is on disk, or else with the refusal."""
        if not reads:
            return done(None, now)
        if self._waiting_count >= WAITING_COUNT_MAX:
            return done(Refusal(refusals.OVER_BUDGET, "too many reads are queued"), now)
        by_log: dict[str, list[Read]] = {}
        for read in reads:
            by_log.setdefault(self._log_of(read.namespace), []).append(read)
        waiter = _Waiter(done, len(by_log))
        for namespace, some in by_log.items():
            self._queued.setdefault(namespace, []).append((waiter, some))
        self._is_busy |= self._waiting_count > 0
        self._waiting_count += 1
        self._queued_count += 1
        self._gather_until, self._has_work = None, True
        return []

    def remote_read(
        self, asker: PeerId, agent: Chain | None, operation: str, namespace: str, now: Now
    ) -> Read:
        """An entry without ids for another node's question.

        The agent is named only if it belongs to that node's organisation, so that no organisation
        can put another's agent in the log.
        """
        contact = self.core.contacts.get(asker)
        node = contact.chain if contact else None
        org = node.org if node else self.core.contacts.org_of(asker) or b""
        agent = agent if agent and agent.org == org else None
        named = node or agent
        return Read(
            at_ms=now.wall_us // MILLISECOND_US,
            operation=operation,
            namespace=namespace,
            org=org,
            org_name=named.org_name if named else "",
            node=node.identity if node else b"",
            node_name=node.name if node else "",
            agent=agent.identity if agent else b"",
            agent_name=agent.name if agent else "",
        )

    def is_audited_here(self, namespace: str) -> bool:
        """Whether a namespace is audited, and this node may hold its read log."""
        core = self.core
        is_audited = core.policies.of(namespace).audits_reads
        if is_audited and not any(covers_namespace(each, namespace) for each in self._scope):
            is_audited = bool(core.reader.namespaces(namespace, "", 1))
        return is_audited and core.access.may_hold(core.own.peer, namespace)

    def _log_of(self, namespace: str) -> str:
        """The namespace whose log takes an entry: its own if stored, else its innermost policy's.

        A reader could otherwise create any number of namespaces by asking for them.
        """
        core = self.core
        if namespace in self._writing or core.reader.heads(namespace, 1):
            return namespace
        policies = core.policies.of(namespace).in_force[-1].policies
        is_held = bool(policies) and core.access.may_hold(core.own.peer, policies[-1].namespace)
        if not is_held:
            return namespace
        wanted = min((x for x in self._scope if covers_namespace(x, namespace)), default="")
        return max(policies[-1].namespace, wanted, key=len)

    def after_event(self, now: Now) -> Effects:
        if not self._has_work:
            return []
        effects: Effects = []
        while self._has_work:
            self._has_work = False
            while self._finished:
                effects += self._release(*self._finished.popleft(), now)
            if self._gather_until is None and self._queued:
                effects += self._start_writes(now)
        return effects

    def _start_writes(self, now: Now) -> Effects:
        self._is_busy, self._queued_count = self._waiting_count > 1, 0
        room = WRITING_COUNT_MAX - len(self._writing)
        effects: Effects = []
        for namespace in [each for each in self._queued if each not in self._writing][:room]:
            group = self._writing[namespace] = self._queued.pop(namespace)
            bodies = _in_bodies([read for _, some in group for read in some])
            drafts = tuple(Draft(Kind.READS, ReadsBody(self._salt(now), each)) for each in bodies)
            command = Author(self.core.own.inception, namespace, drafts)
            effects += self._authoring.write(command, partial(self._written, namespace), now)
        return effects

    def _salt(self, now: Now) -> bytes:
        """Derived from the peer's secret seed, so that no other random choice is disturbed."""
        unique = self.core.tokens.fresh().to_bytes(8) + now.wall_us.to_bytes(8)
        return digest("hive/reads-salt", self._seed + unique)[:SALT_BYTES]

    def _written(self, namespace: str, answer: Answer) -> None:
        self._finished.append((namespace, answer))
        self._has_work = True

    def _release(self, namespace: str, answer: Answer, now: Now) -> Effects:
        effects: Effects = []
        for waiter, _ in self._writing.pop(namespace):
            waiter.log_count -= 1
            if isinstance(answer, Declined):
                waiter.refusal = answer.refusal
            if not waiter.log_count:
                self._waiting_count -= 1
                effects += waiter.done(waiter.refusal, now)
        return effects


def _in_bodies(reads: Sequence[Read]) -> Iterator[tuple[Read, ...]]:
    """Splits entries with too many ids, and packs the entries into bodies that fit a delta."""
    body: list[Read] = []
    size = 0
    for read in reads:
        for ids in list(batched(read.ids, ID_COUNT_MAX)) or [()]:
            more = _READ_BYTES_MAX + len(ids) * (DIGEST_BYTES + 2)
            if size + more > BODY_BYTES_MAX - _READ_BYTES_MAX:
                yield tuple(body)
                body, size = [], 0
            body.append(read if len(ids) == len(read.ids) else replace(read, ids=ids))
            size += more
    yield tuple(body)
