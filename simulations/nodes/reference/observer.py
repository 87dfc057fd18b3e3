"""Tells the model which deltas exist and which of them each node holds.

This is the only part of the check that looks behind the API. It decodes each delta at its first
commit, while it still has a body. It reads no index, and asks no node what is forgotten.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from hive.memory.deltas.bodies import ForgetBody, InvalidateBody, LinkBody, LinkBodyV2, content_of
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.expiry import expires_at_ms, replaced_by
from hive.memory.deltas.forget_marks import covers_late_edits, is_ending
from hive.memory.deltas.log import State
from hive.memory.deltas.version_hints import is_marked_update
from hive.memory.held_edits import SECOND_FORGET_REASON, is_held_copy
from hive.memory.reissue import first_signed_ms, origins_of
from hive.node.presentation.views import body_of
from hive.protocol import ports
from hive.protocol.policy.queued_writes import load_queued
from hive.protocol.policy.retirement import tombstones
from hive.wire.ids import DeltaId

from ..world import World
from .model import Holdings, Model, Write

REQUESTS: Final = "/subject-requests"
"""The end of the namespaces in which hive keeps its own messages."""


class Observer:
    def __init__(self, world: World) -> None:
        self.writes: dict[str, Write] = {}
        """Every write of the run by id, in the order in which they were made."""
        self.authored: list[tuple[str, Write, Holdings, int]] = []
        """Each write with its node, what that node held just before, and the time."""
        self.ever_set_aside: set[Write] = set()
        """The writes that some node has kept as cut off or held back."""
        self.uncommitted: set[str] = set()
        """The ids of versions that failed calls stored in a coordinated namespace."""
        self.actions: dict[str, str] = {}
        """The last pending action of each queued write that needed approval."""
        self.expired_before_restore: dict[str, set[Write]] = {}
        self.follows: Callable[[str], bool] = lambda namespace: not namespace.endswith(REQUESTS)
        """Whether the model has a namespace."""
        self.on_write: list[Callable[[Write], None]] = []
        """Called just before the first commit of each write."""
        self._world, self._federation = world, world.node(world.names[0]).federation
        self._holdings: dict[str, tuple[ports.StoreReader, Holdings]] = {}
        self._models: dict[str, Model] = {}
        for name in world.machines:
            self.watch(name)

    def watch(self, node: str) -> None:
        """Follows the commits of a machine."""
        machine = self._world.machines[node]  # its name may change
        machine.home.watchers.append(lambda *commit: self._before_commit(machine.name, *commit))

    def _before_commit(
        self, node: str, store: ports.StoreReader, batch: Sequence[ports.Write]
    ) -> None:
        deltas = [each.delta for each in batch if isinstance(each, ports.PutDelta)]
        deltas += [x for each in batch if isinstance(each, ports.PutRun) for x in each.run.deltas]
        for delta in deltas:
            if delta.id.hex() not in self.writes and (write := self._decode(node, delta)):
                self.authored.append((node, write, self._read(node, store), self._world.now_ms))
                self.writes[write.id] = write
                for notify in self.on_write:
                    notify(write)
        self._holdings.pop(node, None)

    def _decode(self, node: str, delta: Delta, *, is_provisional: bool = False) -> Write | None:
        header, body = delta.header, body_of(delta)
        content, text = content_of(body), ""
        targets: list[str] = []
        if not self.follows(header.namespace):
            return None
        if content:
            kind, text, targets = "version", content.text, [x.hex() for x in replaced_by(header)]
        elif isinstance(body, LinkBody | LinkBodyV2):
            kind, text = "link", body.subject
            if body.relation == "contradicts":
                kind, targets = "dispute", [body.object]
        elif isinstance(body, InvalidateBody):
            kind, text, targets = "invalidation", body.reason, [body.target.hex()]
        elif isinstance(body, ForgetBody):
            kind, targets = "forget", [each.hex() for each in body.targets]
        else:
            return None
        base = self.writes.get(targets[0]) if content and targets else None
        origins = tuple(each.id.hex() for each in origins_of(header))
        first = base.first or base.id if base else ""
        if origins and (queued := self.writes.get(origins[0])) and queued.is_provisional:
            first = queued.first or first  # it may be sent as an update of another version
        return Write(
            stamp=header.hlc,
            id=delta.id.hex(),
            kind=kind,
            org=self._world.org_of(node),
            namespace=header.namespace,
            author=header.author.hex(),
            is_provisional=is_provisional,
            targets=tuple(targets),
            origins=origins,
            first=first,
            text=text,
            text_from=(base.id, *base.origins, *base.text_from)
            if base and base.text == text
            else (),
            tags=content.tags if content else (),
            key=content.key if content else None,
            expires_at_ms=expires_at_ms(header),
            signed_ms=first_signed_ms(header),
            is_ending=is_ending(delta),
            is_holding=covers_late_edits(delta) and not is_ending(delta),
            is_update=bool(content) and is_marked_update(delta),
            is_automatic=isinstance(body, ForgetBody) and body.reason == SECOND_FORGET_REASON,
        )

    def _read(self, node: str, store: ports.StoreReader) -> Holdings:
        if node in self._holdings and self._holdings[node][0] is store:
            return self._holdings[node][1]
        logged, cut_off, bodiless, dropped, held_back = (set[Write]() for _ in range(5))
        retired = frozenset(tombstones(store))
        queued, refused, overwrites = self._read_outbox(node, store)
        for write in self.writes.values():
            if write.is_provisional or any(map(write.is_under, retired)):
                continue
            id = DeltaId(bytes.fromhex(write.id))
            if (held := store.delta(id)) is None:
                if store.cut_off(id):
                    (held_back if _is_unapplied(store, write) else cut_off).add(write)
            elif held.state is State.VOID:
                is_applied = write.kind == "forget" and not _is_unapplied(store, write)
                (cut_off if is_applied else held_back).add(write)
            else:
                logged.add(write)
                if held.state is State.LIVE and not held.delta.body:
                    (dropped if ports.is_dropped(store, held) else bodiless).add(write)
        sent = {id for each in logged for id in each.origins}
        for writes in (queued, refused):
            writes -= {x for x in writes if x.id in sent or any(map(x.is_under, retired))}
        found = Holdings(
            logged=frozenset(logged),
            cut_off=frozenset(cut_off),
            bodiless=frozenset(bodiless),
            dropped=frozenset(dropped if cut_off else ()),
            held_edits=frozenset(self._held_edits(store)),
            held_back=frozenset(held_back),
            queued=frozenset(queued),
            refused=frozenset(refused),
            overwrites=frozenset(overwrites.items()),
            expired=frozenset(self.expired_before_restore.get(node, ())),
            retired=retired,
        )
        self.ever_set_aside |= cut_off | held_back
        self._holdings[node] = store, found
        return found

    def _held_edits(self, store: ports.StoreReader) -> list[Write]:
        copies = (kept.delta for kept in ports.all_cut_offs(store) if kept.delta.body)
        ids = (copy.header.previous.hex() for copy in copies if is_held_copy(copy.header))
        return [self.writes[id] for id in ids if id in self.writes]

    def _read_outbox(
        self, node: str, store: ports.StoreReader
    ) -> tuple[set[Write], set[Write], dict[str, int]]:
        """The waiting writes, the refused ones, and `Holdings.overwrites`."""
        queued, refused, overwrites = set[Write](), set[Write](), dict[str, int]()
        for each in load_queued(store, self._federation, b""):
            id = each.id.hex()
            write = self.writes.get(id) or self._decode(node, each.held.delta, is_provisional=True)
            if write:
                (refused if each.write.refusal else queued).add(self.writes.setdefault(id, write))
                overwrites[id] = each.write.overwrites_until_ms
                if each.write.action:
                    self.actions[id] = each.write.action.hex()
        return queued, refused, overwrites

    def holdings(self, node: str, store: ports.StoreReader | None = None) -> Holdings:
        """What a node holds now. A stopped one needs its `store`."""
        found = self._read(node, store or self._world.node(node).store)
        if store is None and (early := self._early_forgets(node) - found.logged):
            found = replace(found, early=frozenset(early))
        if not (ignored := {x for x in found.logged if x.original in self.uncommitted}):
            return found
        return replace(found, logged=found.logged - ignored, held_back=found.held_back | ignored)

    def _early_forgets(self, node: str) -> set[Write]:
        by_target = self._world.node(node).peer.core.hidden.forgets
        ids = {id.hex() for forgets in by_target.values() for id in forgets}
        return {self.writes[id] for id in ids if id in self.writes}

    def model(self, node: str) -> Model:
        """The model of a running node. It holds now, although its `now_ms` may be earlier."""
        holdings, now_ms = self.holdings(node), self._world.now_ms
        kept = self._models.get(node)
        if kept is None or kept.holdings != holdings or kept.has_changed_by(now_ms):
            kept = self._models[node] = Model(holdings, now_ms)
        return kept

    def author(self, node: str, agent: str) -> str:
        """The `author` of an agent's writes; "" is the node's default agent."""
        found = self._world.node(node)
        return (found.agents.find(agent or found.settings.agent) or b"").hex()

    def knows_audit(self, node: str, namespace: str) -> bool:
        """Whether the policies that the node has learnt audit the namespace's reads."""
        return self._world.node(node).access.policies.of(namespace).audits_reads

    def knows_coordination(self, node: str, namespace: str) -> bool:
        """Whether the policies that the node has learnt make the namespace coordinated."""
        return self._world.node(node).access.policies.of(namespace).coordination is not None


def _is_unapplied(store: ports.StoreReader, write: Write) -> bool:
    """Whether a cut-off forget was fetched from another node, and so never passed ingress here."""
    entries = (x for id in write.targets for x in store.forgets_of(DeltaId(bytes.fromhex(id))))
    return write.kind == "forget" and all(each.forgetting.hex() != write.id for each in entries)
