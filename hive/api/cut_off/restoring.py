"""Writes cut-off deltas again under a valid key, in an order that keeps their references.

What becomes of each part of the original:

- Content, key, tags, metadata, validity, expiry: the same.
- Time: kept as `created_at_ms`; retention counts from it. `hlc_ms` and as-of queries use the time
  of the restore.
- Id: new. The old id leads to the re-issue in `get`, `update`, `forget` and lineage.
- Author: the restoring agent.
- Versions, invalidations, parents: point to the re-issues. Restoring a version restores the earlier
  ones.
- A newer version or value of its key, written since: stays current. The re-issue joins the history,
  and the newer content is repeated on top. A coordinated key needs no repeat.
- Namespace: the same, unless its project is no longer shared there. It then gets a private copy.
  No forget of that copy would reach the original, so the original is dropped.
- A forget: repeated for the targets that the original erased here.

The re-issue's signed header names its original, so a second restore does nothing on any node that
has the re-issue. Two nodes that restore at the same moment make two re-issues. They are one memory,
which is listed once, and a forget of either the original or a re-issue reaches both.

After the keep period, an old id still leads to the re-issue on its organisation's nodes, but
lineage shows it as unavailable.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import Final

from hive.api.calls.call import Call
from hive.api.calls.results import UNCONFIRMED_KEYS
from hive.api.cut_off.lookup import as_held, is_adoptable, is_found, is_visible
from hive.api.lookup import current_in, life_of, lives_by_key
from hive.api.projects.recovery import PrivateHome, private_home
from hive.errors import MalformedFrame, QuorumNotMet, Refused, StateError
from hive.memory.credentials import credential_in, texts_in
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody, InvalidateBody, body_for, content_of
from hive.memory.deltas.delta import PARENT_COUNT_MAX, SALT_BYTES, Delta, Header, Kind
from hive.memory.deltas.expiry import expires_at_ms, expiry_marker, markers_of
from hive.memory.deltas.log import Held
from hive.memory.deltas.version_hints import with_hints
from hive.memory.reissue import (
    ELSEWHERE,
    first_signed_ms,
    origin_parents,
    origins_in,
    origins_of,
    references,
    reissue_draft,
)
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.coordination.outcomes import REMOVAL_REASON
from hive.node.coordination.requests import is_coordinated
from hive.node.memories.admission import is_screened
from hive.node.presentation import views
from hive.policy.actions import WRITE_COUNT_MAX
from hive.policy.regions import admits
from hive.protocol.ports import CutOff
from hive.protocol.refusals import APPROVAL_REQUIRED
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId

BATCH_COUNT: Final = 256
_HIDDEN: Final = "it was forgotten, and this node has not stored that forget yet"


def restored_as(call: Call, delta: Delta) -> DeltaId | None:
    """The delta in a log that stands for a cut-off one: a reissue of it or of its original.

    An original in another namespace does not count, because later versions build on the copy.
    """
    origins = (origin.id for origin in origins_of(delta.header) if origin.author != ELSEWHERE)
    for id in (delta.id, *origins):
        if id != delta.id and call.node.store.has(id):
            return id
        if reissues := call.node.history.restored_reissues(id, delta.header):
            return reissues[0].delta.id
    return None


def with_targets(call: Call, selected: Iterable[CutOff]) -> list[CutOff]:
    """Adds the cut-off deltas that these update or invalidate, and sorts all by time."""
    pending, found = list(selected), dict[DeltaId, CutOff]()
    while pending:
        kept = pending.pop()
        found[kept.delta.id] = kept
        id = _target_of(kept.delta)
        target = call.node.store.cut_off(id) if id and id not in found else None
        if target and is_found(call, target.delta, with_expelled=is_adoptable(call, kept.delta)):
            is_due = call.node.history.is_restorable(target) and not restored_as(call, target.delta)
            pending += [target] if is_due else []
    return sorted(found.values(), key=lambda kept: kept.position)


def _target_of(delta: Delta) -> DeltaId | None:
    body = views.body_of(delta)
    if isinstance(body, InvalidateBody):
        return DeltaId(body.target)
    return content.supersedes if (content := content_of(body)) else None


def _would_leave_regions(call: Call, header: Header) -> bool:
    """Whether a reset has widened a write's regions, and no policy has set them since."""
    access = call.node.access
    name = header.namespace
    if header.kind == Kind.FORGET or not access.policies.were_dropped(name, header.epochs):
        return False
    versions = access.policies.of(name).versions
    if any(version.policy.regions and version.epoch > header.epochs[-1] for version in versions):
        return False
    regions = access.rules.regions(name) or ("*",)
    return not all(admits(header.residency, region) for region in regions)


class Restoration:
    """One run. The caller holds `SharedState.editing`, so no two runs reissue the same delta."""

    def __init__(self, call: Call) -> None:
        self._call = call
        self._batch: dict[DeltaId, Draft] = {}
        self._namespace = ""
        self._pending: set[DeltaId] = set()
        self.reissues: dict[DeltaId, DeltaId] = {}
        self.unrestorable: dict[DeltaId, str] = {}
        self.copied: list[CutOff] = []
        """Those of `reissues` that went to a private namespace."""

    async def drafts(self, selected: Iterable[CutOff]) -> list[tuple[str, Draft]]:
        """The reissues and their namespaces, which the caller checks before the first write."""

        def placed(delta: Delta) -> tuple[str, Draft] | None:
            is_due = views.body_of(delta) and not restored_as(self._call, delta)
            if not is_due or self._private_home(delta) or self._refused_credential(delta):
                return None
            return delta.header.namespace, reissue_draft(delta)

        drafts = await paced_map(placed, (kept.delta for kept in selected))
        return list(filter(None, drafts))

    async def restore(self, kept: CutOff) -> None:
        """Queues one delta; call it in order of time, and `flush` at the end."""
        call, delta, header = self._call, kept.delta, kept.delta.header
        try:
            needed = [*references(delta), *(origin.id for origin in origins_of(header))]
        except MalformedFrame:
            self.unrestorable[delta.id] = "this version of hive cannot read its body"
            return
        is_dependent = any(id in self._batch for id in needed)
        count_max = WRITE_COUNT_MAX if call.node.history.is_held(delta) else BATCH_COUNT
        if is_dependent or header.namespace != self._namespace or len(self._batch) >= count_max:
            await self.flush()
        if restored_as(call, delta):
            return
        if self._is_hidden(delta):
            self.unrestorable[delta.id] = _HIDDEN
            return
        if any(id in self._pending for id in needed):
            self._defer([delta.id], "it refers to an entry that awaits approval; repeat this later")
            return
        if _would_leave_regions(call, header):
            self.unrestorable[delta.id] = (
                f"a reset dropped the policy that kept it in {', '.join(header.residency)}; "
                f"first propose a policy with `regions` for {header.namespace}"
            )
            return
        if home := self._private_home(delta):
            await self._copy_privately(kept, home)
            return
        if kind := self._refused_credential(delta):
            self.unrestorable[delta.id] = f"{header.namespace} refuses what looks like {kind}"
            return
        self._namespace = header.namespace
        draft = reissue_draft(delta, partial(call.node.history.current_id, like=header))
        if is_adoptable(call, delta):
            await self._adopt(delta, draft)
        elif isinstance(draft.body, ForgetBody):
            self._queue_forget(delta, draft, draft.body)
        elif newer := await self._newer_version(delta, draft):
            await self._insert_below(newer, delta, draft)
        else:
            self._batch[delta.id] = draft

    def _refused_credential(self, delta: Delta) -> str:
        """The kind of a credential that its namespace refuses. It must not block the others."""
        kind = credential_in(texts_in(delta.body))
        return kind if kind and is_screened(self._call.node, delta.header.namespace) else ""

    def _private_home(self, delta: Delta) -> PrivateHome | None:
        """Where the organisation's delta goes if `require_open` would refuse its reissue."""
        if delta.header.kind == Kind.FORGET or is_adoptable(self._call, delta):
            return None
        return private_home(self._call, delta.header.namespace)

    async def _copy_privately(self, kept: CutOff, home: PrivateHome) -> None:
        held = as_held(kept)
        id = kept.delta.id
        await self.flush()
        if refusal := home.refusal(held):
            self.unrestorable[id] = refusal
        elif copy := await home.restore(held):
            self.reissues[id] = copy
            self.copied.append(kept)
        else:
            self.unrestorable[id] = "it ends an entry that has no private copy"

    def _is_hidden(self, delta: Delta) -> bool:
        """Whether an early forget hides it, or the cut-off version that it builds on."""
        target = _target_of(delta)
        if target and self.unrestorable.get(target) == _HIDDEN:
            return True
        return self._call.node.retention.is_hidden(delta.id)

    async def _adopt(self, delta: Delta, draft: Draft) -> None:
        """Queues an expelled organisation's delta, so that it changes nothing else of ours."""
        call = self._call
        body = draft.body
        content = content_of(body)
        target = body.target if isinstance(body, InvalidateBody) else content and content.supersedes
        held = call.get(target) if target else None
        is_target_adopted = bool(held and self._is_adopted(held))
        only_ends = isinstance(body, ForgetBody | InvalidateBody) or (
            content and content.is_removal
        )
        if only_ends and not is_target_adopted:
            self.unrestorable[delta.id] = "it ends an entry that was not restored here"
        elif content and content.key is not None and await self._has_own_value(content.key):
            self.unrestorable[delta.id] = "your organisation has its own value for this key"
        elif content and target and not is_target_adopted:
            first = body_for(replace(content, supersedes=None), clocks.entropy(SALT_BYTES))
            ends_ms = expires_at_ms(delta.header)
            markers = [expiry_marker(ends_ms, 0)] if ends_ms else []
            parents = (*markers, *origin_parents(origins_in(draft.parents)))
            self._batch[delta.id] = Draft(Kind.MEMORY, first, parents)
        elif newer := await self._newer_version(delta, draft):
            await self._insert_below(newer, delta, draft)
        else:
            self._batch[delta.id] = draft

    def _is_adopted(self, held: Held) -> bool:
        """Whether it is this organisation's reissue of an expelled one's delta."""
        call = self._call
        originals = (call.node.store.cut_off(origin.id) for origin in origins_of(held.delta.header))
        is_reissue = any(kept and is_adoptable(call, kept.delta) for kept in originals)
        return is_reissue and is_visible(call, held.delta.header)

    async def _has_own_value(self, key: str) -> bool:
        (life,) = await lives_by_key(self._call, self._namespace, [key])
        current = current_in(self._call, life)
        return current is not None and not self._is_adopted(current)

    async def flush(self) -> None:
        """Writes what is queued."""
        batch, self._batch = self._batch, {}
        if not batch:
            return
        try:
            made = await self._call.write(self._namespace, list(batch.values()), is_restore=True)
        except Refused as error:
            if error.reason != APPROVAL_REQUIRED.code:
                raise
            self._defer(batch, str(error))
        else:
            self.reissues.update(zip(batch, made, strict=True))
            await self._pin_keys(batch.values())

    async def _pin_keys(self, drafts: Iterable[Draft]) -> None:
        """Has the orderer record what coordinated keys hold now, so that all nodes agree on it."""
        call, contents = self._call, (content_of(each.body) for each in drafts)
        keys = [each.key for each in contents if each and each.key is not None]
        if keys and is_coordinated(call.node, self._namespace):
            try:
                await call.node.key_order.pin(self._namespace, keys)
            except QuorumNotMet, StateError:  # no orderer, or a full table
                call.warnings.append(f"{UNCONFIRMED_KEYS} {self._namespace}: check them with `get`")

    def _defer(self, ids: Iterable[DeltaId], reason: str) -> None:
        self._pending.update(ids)
        self.unrestorable |= dict.fromkeys(ids, reason)

    def _queue_forget(self, delta: Delta, draft: Draft, body: ForgetBody) -> None:
        """Only targets that the original erased: the restoring agent may have more rights."""
        node = self._call.node

        def had_effect(id: DeltaId) -> bool:
            made = node.history.forgets_by(delta, id)
            if target := node.history.header_of(id):
                return any(each.binds(target, node.trust.org_of) for each in made)
            return body.reason == REMOVAL_REASON and any(each.is_any for each in made)

        if targets := tuple(filter(had_effect, map(DeltaId, body.targets))):
            self._batch[delta.id] = replace(draft, body=replace(body, targets=targets))
        else:
            self.unrestorable[delta.id] = "this forget erased nothing that this node knows"

    async def _newer_version(self, delta: Delta, draft: Draft) -> Held | None:
        """The current version of the same memory or key, if written after the cut-off one."""
        call, content = self._call, content_of(draft.body)
        if content is None:
            return None
        if content.key is not None:
            if is_coordinated(call.node, delta.header.namespace):
                return None  # a copy ranks by its first signing, and never above an ordered write
            (life,) = await lives_by_key(call, delta.header.namespace, [content.key])
        elif content.supersedes and (target := call.get(content.supersedes)):
            life = await life_of(call, target)
        else:
            return None
        current = current_in(call, life)
        if current is None or current.delta.id in self.reissues.values():
            return None
        return (
            current
            if first_signed_ms(current.delta.header) > hlc_wall_ms(delta.header.hlc)
            else None
        )

    async def _insert_below(self, newer: Held, delta: Delta, draft: Draft) -> None:
        """Adds the restored version to the history, then repeats the newer one on top of it."""
        await self.flush()
        self._batch[delta.id] = _replacing(newer.delta.id, draft)
        await self.flush()
        if delta.id in self._pending:
            return
        header, body = newer.delta.header, views.body_of(newer.delta)
        assert body is not None
        life = await life_of(self._call, newer)
        hints = life.hints_after(life.get(newer.delta.id) or life.versions[-1], keeps_text=True)
        salt = with_hints(clocks.entropy(SALT_BYTES), hints)
        repeated = Draft(Kind.MEMORY, replace(body, salt=salt), markers_of(header))
        await self._call.write(
            header.namespace, [_replacing(self.reissues[delta.id], repeated)], is_restore=True
        )


def _replacing(target: DeltaId, draft: Draft) -> Draft:
    """The draft of a memory or version, as the version after `target`."""
    content = content_of(draft.body)
    assert content is not None
    rest = draft.parents[draft.kind == Kind.SUPERSEDE :][1 - PARENT_COUNT_MAX :]
    body = body_for(replace(content, supersedes=target), draft.body.salt)
    return Draft(Kind.SUPERSEDE, body, (target, *rest))
