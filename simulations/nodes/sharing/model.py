"""What people may observe of their projects. It knows nothing of copies, and imports no hive code.

A person is an organisation. Each memory has a list of values, and each project a list of decisions
to share or to stop. For each machine the model keeps a lower bound on what it has of those lists.
The machine may answer with that entry or a later one. Replication raises the bound, and a restore
lowers it to that of the backup. So the model is exact once a machine has the last entry.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Container, Iterable
from dataclasses import dataclass, field, replace
from typing import Final

PRIVATE: Final = ""
"""The decision not to share. Any other decision is the name of a shared namespace."""
PERSONAL: Final = ""
"""The project of a memory that belongs to no repository."""
EXPIRY_MARGIN_MS: Final = 500
"""This close to an expiry, a call may see either state."""


@dataclass(eq=False, slots=True, kw_only=True)
class Memory:
    """One memory, under all of its ids."""

    person: str
    project: str
    subject: str
    """The name that each of its values mentions."""
    key: str | None = None
    expires_at_ms: int = 0
    values: list[str] = field(default_factory=list)
    """Oldest first. No text is used twice in a run."""
    ids: list[str] = field(default_factory=list)
    """Every id that a host has seen, oldest first."""
    disputes: dict[str, str] = field(default_factory=dict)
    """The person who gave each reason."""
    published: dict[str, str] = field(default_factory=dict)
    """By shared namespace, the value that partners must have there."""
    may_be_forgotten: bool = False
    """A forget was made. `Knowledge.is_forgotten` says which machines must have it."""
    keeps_shared_copy: bool = False
    """It was forgotten after an exit, so the former partners keep their copies."""
    updated_in: dict[str, str] = field(default_factory=dict)
    """The namespace in which each update was made."""
    unknown_to: tuple[str, ...] = ()
    """If it was imported: the machines that lack its import history, and so need not share it."""

    def may_be_gone(self, now_ms: int) -> bool:
        return self.may_be_forgotten or 0 < self.expires_at_ms <= now_ms + EXPIRY_MARGIN_MS

    def has_expired(self, now_ms: int) -> bool:
        return 0 < self.expires_at_ms <= now_ms - EXPIRY_MARGIN_MS


@dataclass(frozen=True, slots=True)
class Knowledge:
    """The least that one machine has of one memory."""

    value_count: int = 0
    ids: frozenset[str] = frozenset()
    disputes: frozenset[str] = frozenset()
    is_forgotten: bool = False

    def __or__(self, other: Knowledge) -> Knowledge:
        return Knowledge(
            max(self.value_count, other.value_count),
            self.ids | other.ids,
            self.disputes | other.disputes,
            self.is_forgotten or other.is_forgotten,
        )


@dataclass(slots=True)
class Replica:
    """One machine of a person."""

    person: str
    memories: dict[Memory, Knowledge] = field(default_factory=dict)
    backup: dict[Memory, Knowledge] | None = None
    decision_index: dict[str, int] = field(default_factory=lambda: defaultdict(int))
    """By project, the latest decision that it must obey. A restore does not lower it."""
    unconfirmed: set[str] = field(default_factory=set)
    """The projects in which it may write privately until the person shares them again."""
    is_new: bool = False
    """It joined during the run, so it may wait for its first catch-up to follow another's start."""
    without_rights: set[str] = field(default_factory=set)
    """The projects that the person accepted after this second machine had joined."""
    is_off: dict[str, bool] = field(default_factory=dict)
    """By project, the last switch since the machine was restored."""
    transfer_counts: Counter[str] = field(default_factory=Counter)
    """By project, how often the clone's origin has changed since the machine was restored."""
    conversations: dict[str, list[dict[str, object]]] = field(default_factory=dict)
    """By project, the messages since the machine was restored."""
    queued: set[str] = field(default_factory=set)
    """The texts that its outbox has taken since the machine was restored."""

    def knowledge(self, memory: Memory) -> Knowledge:
        return self.memories.get(memory, Knowledge())

    def learn(self, memory: Memory, knowledge: Knowledge) -> None:
        self.memories[memory] = self.knowledge(memory) | knowledge

    def see(self, memory: Memory, value: str, id: str) -> None:
        """Records an answer of the machine. Its later answers must not be older."""
        if id not in memory.ids:
            memory.ids.append(id)
        self.learn(memory, Knowledge(memory.values.index(value) + 1, frozenset({id})))

    def ids_of(self, memory: Memory) -> list[str]:
        return [id for id in memory.ids if id in self.knowledge(memory).ids]

    def possible_values(self, memory: Memory) -> list[str]:
        known = self.knowledge(memory)
        return [] if known.is_forgotten else memory.values[max(0, known.value_count - 1) :]

    def must_have(self, memory: Memory, now_ms: int) -> bool:
        return self.knowledge(memory).value_count > 0 and not memory.may_be_gone(now_ms)

    def is_up_to_date(self, memory: Memory) -> bool:
        known = self.knowledge(memory)
        if memory.may_be_forgotten:
            return known.is_forgotten
        return known.value_count == len(memory.values)


class SharingModel:
    """`people` gives the person of each machine."""

    def __init__(self, people: dict[str, str], projects: Iterable[str]) -> None:
        self.projects = tuple(projects)
        self.replicas = {node: Replica(person) for node, person in people.items()}
        self.memories: list[Memory] = []
        self.decisions: dict[tuple[str, str], list[str]] = defaultdict(lambda: [PRIVATE])
        """By person and project, oldest first."""
        self.audiences: dict[str, set[str]] = defaultdict(set)
        """By shared namespace, the people who receive it."""
        self.authors: dict[str, str] = {}
        """The person who wrote each text."""
        self.said_while_off: list[str] = []
        self.former_members: set[str] = set()
        self.has_concurrent_edits = False
        """Two machines have updated one memory since the machines last converged."""
        self._unsent: set[Memory] = set()
        """Those with a value that may still be in an outbox."""
        self._consented: dict[str, set[str]] = defaultdict(set)
        """By text, the shared namespaces that it may enter."""

    def machines_of(self, person: str) -> list[Replica]:
        return [replica for replica in self.replicas.values() if replica.person == person]

    def memories_of(self, person: str, *projects: str) -> list[Memory]:
        own = (memory for memory in self.memories if memory.person == person)
        return [memory for memory in own if memory.project in projects]

    def possible_decisions(self, replica: Replica, project: str) -> set[str]:
        """The decisions on which a machine may act."""
        decisions = self.decisions[replica.person, project][replica.decision_index[project] :]
        return {*decisions, PRIVATE} if project in replica.unconfirmed else set(decisions)

    def certain_share(self, replica: Replica, project: str) -> str | None:
        """The shared namespace in which a machine must write, if there is one."""
        first, *others = self.possible_decisions(replica, project)
        return None if others or first == PRIVATE else first

    def has_unsent_decisions(self, person: str) -> bool:
        return any(
            replica.decision_index[project] < len(self.decisions[person, project]) - 1
            for replica in self.machines_of(person)
            for project in self.projects
        )

    def may_hold(self, person: str, text: str) -> bool:
        is_shared = any(person in self.audiences[name] for name in self._consented[text])
        return is_shared or self.authors[text] == person

    def add_text(self, replica: Replica, project: str, text: str) -> None:
        self.authors[text] = replica.person
        self._consented[text] |= self.possible_decisions(replica, project) - {PRIVATE}

    def may_edit_apart(self, replica: Replica, memory: Memory, namespaces: set[str]) -> bool:
        """Whether the values that a machine may lack are in none of these namespaces.

        Concurrent edits in one namespace both stay current, which the other scripts check.
        """
        return all(
            value in memory.updated_in
            and namespaces.isdisjoint((memory.updated_in[value], *self._consented[value]))
            for value in memory.values[replica.knowledge(memory).value_count :]
        )

    def write(self, replica: Replica, memory: Memory, value: str, is_queued: bool = False) -> None:
        if is_queued:
            replica.queued.add(value)
            self._unsent.add(memory)
        if not memory.values:
            self.memories.append(memory)
        memory.values.append(value)
        replica.learn(memory, Knowledge(len(memory.values)))
        self.add_text(replica, memory.project, value)
        for namespace in self._consented[value]:
            memory.published.pop(namespace, None)
        if shared := self.certain_share(replica, memory.project):
            memory.published[shared] = value

    def forget(self, replica: Replica, memory: Memory) -> None:
        """A value that the machine has not received may survive."""
        replica.learn(memory, Knowledge(is_forgotten=replica.is_up_to_date(memory)))
        memory.may_be_forgotten = True

    def withdraw_disputes(self, person: str, memory: Memory) -> None:
        """The memory's author may no longer have what this partner said about it."""
        reasons = {text for text, author in memory.disputes.items() if author == person}
        for replica in self.machines_of(memory.person):
            known = replica.knowledge(memory)
            replica.memories[memory] = replace(known, disputes=known.disputes - reasons)

    def decide(self, replica: Replica, project: str, decision: str) -> None:
        """The later of two decisions wins, also if its machine had not heard of the other."""
        decisions = self.decisions[replica.person, project]
        is_apart = replica.decision_index[project] < len(decisions) - 1
        for memory in self.memories_of(replica.person, project):
            if is_apart or (memory in self._unsent and decision != decisions[-1]):
                memory.published.clear()  # what is not sent yet may stay private
        decisions.append(decision)
        replica.decision_index[project] = len(decisions) - 1
        for machine in self.machines_of(replica.person):
            if machine.is_new:
                machine.unconfirmed.add(project)
        replica.unconfirmed.discard(project)

    def consent(self, replica: Replica, project: str, namespace: str, held: Container[str]) -> None:
        """Allows the current values of the memories that a machine could show in its preview.

        `held` are the texts that have reached the machine. The person's dispute of a partner's
        memory follows if that partner receives the namespace too.
        """
        for partner in self.audiences[namespace] - self.former_members - {replica.person}:
            for memory in self.memories_of(partner, project):
                for text, person in memory.disputes.items():
                    if person == replica.person:
                        self._consented[text].add(namespace)
        for memory in self.memories_of(replica.person, project):
            reasons = [text for text, person in memory.disputes.items() if person == memory.person]
            if any(value in held for value in memory.values):
                for text in (*replica.possible_values(memory), *reasons):
                    self._consented[text].add(namespace)

    def share(self, replica: Replica, project: str, namespace: str, held: Container[str]) -> None:
        self.decide(replica, project, namespace)
        self.consent(replica, project, namespace, held)
        for memory in self.memories_of(replica.person, project):
            memory.published.pop(namespace, None)
            lacks_history = any(self.replicas.get(node) is replica for node in memory.unknown_to)
            if replica.is_up_to_date(memory) and not lacks_history:
                memory.published[namespace] = memory.values[-1]

    def replicate(self) -> None:
        """Call it when the machines have converged."""
        self.has_concurrent_edits = False
        self._unsent.clear()
        for replica in self.replicas.values():
            for other in self.machines_of(replica.person):
                for memory, knowledge in other.memories.items():
                    replica.learn(memory, knowledge)
            for project in self.projects:
                replica.decision_index[project] = len(self.decisions[replica.person, project]) - 1

    def restore(self, replica: Replica, *, keeps_forgets: bool) -> None:
        """Without a backup, the machine starts empty."""
        forgotten = [memory for memory, known in replica.memories.items() if known.is_forgotten]
        replica.memories = dict(replica.backup or {})
        for memory in forgotten if keeps_forgets else ():
            replica.memories[memory] = replace(replica.knowledge(memory), is_forgotten=True)
        replica.is_off.clear()
        replica.transfer_counts.clear()
        replica.conversations.clear()
        replica.queued.clear()
        for machine in self.machines_of(replica.person):
            machine.unconfirmed.update(self.projects)

    def add_machine(self, node: str, first: Replica) -> None:
        """A standby joins. It is equal to the first machine after `replicate`."""
        self.replicas[node] = Replica(first.person, is_new=True, unconfirmed=set(self.projects))

    def remove_machine(self, node: str) -> None:
        """The person's other machine has taken over what this one had."""
        lost = self.replicas.pop(node)
        for replica in self.machines_of(lost.person):
            for memory, knowledge in lost.memories.items():
                replica.learn(memory, knowledge)

    def lose_unsent(self, person: str) -> None:
        """Call it when a disk is lost or restored before its writes have reached the partners."""
        for memory in self.memories_of(person, *self.projects):
            memory.published.clear()

    def cut_off(self, person: str, namespace: str) -> None:
        """Partners no longer read the memories and disputes that a person wrote in a namespace."""
        for memory in self.memories:
            if memory.person == person:
                memory.published.pop(namespace, None)
            elif namespace in self.decisions[memory.person, memory.project]:
                self.withdraw_disputes(person, memory)

    def end_membership(self, person: str) -> None:
        self.former_members.add(person)
        for replica in self.machines_of(person):
            for project in self.projects:
                self.decide(replica, project, PRIVATE)
