"""The state machine of one project's sharing.

`Sharing` records what the person chose, and `Facts` is what a node knows now. Together they give
the project's `State`, and one `Role` for each of its namespaces. The state itself is not stored,
because a restore or a partner's grant changes it without a command.

Four rules hold:

- An invite never offers a private namespace. The project gets a new one, and copies go there.
- Hosts write where others read only in the state `SHARED`. If the node cannot know that the
  person's choice still stands, sharing is *paused*: hosts read there, but write privately.
- Ownership of a namespace cannot be taken back, so a stop moves the project to a private one.
- A project never loses a namespace, because copies of its memories and their disputes stay there.

For example, bob accepts ann's invite, and later stops:

    event    state      bob/shop   ann/shop
             PRIVATE    WRITTEN
    SHARE    SHARED     EARLIER    WRITTEN
    STOP     STOPPING   WRITTEN    LEFT (read until his memories there are copied)
    COPIED   PRIVATE    WRITTEN    LEFT

A node keeps three invariants for these namespaces:

1. A `LEFT` or `PAUSED` namespace gets no implicit write: `hive.node.memories.admission`.
2. A `LEFT` namespace is never the only home of the person's text: `hive.node.projects.relocator`.
3. A memory has one identity, and one current value, in all of them: `hive.memory.relocation`.

Only this module reads or changes the fields that record a decision. Other code asks it questions.
Which repositories have the project is a separate question: see `hive.node.projects.identity`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from enum import Enum, StrEnum, auto
from typing import Final, NamedTuple

from hive.memory.projects import Project
from hive.trust.capability import covers_namespace

PRIVATE_SUFFIX: Final = ".private"
"""Ends the name of a namespace that is never shared, so even a restored node can rely on it."""
GENERATED_NAME: Final = re.compile(r".*(-[0-9a-f]{8}|\.\d+|\.private)")
"""A name that hive made for one repository. A plain one can also hold other notes."""
_READ_NAME_COUNT_MAX: Final = 64


class State(StrEnum):
    PRIVATE = auto()
    OFFERED = auto()
    """An invite is open, and nobody else has the namespace yet."""
    SHARED = auto()
    STOPPING = auto()
    """Private, but some of the person's memories are still only in the shared namespace."""
    PAUSED_RESTORED = auto()
    PAUSED_UNCONFIRMED = auto()
    PAUSED_AWAITING_MACHINES = auto()
    PAUSED_AWAITING_PARTNER = auto()
    PAUSED_DEPARTED = auto()

    @property
    def is_paused(self) -> bool:
        return self in _PAUSE_CAUSES


class Event(Enum):
    SHARE = auto()
    """The person invites somebody, or chooses a namespace that is shared or offered."""
    STOP = auto()
    """The person stops sharing, or chooses a private namespace."""
    COPIED = auto()
    """The node has relocated the memories."""
    COPY_FAILED = auto()
    """The node cannot write a private copy that it lacks."""
    GRANTED = auto()
    """Another organisation has gained the project's namespace."""
    RESTORED = auto()
    CAUGHT_UP = auto()
    """A new or restored node has heard from its peers."""
    DEPARTED = auto()
    """The person has left the federation, or was expelled."""


class Role(Enum):
    WRITTEN = auto()
    """Hosts write here. Exactly one namespace has this role."""
    EARLIER = auto()
    """Private and still read. Sharing offers its memories."""
    PAUSED = auto()
    """Others may receive it. Hosts read it, but do not write."""
    LEFT = auto()
    """The project was shared here. Forgets still reach it, and its disputes still count."""


_SHARING: Final = (State.OFFERED, State.SHARED)
_STOPPED: Final = (State.STOPPING, State.PRIVATE)
_COMMANDS: Final = {Event.SHARE: _SHARING, Event.STOP: _STOPPED}
_WHILE_PRIVATE: Final = {
    Event.GRANTED: (State.PAUSED_UNCONFIRMED,),
    Event.RESTORED: (State.PAUSED_AWAITING_PARTNER,),
}
_WHILE_SHARED: Final = {
    Event.RESTORED: (State.PAUSED_RESTORED,),
    Event.DEPARTED: (State.PAUSED_DEPARTED, *_STOPPED),
}
TRANSITIONS: Final[Mapping[State, Mapping[Event, tuple[State, ...]]]] = {
    State.PRIVATE: {**_COMMANDS, **_WHILE_PRIVATE, Event.COPY_FAILED: (State.STOPPING,)},
    State.STOPPING: {**_COMMANDS, **_WHILE_PRIVATE, Event.COPIED: (State.PRIVATE,)},
    State.OFFERED: {**_COMMANDS, **_WHILE_SHARED, Event.GRANTED: (State.SHARED,)},
    State.SHARED: {**_COMMANDS, **_WHILE_SHARED},
    State.PAUSED_RESTORED: {**_COMMANDS, **_WHILE_SHARED},
    State.PAUSED_UNCONFIRMED: {**_COMMANDS, Event.DEPARTED: (State.PAUSED_DEPARTED,)},
    State.PAUSED_AWAITING_MACHINES: {**_COMMANDS, **_WHILE_SHARED, Event.CAUGHT_UP: _SHARING},
    State.PAUSED_AWAITING_PARTNER: {
        **_COMMANDS,
        **_WHILE_PRIVATE,
        Event.CAUGHT_UP: _STOPPED,
        Event.DEPARTED: _STOPPED,
    },
    State.PAUSED_DEPARTED: {Event.STOP: _STOPPED},
}
"""The states to which an event can lead. Any other event leaves the state as it is."""

_PAUSE_CAUSES: Final = {
    State.PAUSED_RESTORED: (
        "this home was restored or reverted, and sharing may have been stopped since"
    ),
    State.PAUSED_UNCONFIRMED: "others receive {namespace}, and you have not confirmed that here",
    State.PAUSED_AWAITING_MACHINES: (
        "this machine has yet to hear from your others whether it is still shared"
    ),
    State.PAUSED_AWAITING_PARTNER: (
        "this home was restored or reverted, and no partner has yet told it what was shared since"
    ),
    State.PAUSED_DEPARTED: "you are no longer in its federation: see `hive doctor`",
}


class Decision:
    """What a person last chose for a project. An *undecided* stored record has neither."""

    SHARED: Final = "shared"
    PRIVATE: Final = "private"


class Sharing(NamedTuple):
    """The stored record. A *name* is relative to the personal namespace."""

    name: str = ""
    """Empty until the repository is next used, which derives it."""
    other_names: tuple[str, ...] = ()
    """Further names under which it has memories."""
    merged_names: tuple[str, ...] = ()
    """The names of the projects that were merged into this one, with its own."""
    read_names: tuple[str, ...] = ()
    """Names that it reads although they are not its own. Sharing takes nothing from them."""
    bound: str = ""
    """The chosen namespace, if that is not the one with its name."""
    decision: str = ""
    changed_ms: int = 0
    """When it was last bound. Among a person's nodes, the latest change wins."""
    is_decided_here: bool = False
    is_from_server: bool = False
    """A server brought the start, and would have brought a later stop."""
    founder: str = ""
    """The person whose organisation is called `home`, as an invite named them."""
    left: tuple[str, ...] = ()
    stopped: str = ""
    """The last of `left`."""
    former: tuple[str, ...] = ()
    """The private namespaces in which it has written before."""
    uncopied: tuple[str, ...] = ()
    """Former namespaces whose memories this node has yet to relocate."""
    borrowed: tuple[str, ...] = ()
    """Other projects' private namespaces to which it was bound."""
    borrowed_ms: int = 0
    """When that first happened."""

    def chosen(self, personal: str) -> str:
        """Where the project writes unless sharing is paused."""
        return self.bound or f"{personal}/{self.name}".rstrip("/")

    def own_namespaces(self, personal: str) -> list[str]:
        """Those to which a stop can return, if they are still private."""
        names = (f"{personal}/{self.name}", *self.former)
        return [name for name in names if name not in self.borrowed]

    def includes(self, name: str) -> bool:
        """Whether a project's name means this project."""
        return name == self.name or name in self.merged_names

    def reading(self, *names: str) -> Sharing:
        read_names = tuple(filter(None, dict.fromkeys((*self.read_names, *names))))
        return self._replace(read_names=read_names[-_READ_NAME_COUNT_MAX:])

    def with_names(self, *names: str) -> Sharing:
        return self._replace(other_names=_union(self.other_names, names, without=self.name))

    @property
    def announced(self) -> Sharing:
        """Without what concerns only this machine."""
        return self._replace(
            uncopied=(), read_names=(), is_decided_here=False, is_from_server=False
        )

    def effective_ms(self, learnt_ms: int) -> int:
        """When the latest change took effect on this machine, which heard of it at `learnt_ms`."""
        return self.changed_ms if self.is_decided_here else max(self.changed_ms, learnt_ms)

    @property
    def was_bound(self) -> bool:
        """Whether the person has ever chosen a namespace, in any release."""
        return bool(self.changed_ms)

    @property
    def has_decision(self) -> bool:
        """Like `was_bound`, but false for an undecided record."""
        return bool(self.decision)

    @property
    def is_kept_private(self) -> bool:
        """Whether the person chose privacy, or has chosen nothing."""
        return self.decision == Decision.PRIVATE or not self.was_bound

    @property
    def uses_own_name(self) -> bool:
        """Whether the chosen namespace is the one with its name."""
        return not self.bound

    @property
    def bindings(self) -> tuple[str, ...]:
        """The namespace to which it is bound, if any, and the shared ones that it has left."""
        return tuple(filter(None, (self.bound, *self.left)))

    @property
    def last_left(self) -> str:
        """The shared namespace that it left last; empty if there is none, or it has returned."""
        return self.stopped

    @property
    def started_here(self) -> bool:
        """Whether this machine chose to share in the present namespace."""
        return self.decision == Decision.SHARED and self.is_decided_here

    @property
    def started_elsewhere(self) -> str:
        """The namespace that another of the person's machines chose to share; or empty."""
        return self.bound if self.decision == Decision.SHARED and not self.is_decided_here else ""

    @property
    def stopped_elsewhere(self) -> str:
        """The namespace that another of the person's machines chose to leave; or empty."""
        return "" if self.is_decided_here else self.stopped

    @property
    def name_from_invite(self) -> str:
        """The new name that its first invite gave it, private until the invitee joins; or empty."""
        name = self.bound.rpartition("/")[2]
        return name if self.former and not self.left and name.startswith(f"{self.name}.") else ""

    @property
    def pending_sources(self) -> tuple[str, ...]:
        """The namespaces from which this node has yet to relocate memories."""
        return self.uncopied

    @property
    def finished_sources(self) -> frozenset[str]:
        """The shared namespaces that it has left, and that hosts no longer read."""
        return frozenset(self.left).difference(self.uncopied)

    def has_left(self, namespace: str) -> bool:
        return namespace in self.left

    def may_include(self, personal: str, namespace: str) -> bool:
        """A cheap test of whether a namespace can be at or below one of the project's."""
        own = (f"{personal}/{name}" for name in (self.name, *self.other_names))
        return namespace.startswith((*self.bindings, *own))

    def has_just_left(self, namespace: str) -> bool:
        """Whether a new binding takes the person's memories from this shared namespace."""
        return namespace in (self.stopped, *self.uncopied)

    def takes_back_from(self, namespace: str) -> bool:
        """Whether the node copies the person's memories from there privately, without a command.

        A backup or an absent machine can miss several changes, so every left namespace counts.
        """
        return bool(self.stopped or self.decision) and namespace in self.left

    def continues_in(self, personal: str, namespace: str) -> bool:
        """Whether the project is in the namespace, or would resume its sharing there."""
        would_resume = namespace in self.left and self.is_kept_private
        return would_resume or namespace == self.chosen(personal)

    def was_bound_to(self, other: Sharing, personal: str) -> bool:
        """Whether it was ever bound to a namespace of another project."""
        theirs = {other.chosen(personal), *other.left, *other.former}
        return not theirs.isdisjoint((*self.bindings, *self.former))


class Facts(NamedTuple):
    """What a node knows. The functions only read."""

    personal: str
    is_private: Callable[[str], bool]
    """Whether no other organisation receives a namespace."""
    is_used: Callable[[str], bool]
    """Whether a namespace has stored or queued writes."""
    restored_ms: int
    """Decisions before this time may have been changed without this node's knowledge."""
    has_departed: bool
    awaits_machines: Callable[[], bool]
    """Whether the node is new, and may lack decisions of the person's other machines."""
    awaits_partner: Callable[[], bool]
    """Whether the node was restored, and may lack grants."""

    def is_own(self, namespace: str) -> bool:
        """Whether a namespace is one person's: private, and below their personal one."""
        return covers_namespace(self.personal, namespace) and self.is_private(namespace)


# The state, and what follows from it.


def state_of(sharing: Sharing, facts: Facts) -> State:
    # A pause needs a private namespace to write in.
    if sharing.name and facts.is_private(facts.personal) and (pause := _pause(sharing, facts)):
        return pause
    if not facts.is_own(sharing.chosen(facts.personal)):
        return State.SHARED
    if sharing.decision == Decision.SHARED and not facts.has_departed:
        return State.OFFERED
    return State.STOPPING if sharing.stopped in sharing.uncopied else State.PRIVATE


def _pause(sharing: Sharing, facts: Facts) -> State | None:
    namespace = sharing.chosen(facts.personal)
    is_exposed = not facts.is_private(namespace)
    predates_restore = sharing.changed_ms < facts.restored_ms
    if facts.has_departed:
        return State.PAUSED_DEPARTED if is_exposed else None
    if _chose_to_share(sharing, facts):
        if predates_restore:
            return State.PAUSED_RESTORED
        if not (sharing.is_decided_here or sharing.is_from_server) and facts.awaits_machines():
            return State.PAUSED_AWAITING_MACHINES
    elif is_exposed:
        return State.PAUSED_UNCONFIRMED
    elif predates_restore and facts.awaits_partner() and not namespace.endswith(PRIVATE_SUFFIX):
        return State.PAUSED_AWAITING_PARTNER
    return None


def _chose_to_share(sharing: Sharing, facts: Facts) -> bool:
    """An undecided record has only the time of its last binding."""
    if sharing.decision:
        return sharing.decision == Decision.SHARED
    has_stopped = sharing.left and facts.is_own(sharing.chosen(facts.personal))
    return bool(sharing.changed_ms) and not has_stopped


def pause_cause(state: State, name: str, namespace: str) -> str:
    cause = _PAUSE_CAUSES[state].format(namespace=namespace)
    return f"New memories of the project {name} stay private, because {cause}."


def pause_remedy(state: State, namespace: str) -> str:
    """The commands that end a pause; "" if it ends by itself, or if they cannot end it."""
    if Event.CAUGHT_UP in TRANSITIONS[state] or Event.SHARE not in TRANSITIONS[state]:
        return ""
    return (
        f"In the repository, `hive mcp share --namespace {namespace}` shares them, and "
        "`hive mcp share --undo` keeps them private."
    )


def _notice(state: State, name: str, namespace: str) -> str:
    return f"{pause_cause(state, name, namespace)} {pause_remedy(state, namespace)}".rstrip()


def project_in(sharing: Sharing, facts: Facts) -> Project:
    """Where hosts read and write."""
    personal = facts.personal
    names = filter(None, dict.fromkeys((sharing.name, *sharing.merged_names)))
    fallbacks = (name + PRIVATE_SUFFIX for name in names)
    used = [name for name in fallbacks if facts.is_used(f"{personal}/{name}")]
    project = Project(
        personal,
        sharing.name,
        bound=sharing.bound,
        other_names=(*sharing.other_names, *used),
        read_names=sharing.read_names,
        left=sharing.left,
        founder=sharing.founder,
        uncopied=tuple(
            name for name in sharing.uncopied if sharing.decision and name in sharing.left
        ),
    )
    if (state := state_of(sharing, facts)).is_paused:
        return project._replace(
            bound=_fallback(sharing, facts),
            is_paused=True,
            paused=project.namespace,
            notice=_notice(state, sharing.name, project.namespace),
        )
    if sharing.stopped in sharing.uncopied:  # its own memories are still only there
        return project._replace(paused=sharing.stopped)
    return project


def _fallback(sharing: Sharing, facts: Facts) -> str:
    return f"{facts.personal}/{sharing.name}{PRIVATE_SUFFIX}"


def private_namespaces(sharing: Sharing, facts: Facts, read: Container[str]) -> Iterator[str]:
    """Where a shared project can keep private copies, the best first. Its hosts read `read`."""
    names = [name for name in sharing.own_namespaces(facts.personal) if name in read]
    return filter(facts.is_own, (*names, _fallback(sharing, facts)))


def roles_of(sharing: Sharing, facts: Facts) -> dict[str, Role]:
    """The project's own namespaces, the written one first."""
    project = project_in(sharing, facts)
    roles = {project.namespace: Role.WRITTEN}
    # A stop copies only what is read from the stopped namespace, so that precedes older ones.
    left = sorted(sharing.left, key=lambda name: name != sharing.stopped)
    for name in (*project.namespaces, *left):
        has_more_readers = facts.is_private(facts.personal) and not facts.is_private(name)
        if name in left:
            roles.setdefault(name, Role.LEFT)
        elif name == project.paused or has_more_readers:
            roles.setdefault(name, Role.PAUSED)
        else:
            roles.setdefault(name, Role.EARLIER)
    return roles


def has_paused(sharing: Sharing, facts: Facts) -> bool:
    """Whether a project that was never bound writes, or has written, in a second namespace."""
    if not facts.restored_ms and facts.is_own(sharing.chosen(facts.personal)):
        return False
    return any(name.endswith(PRIVATE_SUFFIX) for name in project_in(sharing, facts).namespaces)


def joint_namespaces(
    sharing: Sharing, personal: str, roots: Sequence[str], projects: Iterable[Sharing]
) -> dict[str, int]:
    """The namespaces that also hold another project's memories or personal notes.

    Each comes with the time before which only this project wrote there. `roots` are the keys of
    `roles_of`, and `projects` are all of the person's.
    """
    joint = {
        f"{personal}/{name}": 0
        for name in sharing.other_names
        if not GENERATED_NAME.fullmatch(name)
        and f"{personal}/{name}" not in (roots[0], *sharing.former)
    }
    for other in projects:
        for namespace in () if sharing.includes(other.name) else _written_by(other, personal):
            since_ms = other.borrowed_ms if namespace in other.borrowed else 0
            for root in roots:
                outer, inner = sorted((root, namespace), key=len)
                if covers_namespace(outer, inner):
                    joint[inner] = min(since_ms, joint.get(inner, since_ms))
    return joint | dict.fromkeys(sharing.borrowed, 0)


def _written_by(sharing: Sharing, personal: str) -> Iterable[str]:
    if not sharing.name:
        return ()
    names = sharing.chosen(personal), f"{personal}/{sharing.name}", *sharing.former
    return (name for name in names if name not in sharing.left)


# Transitions.


def bind(
    sharing: Sharing, facts: Facts, namespace: str, now_ms: int, *, is_offered: bool
) -> Sharing:
    """The person chooses a namespace: `SHARE`, or `STOP` if it is private and not offered."""
    is_private = facts.is_own(namespace) and not is_offered
    leaves = not facts.is_own(sharing.chosen(facts.personal))
    decision = Decision.PRIVATE if is_private else Decision.SHARED
    return _decide(sharing, facts, namespace, decision, now_ms, leaves=leaves)


def stop(sharing: Sharing, facts: Facts, unused: str, now_ms: int) -> Sharing:
    """`STOP`. `unused` is a new private namespace.

    The project also leaves a namespace that was only offered, because another of the person's
    machines may still accept the invite.
    """
    current = sharing.chosen(facts.personal)
    if facts.is_own(current) and sharing.decision != Decision.SHARED:
        namespace = current
    elif state_of(sharing, facts).is_paused:
        namespace = _fallback(sharing, facts)
    else:
        own = filter(facts.is_own, sharing.own_namespaces(facts.personal))
        namespace = next((name for name in own if name not in (current, *sharing.left)), unused)
    return _decide(sharing, facts, namespace, Decision.PRIVATE, now_ms, leaves=True)


def follow_stop(sharing: Sharing, facts: Facts, stopped_ms: int) -> Sharing:
    """`STOP` by another machine, whose own record is dated later and replaces this on arrival."""
    stopped = _decide(sharing, facts, _fallback(sharing, facts), Decision.PRIVATE, 0, leaves=True)
    return _decided_elsewhere(stopped, sharing, stopped_ms)


def follow_start(sharing: Sharing, facts: Facts, namespace: str, started_ms: int) -> Sharing:
    """`SHARE` by another machine, like `follow_stop`."""
    started = bind(sharing, facts, namespace, 0, is_offered=True)
    return _decided_elsewhere(started, sharing, started_ms)._replace(is_from_server=True)


def _decided_elsewhere(after: Sharing, before: Sharing, at_ms: int) -> Sharing:
    return after._replace(changed_ms=max(at_ms - 1, before.changed_ms + 1), is_decided_here=False)


def resume_copying(sharing: Sharing, namespaces: Iterable[str]) -> Sharing:
    """The node lacks private copies from namespaces that the project left, as after a restore."""
    return sharing._replace(uncopied=_union(sharing.uncopied, namespaces))


def finish_copying(sharing: Sharing) -> Sharing:
    """`COPIED`. An undecided record approved no copies, so it waits for the next command."""
    return sharing._replace(uncopied=()) if sharing.decision else sharing


def _decide(
    sharing: Sharing, facts: Facts, namespace: str, decision: str, now_ms: int, *, leaves: bool
) -> Sharing:
    """The previous namespace becomes `LEFT` if the project `leaves` it, and else `EARLIER`."""
    personal = facts.personal
    previous = sharing.chosen(personal)
    borrowed = [name for name in (previous, namespace) if _is_borrowed(sharing, facts, name)]
    if namespace in borrowed and previous not in borrowed and not sharing.borrowed:
        sharing = sharing._replace(borrowed_ms=now_ms)
    left = sharing.left
    stopped = sharing.stopped or next((name for name in sharing.uncopied if name in left), "")
    if previous != namespace and leaves:
        left = (*left, previous)
        stopped = previous
    elif previous != namespace:
        sharing = _with_former(sharing, personal, previous)
    return sharing._replace(
        bound="" if namespace == f"{personal}/{sharing.name}" else namespace,
        left=_union(left, without=namespace),
        borrowed=_union(sharing.borrowed, borrowed),
        stopped="" if stopped == namespace else stopped,
        uncopied=_union(sharing.uncopied, [previous], without=namespace),
        changed_ms=max(now_ms, sharing.changed_ms + 1, facts.restored_ms),
        decision=decision,
        is_decided_here=True,
        is_from_server=False,
    )


def _with_former(sharing: Sharing, personal: str, namespace: str) -> Sharing:
    named = sharing.with_names(namespace.removeprefix(f"{personal}/"))
    return named._replace(former=_union(sharing.former, [namespace]))


def _is_borrowed(sharing: Sharing, facts: Facts, namespace: str) -> bool:
    """Whether hive named a private namespace for another repository, which may have no entry."""
    name = namespace.removeprefix(f"{facts.personal}/").partition("/")[0]
    own_names = sharing.name, *sharing.other_names
    is_ours = name in own_names or name.rpartition(".")[0] in own_names
    return bool(GENERATED_NAME.fullmatch(name)) and not is_ours and facts.is_own(namespace)


def after_move(sharing: Sharing, old_personal: str, renamed: Callable[[str], str]) -> Sharing:
    """The record in the home's new federation, where nothing is shared yet."""
    personal = renamed(old_personal)
    own = (renamed(f"{old_personal}/{name}") for name in (sharing.name, *sharing.other_names))
    sharing = sharing.with_names(*_names_below(personal, own))
    bound = sharing.bound and renamed(sharing.bound)
    # A shared namespace and the project's own can get the same name.
    left = _union(map(renamed, sharing.left), without=bound or f"{personal}/{sharing.name}")
    stopped = sharing.stopped and renamed(sharing.stopped)
    return sharing._replace(
        bound=bound,
        left=left,
        stopped=stopped if stopped in left else "",
        uncopied=tuple(map(renamed, sharing.uncopied)),
        former=tuple(map(renamed, sharing.former)),
        borrowed=tuple(map(renamed, sharing.borrowed)),
        decision=Decision.PRIVATE if sharing.changed_ms else "",
        founder="",
    )


def with_moved(shared: Sharing, moved: Sharing, personal: str) -> Sharing:
    """A shared project that also reads what a joining machine has stored for it.

    That machine's decisions were about another federation, so they end no sharing here.
    """
    names = _names_below(personal, [moved.bound])
    joined = shared.reading(*moved.read_names).with_names(*moved.other_names, *names)
    return joined._replace(borrowed=_union(shared.borrowed, moved.borrowed))


def _names_below(personal: str, namespaces: Iterable[str]) -> list[str]:
    prefix = f"{personal}/"
    return [name.removeprefix(prefix) for name in namespaces if name.startswith(prefix)]


# Decisions that travel through a server: see `hive.node.projects.decision_markers`.


class Marked(NamedTuple):
    """The time of a project's last marker of each kind, by namespace."""

    starts: Mapping[str, int]
    stops: Mapping[str, int]

    @property
    def open_starts(self) -> dict[str, int]:
        """The starts that no stop has followed."""
        starts = self.starts.items()
        return {name: at_ms for name, at_ms in starts if at_ms > self.stops.get(name, 0)}


def follow_markers(
    sharing: Sharing, facts: Facts, marked: Marked, has_caught_up: Callable[[str], bool]
) -> Sharing:
    """The record after the markers that are later than its last decision."""
    chosen = sharing.chosen(facts.personal) if sharing.decision == Decision.SHARED else ""
    starts = marked.open_starts
    namespace = max(starts, key=starts.__getitem__, default=chosen)
    known_ms = max(sharing.changed_ms, facts.restored_ms)
    if namespace != chosen and starts[namespace] > known_ms and has_caught_up(namespace):
        return follow_start(sharing, facts, namespace, starts[namespace])
    stopped_ms = marked.stops.get(chosen, 0)
    if stopped_ms <= sharing.changed_ms or chosen in starts:
        return sharing
    return follow_stop(sharing, facts, stopped_ms)


def unmarked_stops(
    sharing: Sharing, personal: str, marked: Marked, has_server: Callable[[str], bool]
) -> list[str]:
    """Any machine ends an outdated start, because the one that stopped may not be able to."""
    ended = {
        name
        for name, at_ms in marked.open_starts.items()
        if name != sharing.chosen(personal) and at_ms < sharing.changed_ms
    }
    is_unmarked = marked.stops.get(sharing.stopped, 0) < sharing.changed_ms
    is_due = sharing.is_decided_here and sharing.stopped and is_unmarked
    if is_due and (sharing.decision != Decision.SHARED or has_server(sharing.stopped)):
        ended.add(sharing.stopped)
    return sorted(ended)


def has_unmarked_start(sharing: Sharing, facts: Facts, starts: Mapping[str, int]) -> bool:
    """Whether this machine has started sharing since the last marker in the chosen namespace."""
    return (
        sharing.is_decided_here
        and sharing.decision == Decision.SHARED
        and starts.get(sharing.chosen(facts.personal), 0) < sharing.changed_ms
        and state_of(sharing, facts) is State.SHARED
    )


# Several records of one project.


def stop_first(sharing: Sharing) -> tuple[bool, int, str]:
    """Sorts decisions of the same millisecond, in the same way on every node."""
    return sharing.decision != Decision.PRIVATE, -len(sharing.left), sharing.bound


def original_first(sharing: Sharing) -> bool:
    """Sorts the record of the machine that decided before its announcement."""
    return not sharing.is_decided_here


def have_same_bindings(one: Sharing, other: Sharing) -> bool:
    return (one.bound, one.left) == (other.bound, other.left)


def reconcile(latest: Sharing, other: Sharing) -> Sharing:
    """The latest decision, with the names that another machine's or an older record has."""
    is_unknown = other.bound not in ("", latest.bound, *latest.left, *latest.former)
    if is_unknown and other.decision == Decision.SHARED and latest.decision:
        # The machine that decided last had not heard of this start.
        latest = latest._replace(left=(*latest.left, other.bound), stopped=other.bound)
    # It may have missed stops too. Records of the same decision are ranked by `stop_first`.
    is_older = other.changed_ms < latest.changed_ms
    if is_older and latest.decision and (latest.bound or latest.is_kept_private):
        missed = (name for name in other.left if name not in (latest.bound, *latest.former))
        latest = latest._replace(left=_union(latest.left, missed))
    latest = latest.reading(*other.read_names).with_names(other.name, *other.other_names)
    return latest._replace(merged_names=_union(latest.merged_names, other.merged_names))


def can_merge_unasked(old: Sharing, new: Sharing, personal: str) -> bool:
    """Whether `merge` would share no more than before, and end only what the person has stopped."""
    earlier, latest = sorted((old, new), key=lambda sharing: sharing.changed_ms)
    namespace = earlier.chosen(personal)
    is_private = earlier.is_kept_private
    if latest.uncopied:  # a merge would cancel the approval of those copies
        return False
    if latest.decision == Decision.PRIVATE:
        return is_private or namespace in (latest.chosen(personal), *latest.left)
    return not is_private and namespace == latest.chosen(personal)


def merge(old: Sharing, new: Sharing, personal: str) -> Sharing:
    """One project with the old name, the latest decision and the namespaces of both.

    Both must have chosen the same namespace, unless they `can_merge_unasked`.
    """
    earlier, latest = sorted((old, new), key=lambda sharing: sharing.changed_ms)
    namespace = latest.chosen(personal)
    if earlier.chosen(personal) not in (namespace, *latest.left):
        earlier = _with_former(earlier, personal, earlier.chosen(personal))
    names = _union(old.merged_names, new.merged_names, [old.name, new.name])
    own = [f"{personal}/{name}" for name in names]
    borrowed = _union(
        name
        for name in (*old.borrowed, *new.borrowed)
        if name not in own and name.rpartition(".")[0] not in own
    )
    starts_ms = [
        record.borrowed_ms
        for record in (old, new)
        if any(name in borrowed for name in record.borrowed)
    ]
    stopped = latest.stopped or earlier.stopped
    return latest.reading(*earlier.read_names)._replace(
        name=old.name,
        other_names=_union(earlier.other_names, latest.other_names, names, without=old.name),
        merged_names=names,
        bound="" if namespace == f"{personal}/{old.name}" else namespace,
        changed_ms=latest.changed_ms + 1,
        founder=latest.founder or earlier.founder,
        left=_union(old.left, new.left, without=namespace),
        stopped="" if stopped == namespace else stopped,
        former=_union(earlier.former, latest.former),
        uncopied=_union(old.uncopied, new.uncopied, without=namespace),
        borrowed=borrowed,
        borrowed_ms=min(starts_ms, default=0),
    )


def _union(*lists: Iterable[str], without: str = "") -> tuple[str, ...]:
    return tuple(sorted({name for names in lists for name in names} - {"", without}))
