"""Finds an entry's copies in other namespaces, and gives them to the life cycle.

Only one organisation's deltas count, so nobody can claim that theirs is a copy of another's.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple, Protocol

from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import PERMANENT_KINDS, Header
from hive.memory.deltas.expiry import expires_at_ms, replaced_by
from hive.memory.deltas.log import Held, State
from hive.memory.erasure import subject_requests
from hive.memory.life_cycle import VERSION_KINDS, BodyState, Life, version_of
from hive.memory.reissue import ELSEWHERE, first_signed_ms, is_relocated, origins_of
from hive.memory.relocation import MOVED_WITHOUT_LINK, WITHDRAWN, Relocated, first_version_elsewhere
from hive.memory.sharing import Role
from hive.node import clocks
from hive.node.config import NodeConfig
from hive.node.erasure.withdrawals import forget_reasons
from hive.node.home import Home
from hive.node.identity.agents import Agents
from hive.node.outbox.reader import OutboxReader, Queueing
from hive.node.presentation import views
from hive.node.projects.bindings import Binding
from hive.node.projects.layouts import Layout
from hive.node.projects.state import RelocationState, placeholder
from hive.node.storage.memory_reader import MemoryReader
from hive.protocol.ports import StoreReader
from hive.wire.ids import DeltaId, Inception, RecordId


class Finding(Queueing, Binding, Protocol):
    """The parts of a node that finding copies needs."""

    agents: Agents
    home: Home
    settings: NodeConfig


class Copies(NamedTuple):
    """A memory, link, entity or invalidation in all its namespaces."""

    memory: Relocated
    deltas: dict[bytes, Held]
    """Every version, also erased and queued ones."""
    layout: Layout | None
    """Its project, if this node knows it."""
    ends_ms: dict[bytes, int]
    """When each version that has an end takes its copies along."""
    has_queued_forget: bool
    """That hides every copy at once, but it can still be refused or discarded."""

    @property
    def current(self) -> Held | None:
        heads = self.memory.heads
        return self.deltas[heads[-1].id] if heads else None

    @property
    def first_header(self) -> Header:
        return min((held.delta.header for held in self.deltas.values()), key=lambda one: one.hlc)

    @property
    def is_spread(self) -> bool:
        return len(self.memory.lives) > 1

    @property
    def first_version(self) -> bytes:
        deltas = (held.delta for held in self.deltas.values())
        hints = (first_version_elsewhere(delta.header, views.body_of(delta)) for delta in deltas)
        return self.memory.first_version(hints)

    @property
    def names(self) -> list[bytes]:
        """The ids of its versions, and the provisional ones that those had in the outbox."""
        headers = (held.delta.header for held in self.deltas.values())
        sent = (origin for header in headers for origin in origins_of(header))
        return [*self.deltas, *(origin.id for origin in sent if origin.author != ELSEWHERE)]

    def withdrawn_copy(self, held: Held) -> DeltaId | None:
        """The erased version that a reissue brings back to its namespace, but cannot name."""
        header = held.delta.header
        for version in reversed(self.memory.lives[header.namespace].versions):
            is_erased_before = version.is_forgotten and version.hlc < header.hlc
            if is_erased_before and version.signed_ms == first_signed_ms(header):
                return version.id
        return None


def hint_across_gap(store: StoreReader, held: Held) -> bytes:
    """The `first_version_elsewhere` of a copy whose original has not arrived, or was lost."""
    header = held.delta.header
    if all(store.has(origin.id) for origin in origins_of(header)):
        return b""
    return first_version_elsewhere(header, views.body_of(held.delta))


class CopyFinder:
    """Reads the store and a snapshot of the outbox. The caller checks who may see the result."""

    def __init__(
        self, node: Finding, layouts: Sequence[Layout], state: RelocationState, partner: bytes = b""
    ) -> None:
        """It finds this organisation's entries, or else those of `partner`."""
        self._org = partner or node.own.org
        self._node = node
        self._layouts = layouts
        self._state = state
        self._now_ms = clocks.read().wall_us // 1_000
        self.reader = MemoryReader(node)
        if node.outbox.entries and not partner:
            self.reader = OutboxReader(node, lambda queued: not queued.write.refusal)

    def for_author_of(self, held: Held) -> CopyFinder:
        """The finder for the organisation that wrote an entry."""
        org = self._node.trust.org_of(RecordId(held.delta.header.leaf))
        if not org or org == self._org:
            return self
        return CopyFinder(self._node, self._layouts, self._state, org)

    def get(self, id: bytes) -> Held | None:
        """A stored or queued entry of the organisation that can have copies."""
        held = self.reader.get(DeltaId(id))
        if held is None or held.state is State.VOID or held.delta.header.kind in PERMANENT_KINDS:
            return None
        if held.delta.header.namespace.endswith(f"/{subject_requests.SEGMENT}"):
            return None  # it is addressed to the holders of that namespace
        org = self._node.trust.org_of(RecordId(held.delta.header.leaf))
        return held if org == self._org or id in self.reader.writes else None

    def copy_of_absent(self, id: bytes) -> Held | None:
        """A reissue of an entry that is in no log, because it was queued or cut off."""
        store = self._node.store
        held = store.delta(DeltaId(id))
        is_absent = held is None or held.state is State.VOID
        reissues = store.reissues_of(DeltaId(id)) if is_absent else ()
        return next(filter(None, map(self.get, reissues)), None)

    def is_local(self, header: Header) -> bool:
        """Whether this node, or the one from whose backup it was restored, wrote a delta."""
        node = self._node
        is_writer = header.writer == node.own.inception
        return is_writer or bool(node.agents.record_of(Inception(header.author)))

    def may_have_copies(self, held: Held) -> bool:
        """A cheap test for one version, which also works on a node that lacks the project."""
        header = held.delta.header
        if is_relocated(header) or any(
            layout.root_of(header.namespace) for layout in self._layouts
        ):
            return True
        related = map(self.get, self._related_ids(held))
        return any(other and is_relocated(other.delta.header) for other in related)

    async def of(self, start: Held) -> Copies:
        deltas: dict[bytes, Held] = {}
        lives: dict[str, Life] = {}
        pending: list[bytes] = [start.delta.id]
        while pending:
            id = pending.pop()
            if id in deltas or (held := self.get(id)) is None:
                continue
            namespace = held.delta.header.namespace
            life = await self._life_of(held)
            deltas[id] = held
            others = (self.get(version.id) for version in life.versions if version.id != id)
            for relative in filter(None, (held, *others)):
                deltas[relative.delta.id] = relative
                pending += self._related_ids(relative)
            known = lives[namespace].versions if namespace in lives else []
            found = [version for version in life.versions if version.id in deltas]
            lives[namespace] = life.having([*known, *found])
            current = deltas.get(life.current.id) if life.current else None
            content = views.content_in(current.delta) if current else None
            if content and content.key is not None:
                pending += await self.with_key_elsewhere(namespace, content.key)
        return self._decide(lives, deltas)

    async def of_cut_off(self, cut_off: Held) -> Copies:
        """The memory that a cut-off version would change. Only `deltas` has that version."""
        delta = cut_off.delta
        namespace = delta.header.namespace
        content = views.content_in(delta)
        ids: list[bytes] = [
            *replaced_by(delta.header),
            *(old.id for old in origins_of(delta.header)),
        ]
        if content and content.key is not None:
            (life,) = await self.reader.keyed(namespace, self._org, [content.key])
            ids += await self.with_key_elsewhere(namespace, content.key)
            ids += [life.current.id] if life.current else []
        known = next(filter(None, (self.get(id) or self.copy_of_absent(id) for id in ids)), None)
        copies = await self.of(known) if known else self._decide({}, {})
        return copies._replace(deltas=copies.deltas | {delta.id: cut_off})

    async def with_key_elsewhere(self, namespace: str, key: str) -> list[DeltaId]:
        """The key's current versions in the project's other namespaces."""
        found = []
        for layout in self._layouts:
            for sibling in layout.siblings(namespace):
                (life,) = await self.reader.keyed(sibling, self._org, [key])
                if life.current:
                    found.append(life.current.id)
        return found

    async def _life_of(self, held: Held) -> Life:
        """An entry that is no memory has one version."""
        header = held.delta.header
        if header.kind in VERSION_KINDS:
            life = await self.reader.life_of(held)  # it needs no worker thread
            has_history = any(version.replaces for version in life.versions)
            return await self.reader.life_of(held, whole=True) if has_history else life
        is_forgotten = held.state is State.FORGOTTEN or held.delta.id in self.reader.forgets
        version = version_of(held.delta, None, is_forgotten=is_forgotten)
        if held.delta.body:
            version = version._replace(body=BodyState.STORED)
        expired_ms = self._node.retention.expired_up_to_ms(header.namespace)
        return Life([version], self._now_ms, expired_ms)

    def _related_ids(self, held: Held) -> Iterator[bytes]:
        id = held.delta.id
        origins = [origin.id for origin in origins_of(held.delta.header)]
        yield from origins
        for name in (id, *origins):
            yield from self._node.store.reissues_of(name)
            yield from self._state.same_memory.get(placeholder(name), ())
        yield from self._state.same_memory.get(id, ())
        if prefix := hint_across_gap(self._node.store, held):
            yield from self._node.store.ids_with_prefix(prefix, 1)
            yield from self._state.same_memory.get(placeholder(prefix), ())
            pairs = self._node.store.restored_pairs(1, (DeltaId(prefix), DeltaId(b"")))
            yield from (reissue for origin, reissue in pairs if origin.startswith(prefix))
        yield from self._state.same_content.get(id, ())

    def _decide(self, lives: dict[str, Life], deltas: dict[bytes, Held]) -> Copies:
        first = min(lives, key=lambda name: lives[name].versions[:1], default="")

        def share(layout: Layout) -> tuple[int, bool, bool]:
            roots = list(filter(None, map(layout.root_of, lives)))
            return len(roots), layout.home in roots, bool(layout.root_of(first))

        owners = [layout for layout in self._layouts if any(map(layout.root_of, lives))]
        layout = max(owners, key=share, default=None)
        ends_ms = {
            id: end_ms
            for id, held in deltas.items()
            if (end_ms := self._end_ms(held.delta.header, layout))
        }
        memory = Relocated(
            lives,
            layout.preference if layout else lambda _: 0,
            forgotten={id for id, held in deltas.items() if self._is_forgotten_everywhere(held)},
            expired={id for id, end_ms in ends_ms.items() if end_ms <= self._now_ms},
            unlinked_copies=self._pairs_with_one_value(deltas),
        )
        has_queued_forget = any(id in self.reader.forgets for id in deltas)
        return Copies(memory, deltas, layout, ends_ms, has_queued_forget)

    def _pairs_with_one_value(self, deltas: dict[bytes, Held]) -> Iterator[tuple[bytes, bytes]]:
        for id, held in deltas.items():
            yield from ((id, other) for other in self._state.same_content.get(id, ()))
            # If a write was queued while the clock was ahead, its copy has an earlier date.
            for origin in origins_of(held.delta.header)[-1:]:
                if origin.author == ELSEWHERE and origin.id in self.reader.writes:
                    yield id, origin.id

    def _is_forgotten_everywhere(self, held: Held) -> bool:
        store = self._node.store
        reasons = forget_reasons(store, held)
        for origin in origins_of(held.delta.header):
            if origin.author == ELSEWHERE and (kept := store.cut_off(origin.id)):
                reasons += forget_reasons(store, Held(kept.row, kept.delta, State.FORGOTTEN))
        queued = self.reader.forgets.get(held.delta.id)
        if queued and isinstance(queued.body, ForgetBody):
            reasons.append(queued.body.reason)
        return any(not reason.startswith((WITHDRAWN, MOVED_WITHOUT_LINK)) for reason in reasons)

    def _end_ms(self, header: Header, layout: Layout | None) -> int:
        period_ms = self._retention_ms(header, layout)
        ends = expires_at_ms(header), period_ms and first_signed_ms(header) + period_ms
        return min(filter(None, ends), default=0)

    def _retention_ms(self, header: Header, layout: Layout | None) -> int:
        """The retention period that follows a version into other namespaces; 0 if none."""
        access = self._node.facades.access
        period_ms = access.rules.retention_ms(header.namespace)
        if not (period_ms and layout):
            return 0
        policy = access.policies.of(header.namespace)
        if period_ms != policy.active.retention_ms and self.is_local(header):
            return period_ms  # this node's own setting, which says nothing about others' writes
        if layout.role_of(header.namespace) is not Role.LEFT:
            return policy.active.retention_ms
        # What its other owners decide after the person has left must not end a private memory.
        left_ms = layout.sharing.changed_ms
        epochs = [old.epoch for old in policy.versions if 0 < old.activated_at_ms <= left_ms]
        periods = policy.at(max(epochs, default=0)).retention_ms, policy.active.retention_ms
        return max(periods) if all(periods) else 0
