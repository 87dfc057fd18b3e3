"""Tracks each partner's last contact, and which writes of shared projects a partner has.

The replication lag of `hive status` does not answer this. It counts a copy on the person's own
second machine, and after a restart it counts a whole log whose last write is unconfirmed.

The state is saved as JSON. It is only reported, so losing it loses no memory.
"""

from __future__ import annotations

import json
import math
from typing import Final, NamedTuple, Protocol

import trio

from hive.errors import HiveError
from hive.memory.deltas.log import Head
from hive.node.concurrency.committing import commit_in_order
from hive.node.concurrency.passes import SOON, Passes
from hive.node.config import NodeConfig
from hive.node.projects.bindings import Binding
from hive.node.projects.repositories import digest_of
from hive.node.reporting.logs import Log
from hive.node.runtime.driver import Driver
from hive.node.trust.servers import Servers
from hive.node.trust.signing import record_time_ms
from hive.protocol.durability.commands import MeasureLag
from hive.protocol.ports import PutMeta
from hive.trust.capability import covers_namespace
from hive.trust.identity.departures import departures
from hive.trust.records import FreshnessRecord
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import RecordId

META: Final = "deliveries"
CONTACT_STEP_MS: Final = 300_000
"""While a contact lasts, its time is saved this often."""
CONTACT_CHECK_S: Final = 30
"""How often that is checked. A server relays the partners' statements without any commit."""
TRANSIT_MS: Final = 30_000
"""For this long after a partner returns, old writes count as on their way."""
NAMESPACE_COUNT_MAX: Final = 256
"""The namespaces that are tracked at or below one project's."""


class _Node(Binding, Protocol):
    driver: Driver
    log: Log
    settings: NodeConfig


class _State(NamedTuple):
    contact_ms: dict[str, int]
    """By organisation."""
    lengths: dict[str, int]
    """How much of each log a partner has confirmed."""
    shared_ms: dict[str, int]
    """By the digest of a namespace: the earliest time from which its writes count as waiting."""
    server_contact_ms: dict[str, int]
    """By organisation: when it last reached a team that has a server."""
    partner_ms: dict[str, int]
    """By `NAMESPACE_DIGEST/ORG`: when each present partner was first seen."""
    undelivered_ms: dict[str, int]
    """By the digest of a namespace: the `since_ms` of writes that a contact failed to deliver."""


class Waiting(NamedTuple):
    """The writes that no partner has confirmed."""

    write_count: int
    queued_count: int
    """Those of them that are still in the outbox."""
    since_ms: int | None


class Deliveries:
    def __init__(self, node: _Node, servers: Servers) -> None:
        self._node = node
        self._servers = servers
        self._lock = trio.Lock()
        self._state = self._load()
        self._saved = self._state
        self._reached_ms: dict[bytes, int] = {}
        """When each present contact began."""
        self._due_s = math.inf
        """When a refresh is needed even if nothing changes, on trio's clock."""

    def _load(self) -> _State:
        try:
            stored = json.loads(self._node.store.meta(META) or b"{}")
            tables = (stored.get(name, {}).items() for name in _State._fields)
            return _State(*({key: int(value) for key, value in table} for table in tables))
        except (HiveError, ValueError, TypeError, AttributeError) as error:
            self._node.log.write("warning", "deliveries_not_loaded", reason=str(error))
            return _State({}, {}, {}, {}, {}, {})

    async def run(self) -> None:
        """Refreshes after each change of the store, the projects or the contacts."""
        passes = Passes(self._node.driver.changed)
        deadline = SOON
        while True:
            await passes.next(deadline)
            await self.refresh()
            deadline = self._due_s

    async def refresh(self) -> None:
        """Asks the partners that are in contact about unconfirmed writes."""
        node = self._node
        try:
            bound = (entry for entry in node.projects.entries if entry.sharing.was_bound)
            chosen = (entry.sharing.chosen(node.settings.namespace) for entry in bound)
            if namespaces := list(filter(self._partners, chosen)):
                async with self._lock:
                    await self._refresh(namespaces)
                    self._due_s = self._next_refresh_s(namespaces)
            else:
                self._due_s = math.inf
        except HiveError as error:
            node.log.write("warning", "deliveries_not_updated", reason=str(error))
            self._due_s = SOON

    def _next_refresh_s(self, namespaces: list[str]) -> float:
        """A partner confirms a write only when it is asked, and a lasting contact must be dated."""
        if not self._reached_ms:
            return math.inf
        reachable = (name for name in namespaces if self._partners(name) & self._reached_ms.keys())
        if any(self.waiting(name).write_count for name in reachable):
            return SOON
        return trio.current_time() + CONTACT_CHECK_S

    async def _refresh(self, namespaces: list[str]) -> None:
        node = self._node
        reached = self.reached_orgs()
        heads = [head for namespace in namespaces for head in self._own_heads(namespace)]
        self._note_partners(namespaces)
        self._state = self._state._replace(
            contact_ms=self._note_contacts(reached),
            server_contact_ms=self._state.server_contact_ms | self._contacts_through_servers(),
        )
        behind = (head for head in heads if self._confirmed(head) < head.sequence)
        if asked := tuple(head for head in behind if reached & self._partners(head.namespace)):
            await node.driver.ask(MeasureLag(at_partners=asked))
        lengths = {head.chain.hex(): self._confirmed(head) for head in heads}
        self._state = self._state._replace(lengths=lengths)
        self._note_undelivered(namespaces)
        if self._state != self._saved and not node.store.is_read_only:
            self._saved = self._state  # after a failure, the next change tries again
            encoded = json.dumps(self._state._asdict(), sort_keys=True).encode()
            await commit_in_order(node.store, [PutMeta(META, encoded)])

    def _note_partners(self, namespaces: list[str]) -> None:
        """A partner that has left may have had the only copy, so the others must confirm again.

        The wait for that starts now, unless writes were waiting already.
        """
        state = self._state
        facades = self._node.facades
        departed = departures(facades.trust)
        pairs = [
            f"{digest_of(namespace)}/{org.hex()}"
            for namespace in namespaces
            for org in sorted(self._partners(namespace).difference(departed))
        ]
        reduced = {pair.partition("/")[0] for pair in state.partner_ms.keys() - pairs}
        lengths = dict(state.lengths)
        shared_ms = {
            key: state.shared_ms.get(key, record_time_ms()) for key in map(digest_of, namespaces)
        }
        for namespace in namespaces:
            if digest_of(namespace) in reduced:
                shared_ms[digest_of(namespace)] = (
                    self.waiting(namespace).since_ms or record_time_ms()
                )
                for head in self._own_heads(namespace):
                    lengths.pop(head.chain.hex(), None)
                    facades.writes.reset_length_at_partners(head)
        partner_ms = {pair: state.partner_ms.get(pair, record_time_ms()) for pair in pairs}
        self._state = state._replace(lengths=lengths, shared_ms=shared_ms, partner_ms=partner_ms)

    def _note_undelivered(self, namespaces: list[str]) -> None:
        """Records the writes that have waited for `TRANSIT_MS` with a partner in contact."""
        known = self._state.undelivered_ms
        undelivered_ms = {key: known[key] for key in map(digest_of, namespaces) if key in known}
        for namespace in namespaces:
            reached = self._partners(namespace).intersection(self._reached_ms)
            if reached and (since_ms := self.waiting(namespace).since_ms):
                reached_ms = min(self._reached_ms[org] for org in reached)
                if record_time_ms() - max(since_ms, reached_ms) >= TRANSIT_MS:
                    undelivered_ms[digest_of(namespace)] = since_ms
        self._state = self._state._replace(undelivered_ms=undelivered_ms)

    def _note_contacts(self, reached: set[bytes]) -> dict[str, int]:
        at_ms = record_time_ms()
        self._reached_ms = {org: self._reached_ms.get(org, at_ms) for org in reached}
        known = self._state.contact_ms
        names = (org.hex() for org in reached)
        due = (name for name in names if abs(at_ms - known.get(name, 0)) >= CONTACT_STEP_MS)
        return known | dict.fromkeys(due, at_ms)

    def _contacts_through_servers(self) -> dict[str, int]:
        """A partner's freshness statement shows when it last reached the team."""
        trust = self._node.facades.trust
        statements = trust.records_of(FreshnessRecord) if self._servers.by_name() else ()
        return {
            org.hex(): statement.at_ms
            for signed in statements
            if isinstance(statement := signed.record, FreshnessRecord)
            if (org := trust.org_of(RecordId(statement.issuer_record))) and org != trust.own_org
            if statement.at_ms - self._state.server_contact_ms.get(org.hex(), 0) >= CONTACT_STEP_MS
        }

    def reached_orgs(self) -> set[bytes]:
        """A contact outlives a suspend, so its record must be valid too.

        Datagrams often pass between two NATs, but memories need a link. So a contact at a
        translated address counts only while it has one.
        """
        facades = self._node.facades
        return {
            contact.chain.org
            for contact in facades.network.contacts()
            if contact.is_reached and not contact.is_dead
            if contact.is_at_signed_address or facades.network.is_connected(contact.peer)
            if facades.records.member_chain(contact.chain.leaf)
        }

    def last_contact_ms(self, org: bytes, *, through_server: bool) -> int | None:
        """Contact through a server counts only for a project that a server holds."""
        indirect_ms = self._state.server_contact_ms.get(org.hex(), 0) if through_server else 0
        return max(self._state.contact_ms.get(org.hex(), 0), indirect_ms) or None

    def is_in_transit(self, namespace: str, waiting: Waiting) -> bool:
        """Whether a partner has just returned, and no earlier contact has failed these writes.

        Every contact is new to a hook that starts the node, so that alone must not hide a stall.
        """
        if self._state.undelivered_ms.get(digest_of(namespace)) == waiting.since_ms:
            return False
        at_ms = record_time_ms()
        reached = self.reached_orgs() & self._partners(namespace)
        return any(at_ms - self._reached_ms.get(org, at_ms) < TRANSIT_MS for org in reached)

    def waiting(self, namespace: str) -> Waiting:
        """A write that is older than the sharing has waited only since that began."""
        node = self._node
        times_ms = [
            hlc_wall_ms(queued.write.after_hlc)
            for queued in node.facades.approvals.drafts.queued.values()
            if covers_namespace(namespace, queued.write.namespace) and not queued.write.refusal
        ]
        queued_count = len(times_ms)
        count = queued_count
        shared_ms = self._state.shared_ms.get(digest_of(namespace), record_time_ms())
        for head in self._own_heads(namespace):
            confirmed = self._confirmed(head)
            count += head.sequence - confirmed
            for held in node.store.chain_slice(head.chain, confirmed + 1, 1):
                written_ms = hlc_wall_ms(held.delta.header.stamp)
                times_ms.append(max(shared_ms, written_ms))
        return Waiting(count, queued_count, min(times_ms, default=None))

    def _partners(self, namespace: str) -> set[bytes]:
        facades = self._node.facades
        return set(facades.access.receivers(namespace)) - {facades.own.org}

    def _own_heads(self, namespace: str) -> list[Head]:
        store = self._node.store
        own = self._node.facades.own.inception
        names = filter(self._partners, store.namespaces(namespace, "", NAMESPACE_COUNT_MAX))
        return [head for name in names for head in store.heads(name) if head.writer == own]

    def _confirmed(self, head: Head) -> int:
        saved = self._state.lengths.get(head.chain.hex(), 0)
        return min(head.sequence, max(saved, self._node.facades.writes.length_at_partners(head)))
