"""Carries forgets, expiries and retirements between the nodes of an organisation that moves.

Erased entries are not reissued, so a node that missed an erasure would bring the entry back. Each
moving node therefore writes forgets in the new federation that name what it left out: a forgotten
entry by its old id, and anything else by a `Tombstone`. A following node gives these to its life
cycle, and forgets the reissues of what only it knew to be erased.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import compress
from typing import Final

import trio

from hive.api.admin.own_entries import Missed, OwnEntries
from hive.api.calls.admission import decide
from hive.api.calls.drafts import forgetting
from hive.batches import batched
from hive.errors import StateError
from hive.federation.file import orgs_of
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import TARGET_COUNT_MAX, ForgetBody
from hive.memory.deltas.delta import PERMANENT_KINDS, SALT_BYTES, Delta, Kind
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.forget_marks import covers_late_edits, ending, holding, is_ending
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.version_hints import TEXT_BYTES, repeated_hint
from hive.memory.held_edits import is_worth_holding
from hive.memory.life_cycle import BodyState, Version, late_edits, resolve, with_provisional
from hive.memory.moved import FORGOTTEN_BEFORE_MOVE, Tombstone
from hive.memory.namespaces import prefixes_of
from hive.memory.reissue import cited_parents, first_signed_ms, former_ids, origins_of
from hive.moving.reissues import Reissues
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.former_holders import (
    PARTNER_PREFIX,
    former_holders,
    is_named_by_org,
    record_former_holders,
)
from hive.node.erasure.remains import covering_forgets, is_ended, may_be_update
from hive.node.presentation import views
from hive.node.presentation.erased_scopes import shown_name
from hive.node.projects.former_copies import successions_in
from hive.policy.decisions import ALLOW
from hive.protocol.ports import PutMeta
from hive.trust.capability import covers_namespace
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId

ERASED_DURING_MOVE: Final = "erased during a move"


class Erasures:
    def __init__(self, reissues: Reissues, entries: OwnEntries) -> None:
        self._reissues, self._entries = reissues, entries
        self._old, self._new, self._plan = reissues.old, reissues.new, reissues.plan
        own, members = self._old.own, (each.member for each in self._old.roster.entries())
        self._colleagues: dict[bytes, str] = {
            x.node: x.name for x in members if x.org == own.org and x.node != own.inception
        }
        is_narrow = bool(self._new.settings.interest)
        self.namespace = f"{self._plan.into}/tombstones" if is_narrow else self._plan.into
        """For the tombstones. A node replicates everything below a namespace that it writes in."""

    def _is_named(self, target: DeltaId) -> bool:
        return is_named_by_org(self._new.store, self._new.own.org, target)

    def _retirement(self, prefix: str) -> DeltaId:
        """With the old federation, because several homes can move into one organisation."""
        return Tombstone.RETIRED_PREFIX.of(self._old.federation + prefix.encode())

    # What the other nodes knew.

    async def missed(self) -> Missed:
        def is_forgotten(id: DeltaId) -> bool:
            reissue = self._reissues.of(id)
            return reissue.state is State.FORGOTTEN if reissue else self._is_named(id)

        def has_ended(id: DeltaId) -> bool:
            return self._is_named(Tombstone.ENDED_ENTRY.of(id)) and not self._reissues.of(id)

        def is_retired(prefix: str) -> bool:
            is_since = self._new.access.policies.is_retired(self._plan.namespace(prefix))
            return is_since or self._is_named(self._retirement(prefix))

        ids = list(self._entries.stored)
        names = {*self._old.store.namespaces(), *(x.write.namespace for x in self._entries.queued)}
        forgotten = list(compress(ids, await paced_map(is_forgotten, ids)))
        late = await self._late_edits(forgotten, covers_late_edits)
        erased = await self._late_edits(forgotten, is_ending) if late else {}
        return Missed(
            frozenset([*forgotten, *late]),
            frozenset(compress(ids, await paced_map(has_ended, ids))),
            frozenset(filter(is_retired, {x for name in names for x in prefixes_of(name)})),
            frozenset(id for id, edit in late.items() if id not in erased and self._is_due(edit)),
        )

    def _is_due(self, edit: Version) -> bool:
        """Whether this node should keep a late edit for review. Another may have done so."""
        new = self._new
        named = (x for x in new.store.forgets_of(edit.id) if x.org == new.own.org)
        forgets = filter(None, (new.store.delta(forget.forgetting) for forget in named))
        # This node's own forget is from an interrupted run.
        is_known = any(held.delta.header.writer != new.own.inception for held in forgets)
        is_settled = is_known or edit.id in self._entries.erased or self._reissues.of(edit.id)
        return is_worth_holding(edit) and not is_settled

    async def _late_edits(
        self, missed: Sequence[DeltaId], is_marked: Callable[[Delta], bool]
    ) -> dict[DeltaId, Version]:
        """This node's updates of the memories that a missed forget with a mark has erased."""
        store = self._new.store

        def has_ended(id: DeltaId) -> bool:
            reissue = self._reissues.of(id)
            named = store.forgets_of(reissue.delta.id if reissue else id)
            own = (store.delta(each.forgetting) for each in named if each.org == self._new.own.org)
            return any(held and is_marked(held.delta) for held in own)

        ended = set(compress(missed, await paced_map(has_ended, missed)))
        found: dict[DeltaId, Version] = {}
        for id in sorted(ended - self._entries.forgotten):
            life = await self._old.lives.of(id, whole=True)
            versions = (x._replace(is_forgotten=x.id in ended) for x in life.versions)
            is_update = partial(may_be_update, self._old.store, self._old.store.delta, life)
            late = set(late_edits(versions, lambda version: True, is_update))
            afterwards = with_provisional(life, (), ended).versions
            hints = {x.id[:TEXT_BYTES] for x in afterwards if x.id in ended}
            for version in (x for x in afterwards if x.id in late):
                is_forgotten = version.is_forgotten or self._repeated_hint(version) in hints
                found[version.id] = version._replace(is_forgotten=is_forgotten)
        return found

    def _repeated_hint(self, edit: Version) -> bytes:
        """That of the update which introduced the edit's text."""
        source = self._old.store.delta(DeltaId(edit.text_id))
        body = views.body_of(source.delta) if source else None
        return repeated_hint(body.salt) if body else b""

    def moved_without_tombstones(self) -> set[bytes]:
        """The old identities of the nodes whose move wrote no tombstones."""
        if not self._plan.is_following or any(
            self._is_named(Tombstone.MOVED_NODE.of(id)) for id in self._colleagues
        ):
            return set()
        own, members = self._new.own, self._new.roster.members()
        names = {x.name for x in members if x.org == own.org and x.node != own.inception}
        return {id for id, name in self._colleagues.items() if name in names}

    # What this node knows.

    def tombstones(self) -> list[DeltaId]:
        """Names what the organisation's other nodes may still have, and must not bring along."""
        entries = self._entries
        if self._plan.survey["is_personal"] and not self._colleagues:
            return self._forgotten_while_away()
        forgotten, ended = (
            [id for id in sorted(ids) if not self._reissues.of(id)]
            for ids in (
                entries.forgotten | entries.to_be_forgotten,
                entries.ended | entries.without_effect,
            )
        )
        targets = [*forgotten, *map(Tombstone.ENDED_ENTRY.of, ended)]
        targets += map(self._retirement, self._retired_here())
        return [each for each in targets if not self._is_named(each)]

    def _forgotten_while_away(self) -> list[DeltaId]:
        """The ids under which a former federation may still have what this home has forgotten."""
        store = self._old.store
        if next(successions_in(store), None) is None:
            return []
        forgotten = filter(None, map(store.delta, sorted(self._entries.forgotten)))
        ids = [origin.id for held in forgotten for origin in origins_of(held.delta.header)]
        forgets = (id for id, entry in self._entries.stored.items() if entry.kind == Kind.FORGET)
        for held in filter(None, map(store.delta, forgets)):
            body = views.body_of(held.delta)
            if isinstance(body, ForgetBody) and body.reason == FORGOTTEN_BEFORE_MOVE:
                ids += map(DeltaId, body.targets)
        return [id for id in dict.fromkeys(ids) if not self._is_named(id)]

    def _retired_here(self) -> list[str]:
        """The organisation's retired prefixes that no tombstone names yet."""
        return [
            prefix
            for prefix in sorted(self._old.access.policies.retired)
            if self._old.own.org in self._old.access.holders.owners(prefix)
            if not self._is_named(self._retirement(prefix))
        ]

    async def carry(self) -> None:
        """Call it after the copying, which decides which texts are still in use."""
        await self._forget_reissues()
        tombstones = self.tombstones()
        covered = list(compress(tombstones, await paced_map(self._was_covered, tombstones)))
        ended = compress(covered, await paced_map(self._was_ended, covered))
        await self._write(self.namespace, list(ended), ending)
        await self._write(self.namespace, covered, holding)
        await self._write(self.namespace, tombstones)
        optional = await self._forgotten_sources()
        if self._colleagues:
            moved = Tombstone.MOVED_NODE.of(self._old.own.inception)
            optional.setdefault(self.namespace, set()).add(moved)
        call = await self._reissues.default_agent()
        for name, ids in optional.items():  # they erase nothing, so no policy refuses the move
            if decide(call, Kind.FORGET, name).effect == ALLOW:
                await self._write(name, sorted(ids))

    def _was_covered(self, id: DeltaId) -> bool:
        """Whether the forget of this old entry also covered the updates that it did not know."""
        return bool(covering_forgets(self._old.store, Version(0, id)))

    def _was_ended(self, id: DeltaId) -> bool:
        return is_ended(self._old.store, Version(0, id))

    async def _write(
        self,
        namespace: str,
        targets: Sequence[DeltaId],
        mark: Callable[[Draft], Draft] | None = None,
    ) -> None:
        """It skips the targets that a forget in this namespace names already."""
        call, forgets_of = await self._reissues.default_agent(), self._new.store.forgets_of
        targets = [id for id in targets if all(x.namespace != namespace for x in forgets_of(id))]
        for batch in batched(targets, TARGET_COUNT_MAX):
            some = tuple(batch)
            body = ForgetBody(clocks.entropy(SALT_BYTES), some, FORGOTTEN_BEFORE_MOVE)
            draft = Draft(Kind.FORGET, body)
            await call.write(namespace, [mark(draft) if mark else draft])

    async def _forgotten_sources(self) -> dict[str, set[DeltaId]]:
        """The forgotten entries that moved ones cite, by the namespace whose readers must know."""
        old, entries, found = self._old, self._entries, dict[str, set[DeltaId]]()
        forgotten = entries.forgotten | entries.to_be_forgotten
        forgotten |= {x.delta.blinded_id for x in await paced_map(old.store.delta, forgotten) if x}

        def is_forgotten(id: DeltaId) -> bool:
            if id in forgotten:
                return not self._reissues.of(id)
            if held := old.store.delta(id):
                return held.state is State.FORGOTTEN
            return is_named_by_org(old.store, old.own.org, id)  # before an earlier move

        def note(delta: Delta) -> None:
            header = delta.header
            if delta.id not in entries.erased and header.kind not in PERMANENT_KINDS:
                sources = (
                    DeltaId(x) for x in cited_parents(header) if x not in replaced_by(header)
                )
                for id in filter(is_forgotten, sources):
                    found.setdefault(self._plan.namespace(header.namespace), set()).add(id)

        await paced_map(lambda id: note(self._reissues.original(id)), entries.stored)
        await paced_map(note, (each.held.delta for each in entries.queued))
        return found

    async def _forget_reissues(self) -> None:
        """Those that another node wrote, or an interrupted run of this move."""
        entries, reissue_of = self._entries, self._reissues.of
        erased = entries.ended if self._plan.is_following else entries.erased
        ended = [x for x in await paced_map(reissue_of, sorted(erased - entries.forgotten)) if x]
        ids = {each.delta.id for each in ended}
        due = [each for each in ended if not await self._lends_text(each, ids)]
        due += filter(None, await paced_map(reissue_of, sorted(entries.forgotten)))
        for reissue in (*due, *self._retired_reissues()):
            await self._forget(reissue)
            await trio.lowlevel.checkpoint()

    async def _lends_text(self, reissue: Held, ended: set[DeltaId]) -> bool:
        """Whether a forget of it would also erase a lasting version, which keeps its text."""
        life = await self._new.lives.of(reissue.delta.id, whole=True)
        lasting = {x.id for x in life.versions if life.is_readable(x) and x.id not in ended}

        def afterwards(version: Version) -> Version:
            if version.id not in ended:
                return version
            body = BodyState.FORGOTTEN if version.id == reissue.delta.id else BodyState.ABSENT
            return version._replace(body=body, text_digest=b"")

        return any(
            x.is_forgotten and x.id in lasting for x in resolve(map(afterwards, life.versions))
        )

    def _retired_reissues(self) -> Iterator[Held]:
        """This node has purged their originals. Anything newer than its store is left alone."""
        store, last_ms = self._new.store, hlc_wall_ms(self._old.store.newest_hlc())
        prefixes = [self._plan.namespace(each) for each in self._retired_here()]
        for name in sorted(set(store.namespaces()).difference(self._plan.destinations)):
            if any(covers_namespace(each, name) for each in prefixes):
                for held in (x for head in store.heads(name) for x in views.log_of(store, head)):
                    header = held.delta.header
                    is_reissue = origins_of(header) and header.kind not in PERMANENT_KINDS
                    if is_reissue and first_signed_ms(header) <= last_ms:
                        yield held

    async def _forget(self, reissue: Held) -> None:
        if not reissue.delta.body or self._new.retention.has_ended(reissue.delta.header):
            return
        call = await self._reissues.forgetter([reissue])
        for namespace, draft in forgetting([reissue], ERASED_DURING_MOVE):
            await call.write(namespace, [self._marked(reissue, draft)])
        if (held := self._new.store.delta(reissue.delta.id)) and held.delta.body:
            raise StateError(
                f"re-issue {reissue.delta.id.hex()[:12]} of an erased memory was not forgotten",
                hint="ask the organisation's operator to run `hive forget` with this id",
            )

    def _marked(self, reissue: Held, forget: Draft) -> Draft:
        """Repeats the old forget's mark, because the first node may have moved a late edit."""
        position = self._erased_scope_position(reissue)
        originals = former_ids(reissue.delta.header)
        if position or any(map(self._was_ended, originals)):
            return ending(forget, position)
        return holding(forget) if any(map(self._was_covered, originals)) else forget

    def _erased_scope_position(self, reissue: Held) -> int:
        """Where its new namespace has the id of a scope that the old node erased; 0 if nowhere."""
        header, store = reissue.delta.header, self._old.store
        for original in filter(None, (store.delta(origin.id) for origin in origins_of(header))):
            old = original.delta.header.namespace
            if (shown := shown_name(store, old)) != old:
                return shown.count("/") + header.namespace.count("/") - old.count("/")
        return 0

    def holders_left_behind(self) -> PutMeta:
        old = self._old
        names = {each.namespace for each in self._entries.moving()}
        holders = {org for name in names for org in old.access.holders.of(name)} - {old.own.org}
        partners = {x.record.name for x in orgs_of(old.trust) if x.record.inception in holders}
        others = [PARTNER_PREFIX + each for each in sorted(partners)]
        earlier = former_holders(old.home, old.store, old.own.org)
        return record_former_holders(self._colleagues, [*others, *earlier])
