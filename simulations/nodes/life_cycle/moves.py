"""Moves acme into a new federation, and expects what a reconnection of its nodes would have given.

The step `move-org` only copies the two disks, in whatever state the faults have left them. The move
runs on those copies at the end, so the rest of the script and its checks lose nothing.
"""

from __future__ import annotations

import json
from collections.abc import Container, Iterable, Iterator
from contextlib import suppress
from dataclasses import fields, replace
from pathlib import Path
from typing import Final

from hive.errors import HiveError, NotFound
from hive.moving.switch import Switch
from hive.node.config import NodeConfig
from hive.node.inventory.files import undeclared_files
from hive.node.inventory.stored import undeclared_in

from .. import homes
from ..disk import Image
from ..machine import Machine
from ..reference.model import Holdings, Model, Write
from ..reference.ordered_keys import Key
from ..script import RESTRICTED, agent_name
from ..session import Session
from .proofs import markers_in
from .reads import PAGE_COUNT
from .settling import SWEEP_S

ORG: Final = "acme"
REFUSALS: Final = ("keeps cut-off entries", "is unreadable")
"""A home does not move while it has cut-off entries, or lacks a body."""


def check_inventory(session: Session, node: str) -> None:
    found = session.world.node(node)
    undeclared = [*undeclared_files(found.home.path), *undeclared_in(found.store)]
    session.expect("P11", node, "undeclared contents of the home", undeclared, [])


class Moves:
    def __init__(self, session: Session, revoked: Container[str]) -> None:
        """`revoked` has the names of the agents that the run revokes."""
        self._session, self._world, self._revoked = session, session.world, revoked
        self._moved = session.deployment.own_nodes[:2]
        """A further node of acme stays behind."""
        self._images: dict[str, Image] = {}
        """That of the node which moves first comes first."""
        self._key_values: dict[Write, bool | None] = {}
        """Whether each version of a coordinated key was its value; None if that was not known."""
        self._has_revocations = False
        self._had_residency = False

    def retake_disks(self) -> None:
        """After a hand-over, the images are those of a machine that no longer has its name."""
        if self._images:
            self.take_disks(next(iter(self._images)))

    def take_disks(self, first: str) -> None:
        session, keys = self._session, self._session.keys
        nodes = sorted(self._moved, key=lambda each: each != first)
        self._images = {each: self._world.machines[each].home.image() for each in nodes}
        self._had_residency = self._knows_residency(nodes[0])
        self._has_revocations = any(
            agent_name("temp", each) in self._revoked for each in self._moved
        )
        own = [each for each in session.observer.writes.values() if each.org == ORG]
        session.touch(own, "move-org")
        for each in own:
            if key := keys.key_of(each):
                is_value = keys.candidates(key) == {each.original}
                self._key_values[each] = is_value if self._is_evident(key) else None

    def _knows_residency(self, node: str) -> bool:
        is_current = self._session.is_calm and node in self._world.running
        return is_current and self._world.node(node).access.policies.of(RESTRICTED).sets_residency

    def _is_evident(self, key: Key) -> bool:
        """Whether the stored versions show a key's value. The move cannot ask the orderer."""
        session, keys = self._session, self._session.keys
        if not session.is_calm or keys.has_undecided_versions(key) or not keys.is_known(key):
            return False
        readable = session.observer.model(self._moved[0]).readable
        versions = (x for x in session.observer.writes.values() if keys.key_of(x) == key)
        return all(x in readable and not x.expires_at_ms for x in versions if x.org != ORG)

    async def run(self) -> None:
        """Call it last: the federation does not survive it."""
        if not self._images:
            return
        session, world = self._session, self._world
        for node in world.names:
            await (world.stop if node in self._moved else world.remove)(node)
        for node in session.retired:
            await world.stop(node)
        world.heal()
        held = [await self._put_back(node, image) for node, image in self._images.items()]
        if not (held[0] and held[-1]):
            session.report.counts["moves refused"] += 1
            return
        first, *others = (world.machines[each] for each in self._images)
        await homes.found_and_move(first)
        await self._check_and_lift_policies(first.name)
        for machine in others:
            await self._follow(first, machine)
        await world.advance(SWEEP_S)
        await world.settle()
        await self._check(held[0], held[-1])
        session.report.counts["moves"] += 1

    async def _follow(self, first: Machine, machine: Machine) -> None:
        """A move is refused while the new federation lacks a policy that the following node knows.
        The operator then proposes the file that the refusal names, and repeats the move."""
        proposed = set[Path]()
        while True:
            try:
                return await homes.follow(first, machine)
            except Exception:
                requested = set(Switch(machine.home.path).folder.glob("*.toml")) - proposed
                if not requested:
                    raise
            for file in sorted(requested):
                source = file.read_text()
                await self._session.call(first.name, "policy_propose", source=source, approve=True)
            await self._check_and_lift_policies(first.name)
            proposed |= requested

    async def _check_and_lift_policies(self, node: str) -> None:
        """The organisation's restrictions outlive the move. The operator then lifts the write
        rules, which would refuse what only the following node has."""
        session, policies = self._session, self._world.node(node).access.policies
        if self._had_residency:
            session.expect(
                "P7", node, "regions after a move", bool(policies.of(RESTRICTED).regions), True
            )
        for name in policies.prefixes:
            policy = policies.of(name).active.policies[-1]
            if policy.rules or policy.approval:
                regions = f"regions = {json.dumps(policy.regions)}" if policy.regions else ""
                source = f'namespace = "{name}"\n{regions}'
                await session.call(node, "policy_propose", source=source, approve=True)

    async def _put_back(self, node: str, image: Image) -> Holdings | None:
        """Returns the organisation's writes on that disk; None if it cannot move."""
        machine = self._world.machines[node]
        machine.home.restore(image)
        self._session.report.operations.add("move_survey")
        try:
            await homes.survey_for_move(machine)
        except HiveError as error:
            if not any(each in str(error) for each in REFUSALS):
                raise
            return None
        machine.home.watchers.clear()
        with machine.home.open_store(NodeConfig()) as store:
            return self._session.observer.holdings(node, store)

    async def _check(self, first: Holdings, second: Holdings) -> None:
        session, stored = self._session, Model(_merged(first, second), self._world.now_ms)
        model, unsure = stored.seen_by(None), _markers(self._unpredicted(stored, first, second))
        held = first.logged | first.outbox | second.logged | second.outbox
        erased = _markers(held) - _markers(stored.kept)
        erased -= _markers(self._set_aside(stored))
        current = _markers(x for x in model.listed() if self._key_values.get(x, True))
        current |= _markers(model.links())
        unsent = _markers(x for x in model.kept & stored.holdings.outbox if x.kind == "version")
        reported = set[str]()
        for node in self._moved:
            reported |= await self._read(node, "outbox_list")
            if (path := self._world.machines[node].home.revoked_writes).exists():
                reported |= _words(path.read_text())
        for node in self._moved:
            page = await session.call(node, "kg_links", relation="likes", count=PAGE_COUNT)
            listed = _words([link["subject"] for link in page["links"]]) | await self._texts(node)
            history = _words(page) | await self._texts(node, include_superseded=True)
            with suppress(NotFound):  # the node had nothing to move
                await session.call(node, "originals_bundle")
            barred = _markers(x for x in held if self._is_barred(node, x))
            not_due = unsure | barred
            for promise, check, wrong in (
                ("P11", "erased texts after a move", history & erased),
                ("L1", "replaced texts after a move", listed - current - unsure),
                ("P7", "texts outside their region after a move", history & barred),
                ("P8", "texts lost in a move", current - listed - not_due),
                ("P8", "queued texts lost in a move", unsent - history - reported - not_due),
            ):
                session.expect(promise, node, check, sorted(wrong), [])
            check_inventory(session, node)
        session.report.counts["moved texts compared"] += len(erased | (current | unsent) - unsure)

    def _is_barred(self, node: str, write: Write) -> bool:
        """The policy of `RESTRICTED` precedes its first write, and moves with it."""
        may_hold = self._session.deployment.may_hold(node, RESTRICTED)
        return write.is_under(RESTRICTED) and not may_hold

    def _set_aside(self, stored: Model) -> Iterator[Write]:
        """The memories that a revocation, a fork or a failed commit may have split differently."""
        observer = self._session.observer
        odd = {id for each in observer.ever_set_aside for id in (each.id, *each.targets)}
        for group in _groups(stored):
            is_undecided = any(self._key_values.get(each, True) is None for each in group)
            if is_undecided or any(each.id in odd for each in group):
                yield from (x for x in group if x not in stored.forgotten or x.id in odd)

    def _unpredicted(self, stored: Model, first: Holdings, second: Holdings) -> Iterator[Write]:
        """The memories whose outcome depends on more than the model knows."""
        yield from self._set_aside(stored)
        queued = first.queued | second.queued
        for group in _groups(stored):
            differs = any((each in first.logged) != (each in second.logged) for each in group)
            waiting = [each for each in group if each in queued]
            # The sender checks a forget's condition, and what the first node queued goes first.
            is_ordered = any(x.kind == "forget" or x in first.queued for x in waiting)
            is_ordered |= bool(waiting) and not stored.expired.isdisjoint(group)
            is_shared = not (first.queued.isdisjoint(group) or second.queued.isdisjoint(group))
            is_revocable = self._has_revocations and (differs or bool(waiting))
            lacks_expiry = not group.isdisjoint((first.expired | second.expired) - stored.expired)
            if (differs and is_ordered) or is_shared or is_revocable or lacks_expiry:
                yield from group

    async def _read(self, node: str, operation: str, **arguments: object) -> set[str]:
        return _words(await self._session.call(node, operation, **arguments))

    async def _texts(self, node: str, **filters: object) -> set[str]:
        page = await self._session.call(node, "list", count=PAGE_COUNT, **filters)
        return _words([each["text"] for each in page["memories"]])


def _merged(first: Holdings, second: Holdings) -> Holdings:
    """The organisation's writes on either node, without those that either knows to be retired."""
    both = {x.name: getattr(first, x.name) | getattr(second, x.name) for x in fields(Holdings)}
    for name in both.keys() - {"overwrites", "retired"}:
        own = (each for each in both[name] if each.org == ORG)
        both[name] = frozenset(x for x in own if not any(map(x.is_under, both["retired"])))
    sent = {id for each in both["logged"] for id in each.origins}
    return replace(
        Holdings(**both),
        queued=frozenset(each for each in both["queued"] if each.id not in sent),
        bodiless=frozenset(),
        expired=frozenset(),
    )


def _groups(model: Model) -> list[set[Write]]:
    """Each memory or link with its queued versions, its invalidations and its queued forgets."""
    held = model.holdings
    stored = {x for x in held.logged | held.cut_off | held.held_back if x.kind != "forget"}
    groups: list[tuple[set[object], set[Write]]] = []
    for each in sorted(stored | held.outbox):
        names: set[object] = {each.id, *each.origins, *each.targets, each.first or each.id}
        names |= {(each.namespace, each.key)} if each.key is not None else set()
        joined = [group for group in groups if group[0] & names]
        groups = [group for group in groups if not group[0] & names]
        groups.append((names.union(*(x for x, _ in joined)), {each}.union(*(x for _, x in joined))))
    return [writes for _, writes in groups]


def _words(value: object) -> set[str]:
    return {each.decode() for each in markers_in(value)}


def _markers(writes: Iterable[Write]) -> set[str]:
    return _words([each.text for each in writes])
