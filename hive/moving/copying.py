"""Writes the old home's deltas again in the new one, in their order and under the same agent names.

The new store indexes each re-issue under its original's id, so a repeated run writes only what is
missing. An organisation's further nodes follow the same way, and adopt the first node's re-issues.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import chain
from typing import Final

import trio

from hive.api.admin.own_entries import OwnEntries
from hive.api.calls.admission import decide, decide_expiry
from hive.api.calls.arguments import ITEM_COUNT_MAX
from hive.api.calls.call import Call, CallScope
from hive.api.durability import await_durable
from hive.batches import batched
from hive.errors import ConfigError, NotPermitted, NotYetDurable, Refused, StateError
from hive.federation.file import orgs_of
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, Header, Kind
from hive.memory.deltas.expiry import expires_at_ms, has_expired
from hive.memory.held_edits import without_ancestry
from hive.memory.life_cycle import VERSION_KINDS, is_overtaken
from hive.memory.moved import moved_draft
from hive.memory.reissue import origins_of
from hive.moving.erasures import Erasures
from hive.moving.outbox import Delayed, carry_outbox
from hive.moving.plan import Plan
from hive.moving.reissues import Reissues
from hive.node import clocks
from hive.node.memories.admission import Naming, require_admissible
from hive.node.monitoring.writes import write_refusal
from hive.node.node import Node
from hive.node.outbox.queue import FORGOTTEN_CONFLICT
from hive.node.presentation import views
from hive.policy.decisions import ALLOW
from hive.protocol import refusals
from hive.trust.capability import covers_namespace
from hive.trust.revocation import RETIRED
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, Inception

BATCH_COUNT: Final = 256
READY_WAIT_S: Final = 60
DURABLE_WAIT_S: Final = 60
"""For each 4,096 re-issues."""
POLL_S: Final = 0.1
_PASSING: Final = frozenset(
    each.code
    for each in (
        refusals.NOT_FRESH,
        refusals.NO_LEASE,
        refusals.POLICY_UNKNOWN,
        refusals.REPLICATION_LAG,
    )
)
"""Temporary refusals, which stop once the node has synchronised with its peers."""
_DOUBTED: Final = (
    "its node moved without tombstones and left it out, so it may have expired or been retired"
)


class Copier:
    def __init__(self, old: Node, new: Node, plan: Plan, entries: OwnEntries) -> None:
        self._old, self._new, self._plan, self._entries = old, new, plan, entries
        self._reissues = Reissues(old, new, plan)
        self._new_ids, self.erasures = self._reissues.new_ids, Erasures(self._reissues, entries)
        self._expired: dict[DeltaId, tuple[DeltaId, ...]] = {}
        """For each expired version that is left out: the old ids that the next one inherits."""
        self._batch: dict[DeltaId, tuple[Delta, Draft]] = {}
        self._place: tuple[Call, str] | None = None
        self.overtaken_count = 0
        """The values that `run` did not write, because their keys have later ones."""

    async def wait_until_ready(self, *namespaces: str) -> None:
        """Waits until the node knows the federation's current records and these policies.

        Raises `StateError` on a timeout, because the move must not be checked against old rules.
        """
        agent = (await self._reissues.default_agent()).agent
        deadline = trio.current_time() + READY_WAIT_S
        for name in namespaces:
            while obstacle := self._obstacle(agent, name):
                if trio.current_time() > deadline:
                    raise StateError(
                        f"the new node was not ready to write within {READY_WAIT_S} s: {obstacle}",
                        hint="check that the organisation's nodes run, and any --proxy",
                    )
                await trio.sleep(POLL_S)
            await trio.lowlevel.checkpoint()

    def _obstacle(self, agent: Inception, namespace: str) -> str:
        """What the node is waiting for; empty if nothing."""
        refusal = write_refusal(self._new, agent, namespace)
        if refusal and refusal.reason.code in _PASSING:
            return refusal.explanation
        # A policy refuses before the lease is checked, although it may have been replaced.
        has_lease = self._new.access.gate.has_lease(namespace, clocks.read())
        return "" if has_lease else "the voters have not confirmed its policies"

    async def wait_for_earlier_reissues(self) -> None:
        """Waits until this node has what its organisation has moved. Raises a `HiveError`."""
        new, deadline, row = self._new, 0.0, -1
        org = next(x.record for x in orgs_of(new.trust) if x.record.inception == new.own.org)
        while True:
            found = await new.identity.head_collector.collect(org, RETIRED)
            is_behind = any(covers_namespace(self._plan.into, x.namespace) for x in found.heads)
            if not is_behind and any(each.org == new.own.org for each in found.answered):
                break
            if row != (row := new.store.last_row()):
                deadline = trio.current_time() + READY_WAIT_S
            if trio.current_time() > deadline:
                hint = (
                    "check that the node which moved first runs, replicates the destination, "
                    "and has the same `residency`"
                )
                raise StateError("the organisation's re-issues did not arrive", hint=hint)
            await trio.sleep(10 * POLL_S)

    def require_same_move(self) -> None:
        """A writer's invite must not carry an organisation's memories into a different one."""
        has_colleagues_content = False
        for delta in self._originals():
            name = self._plan.namespace(delta.header.namespace)
            if (reissue := self._reissues.of(delta.id)) and reissue.delta.header.namespace == name:
                return
            if reissue:
                raise ConfigError(
                    f"{delta.header.namespace} was moved to {reissue.delta.header.namespace}",
                    hint="give the same --into as on the node that moved first",
                )
            is_own = delta.header.writer == self._old.own.inception
            has_colleagues_content |= not is_own and self._is_content(delta)
        # The first node may have lacked all of that content, or a revocation may have cut it off.
        is_unexplained = has_colleagues_content and not self._has_org_moved_here()
        if is_unexplained or self._plan.offer.org != self._plan.survey["org"]:
            raise StateError(
                f"{self._plan.survey['org']} has not moved to {self._plan.into}",
                hint="move one node first, with `hive init --move` or an organisation's invite",
            )

    def _has_org_moved_here(self) -> bool:
        """Whether the first node's marker has arrived, and the destination is in use."""
        new = self._new
        is_used = any(covers_namespace(self._plan.into, each) for each in new.store.namespaces())
        return is_used and new.trust.is_ever_revoked(new.own.org, self._old.own.org)

    async def require_allowed(self) -> None:
        """Raises a `HiveError` if a rule or limit would stop a re-issue, or hide it from its owner.

        An approval covers one write, so a move cannot wait for approvals.
        """
        call, access = await self._reissues.default_agent(), self._new.access
        writes, due = dict[tuple[str, int, bool], None](), dict[str, list[DeltaId]]()
        for delta in self._originals():
            if self._is_content(delta) and not self._reissues.of(delta.id):
                name = self._plan.namespace(delta.header.namespace)
                writes[name, delta.header.kind, _expires(delta.header)] = None
                due.setdefault(name, []).append(delta.id)
        if self.erasures.tombstones():
            writes[self.erasures.namespace, Kind.FORGET, False] = None
        for name, kind, expires in writes:
            self._require_region(name)
            for decision in (
                decide(call, kind, name),
                access.decide_recall(call.chain, name, call.now_ms),
            ):
                if decision.effect != ALLOW:
                    raise NotPermitted(
                        f"the organisation's rules do not allow a move into {name}: "
                        f"{decision.reason}",
                        hint="choose another --into, or ask the organisation to change the rule",
                    )
            if expires and (decision := decide_expiry(call, name)).effect != ALLOW:
                raise NotPermitted(
                    f"a memory in {name} cannot have an expiry: {decision.reason}",
                    hint="forget the memories that have a version with an expiry, or choose "
                    "another --into",
                )
        for name, ids in due.items():
            await self._require_admissible(call, name, ids)

    def _require_region(self, name: str) -> None:
        """An invite without `--region` gives the node the inviter's region."""
        new = self._new
        if new.access.may_be_in((new.own.region,), name):
            return
        regions = new.access.rules.regions(name)
        region = self._old.own.region if self._old.own.region in regions else regions[0]
        raise NotPermitted(
            f"{name} may be stored only in {', '.join(regions)}, but the invite was for a node in "
            f"{new.own.region}",
            hint=f"remove {new.home.path.parent}, and have the inviter run `hive retire "
            f"{new.own.name}`. Then use a new invite that was made with `--region {region}`",
        )

    async def _require_admissible(self, call: Call, name: str, ids: Sequence[DeltaId]) -> None:
        deltas = map(self._reissues.original, ids)
        drafts = (moved_draft(each, lambda id: id) for each in deltas)
        try:
            await require_admissible(
                self._new,
                call.chain,
                name,
                drafts,
                naming=Naming(name),
                name_of=lambda at: ids[at].hex()[:12],
            )
        except (NotPermitted, Refused) as error:
            error.hint = f"forget what cannot be moved, or choose another --into; {error.hint}"
            raise

    def require_retained(self) -> None:
        """Raises `StateError` if the organisation's retention would erase a re-issue at once."""
        now_ms = clocks.read().wall_us // 1_000
        for delta in chain(self._originals(), (each.held.delta for each in self._entries.queued)):
            header = delta.header
            if not self._is_content(delta) or has_expired(header, now_ms):
                continue
            name = self._plan.namespace(header.namespace)
            is_over = self._new.retention.has_ended(replace(header, namespace=name))
            if is_over and not self._old.retention.has_ended(header):
                raise StateError(
                    f"{delta.id.hex()[:12]} is older than the retention period of {name}",
                    hint="forget what is too old first, or choose another --into",
                )

    async def run(self, advance: Callable[[int], object]) -> None:
        """Copies what is missing. `advance` is told how many deltas each step dealt with."""
        doubted_writers, delayed = self.erasures.moved_without_tombstones(), list[Delayed]()
        for delta in self._originals():
            if reissue := self._reissues.of(delta.id):
                self._note(delta, reissue.delta)
            elif delta.id in self._entries.missed.to_hold:
                delayed.append(Delayed.of_stored(without_ancestry(delta), FORGOTTEN_CONFLICT))
                await self._pass_over(delta)
            elif not self._is_content(delta):
                await self._pass_over(delta)
            elif delta.header.writer in doubted_writers:
                delayed.append(Delayed.of_stored(delta, _DOUBTED))
            elif await self._is_overtaken(delta):
                self.overtaken_count += 1
                if self._plan.queues_overtaken_values:
                    delayed.append(Delayed.of_stored(delta))
                await self._pass_over(delta)
            else:
                await self._queue(delta)
            advance(1)
            await trio.lowlevel.checkpoint()
        await self._flush()
        await self.erasures.carry()
        await carry_outbox(self._reissues, self._entries, delayed)

    async def _is_overtaken(self, delta: Delta) -> bool:
        """Whether its key has a later value, which a re-issue's new timestamp would replace."""
        content = views.content_in(delta) if self._plan.is_following else None
        if content is None or content.key is None:
            return False
        name = self._plan.namespace(delta.header.namespace)
        (life,) = await self._new.lives.keyed(name, self._new.own.org, [content.key])
        base = life.get(self._new_ids.get(_previous(delta.header), b""))
        return bool(life.current) and is_overtaken(
            life.current, base, hlc_wall_ms(delta.header.hlc)
        )

    async def wait_until_durable(self) -> None:
        """Waits until the re-issues, also those of an earlier run, meet their durability class.

        The switch deletes the old store, so it must come after this. Raises `NotYetDurable`.
        """
        call = await self._reissues.default_agent()
        call.require_durability("", DURABLE_WAIT_S)
        ids = self._reissues.written
        try:
            for batch in batched(ids, ITEM_COUNT_MAX):
                await await_durable(call, batch)
        except NotYetDurable as error:
            error.hint = "start enough nodes that replicate the destination"
            raise

    def _originals(self) -> Iterator[Delta]:
        return map(self._reissues.original, self._entries.stored)

    def _is_content(self, delta: Delta) -> bool:
        is_erased = delta.id in self._entries.erased or not delta.body
        return not is_erased and delta.header.kind not in PERMANENT_KINDS

    def _note(self, original: Delta, reissue: Delta) -> None:
        self._new_ids[original.id] = self._new_ids[original.blinded_id] = reissue.id
        for origin in origins_of(reissue.header):
            self._new_ids.setdefault(origin.id, reissue.id)

    async def _pass_over(self, erased: Delta) -> None:
        """Skips an erased version, so that the next version supersedes the one before it.

        If the version expired, its id will resolve to the next version's re-issue.
        """
        if erased.header.kind not in VERSION_KINDS:
            return
        entries, previous = self._entries, _previous(erased.header)
        if previous in self._batch:
            await self._flush()
        if previous in self._new_ids:
            self._new_ids[erased.id] = self._new_ids[previous]
        is_forgotten = erased.id in entries.forgotten or erased.id in entries.to_be_forgotten
        if erased.id in entries.erased and not is_forgotten:
            self._expired[erased.id] = (*self._expired.get(previous, ())[:1], erased.id)

    async def _queue(self, delta: Delta) -> None:
        header, previous = delta.header, _previous(delta.header)
        call = await self._reissues.author(header)
        place = call, self._plan.namespace(header.namespace)
        if place != self._place or len(self._batch) == BATCH_COUNT:
            await self._flush()
        self._place, named = place, set[DeltaId]()

        def new_id(id: DeltaId) -> DeltaId:
            named.add(id)
            return self._new_ids.get(id, id)

        draft = moved_draft(delta, new_id, self._expired.get(previous, ()))
        if not named.isdisjoint(self._batch):
            await self._flush()
            draft = moved_draft(delta, new_id, self._expired.get(previous, ()))
        content = views.content_in(delta)
        if not (content and content.is_removal and draft.kind == Kind.MEMORY):  # nothing to remove
            self._batch[delta.id] = delta, draft

    async def _flush(self) -> None:
        """Writes the batch. A refusal can come after a part of it was stored."""
        while self._batch and self._place:
            call, namespace = self._place
            call.scope = CallScope(naming=Naming(namespace))  # the plan has chosen it
            count = len(self._batch)
            try:
                await call.write(namespace, [draft for _, draft in self._batch.values()])
            except Refused as error:
                if error.reason not in _PASSING:
                    raise
                await self.wait_until_ready(namespace)
                self._take_stored()
                if len(self._batch) == count and write_refusal(self._new, call.agent, namespace):
                    raise
            else:
                self._take_stored()
                if self._batch:
                    hint = "run `hive peers` on the inviting node: this node may be revoked"
                    raise StateError("a re-issue was written but is not in its log", hint=hint)

    def _take_stored(self) -> None:
        for delta, _ in list(self._batch.values()):
            if reissue := self._reissues.of(delta.id):
                self._note(delta, reissue.delta)
                del self._batch[delta.id]


def _expires(header: Header) -> bool:
    return bool(expires_at_ms(header))


def _previous(header: Header) -> DeltaId:
    """The version that a delta replaces; empty if none."""
    replaced: Sequence[bytes] = header.parents if header.kind == Kind.SUPERSEDE else ()
    return DeltaId(replaced[0] if replaced else b"")
