"""Forgets what a returned member shared under a former name, once they forget the memory itself.

A move leaves a `Succession` in the home, which gives these forgets their authority.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import trio

from hive.batches import batched
from hive.errors import HiveError
from hive.memory.deltas.bodies import TARGET_COUNT_MAX
from hive.memory.deltas.delta import PERMANENT_KINDS
from hive.memory.deltas.log import Head, Held, State
from hive.memory.deltas.succession import PROOF_TARGET_COUNT, Proof, Succession
from hive.memory.reissue import origins_of
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.former_holders import is_named_by_org
from hive.node.erasure.remains import remains_of, versions_of
from hive.node.presentation import views
from hive.node.projects.markers import can_write_markers, write_marker
from hive.node.projects.writer import Relocating
from hive.protocol.ports import PutMeta, StoreReader
from hive.trust.identity.departures import departures
from hive.wire.ids import DeltaId, RecordId

META_PREFIX: Final = "successions/"
REASON: Final = "forgotten after a return"
_RETRY_S: Final = 60
_PAGE_COUNT: Final = TARGET_COUNT_MAX - PROOF_TARGET_COUNT


def successions_in(store: StoreReader) -> Iterator[Succession]:
    name = META_PREFIX
    while (entry := store.meta_after(name)) and (name := entry[0]).startswith(META_PREFIX):
        yield Succession.from_bytes(entry[1])


def save_succession(succession: Succession) -> PutMeta:
    return PutMeta(META_PREFIX + succession.org.hex(), succession.to_bytes())


class FormerCopies:
    def __init__(self, node: Relocating) -> None:
        self._node = node
        self._reviewed_row = 0
        self.retry_at_s = 0.0

    def proofs(self) -> dict[bytes, Proof]:
        """The valid proofs, by former organisation."""
        node = self._node
        successions = list(successions_in(node.store))
        if not successions:
            return {}
        federation = node.trust.federation
        departed = departures(node.trust)
        proofs = (x.proof_for(federation, node.own.org) for x in successions if x.org in departed)
        return {x.org: x for x in proofs if x.holds(node.trust, federation, node.own.org)}

    async def forget_due(self) -> None:
        """Looks at the former copies if a forget or one of those copies has arrived."""
        node = self._node
        row = node.store.last_row()
        if row == self._reviewed_row or trio.current_time() < self.retry_at_s:
            return
        if not ((proofs := self.proofs()) and can_write_markers(node)):
            return
        try:
            for proof in proofs.values() if self._has_news(proofs, row) else ():
                await self._forget_copies_of(proof)
        except HiveError as error:
            node.log.write("warning", "former_copy_not_forgotten", reason=str(error))
            self.retry_at_s = trio.current_time() + _RETRY_S
        else:
            self._reviewed_row = row

    def _has_news(self, proofs: dict[bytes, Proof], last_row: int) -> bool:
        node = self._node
        if not self._reviewed_row:
            return True
        for span in node.store.row_spans(self._reviewed_row, last_row):
            org = node.trust.org_of(RecordId(span.leaf))
            if org in proofs or (span.has_forget and org == node.own.org):
                return True
        return False

    async def _forget_copies_of(self, proof: Proof) -> None:
        node = self._node
        heads = (head for name in node.store.namespaces() for head in node.store.heads(name))
        former = await paced_map(lambda head: self._if_by(head, proof.org), heads)
        for head in filter(None, former):
            found = await paced_map(self._if_forgotten, views.log_of(node.store, head))
            targets: dict[DeltaId, None] = {}
            for id in filter(None, found):
                versions = await remains_of(node, [id, *await versions_of(node, [id])])
                if not any(
                    reissue.delta.body for old in versions for reissue in self._reissues(old)
                ):
                    targets.update(dict.fromkeys(old.delta.id for old in versions))
            ids = list(targets)
            for batch in batched(ids, _PAGE_COUNT):
                page = [*proof.as_targets(), *batch]
                await write_marker(node, head.namespace, page, REASON)

    def _if_by(self, head: Head, org: bytes) -> Head | None:
        last = self._node.store.delta(head.delta)
        return head if last and self._org_of(last) == org else None

    def _if_forgotten(self, old: Held) -> DeltaId | None:
        """The id of a stored former copy, if this organisation has forgotten one of its reissues.

        What it forgot while it was away has no reissue. The move has left a tombstone for that.
        """
        if not old.delta.body or old.delta.header.kind in PERMANENT_KINDS:
            return None
        store, org = self._node.store, self._node.own.org
        is_forgotten = any(reissue.state is State.FORGOTTEN for reissue in self._reissues(old))
        has_tombstone = any(is_named_by_org(store, org, name) for name in _names_of(old))
        return old.delta.id if is_forgotten or has_tombstone else None

    def _reissues(self, old: Held) -> list[Held]:
        store = self._node.store
        reissues = (store.delta(id) for name in _names_of(old) for id in store.reissues_of(name))
        return [held for held in reissues if held and self._org_of(held) == self._node.own.org]

    def _org_of(self, held: Held) -> bytes | None:
        return self._node.trust.org_of(RecordId(held.delta.header.leaf))


def _names_of(held: Held) -> list[DeltaId]:
    return [held.delta.id, *(origin.id for origin in origins_of(held.delta.header))]
