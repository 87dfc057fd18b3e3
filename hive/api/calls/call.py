"""Who is calling, and what that caller may see.

A handler reaches stored data through its `Call`. `Call.may_read` is the one read check: listings,
counts and id lookups are built on it, so that unreadable data looks the same as absent data.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property, partial
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

import trio

from hive.api import outbox
from hive.api.calls.admission import require_repeatable, require_storable
from hive.api.calls.arguments import DURABILITY_TIMEOUT_S, digits_of, require_namespace
from hive.api.calls.cursors import Cursors
from hive.api.calls.default_namespace import is_filled_in, unconfirmed_default
from hive.api.calls.drafts import approval_needed, refused, written
from hive.api.calls.idempotency import LogLocks, RecentWrites
from hive.api.calls.import_cache import ImportCache
from hive.api.calls.journal import EarlierWrites, WriteJournal
from hive.api.calls.results import Written
from hive.api.calls.schema import ECHO_MAX
from hive.api.calls.spelling import likely_namespace
from hive.api.calls.watch_states import WatchStates
from hive.errors import (
    DAMAGED_HINT,
    ConfigError,
    HiveError,
    NotFound,
    NotPermitted,
    Refused,
    StateError,
    StoreDamaged,
    Unauthenticated,
)
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authoring import Draft, Unsigned, drafts_of
from hive.memory.deltas.delta import ACTION_OF, Delta, Header, Kind
from hive.memory.deltas.log import Held
from hive.memory.deltas.tasks import task_markers
from hive.memory.durability import LOCAL, require_class
from hive.memory.namespaces import prefixes_of
from hive.memory.projects import Project, has_own_records
from hive.node import clocks
from hive.node.approvals.pending_writes import request_approval
from hive.node.credentials.task_scope import TaskScope
from hive.node.credentials.task_tokens import TaskTokens
from hive.node.home import AGENT_PREFIX, ISSUER
from hive.node.memories.admission import IMPLICIT, Naming, is_denial, is_erasure, require_admissible
from hive.node.monitoring.refused_writes import agent_remedy
from hive.node.monitoring.writes import with_nodes
from hive.node.node import Node
from hive.node.runtime.driver import BULK_COUNT
from hive.node.standbys.kinds.default_namespaces import Default, may_write_in
from hive.node.storage.log_recency import LogRecency
from hive.node.storage.memory_reader import MemoryReader
from hive.policy.model import CLIENT_CUSTODY
from hive.protocol.commands import Answer, Author, Authored, Declined
from hive.protocol.refusals import (
    APPROVAL_REQUIRED,
    LEAF_NOT_VALID,
    NOT_COVERED,
    NOT_FRESH,
    Refusal,
)
from hive.protocol.state.namespace_scan import namespaces_under
from hive.store.lmdb.decoded import DecodedEntries
from hive.trust.capability import RECALL, covers_namespace
from hive.trust.records import AgentRecord
from hive.trust.verification.chain import Chain
from hive.wire.ids import DIGEST_BYTES, DeltaId, Inception, RecordId

if TYPE_CHECKING:
    from hive.node.config import NodeConfig
    from hive.node.credentials.preparation import Preparation
    from hive.node.pool.table import Term

PREFIX_MATCH_COUNT_MAX: Final = 256
BATCH_COUNT: Final = 128
BATCH_BYTES: Final = 512 * 1_024
"""A batch of deltas ends at either limit, which bounds its memory and its time on the loop."""


@dataclass(frozen=True, slots=True)
class Caller:
    """The operator, or one agent of this node. Get one from `Api.authenticate` or `as_agent`."""

    agent: Inception | None
    token_hash: str = ""
    """Of the token that it presented, which is checked again on every call."""
    expires_at_ms: int = 0
    """The expiry of a task token or a JWT."""
    rule: str = ""
    """The id of the workload rule that accepted its JWT."""
    task: TaskScope | None = None
    preparation: Preparation | None = None
    """Collects the call's writes unsigned, instead of storing them."""
    may_be_expired: bool = False
    """Accepts an expired record, for the call that renews it."""
    on_feed: Callable[[Any], None] | None = None
    """Receives the `Feed` that `changes` opens, so that a stream can go on reading it."""
    pool_term: Term | None = None
    """Set while a pool's primary runs the call: the term in which it may write."""
    journal: WriteJournal | None = None
    """Set for a request with an `Idempotency-Key`."""
    forwarder_settings: NodeConfig | None = None
    """Of the pool's node that took the call. Its default namespace and its aliases apply."""

    @property
    def is_operator(self) -> bool:
        """Whether the caller may do everything."""
        return self.agent is None


OPERATOR: Final = Caller(None)


@dataclass(frozen=True, slots=True)
class CallScope:
    """What a request's `namespace` and `scope_id` select, whatever else its caller may read."""

    name: str = ""
    base: str = ""
    """In a read with `scope_id`: the namespace whose other children are other users' scopes."""
    confines_ids: bool = False
    has_scope_id: bool = False
    project: Project | None = None
    excluded: str = ""
    """A prefix that the operation leaves out."""
    without_kind: str = ""
    """A kind of memory that its filters leave out."""
    naming: Naming = IMPLICIT
    is_internal: Callable[[str], bool] | None = None
    """Tests for the namespaces of hive's own records, which are left out unless `name` is one."""
    moved_to: str = ""
    """In a read by a project's former private name: the namespace that it has now."""
    is_project: Callable[[str], bool] | None = None
    """In a call that names a namespace: tests whether a segment is the name of a project."""

    def trees(self, prefix: str) -> tuple[str, ...]:
        """The prefixes that a read of `prefix` covers."""
        return (prefix, self.moved_to) if self.moved_to and prefix == self.name else (prefix,)

    def covers(self, prefix: str, namespace: str) -> bool:
        """Whether a read of `prefix` covers the namespace."""
        return any(covers_namespace(tree, namespace) for tree in self.trees(prefix))

    @property
    def has_hidden_namespaces(self) -> bool:
        return bool(self.base or self.project or self.excluded or self.is_internal)

    def hides(self, namespace: str) -> bool:
        """Whether the namespace belongs to another scope or project, or to hive itself."""
        if self.is_internal and namespace != self.name and self.is_internal(namespace):
            return True
        if self.project and self.project.hides(namespace):
            return True
        if self.excluded and covers_namespace(self.excluded, namespace):
            return True
        if not (self.base and covers_namespace(self.base, namespace)):
            return False
        return not (
            covers_namespace(self.name, namespace) or covers_namespace(namespace, self.name)
        )

    def branches(self, prefix: str) -> list[tuple[str, Sequence[str]]]:
        """Where a listing of `prefix` must look: trees, each with the names to skip below.

        They have every namespace that is not hidden, and leave out other scopes and projects.
        """
        omitted = [name for name in (self.base, self.excluded) if name]
        trees = [self.name] if self.base else []
        singles = list(prefixes_of(self.name)) if self.base else []
        if project := self.project:
            omitted.append(project.personal)
            trees += project.read_namespaces
            singles += project.single_namespaces
        if any(covers_namespace(tree, prefix) for tree in trees):
            return [(prefix, ())]
        found: list[tuple[str, Sequence[str]]] = []
        if not (project and project.is_exclusive):
            found.append((prefix, omitted))
        found += [(name, [name]) for name in singles if name and covers_namespace(prefix, name)]
        return found + [(tree, ()) for tree in trees if covers_namespace(prefix, tree)]


_NO_SCOPE: Final = CallScope()


class SharedState:
    """What all calls to one node share, whichever server they came through."""

    def __init__(self, node: Node) -> None:
        self.tokens = node.tokens
        self.task_tokens = TaskTokens(node.keyring, node.trust, node.own)
        self.cursors = Cursors()
        self.locks = LogLocks()
        self.recent_writes = RecentWrites(
            node.store, node.retention, lambda task: node.nursery.start_soon(task)
        )
        self.watches = WatchStates()
        self.log_recency = LogRecency(node.store)
        self.imports = ImportCache()
        self.reading_count = 0
        """The reads whose handlers are running, without long polls."""
        self.editing = node.editing
        self.search_marks: dict[int, bytes] = {}
        """By subject case, the marks that `hive.api.erasure.late_entries` does not store."""

    def require_valid(self, node: Node, caller: Caller, now_ms: int) -> None:
        """Raises `Unauthenticated` if the credential, or its parent, expired or was revoked.

        A retired or revoked node raises `Refused` for every caller but its operator.
        """
        if not caller.is_operator:
            node.identity.removal.require_member()
        if caller.token_hash or caller.rule or caller.task:
            node.require_current_revocations()
        if 0 < caller.expires_at_ms <= now_ms:
            raise Unauthenticated("the token has expired", hint="get a new one from its source")
        if caller.token_hash:
            self.tokens.require(caller.token_hash)
        if caller.task and caller.task.signer:
            self.task_tokens.require_signer(caller.task.signer, caller.expires_at_ms)
        if caller.rule and caller.rule not in node.workloads.rules.active:
            raise Unauthenticated("the token's workload rule was removed", hint="sign in again")
        if caller.rule and caller.agent:
            node.workloads.enrolment.require_unrevoked(caller.agent)


def agent_name(node: Node, agent: Inception) -> str:
    """The name of one of this node's agents; "" if it has no record here."""
    record = node.agents.record_of(agent)
    signed = node.trust.signed(record) if record else None
    return signed.record.name if signed and isinstance(signed.record, AgentRecord) else ""


def find_agent(node: Node, name: str | None) -> Inception:
    """An agent of this node by name or hex inception; without a name, the default agent."""
    wanted = name or node.settings.agent
    if wanted and (agent := node.agents.find(wanted)):
        return agent
    raise NotFound(
        f"no agent {wanted[:ECHO_MAX]!r} on this node" if wanted else "this node has no agent yet",
        hint=f"{agent_remedy(node)}; see `hive agent list`",
    )


def _for_task(task: TaskScope, namespace: str, drafts: Sequence[Draft]) -> list[Draft]:
    """The drafts marked with the task's name; raises `NotPermitted` outside its scope."""
    for kind in dict.fromkeys(each.kind for each in drafts):
        if not task.allows(ACTION_OF[kind], namespace):
            raise task.refusal(f"write a {kind.name.lower()} entry in {namespace}")
    markers = task_markers(task.name)
    return [replace(each, parents=(*each.parents, *markers)) for each in drafts]


def _by_namespace(placed: Iterable[tuple[str, Draft]]) -> dict[str, list[Draft]]:
    grouped: dict[str, list[Draft]] = {}
    for namespace, draft in placed:
        grouped.setdefault(namespace, []).append(draft)
    return grouped


def _require_only_forgets(namespace: str, drafts: Sequence[Draft]) -> None:
    """A model that could announce a project could start sharing it."""
    if any(each.kind != Kind.FORGET for each in drafts):
        hint = "choose another namespace"
        raise NotPermitted(f"only the node's operator may write in {namespace}", hint=hint)


class Call:
    """One invocation of an operation.

    An agent always sees only what it may read. The operator sees everything, unless it names an
    agent in a read-only operation: then it gets that agent's view.
    """

    def __init__(
        self,
        node: Node,
        shared: SharedState,
        caller: Caller,
        agent: str | None,
        read_only: bool,
        outbox_use: outbox.Use = outbox.UNUSED,
    ) -> None:
        self.node = node
        self.shared = shared
        self.caller = caller
        self.sees_everything = caller.is_operator and not (agent and read_only)
        self.acts_as_agent = bool(agent) or not caller.is_operator
        self._named = agent
        self._read_only = read_only
        self._chain: Chain | None = None
        self.durability = ""
        self.timeout_s: float = DURABILITY_TIMEOUT_S
        self.stored: list[DeltaId] = []
        self.unconfirmed = ""
        """Why writes that are wholly stored may not be acknowledged (P6), if there are any."""
        self.repeated: list[DeltaId] = []
        """Writes of an earlier request that this one acknowledges, beside those in its result."""
        self.outbox_use = outbox_use
        self.may_queue = outbox_use.may_queue
        self.queued: dict[DeltaId, outbox.Queued] = {}
        """The writes in the outbox that this call acknowledges."""
        self._stored_memories = MemoryReader(node)
        self._reader: MemoryReader | None = None
        self._decoded = DecodedEntries()
        self.scope = _NO_SCOPE
        self.allows_blocked = False
        """Whether a dry run succeeds although the real call would need an approval or a contact."""
        self.warnings: list[str] = []
        """Added to the result, whose type must then extend `Warned`."""
        self.disclosed: dict[str, list[bytes]] = {}
        """For the read log, by namespace: see `disclose`."""
        self.copied: set[str] = set()
        """Those of `disclosed` that were copied as a whole."""
        self.summarises_scope = False
        """Whether the result depends on entries of any namespace in scope, as a count does."""
        self.may_repeat = False
        """Whether the read gate would run the call again, if its answer were outdated."""
        self.granted: set[str] = set()
        """The namespaces that the caller was found to be allowed to read, for the read gate."""
        self.quoted: dict[str, str] = {}
        """The hex id and namespace of each delta that `quote` returned."""
        self.denied: dict[str, list[bytes]] = {}
        """By namespace, the ids that the caller named and may not read; none for a write."""
        self.found: list[tuple[str, DeltaId]] = []
        """The namespace and id of each delta that the caller named. An error can quote it."""
        self.reads_own_only = False
        """Set by `confine_to_own`, whose caller removes other organisations' entries."""
        self._checked: dict[str, bool] = {}
        self._destinations: set[str] = set()
        self._has_used_default = False
        self._allowed: tuple[str, Sequence[Draft]] | None = None
        """The write that `check` passed last, unless it needs approval."""
        self.authorise()

    def authorise(self) -> None:
        """Checks the caller's token and record. An operation that waits calls it again."""
        self._now, self._chain = clocks.read(), None
        self.now_ms = self._now.wall_us // 1_000
        self.shared.require_valid(self.node, self.caller, self.now_ms)
        if self.sees_everything:
            return
        chain = self.chain
        named = self._named
        if named and named != chain.name and self.node.agents.find(named) != self.agent:
            raise NotPermitted(
                f"agent {chain.name!r} may not act as another agent", hint="leave `agent` out"
            )

    @cached_property
    def earlier(self) -> EarlierWrites:
        """What earlier requests with this call's `Idempotency-Key` have written."""
        journal = self.caller.journal
        return journal.earlier if journal else EarlierWrites(self.node)

    @cached_property
    def agent(self) -> Inception:
        """The acting agent: the caller, the one that the operator named, or the default."""
        return self.caller.agent or find_agent(self.node, self._named)

    @property
    def chain(self) -> Chain:
        """The acting agent's verified chain, narrowed to a task's scope; raises `Refused`."""
        task = self.caller.task
        return task.narrow(self.agent_chain) if task else self.agent_chain

    @property
    def agent_chain(self) -> Chain:
        """`chain` without a task's limits."""
        if self._chain is None:
            record = self.node.agents.record_of(self.agent)
            # Ingress still needs a valid record.
            reads = self._read_only or self.outbox_use.is_visible
            found = self.node.records.agent_chain(record, self._now, reads=reads)
            if record and self._accepts_invalid(record):
                found = self.node.trust.chain_of(record) or found
            if isinstance(found, Refusal):
                raise refused(Declined(found))
            self._chain = found
        return self._chain

    def _accepts_invalid(self, record: RecordId) -> bool:
        """Whether the call goes on although the acting agent's record has ended."""
        if self.caller.may_be_expired:
            return not self.node.records.is_revoked(record)
        # The default agent may have ended with its node, but the operator's recall needs it.
        return self.sees_everything and self._read_only and bool(self.node.identity.removal.own)

    def reload_agent(self) -> None:
        """Makes the rest of the call use a record that it has just renewed."""
        self._chain = None
        self._now = clocks.read()
        self.now_ms = self._now.wall_us // 1_000

    def allows(self, action: int, namespace: str) -> bool:
        """Whether a capability of the acting agent covers the action here and now."""
        return self.chain.allows(action, namespace, self.node.own.region, self.now_ms)

    def may_read(self, namespace: str) -> bool:
        """The read check. Call it on the event loop; give worker threads `namespaces()`."""
        is_readable = not self.scope.hides(namespace) and self.has_read_right(namespace)
        if namespace in self._destinations:
            self._checked[namespace] = is_readable
        return is_readable

    @property
    def checked_destinations(self) -> dict[str, bool]:
        """The results of `namespace` that the handler tried to read, and whether it could."""
        return dict(self._checked)

    def has_read_right(self, namespace: str) -> bool:
        """`may_read`, whatever the request's scope and project."""
        if self.sees_everything:
            return self._operator_may_read(namespace)
        if self.caller.task and not self.caller.task.may_read(namespace):
            return False
        is_allowed = self.node.access.may_recall(self.agent_chain, namespace, self.now_ms)
        if is_allowed := is_allowed and self._is_within_window(namespace):
            self.granted.add(namespace)
        return is_allowed

    def _operator_may_read(self, namespace: str) -> bool:
        """No rule binds the operator. But an unreadable policy may require a read log."""
        return not self.node.access.policies.is_unreadable(namespace)

    def no_longer_granted(self) -> set[str]:
        """Those of `granted` that the caller may not read as of the last `authorise`."""
        allowed = self.node.access.recallable(self.agent_chain, self.granted, self.now_ms)
        return self.granted - {name for name in allowed if self._is_within_window(name)}

    def _is_within_window(self, namespace: str) -> bool:
        return self.reads_own_only or not self.node.access.is_past_window(namespace, self.now_ms)

    def confine(self, prefix: str) -> str:
        """The prefix of a query that the protocol runs with the agent's full rights."""
        return self.caller.task.confine(prefix) if self.caller.task else prefix

    def namespaces(self, prefix: str | None = "", count_max: int | None = None) -> tuple[str, ...]:
        """The stored namespaces at or below a prefix that the caller may read, sorted."""
        if not self.sees_everything:
            return self.agent_namespaces(prefix or "", count_max)
        if prefix:
            require_namespace(prefix)

        def stored(tree: str, count: int | None, omitted: Sequence[str]) -> tuple[str, ...]:
            if not omitted:
                return self.node.store.namespaces(tree, "", count)
            return tuple(islice(namespaces_under(self.node.store, [tree], omitted=omitted), count))

        limit = self._operator_may_read if self.node.access.policies.unreadable() else None
        return self._in_scope(stored, prefix or "", count_max, limit)

    def agent_namespaces(self, prefix: str = "", count_max: int | None = None) -> tuple[str, ...]:
        """Like `namespaces`, but what the acting agent may read, even if the operator calls."""
        if prefix:
            require_namespace(prefix)

        def readable(tree: str, count: int | None, omitted: Sequence[str]) -> tuple[str, ...]:
            records, chain = self.node.records, self.agent_chain
            return records.readable_namespaces(chain, tree, self.now_ms, count, omitted)

        found = self._in_scope(readable, prefix, count_max, self._further_limit())
        self.granted.update(found)
        return found

    def readable_among(self, names: Iterable[str], *, as_agent: bool) -> list[str]:
        """Those that `namespaces`, or else `agent_namespaces`, would list if they are stored."""
        found = [name for name in names if not self.scope.hides(name)]
        if self.sees_everything and not as_agent:
            return list(filter(self._operator_may_read, found))
        allowed = self.node.access.recallable(self.agent_chain, found, self.now_ms)
        found = list(filter(self._further_limit(), allowed))
        self.granted.update(found)
        return found

    def _further_limit(self) -> Callable[[str], bool] | None:
        """The test of what a task token, or the end of the offline window, leaves to the agent."""
        task = self.caller.task
        if self.node.identity.last_contact.has_window_ended(self.now_ms):
            return lambda name: self._is_within_window(name) and (not task or task.may_read(name))
        return task.may_read if task else None

    def _in_scope(
        self,
        listed: Callable[[str, int | None, Sequence[str]], tuple[str, ...]],
        prefix: str,
        count_max: int | None,
        accepts: Callable[[str], bool] | None = None,
    ) -> tuple[str, ...]:
        scope = self.scope
        if not (scope.has_hidden_namespaces or accepts):
            return listed(prefix, count_max, ())
        found: set[str] = set()
        branches = [branch for root in scope.trees(prefix) for branch in scope.branches(root)]
        for tree, omitted in branches:
            count = count_max
            while True:
                names = listed(tree, count, omitted)
                kept = [name for name in filter(accepts, names) if not scope.hides(name)]
                if not (count and count_max) or len(names) < count or len(kept) >= count_max:
                    break
                count *= 2
            found.update(kept)
        return tuple(sorted(found)[:count_max])

    def require_in_scope(self, held: Held) -> Held:
        """Returns a delta that the caller named; raises `NotFound` if the scope excludes it."""
        scope, id, namespace = self.scope, held.delta.id, held.delta.header.namespace
        if scope.confines_ids and not scope.covers(scope.name, namespace):
            self.denied.setdefault(namespace, []).append(id)
            raise NotFound(
                f"{id.hex()[:12]} is not in {scope.name[:ECHO_MAX]}",
                hint="an id needs no namespace",
            )
        self.found.append((namespace, id))
        return held

    @property
    def memories(self) -> MemoryReader:
        """The store, and the queued writes that the call sees. A read keeps its first snapshot."""
        kept = self._reader
        if kept is None or (kept.is_outdated and not self._read_only):
            kept = self._reader = outbox.reader(self)
        return kept or self._stored_memories

    def read_as_agent(self) -> None:
        """Hides other agents' queued writes, also from the operator."""
        self.outbox_use = self.outbox_use._replace(shows_all=False)
        self._reader = None

    def get(self, id: bytes, *, with_proof: bool = True) -> Held | None:
        """The delta with this id, if it is stored or queued, and readable."""
        return next(iter(self._load([DeltaId(id)], with_proof=with_proof)[0]), None)

    async def batches(
        self, ids: Sequence[DeltaId], *, with_proof: bool = True
    ) -> AsyncGenerator[list[Held]]:
        """What `get` finds for these ids, in order. Each batch is from one snapshot."""
        start = 0
        while start < len(ids):
            if start:
                await trio.lowlevel.checkpoint()
            batch, count = self._load(ids[start : start + BATCH_COUNT], with_proof=with_proof)
            start += count
            if batch:
                yield batch

    def _load(self, ids: Sequence[DeltaId], *, with_proof: bool) -> tuple[list[Held], int]:
        """The readable deltas among the first ids, and how many ids that covers."""
        # A read shows each entry once, so keeping it would only cost time and memory.
        decoded = None if self._read_only else self._decoded
        loaded = self.node.store.deltas(ids, BATCH_BYTES, with_proof=with_proof, decoded=decoded)
        is_readable: dict[str, bool] = {}
        found = []
        for id, held in zip(ids, loaded, strict=False):
            if held is None:
                if queued := self.memories.writes.get(id):
                    found.append(queued.held)
                continue
            if held.delta.is_damaged:
                self.node.storage.scrubber.request(id)
            header = held.delta.header
            if header.kind == Kind.READS:
                continue
            if header.namespace not in is_readable:
                is_readable[header.namespace] = self.may_read(header.namespace)
            if is_readable[header.namespace]:
                found.append(held)
        return found, len(loaded)

    def disclose(
        self, namespace: str, ids: Iterable[bytes] = (), *, is_whole: bool = False
    ) -> None:
        """Tells the read log of content that the result carries without naming its ids."""
        self.disclosed.setdefault(namespace, []).extend(ids)
        if is_whole:
            self.copied.add(namespace)

    def quote(self, held: Held) -> Delta:
        """A delta as it may be shown, for a result that carries it encoded, as a bundle does."""
        delta = self.node.retention.as_of_now(held).delta
        if not delta.body:
            return delta
        namespace = delta.header.namespace
        if not self._operator_may_read(namespace):
            raise StateError(
                f"this node cannot read a policy of {namespace}, so it exports nothing from it",
                hint="use another node; `hive doctor` says how to repair this one",
            )
        self.quoted[delta.id.hex()] = namespace
        return delta

    def reset_audit(self) -> None:
        """Clears what was noted for the read log and the warnings, before a stream's next page."""
        for noted in (self.disclosed, self.copied, self.denied, self.found, self.warnings):
            noted.clear()

    def find(self, prefix: str, *, or_own: bool = False, with_proof: bool = True) -> Held:
        """The one readable delta whose id starts with these hex digits; raises `NotFound`.

        `or_own` also finds the agent's own writes in namespaces that it may not read.
        """
        prefix = digits_of(prefix)
        octets = bytes.fromhex(prefix[: len(prefix) // 2 * 2])
        if len(prefix) == 2 * DIGEST_BYTES:
            if (named := self.get(octets, with_proof=with_proof)) and named.row:
                return self.require_in_scope(named)
            ids = list(filter(self.node.store.has, [DeltaId(octets)]))
        else:
            stored = self.node.store.ids_with_prefix(octets, PREFIX_MATCH_COUNT_MAX)
            ids = [id for id in stored if id.hex().startswith(prefix)]
        found = [held for id in ids if (held := self.get(id, with_proof=with_proof))]
        if or_own and not found:
            unread = filter(None, map(self.node.store.delta, ids))
            found = [held for held in unread if self._is_own(held.delta.header)]
        hidden = [] if len(found) == len(ids) else list(map(self.node.store.delta, ids))
        for held in filter(None, () if found else hidden):
            if held.delta.header.kind != Kind.READS:
                self.denied.setdefault(held.delta.header.namespace, []).append(held.delta.id)
        if self.sees_everything and not all(hidden):
            raise StoreDamaged(
                f"{prefix} is corrupted on disk and cannot be decoded", hint=DAMAGED_HINT
            )
        found = found or self._reissues_of(octets, prefix) or self._queued_with(prefix)
        if not found and self.sees_everything and self.node.store.cut_off_ids(octets, 1):
            hint = "a revocation or a fork may have cut it off: see `hive cut-off list`"
            raise NotFound(f"nothing on this node has the id {prefix}", hint=hint)
        if not found:
            hint = "see `hive log` for ids"
            if self.sees_everything and (previous := self.node.home.replaced_stores):
                hint = (
                    f"a restore may have left it in {previous[0]}: run `hive repair --from` with "
                    "that folder, and repeat this"
                )
            if self.scope.has_scope_id and self.scope.confines_ids:
                hint = f"only {self.scope.name} was searched: check `namespace` and `scope_id`"
            raise NotFound(f"nothing on this node has the id {prefix}", hint=hint)
        if len(found) > 1:
            raise StateError(
                f"{len(found)} ids on this node start with {prefix}", hint="give more digits"
            )
        return self.require_in_scope(found[0])

    def _queued_with(self, prefix: str) -> list[Held]:
        entries = outbox.queued_writes(self.node)
        named = [each.held for id, each in entries.items() if id.hex().startswith(prefix)]
        found = [each for each in named if each.delta.id in self.memories.writes]
        for delta in () if found else (each.delta for each in named):
            is_hidden = not self.outbox_use.is_visible
            if is_hidden and (self.sees_everything or self._is_own(delta.header)):
                raise StateError(
                    f"{prefix[:12]} is in this node's outbox, and not yet in a log",
                    hint="repeat this once it is sent: see `hive outbox list`",
                )
            if not self.may_read(delta.header.namespace):
                self.denied.setdefault(delta.header.namespace, []).append(delta.id)
        return found

    def _is_own(self, header: Header) -> bool:
        prefix = self.caller.task.prefix if self.caller.task else ""
        return header.author == self.agent and covers_namespace(prefix, header.namespace)

    def _reissues_of(self, octets: bytes, prefix: str) -> list[Held]:
        """The reissues that replace cut-off deltas with this prefix, so that old ids stay usable.

        Once the original is gone, only a reissue by this node's organisation is believed.
        """
        node, found = self.node, list[Held]()
        pairs = node.store.restored_pairs(PREFIX_MATCH_COUNT_MAX, (DeltaId(octets), DeltaId(b"")))
        for origin in dict.fromkeys(id for id, _ in pairs if id.hex().startswith(prefix)):
            reissues = node.history.restored_reissues(origin)
            if node.history.header_of(origin) is None:
                orgs = (node.trust.org_of(RecordId(each.delta.header.leaf)) for each in reissues)
                reissues = [
                    each for each, org in zip(reissues, orgs, strict=True) if org == node.own.org
                ]
            found += [each for each in reissues if self.may_read(each.delta.header.namespace)][:1]
        return found

    @property
    def default_namespace(self) -> str:
        """A task's prefix, or the node's setting, or a derived one if the agent cannot use that.

        An agent has the same default whether it calls or the operator names it.
        """
        self._has_used_default = True
        if self.caller.task:
            return self.caller.task.prefix
        derived = self._derived_default()
        return derived.namespace if derived else self._namespace_setting

    @property
    def _namespace_setting(self) -> str:
        return (self.caller.forwarder_settings or self.node.settings).namespace

    def _derived_default(self) -> Default | None:
        if self.caller.is_operator and not self._named:
            return None
        rights = self.agent_chain.capabilities
        if may_write_in(rights, self._namespace_setting):
            return None
        if self.caller.is_operator and not any(right.actions & ~RECALL for right in rights):
            return None
        return self.node.kinds.default_namespaces.of(self.agent, rights)

    def require_confirmed_default(self, namespace: str) -> None:
        """Raises `StateError` for a write that a default would take to new readers."""
        default = self._derived_default()
        if default is None or not covers_namespace(default.namespace, namespace):
            return
        if not self.node.kinds.default_namespaces.is_unconfirmed(default):
            return
        is_implicit = self._has_used_default
        if (named := self.scope.naming.namespace) and self.scope.is_project:
            is_implicit = is_filled_in(default.namespace, named, self.scope.is_project)
        if is_implicit:
            raise unconfirmed_default(self.node, self.agent, default.namespace)

    def namespace(self, given: str | None) -> str:
        """The validated namespace of a write."""
        name = given or self.default_namespace
        if not name:
            raise ConfigError("no namespace was given", hint="specify one with --namespace")
        require_namespace(name)
        if self.caller.task and not covers_namespace(self.caller.task.prefix, name):
            raise self.caller.task.refusal(f"use {name}")
        self._destinations.add(name)
        return name

    def require_durability(self, name: str, timeout_s: float) -> None:
        """Sets a class that this call's writes must meet in addition to the policy's."""
        self.durability = "" if name in ("", LOCAL) else require_class(name)
        self.timeout_s = timeout_s

    @property
    def may_need_receipts(self) -> bool:
        """False if everything that this call wrote, or found written, has class `local`."""
        names = self._destinations
        classes_of = self.node.writes.durability_classes
        return not names or any(classes_of(name, self.durability) for name in names)

    async def write(
        self, namespace: str, drafts: Sequence[Draft], *, is_restore: bool = False
    ) -> tuple[DeltaId, ...]:
        """Signs drafts as the acting agent and stores them here. `Api.call` awaits replicas.

        A restore keeps the expiries that the namespace accepted earlier.
        """
        drafts = await self.check(namespace, drafts, is_restore=is_restore)
        return await self._write_or_queue(namespace, drafts)

    async def write_checked(self, namespace: str, drafts: Sequence[Draft]) -> tuple[DeltaId, ...]:
        """`write` for drafts that `check` has returned. The present policy decides on approval."""
        self._allowed = None
        return await self._write_or_queue(namespace, drafts)

    async def _write_or_queue(self, namespace: str, drafts: Sequence[Draft]) -> tuple[DeltaId, ...]:
        if not (self.may_queue and drafts):
            return await self._write(namespace, drafts)
        self.require_key_on_node("sign this write")
        write = partial(self._write, namespace, drafts)
        journal = self.caller.journal
        before_queueing = partial(journal.commit_queued, drafts) if journal else None
        ids, queued = await outbox.write(self, namespace, drafts, write, before_queueing)
        self.queued |= {each.id: each for each in queued}
        return ids

    async def check(
        self,
        namespace: str,
        drafts: Sequence[Draft],
        *,
        is_restore: bool = False,
        is_signed: bool = False,
    ) -> Sequence[Draft]:
        """Raises what `write` would for a right, a policy or a limit, and changes nothing.

        A call with several effects checks all its writes first. Returns the drafts to sign.
        """
        if has_own_records(namespace) and not self.caller.is_operator:
            _require_only_forgets(namespace, drafts)
        if not is_erasure(namespace, [draft.kind for draft in drafts]):
            self.require_confirmed_default(namespace)
        try:
            if self.caller.task and not is_signed:
                drafts = _for_task(self.caller.task, namespace, drafts)
            if drafts:
                if pool := self.node.pool:
                    pool.require_allowed_region(namespace)
                found, is_allowed = await require_admissible(
                    self.node,
                    self.chain,
                    namespace,
                    drafts,
                    naming=Naming(namespace) if is_signed else self.scope.naming,
                    is_restore=is_restore,
                    pool_settings=pool.voting.settings.of_others() if pool else (),
                )
                self._allowed = (namespace, drafts) if is_allowed else None
                # The result that prepared a signed write had its warnings.
                self.warnings += [x for x in found if not (is_signed or x in self.warnings)]
        except HiveError as error:
            if is_denial(error):
                self.denied.setdefault(namespace, [])
            self._explain(error, namespace, drafts)
            raise
        return drafts

    async def check_all(
        self, placed: Iterable[tuple[str, Draft]], **options: bool
    ) -> list[tuple[str, Draft]]:
        """`check` for drafts in several namespaces. The drafts to sign keep their order."""
        placed = list(placed)
        checked: dict[str, Iterator[Draft]] = {}
        for namespace, drafts in _by_namespace(placed).items():
            if checked:
                await trio.lowlevel.checkpoint()
            checked[namespace] = iter(await self.check(namespace, drafts, **options))
        return [(namespace, next(checked[namespace])) for namespace, _ in placed]

    async def check_dry_run(self, placed: Iterable[tuple[str, Draft]], **options: bool) -> None:
        """Ends a dry run of these writes: raises what `write` would, and changes nothing."""
        held_back = []
        for namespace, drafts in _by_namespace(placed).items():
            await self.check(namespace, drafts, **options)
            held_back += [] if self._allowed else [namespace]
            if self.node.is_copy or not self.may_queue:
                await require_storable(self, namespace, drafts)
            if not self.caller.preparation:
                self.require_key_on_node("sign this write")
            elif namespace in held_back:
                self.require_key_on_node("request an approval")
            if not self.allows_blocked:
                self.require_no_outage(namespace)
            await trio.lowlevel.checkpoint()
        for namespace in () if self.allows_blocked else held_back:
            is_queued = self.may_queue and outbox.outage_refusal(self, namespace)
            if not is_queued:
                raise approval_needed(namespace)

    def require_no_outage(self, namespace: str) -> None:
        """For a dry run: raises `Refused` if a write could be neither stored nor queued now."""
        if not self.may_queue and (refusal := outbox.outage_refusal(self, namespace)):
            raise refused(Declined(with_nodes(self.node, refusal, namespace)))

    async def _write(self, namespace: str, drafts: Sequence[Draft]) -> tuple[DeltaId, ...]:
        await require_storable(self, namespace, drafts)
        is_allowed = self._allowed == (namespace, drafts) and not self.caller.preparation
        joins_group = self._joins_group(drafts)
        command = Author(
            self.agent, namespace, tuple(drafts), is_allowed=is_allowed, joins_group=joins_group
        )
        if preparation := self.caller.preparation:
            head = preparation.heads.get(namespace)
            batches = self.node.writes.prepare(command, head)
            if isinstance(batches, Refusal):
                if batches.reason is APPROVAL_REQUIRED:
                    self.require_key_on_node("request an approval")
                raise refused(Declined(with_nodes(self.node, batches, namespace)))
            self._destinations.add(namespace)
            return preparation.add(batches)
        self.require_key_on_node("sign this write")
        if journal := self.caller.journal:
            command = replace(command, stage=journal.stage, on_composed=journal.add)
        answer = await self._author(command)
        if isinstance(answer, Declined) and answer.refusal.reason is APPROVAL_REQUIRED:
            action = self.earlier.take_action(namespace) or await request_approval(
                self.node,
                self.chain,
                namespace,
                drafts[len(answer.already) :],
                self.durability,
                requested_at_ms=self.now_ms,
                before_proposing=journal.commit_action if journal else None,
            )
            detail = f"pending action {action.hex()[:16]}; {answer.refusal.detail}"
            answer = Declined(Refusal(APPROVAL_REQUIRED, detail))
        if not isinstance(answer, Authored):
            assert isinstance(answer, Declined)
            error = refused(Declined(with_nodes(self.node, answer.refusal, namespace)))
            self._explain(error, namespace, drafts)
            raise error
        self.stored += answer.ids
        self._destinations.add(namespace)
        return answer.ids

    def _joins_group(self, drafts: Sequence[Draft]) -> bool:
        """Whether a write should wait for concurrent ones. A forget never does, and neither does a
        write that holds the lock that a forget needs.

        A pool's puts share that lock (see `KeyGroups`), and do join. Otherwise they would hold it
        for more rounds of staging.
        """
        if len(drafts) > BULK_COUNT or not self.node.driver.is_grouping:
            return False
        editing = self.shared.editing
        if editing.locked() and editing.statistics().owner is trio.lowlevel.current_task():
            return False
        return Kind.FORGET not in [draft.kind for draft in drafts]

    async def _author(self, command: Author) -> Answer:
        """Submits a write, and notes what a refusal has left stored.

        If that is everything, the call goes on, and `conclude_write` withholds its result.
        """
        if self.node.pool and (term := self.caller.pool_term):
            answer = await self.node.pool.primary.author(command, term)
        else:
            answer = await self.node.driver.ask(command)
        if not isinstance(answer, Declined) or not answer.already:
            return answer
        if len(answer.already) < len(command.drafts):
            self.stored += answer.already
            return answer
        self.unconfirmed = answer.refusal.detail or answer.refusal.explanation
        return Authored(answer.already)

    def _explain(self, error: HiveError, namespace: str, drafts: Sequence[Draft]) -> None:
        if not isinstance(error, Refused):
            return
        if error.reason == NOT_COVERED.code:
            error.hint = self._namespace_hint(namespace, drafts[0].kind) + error.hint
        key = {
            NOT_FRESH.code: ISSUER,
            LEAF_NOT_VALID.code: AGENT_PREFIX + agent_name(self.node, self.agent),
        }
        if failure := self.node.identity.devices.failure_of(key.get(error.reason, "")):
            error.hint = f"a key cannot sign: {failure}; {failure.hint}"

    async def write_signed(self, batch: Unsigned, signature: bytes) -> None:
        """Stores a batch that the agent's client signed, unless it is stored. `check` it first."""
        namespace = batch.head.namespace
        if self.node.store.has(batch.ids[-1]):
            for kind in dict.fromkeys(each.kind for each in drafts_of(batch)):
                require_repeatable(self, namespace, [kind])
        else:
            drafts = drafts_of(batch)
            await require_storable(self, namespace, drafts)
            joins_group = self._joins_group(drafts)
            signed = (batch, signature)
            command = Author(self.agent, namespace, drafts, signed, joins_group=joins_group)
            if isinstance(answer := await self._author(command), Declined):
                raise refused(Declined(with_nodes(self.node, answer.refusal, namespace)))
        self.stored += batch.ids
        self._destinations.add(namespace)

    def require_key_on_node(self, what: str) -> None:
        """Raises `NotPermitted` if the acting agent keeps its own key."""
        record = self.node.agents.record_of(self.agent)
        chain = self.node.trust.chain_of(record) if record else None
        if chain and chain.custody_class == CLIENT_CUSTODY:
            raise NotPermitted(
                f"agent {chain.name} keeps its own key, so its node cannot {what}",
                hint="the Python client signs with `key=`; see docs/agents/own-key.md",
            )

    def _namespace_hint(self, namespace: str, kind: Kind) -> str:
        """For callers who misspell `commons` or leave out the organisation, as in `my-project`."""
        meant = likely_namespace(namespace, self.default_namespace)
        if not meant or kind != Kind.MEMORY or not self.allows(ACTION_OF[kind], meant):
            return ""
        return f"Check the spelling of {namespace}. Did you mean the namespace {meant}? If not: "

    def written(self, id: DeltaId) -> Written:
        """The acknowledgement of a delta that `write` returned."""
        done = written(self.require_stored(id).delta)
        return {**done, "sequence": 0, "queued": True} if id in self.queued else done

    def require_stored(self, id: DeltaId) -> Held:
        """A delta that `write` returned, whether or not the caller may read it. It may lack its
        proof."""
        prepared = self.caller.preparation.deltas if self.caller.preparation else {}
        held = prepared.get(id) or self.node.store.delta_to_show(id)
        queued = self.queued.get(id) or outbox.queued_writes(self.node).get(id)
        if held is None and queued:
            return self.queued.setdefault(id, queued).held
        held = held or outbox.sent_as(self.node, id)
        if held is None:
            raise StateError(
                f"{id.hex()[:12]} was written but has since been removed from its log",
                hint="a revocation or a proven fork truncated the log: see `hive cut-off list`",
            )
        return held
