"""Long random histories of one project, without nodes.

The model has each memory's copies and disputes. It copies what the layout says, as a node does.
"""

from itertools import count

import pytest

from hive.memory import sharing as machine
from hive.memory.sharing import TRANSITIONS, Event, Facts, Role, Sharing, State
from hive.node.projects.layouts import layout_of
from hive.node.projects.project_table import ProjectEntry, decode_entries, encode_entries
from hive.wire.randomness import Stream

THEIRS = ("ann/shop", "cy/shop")
STEPS = (
    *("store", "store", "dispute", "accept", "invite", "grant", "stop", "stop", "copy", "withdraw"),
    *("transfer", "transfer_in_release_7", "restore", "catch_up", "use_new_machine", "follow_stop"),
    *("follow_start", "fail_to_copy"),
)


class History:
    def __init__(self, seed):
        self.random = Stream(seed.to_bytes(32), "sharing")
        self.clock = count(10, 10)
        self.sharing = Sharing("shop-00000000")
        self.exposed = set(THEIRS)
        self.offered = set()
        self.consented = None
        """Where the person last agreed to share."""
        self.memories = []
        """For each, the namespaces with a copy."""
        self.disputed_in = set()
        self.restored_ms = 0
        self.has_departed = False
        self.awaited = set()

    @property
    def facts(self):
        return Facts(
            "bob",
            is_private=lambda name: name not in self.exposed,
            is_used=lambda name: any(name in copies for copies in self.memories),
            restored_ms=self.restored_ms,
            has_departed=self.has_departed,
            awaits_machines=lambda: "machines" in self.awaited,
            awaits_partner=lambda: "partner" in self.awaited,
        )

    @property
    def state(self):
        return machine.state_of(self.sharing, self.facts)

    @property
    def layout(self):
        return layout_of(self.sharing, self.facts, [])

    def choose(self, items):
        return items[self.random.below(len(items))]

    def unused(self, sharing):
        return f"bob/{sharing.name}.{next(self.clock)}"

    def bound(self, sharing, namespace):
        is_offered = namespace in self.offered
        return machine.bind(sharing, self.facts, namespace, next(self.clock), is_offered=is_offered)

    def relocate(self, *, is_stop):
        layout = self.layout
        for copies in self.memories:
            if copies.intersection(layout.sources(is_stop=is_stop)):
                copies.add(layout.home)

    def share(self, namespace):
        self.sharing = self.bound(self.sharing, namespace)
        self.consented = namespace
        self.relocate(is_stop=False)
        return Event.SHARE

    # Steps. Each returns its event, if it has one.

    def store(self):
        self.memories.append({self.layout.home})

    def dispute(self):
        if self.memories:
            self.disputed_in.add(self.choose(sorted(self.choose(self.memories))))

    def accept(self):
        return self.share(self.choose(THEIRS))

    def invite(self):
        namespace = self.sharing.chosen("bob")
        if namespace.endswith(machine.PRIVATE_SUFFIX):
            namespace = self.unused(self.sharing)
        self.offered.add(namespace)
        return self.share(namespace)

    def grant(self):
        """Sometimes an operator grants the namespace, without an invite."""
        namespace = self.sharing.chosen("bob")
        if namespace in self.offered or self.random.below(5) == 0:
            self.exposed |= {namespace} if not namespace.endswith(machine.PRIVATE_SUFFIX) else set()
        return Event.GRANTED

    def stop(self):
        self.offered.clear()
        unused = self.unused(self.sharing)
        self.sharing = machine.stop(self.sharing, self.facts, unused, next(self.clock))
        self.consented = None
        self.relocate(is_stop=True)
        return Event.STOP

    def follow_stop(self):
        if self.state is not State.SHARED:
            return None
        self.sharing = machine.follow_stop(self.sharing, self.facts, next(self.clock))
        self.consented = None
        self.relocate(is_stop=True)
        return Event.STOP

    def follow_start(self):
        self.consented = self.choose(THEIRS)
        at_ms = next(self.clock)
        self.sharing = machine.follow_start(self.sharing, self.facts, self.consented, at_ms)
        self.relocate(is_stop=False)
        return Event.SHARE

    def fail_to_copy(self):
        self.sharing = machine.resume_copying(self.sharing, self.sharing.left)
        return Event.COPY_FAILED

    def copy(self):
        self.sharing = machine.finish_copying(self.sharing)
        return Event.COPIED

    def withdraw(self):
        """The forget that a stop suggests. It erases a whole memory if its copy in use matches."""
        if self.state is State.PRIVATE and self.sharing.stopped:
            for copies in self.memories:
                assert max(copies, key=self.layout.preference) != self.sharing.stopped
                copies.discard(self.sharing.stopped)

    def transfer(self):
        namespace = self.sharing.chosen("bob")
        new = Sharing(f"shop-{next(self.clock):08}")
        self.memories.append({layout_of(new, self.facts, []).home})
        both = (self.bound(sharing, namespace) for sharing in (self.sharing, new))
        self.sharing = machine.merge(*both, "bob")
        self.consented = namespace if namespace in self.exposed | self.offered else None
        self.relocate(is_stop=False)
        return Event.SHARE if self.consented else Event.STOP

    def transfer_in_release_7(self):
        """The second record takes some steps alone. A repair may not widen what either shares."""
        old = self.sharing
        new = self.bound(Sharing(f"shop-{next(self.clock):08}"), old.chosen("bob"))
        for _ in range(self.random.below(3)):
            namespace = self.choose([*THEIRS, ""])
            stopped = machine.stop(new, self.facts, self.unused(new), next(self.clock))
            new = self.bound(new, namespace) if namespace else stopped
        new = machine.finish_copying(new)
        if machine.can_merge_unasked(old, new, "bob"):
            layout = layout_of(machine.merge(old, new, "bob"), self.facts, [])
            assert layout.is_private or layout.home == self.consented == new.chosen("bob")
            assert set(layout.roots) >= self.disputed_in.union(*self.memories)

    def restore(self):
        self.restored_ms = next(self.clock)
        self.awaited = {"partner"}
        return Event.RESTORED

    def catch_up(self):
        self.awaited = set()
        return Event.CAUGHT_UP

    def use_new_machine(self):
        self.sharing = self.sharing.announced
        self.awaited = {"machines"}

    def depart(self):
        self.has_departed = True
        return Event.DEPARTED

    def take(self, step):
        before = self.state
        event = getattr(self, step)()
        if event in (Event.SHARE, Event.STOP) or (event and self.state is not before):
            assert self.state in TRANSITIONS[before].get(event, ()), (before, event)
        self.check()
        return self.state

    def check(self):
        layout = self.layout
        project = machine.project_in(self.sharing, self.facts)
        roles = machine.roles_of(self.sharing, self.facts)
        assert [name for name in roles if roles[name] is Role.WRITTEN] == [project.namespace]
        assert bool(project.notice) == project.is_paused == self.state.is_paused
        if project.namespace in self.exposed:
            assert (self.state, project.namespace) == (State.SHARED, self.consented)
            assert self.sharing.changed_ms >= self.restored_ms
        assert self.disputed_in.union(*self.memories) <= set(layout.roots)
        assert not layout.joint
        readable = set(project.namespaces)
        assert all(copies & readable for copies in self.memories)


@pytest.mark.parametrize("first_seed", [0, 20])
def test_nothing_private_is_shared_or_erased_and_no_dispute_is_lost(first_seed):
    reached = set()
    for seed in range(first_seed, first_seed + 20):
        history = History(seed)
        steps = [*(history.choose(STEPS) for _ in range(80)), "depart", "store", "stop", "copy"]
        reached.update(map(history.take, steps))
        entries = [ProjectEntry(history.sharing)]
        assert decode_entries(encode_entries(entries)) == entries
    assert reached == set(State)


def test_a_doubled_project_is_not_merged_while_its_memories_are_being_copied():
    history = History(0)
    old = history.bound(history.sharing, "ann/shop")
    new = history.bound(Sharing("shop-11111111"), "ann/shop")
    assert not machine.can_merge_unasked(old, new, "bob")
    assert machine.can_merge_unasked(old, machine.finish_copying(new), "bob")


def test_a_stop_leaves_a_namespace_that_was_only_offered():
    facts = History(0).facts
    offered = machine.bind(Sharing("shop"), facts, "bob/shop.41872", 10, is_offered=True)
    for record in (offered, offered.announced):
        assert machine.stop(record, facts, "bob/shop.2", 20).chosen("bob") == "bob/shop"


def test_a_project_keeps_both_namespaces_if_two_machines_start_sharing_apart():
    facts = History(0).facts
    first = machine.bind(Sharing("shop"), facts, "bob/shop.41872", 10, is_offered=True)
    second = machine.bind(Sharing("shop"), facts, "bob/shop.77015", 20, is_offered=True)
    assert machine.reconcile(second, first).bindings == ("bob/shop.77015", "bob/shop.41872")
