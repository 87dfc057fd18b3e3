"""Reads the memories as they will be once the queued writes that a caller can see are sent."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from dataclasses import replace
from typing import Any, Final, Protocol, TypeVar

import trio

from hive.graph.life_cycle.lives import page_of
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Life, key_digest, validity_at
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.ranking import Candidate, cut
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.split_items import Item, item_of
from hive.node.facades.all import Facades
from hive.node.facades.rendering import Provenances
from hive.node.outbox.families import Families
from hive.node.outbox.queue import Outbox
from hive.node.presentation.views import View
from hive.node.storage.memory_reader import MemoryReader, Rank, Reading, Select, Window
from hive.protocol.commands import Hit, Recall, Recalled
from hive.protocol.policy.queued_writes import Queued
from hive.search.backend import Query, key_order, key_order_end
from hive.search.entries import entry_of
from hive.search.merging import merge
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId, RecordId

T = TypeVar("T")

RANKED_COUNT_MAX: Final = 1_000


class Queueing(Reading, Protocol):
    facades: Facades
    outbox: Outbox


class OutboxReader(MemoryReader):
    """A snapshot of the outbox for one caller. A queued forget applies to every caller."""

    def __init__(
        self,
        node: Queueing,
        is_visible: Callable[[Queued], bool],
        is_left_behind: Callable[[bytes, str], bool] = lambda id, prefix: False,
        replaced_from: Callable[[str], Iterable[bytes]] = lambda namespace: (),
        trees: Callable[[str], Iterable[str]] = lambda prefix: (prefix,),
    ) -> None:
        """`is_left_behind` is true if a read of the prefix finds a write's memory elsewhere.

        `replaced_from` gives the stored versions elsewhere that a namespace's writes replace.
        `trees` gives the prefixes that a read of one prefix covers.
        """
        super().__init__(node)
        self._trees = trees
        self._replaced_from = replaced_from
        self._is_left_behind = is_left_behind
        self._outbox = node.outbox
        self._changed = node.outbox.changed
        entries = node.outbox.entries.values()
        is_retired = node.facades.access.policies.is_retired  # before the outbox has erased them
        self.writes = {
            queued.id: queued
            for queued in entries
            if not (queued.is_forget or is_retired(queued.write.namespace)) and is_visible(queued)
        }
        self.forgets = {
            target: each
            for each in entries
            if isinstance(each.body, ForgetBody) and not each.write.refusal
            for target in each.body.targets
        }
        self._families = Families(node.lives, node.own.org, self.writes.values(), self.forgets)

    @property
    def is_outdated(self) -> bool:
        return self._changed.is_set()

    # One memory.

    async def life_of(self, held: Held, *, whole: bool = False) -> Life:
        """A version that will not be sent is a memory of its own, so that its text can be read."""
        queued = self.writes.get(held.delta.id)
        if not (queued or self._is_own(held)):
            return await super().life_of(held, whole=whole)
        if queued and not queued.content:
            return Life((), 0)
        family = await self._families.of(held)
        if queued and not family.life.standing_for(queued.id):
            version = family.whole.get(queued.id) or queued.version
            return family.life.having([version._replace(replaced_hlc=0)])
        return family.life.named_by(held.delta.id)

    async def is_only_version(self, held: Held) -> bool:
        return False

    def _is_own(self, held: Held) -> bool:
        return self._node.trust.org_of(RecordId(held.delta.header.leaf)) == self._node.own.org

    async def keyed(
        self, namespace: str, org: bytes, keys: Sequence[str], *, whole: bool = False
    ) -> list[Life]:
        if org != self._node.own.org:
            return await super().keyed(namespace, org, keys, whole=whole)
        digests = [key_digest(namespace, org.hex(), key) for key in keys]
        return [each.life for each in await self._families.keyed(namespace, digests)]

    async def history(self, held: Held, count: int, cursor: bytes) -> tuple[Life, list[DeltaId]]:
        life = await self.life_of(held, whole=True)
        return life, page_of(life, count, cursor)

    async def outliving(self, held: Held, at_ms: int) -> list[tuple[int, DeltaId]]:
        versions = (await self.life_of(held, whole=True)).versions
        return [(1, x.id) for x in versions if x.has_body and not 0 < x.expires_at_ms <= at_ms]

    async def pieces_of(
        self, some: Sequence[Held], also: Sequence[Item] = ()
    ) -> dict[Item, list[Held]]:
        node, found = self._node, await super().pieces_of(some, also)
        items = {*also, *await paced_map(lambda held: item_of(node, held.delta), some)}
        for each in self.writes.values() if any(items) else ():
            if (item := item_of(node, each.held.delta)) and item in items:
                found.setdefault(item, []).append(each.held)
        return found

    async def writes_of(self, ids: Iterable[bytes]) -> list[Held]:
        families, found, unsent = await self._families.all(), dict[bytes, Queued](), []
        seen: set[bytes] = set()
        for id in (id for id in ids if id not in seen):
            if (family := families.get(id)) and family.life.get(id):
                seen.update(each.id for each in family.life.named_by(id).versions)
                others = {each.id for each in family.life.versions} - seen
                found |= {x.id: x for x in family.writes if others.isdisjoint((x.id, x.base))}
            elif id in self.writes:
                unsent.append(DeltaId(id))
        found |= {x.id: x for x in self._outbox.with_successors(unsent)} if unsent else {}
        return [each.held for each in found.values()]

    async def is_provisional(self, held: Held) -> bool:
        id = held.delta.id
        return id in self.forgets or id in self.writes or bool(await self.writes_of([id]))

    # Listings and recalls.

    async def _changes(self, prefix: str, wanted: RecallFilter) -> tuple[set[bytes], list[Held]]:
        """The stored versions that a listing leaves out, and the queued ones that it may show."""
        hidden, queued = set(self.forgets), list[Held]()
        if wanted.as_of_ms is not None:  # a queued write is later than any time in the past
            return hidden, queued
        for tree in self._trees(prefix):
            for id, family in (await self._families.all(tree)).items():
                first = family.writes[0] if family.writes else None
                if first and first.id == id and covers_namespace(tree, first.write.namespace):
                    shown = family.life.listed(wanted, family.invalidations)
                    hidden.update(set(family.stored.stored_ids).difference(shown))
                    queued += [self.writes[id].held for id in shown if id in self.writes]
        if not wanted.include_superseded:
            queued = [held for held in queued if not self._is_left_behind(held.delta.id, prefix)]
            for namespace in {held.delta.header.namespace for held in queued}:
                hidden.update(self._replaced_from(namespace))
        return hidden, queued

    def _sent(self, queued: Iterable[Held]) -> set[bytes]:
        """What these writes have become during the read. They must not appear twice."""
        return {x.delta.id for each in queued if (x := self._outbox.sent_as(each.delta.id))}

    async def page(
        self, select: Select, prefix: str, wanted: RecallFilter, window: Window
    ) -> list[DeltaId]:
        count, before, offset = window
        hidden, queued = await self._changes(prefix, wanted)
        ids = await select(offset + count + len(hidden), before, 0)
        hidden |= self._sent(queued)
        ids += await self.passing(queued, replace(wanted, include_superseded=True))
        found = await paced_map(self.get, [id for id in ids if id not in hidden])
        positions = sorted(((x.delta.header.hlc, x.delta.id) for x in found if x), reverse=True)
        return [x[1] for x in positions if before is None or x < before][offset : offset + count]

    async def key_prefixes(
        self, namespace: str, wanted: RecallFilter, delimiter: str, start_after: str, count: int
    ) -> list[str]:
        hidden, queued = await self._changes(namespace, wanted)
        stored = replace(wanted, hidden=frozenset(hidden))
        found = await super().key_prefixes(namespace, stored, delimiter, start_after, count)
        first = key_order_end(start_after) if start_after else b""
        here = (each for each in queued if each.delta.header.namespace == namespace)
        for id in await self.passing(here, replace(wanted, include_superseded=True)):
            key = (content := self.writes[id].content) and content.key
            if key and delimiter in key and key_order(key) >= first:
                found.append(key.partition(delimiter)[0] + delimiter)
        return sorted(set(found), key=key_order)[:count]

    async def recall(self, rank: Rank[T], asked: Recall) -> tuple[Recalled, T]:
        """Ranks the queued memories among the stored hits, which keep their order and scores."""
        hidden, queued = await self._changes(asked.prefix, asked.filter)
        # Where a queued memory ranks depends on the others, so exact pages all compare the same.
        count = RANKED_COUNT_MAX if asked.is_exact and queued else asked.count
        depth = min(RANKED_COUNT_MAX, count + len(hidden))
        stored, more = await rank(replace(asked, count=depth))
        hidden |= self._sent(queued)
        shown = [hit for each in stored.hits if (hit := _without(each, hidden))]
        rest = list(cut(shown, 0, count))
        own = {bytes(each.delta.id): each for each in queued} if asked.text.strip() else {}
        merged, candidates = list[Hit](), [*own.values(), *(each.held for each in rest)]
        for each in await self._ranked(replace(asked, count=count), candidates) if own else ():
            if held := own.get(each.delta_id):
                score = max(each.score, rest[0].score) if rest else each.score
                score = min(score, merged[-1].score) if merged else score
                place = min((hit.place for hit in rest), default=depth)
                merged.append(Hit(held, score, each.is_strong, place=place))
            else:
                merged.append(rest.pop(0))
        hits, is_exact = (*merged, *rest), stored.is_exact and not (own or hidden)
        rivals = tuple(hit for each in stored.rivals if (hit := _without(each, hidden)))
        page = cut(hits, 0, asked.count)
        return replace(stored, hits=page, is_exact=is_exact, rivals=rivals), more

    async def _ranked(self, asked: Recall, memories: Sequence[Held]) -> list[Candidate]:
        node = self._node

        def org_of(leaf: bytes) -> bytes:
            return node.trust.org_of(RecordId(leaf)) or node.own.org

        entries = await paced_map(lambda held: entry_of(held, org_of), memories)
        text, wanted = asked.text, asked.filter
        query, lists, _ = await self.with_vectors(
            Query(text, (), asked.count, False, wanted, asked.is_keyword, False, asked.now_ms),
            [[each] for each in entries if each],
            {each.delta.id: each for each in memories},
        )

        def rank() -> list[Candidate]:
            with closing(node.empty_index()) as index:
                return merge(index, lists, query)

        return await trio.to_thread.run_sync(rank)

    # Results.

    def views(self, deltas: Sequence[Held], provenances: Provenances) -> list[View | None]:
        found = super().views(deltas, provenances)
        for held, view in zip(deltas, found, strict=True):
            if view and (queued := self.writes.get(held.delta.id)):
                self._show_as_queued(view, queued)
        return found

    def _show_as_queued(self, view: View, queued: Queued) -> None:
        """A queued version has no receipt yet."""
        own = self._node.own
        view |= {"foreign": False, "writer_name": own.name, "region": own.region}
        view["writer_org_name"] = view["org_name"]
        view |= {"time_attested_by": "nobody", "disputed_by": [], "confirmed_by": []}
        view |= _mark(queued)

    async def with_evidence_sources(self, shown: Iterable[tuple[T, Held]]) -> list[tuple[T, Held]]:
        """A queued version has the evidence of its memory's last stored version."""
        found = []
        for view, held in shown:
            if held.delta.id in self.writes:
                ids = (await self.life_of(held)).stored_ids
                self.correct(view)
                last = next(filter(None, map(self._node.store.delta, reversed(ids))), None)
                found += [(view, last)] if last else []
            else:
                found.append((view, held))
        return found

    def correct(self, view: Any) -> None:
        family = self._families.by_id.get(id := bytes.fromhex(view["id"]))
        if not (family and family.writes and (version := family.life.get(id))):
            return
        life, ending = family.life, family.life.invalidation(version, family.invalidations)
        if queued := self.writes.get(id):
            view |= _mark(queued)
            for name in ("invalidated_from_ms", "invalidated_by", "author_revoked", "displaced"):
                view.pop(name, None)
            for each in (*view["disputed_by"], *view["confirmed_by"]):
                if life.is_earlier_text(bytes.fromhex(each["target"]), version):
                    each["earlier_version"] = True
        else:
            times = life.now_ms, view["valid_from_ms"], view["valid_until_ms"]
            if (state := life.state(version, validity_at(*times, ending))) != view["state"]:
                view |= {"state": state, "state_reason": "by a write in this node's outbox"}
        if ending:
            view |= {"invalidated_from_ms": ending.until_ms, "invalidated_by": ending.id.hex()}


def _mark(queued: Queued) -> View:
    refusal = queued.write.refusal
    reason = refusal or "only in this node's outbox"
    return {"queued": True, "state": "refused" if refusal else "queued", "state_reason": reason}


def _without(hit: Hit, hidden: set[bytes]) -> Hit | None:
    """If the hit itself is hidden, one of its duplicates takes its place."""
    kept = [each for each in (hit.held, *hit.copies) if each.delta.id not in hidden]
    count = hit.copy_count + len(kept) - len(hit.copies) - 1
    return replace(hit, held=kept[0], copies=tuple(kept[1:]), copy_count=count) if kept else None
