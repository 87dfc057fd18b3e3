"""Handles recall commands, deciding what the caller may read before ranking (P12)."""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from hive.memory.delta import commitment_of
from hive.memory.log import Held, State
from hive.memory.ranking import Candidate
from hive.protocol import refusals
from hive.protocol.commands import Declined, Hit, Recall, Recalled
from hive.protocol.core import Core, Effects
from hive.protocol.events import RefusedNews, Reply, RequestId, Search, Searched
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.persistence.expiry import Expiry
from hive.protocol.refusals import Refusal
from hive.trust.capability import RECALL, covers_namespace
from hive.trust.chain import Chain
from hive.trust.records import AGENT_LIFE_MS, DAY_MS, AgentRecord, IssuerRecord
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import DeltaId, Inception, RecordId

READ_GRACE_MS = 7 * DAY_MS
PENDING_COUNT_MAX = 1_024
SOUGHT_COUNT_MAX = 4_096
"""How many the index is asked for at most where much of what it names has ended already."""
_CHANGED = Refusal(refusals.BODY_MISMATCH, "corrupted on the local disk: run `hive repair`")


@dataclass(slots=True)
class _Pending:
    """A search in progress, and what its events have delivered so far."""

    command: Recall
    search: Search
    seen_count: int = 0
    hits: list[Hit] = field(default_factory=list)
    changed: Effects = field(default_factory=list)


class RecallHandler:
    """The part of a peer that answers questions."""

    def __init__(self, core: Core, agents: dict[Inception, RecordId], expiry: Expiry) -> None:
        self._core = core
        self._expiry = expiry
        self._agents = agents
        self._asked: BoundedMap[RequestId, _Pending] = BoundedMap(PENDING_COUNT_MAX)

    def ask(self, request: RequestId, command: Recall, now: Now) -> Effects:
        """Restricts the question to what the agent may read, then searches."""
        record = self._agents.get(command.agent)
        leaf = reading_chain(self._core, record, now) if record else None
        if leaf is None:
            lack = self._core.lack_of_leaf([record] if record else [])
            return [Reply(request, Declined(lack))]
        namespaces = self._readable(leaf, command.prefix, now)
        if not namespaces or not command.text.strip():
            return [Reply(request, Recalled((), namespaces, command.is_exact))]
        search = Search(
            request,
            command.text,
            namespaces,
            command.count,
            command.is_exact,
            command.filter,
            command.is_keyword,
            command.folds,
            command.now_ms,
        )
        self._asked.put(request, _Pending(command, search))
        return [search]

    def sought(self, command: Recall, now: Now) -> str:
        """The prefix asked about, where the agent may recall something under it; else ""."""
        record, prefix = self._agents.get(command.agent), command.prefix
        leaf = self._core.live_chain(record, now) if record else None
        may = leaf is not None and any(
            each.actions & RECALL
            and (covers_namespace(each.prefix, prefix) or covers_namespace(prefix, each.prefix))
            for each in leaf.capabilities
        )
        if leaf is not None and not may:  # by a reader grant
            may = self._core.may_recall(leaf, prefix, now.wall_us // MILLISECOND_US)
        return prefix if may else ""

    def _readable(self, leaf: Chain, prefix: str, now: Now) -> tuple[str, ...]:
        wall_ms = now.wall_us // MILLISECOND_US
        return tuple(
            namespace
            for namespace in self._core.reader.namespaces()
            if covers_namespace(prefix, namespace)
            and self._core.may_recall(leaf, namespace, wall_ms)
        )

    def searched(self, event: Searched) -> Effects:
        """Turns ids into hits; what was forgotten since the search began, or ended, is gone.

        A body that the disk changed is not the author's word any more (P1): told, not answered.
        """
        asked = self._asked.pop(event.request)
        if asked is None:
            return []
        command, search, hits, changed = asked.command, asked.search, asked.hits, asked.changed
        asked.seen_count += len(event.hits)
        bare = (Candidate(id, score, b"", False) for id, score in event.hits)
        for each in event.details or bare:
            if len(hits) == command.count:
                break
            ids = map(DeltaId, each.ids)
            if live := [held for id in ids if (held := self._live(id, asked))]:
                copy_count = each.copy_count - (len(each.copies) + 1 - len(live))
                hits.append(Hit(live[0], each.score, each.is_strong, tuple(live[1:]), copy_count))
        if event.is_partial:
            self._asked.put(event.request, asked)
            return []
        if len(hits) < command.count and asked.seen_count == search.count < SOUGHT_COUNT_MAX:
            wider = replace(search, count=min(4 * search.count, SOUGHT_COUNT_MAX))
            self._asked.put(event.request, _Pending(command, wider))
            return [wider]
        answer = Recalled(tuple(hits), search.namespaces, event.is_exact)
        return [*changed, Reply(event.request, answer)]

    def _live(self, id: DeltaId, asked: _Pending) -> Held | None:
        """The memory, unless it is forgotten, expired, unreadable or damaged."""
        held = self._core.pending.held(id)
        if held is None or held.state is not State.LIVE or not held.delta.body:
            return None
        header = held.delta.header
        if header.namespace not in asked.search.namespaces or self._expiry.is_hidden(header):
            return None
        if held.delta.is_its_own and commitment_of(held.delta.body) == header.commitment:
            return held
        asked.changed.append(RefusedNews(_CHANGED, None, id))
        return None


def reading_chain(core: Core, agent: RecordId, now: Now) -> Chain | None:
    """A local agent's chain for reads, extended by the grace if only its renewal is overdue.

    Other expiries are decisions and get no grace: an agent record issued with a short lifetime,
    a capability's own end, and the issuer, organisation and root records.
    """
    if live := core.live_chain(agent, now):
        return live
    chain = core.trust.chain_of(agent)
    if chain is None or core.trust.is_revoked(chain) or core.is_known_revoked(core.own.record):
        return None
    end_ms = chain.not_after_ms + READ_GRACE_MS
    for signed in map(core.trust.recalled, chain.record_ids):
        if signed is None:
            return None
        record = signed.record
        if isinstance(record, IssuerRecord) and core.live_chain(signed.id, now) is None:
            return None
        if isinstance(record, AgentRecord) and _life_ms(record) < AGENT_LIFE_MS:
            end_ms = min(end_ms, record.not_after_ms)
    extended = replace(chain, not_after_ms=end_ms)
    return extended if extended.is_valid_at(now.wall_us // MILLISECOND_US) else None


def _life_ms(record: AgentRecord) -> int:
    return record.not_after_ms - record.not_before_ms
