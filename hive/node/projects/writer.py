"""Signs the reissues of a relocation, and the forgets that follow a copy's erasure.

The relocator decides what to copy, and this module writes it. Invariants:

- Every write passes `require_admissible` and ingress, like a caller's.
- A copy is stored before any draft that cites it is built, because the draft needs its new id.
- An invalidation, or a link for a shared home, is written only if its subjects have copies there.
- The original's author signs if it can, and otherwise the default agent. A caller can name another.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Protocol

import trio

from hive.batches import batched
from hive.errors import HiveError, NotPermitted
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import TARGET_COUNT_MAX, ForgetBody, InvalidateBody
from hive.memory.deltas.delta import ACTION_OF, SALT_BYTES, Header, Kind
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Life, version_of
from hive.memory.reissue import cited_parents, is_relocated
from hive.memory.relocation import HistoryCopy, relocation_draft
from hive.memory.sharing import Role
from hive.node import clocks
from hive.node.coordination.key_order import KeyOrder
from hive.node.memories.admission import Admitting, error_of, require_admissible
from hive.node.presentation import views
from hive.node.projects.copies import Copies, CopyFinder, Finding
from hive.node.projects.layouts import Layout
from hive.node.projects.planning import is_by_person, partners_entry, plan_history, subjects_of
from hive.node.reporting.logs import Log
from hive.policy.decisions import ALLOW
from hive.policy.model import CLIENT_CUSTODY
from hive.protocol.commands import Author, Authored, Declined
from hive.trust.verification.chain import Chain
from hive.wire.ids import DeltaId


class Relocating(Finding, Admitting, Protocol):
    """The parts of a node that a relocation needs."""

    editing: trio.Lock
    key_order: KeyOrder
    log: Log


class RelocationWriter:
    """Collects drafts and stores them in batches. The caller holds the lock `editing`.

    Nothing goes to the outbox or waits for an approval, where a forget of the original would miss
    it. A write that fails is in `failures`, and is planned again later.
    """

    def __init__(
        self,
        node: Relocating,
        finder: CopyFinder,
        agent: str = "",
        failures: dict[bytes, HiveError] | None = None,
    ) -> None:
        """`agent` signs, if it is given. The writers of one review share their `failures`."""
        self._node = node
        self._agent = agent
        self._finder = finder
        self._batches: dict[tuple[bytes, str], tuple[Chain, list[tuple[DeltaId, Draft]]]] = {}
        self._unwritten: set[bytes] = set()
        self.reissued: dict[DeltaId, DeltaId] = {}
        """The id of each stored copy, by that of its original."""
        self.failures = {} if failures is None else failures
        """By the id of the original, or of a forget's first target."""

    async def reissue(self, copies: Copies, original: Held, layout: Layout) -> None:
        """Copies a current version to the project's home, after any history that it needs."""
        if history := plan_history(self._node, copies, layout):
            last = version_of(original.delta, views.body_of(original.delta))
            await self.copy_history(copies, history._replace(last=last), layout)
        else:
            life = copies.memory.lives.get(layout.in_home(original.delta.header.namespace))
            await self._reissue_after(life, copies, original, layout)

    async def replace_outdated(self, copies: Copies, layout: Layout) -> bool:
        """Replaces what is `outdated_in` the home. Returns whether anything was.

        A duplicate of the current version does that, so no reader gets a new text or id.
        """
        memory = copies.memory
        namespace = layout.in_home(memory.namespace)
        outdated = memory.outdated_in(namespace)
        current = memory.current_in(namespace) if outdated else None
        if current is None:
            return False
        held = copies.deltas[current.id]
        if not is_by_person(self._node, self._finder, held.delta.header):
            return False
        for version in outdated:
            await self._reissue_after(
                memory.lives[namespace].having([version]), copies, held, layout
            )
        return True

    async def invalidate_shared_copy(self, copies: Copies, layout: Layout) -> bool:
        """Repeats an invalidation from a left namespace in a shared home, without its reason.

        Hosts read the home's copy of a memory, which would otherwise stay current. Only the machine
        that chose the home does this. Returns whether anything was due.
        """
        memory = copies.memory
        held = copies.current
        if layout.is_private or not layout.sharing.started_here or held is None:
            return False
        if held.delta.header.kind != Kind.INVALIDATE:
            return False
        header = held.delta.header
        # One that was taken back from an outbox exists only as a private copy.
        was_for_partners = layout.role_of(header.namespace) is Role.LEFT or is_relocated(header)
        if not was_for_partners or layout.is_joint(header.namespace):
            return False
        if not memory.missing_from(layout.in_home(header.namespace)):
            return False
        if not is_by_person(self._node, self._finder, held.delta.header):
            return False
        await self._reissue_after(None, copies, held, layout, keeps_reason=False)
        return held.delta.id in self._unwritten or held.delta.id in self.failures

    async def restore(self, cut_off: Held, layout: Layout) -> DeltaId | None:
        """Copies a cut-off entry to a private home, as history if its memory has a newer version.

        Repeating it is safe. Returns None if it ends an entry that the home lacks, and raises a
        `HiveError` if a write fails.
        """
        delta = cut_off.delta
        namespace = layout.in_home(delta.header.namespace)
        for copy in filter(None, map(self._finder.get, self._node.store.reissues_of(delta.id))):
            if copy.delta.header.namespace == namespace:
                return copy.delta.id
        copies = await self._finder.of_cut_off(cut_off)
        life = copies.memory.lives.get(namespace)
        version = version_of(delta, views.body_of(delta))
        current = copies.memory.heads[-1] if copies.memory.heads else None
        names = {id for old in (life.versions if life else ()) for id in (old.id, *old.origins)}
        if not names.isdisjoint(version.origins):  # a duplicate, to which the old id leads
            await self._reissue_after(None, copies, cut_off, layout)
        elif current and current.signed_ms > version.signed_ms:
            base = life if copies.memory.missing_from(namespace) else None
            await self.copy_history(copies, HistoryCopy([version], current, base), layout)
        else:
            await self._reissue_after(life, copies, cut_off, layout)
        await self.flush()
        if failure := next(iter(self.failures.values()), None):
            raise failure
        return self.reissued.get(delta.id)

    async def copy_history(self, copies: Copies, history: HistoryCopy, layout: Layout) -> bool:
        """Returns False if a write failed.

        An update names the id of its predecessor, so the versions are stored one at a time.
        """
        life = history.base
        for version in (*history.earlier, history.last):
            if version.id not in self.reissued:  # concurrent versions have a common history
                await self._reissue_after(life, copies, copies.deltas[version.id], layout)
                await self.flush()
            id = self.reissued.get(version.id)
            if id is None or (copy := self._finder.get(id)) is None:
                return False
            written = version_of(copy.delta, views.body_of(copy.delta))
            life = (await self._finder.reader.life_of(copy)).having([written])
        return True

    async def _reissue_after(
        self,
        life: Life | None,
        copies: Copies,
        original: Held,
        layout: Layout,
        *,
        keeps_reason: bool = True,
    ) -> None:
        """`life` is what the memory already has in the home."""
        delta = original.delta
        namespace = layout.in_home(delta.header.namespace)
        body = views.body_of(delta)
        subjects = subjects_of(body)
        named = [id for id in (*cited_parents(delta.header), *subjects) if id not in copies.deltas]
        if not self._unwritten.isdisjoint(named):
            await self.flush()
        is_invalidation = isinstance(body, InvalidateBody)
        new_ids = {
            id: await self._in_home(DeltaId(id), layout, same_text=is_invalidation) for id in named
        }
        if (is_invalidation or not layout.is_private) and not all(map(new_ids.get, subjects)):
            if self.failures:  # its subject may be among them
                self.failures[delta.id] = next(iter(self.failures.values()))
            return
        replaced = self._finder.get(life.current.id) if life and life.current else None
        draft = relocation_draft(
            delta,
            clocks.entropy(SALT_BYTES),
            life,
            lambda id: new_ids.get(id) or id,
            keeps_text=replaced is not None
            and views.text_of(replaced.delta) == views.text_of(delta),
            first=copies.first_version,
        )
        if isinstance(draft.body, InvalidateBody) and not keeps_reason:
            draft = replace(draft, body=replace(draft.body, reason=""))
        await self._add(namespace, draft, [original])
        self._unwritten.update(copies.deltas)

    async def _in_home(self, id: DeltaId, layout: Layout, *, same_text: bool) -> DeltaId | None:
        """The version that stands for an entry in the project's home."""
        if (held := self._finder.get(id) or self._finder.copy_of_absent(id)) is None:
            return await partners_entry(self._node, self._finder, layout, id)
        memory = (await self._finder.of(held)).memory
        source = memory.lives[held.delta.header.namespace]
        namespace = layout.in_home(held.delta.header.namespace)
        named = source.get(held.delta.id)
        with_its_text = [
            copy
            for version in source.versions
            if named and version.text_id == named.text_id
            for copy in memory.copies_in(namespace, version.id)
            if copy.has_body
        ]
        others = memory.heads if memory.namespace == namespace and not same_text else []
        found = with_its_text or others
        return found[-1].id if found else None

    async def forget(self, targets: Sequence[Held], reason: str) -> None:
        """`targets` are in one namespace."""
        for page in batched(targets, TARGET_COUNT_MAX):
            ids = tuple(held.delta.id for held in page)
            draft = Draft(Kind.FORGET, ForgetBody(clocks.entropy(SALT_BYTES), ids, reason))
            await self._add(page[0].delta.header.namespace, draft, page)

    async def _add(self, namespace: str, draft: Draft, about: Sequence[Held]) -> None:
        """The original's author signs if it can, so that readers still see which host wrote it."""
        node = self._node
        id = about[0].delta.id
        headers = [held.delta.header for held in about]
        names = [self._agent] if self._agent else [headers[0].author.hex(), node.settings.agent]
        for agent in filter(None, map(node.agents.find, names)):
            await node.agents.use(agent)
            record = node.agents.record_of(agent)
            chain = node.facades.records.live_chain(record) if record else None
            if chain and self._may_sign(chain, namespace, draft.kind, headers):
                self._batches.setdefault((agent, namespace), (chain, []))[1].append((id, draft))
                return
        self.failures[id] = NotPermitted(
            f"neither its author nor the default agent may write {id.hex()[:12]} in {namespace} "
            "without approval",
            hint=f"check the agents' rights, and `hive policy show {namespace}`",
        )

    def _may_sign(self, agent: Chain, namespace: str, kind: Kind, about: Sequence[Header]) -> bool:
        node = self._node
        now_ms = clocks.read().wall_us // 1_000
        if agent.custody_class == CLIENT_CUSTODY:
            return False
        if kind == Kind.FORGET:
            return all(node.retention.may_expire(agent, header, now_ms) for header in about)
        region = node.own.region
        decision = node.facades.access.decide_write(agent, kind, namespace, region, now_ms)
        return agent.allows(ACTION_OF[kind], namespace, region, now_ms) and decision.effect == ALLOW

    async def flush(self) -> None:
        node = self._node
        for (_, namespace), (agent, batch) in self._batches.items():
            drafts = tuple(draft for _, draft in batch)
            try:
                await require_admissible(node, agent, namespace, drafts)
                answer = await node.driver.ask(Author(agent.identity, namespace, drafts))
                if isinstance(answer, Declined):
                    raise error_of(answer.refusal)
                assert isinstance(answer, Authored)
                for written, (id, draft) in zip(answer.ids, batch, strict=True):
                    if draft.kind != Kind.FORGET:
                        self.reissued[id] = written
            except HiveError as error:
                self.failures.update((id, error) for id, _ in batch)
        self._batches.clear()
        self._unwritten.clear()
