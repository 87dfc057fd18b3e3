"""Describes the namespaces in which one project has memories."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from hive.node.hosts.bindings import Binding, chosen_namespace, is_own, project_of
from hive.node.hosts.project_table import Decision, Entry
from hive.policy.table import overlaps
from hive.trust.capability import covers_namespace

GENERATED_NAME: Final = re.compile(r".*(-[0-9a-f]{8}|\.\d+|\.private)")
"""A name that hive made for one repository. A plain one can also hold other notes."""


class Layout(NamedTuple):
    """Each namespace includes those below it."""

    entry: Entry
    home: str
    """Where its hosts write."""
    is_private: bool
    """Whether `home` is neither shared nor offered."""
    earlier: tuple[str, ...]
    """The other private namespaces that its hosts read."""
    closed: tuple[str, ...]
    """The shared namespaces in which its hosts may not write: stopped or paused."""
    joint: tuple[tuple[str, int], ...]
    """The namespaces that also hold another project's memories or personal notes. Each comes with
    the time before which only this project wrote there."""

    @property
    def roots(self) -> tuple[str, ...]:
        return self.home, *self.earlier, *self.closed

    def root_of(self, namespace: str) -> str:
        """Which of `roots` has the namespace; empty if none."""
        return next((root for root in self.roots if covers_namespace(root, namespace)), "")

    def in_home(self, namespace: str) -> str:
        """The namespace at or below `home` that corresponds to one of the project's."""
        root = self.root_of(namespace)
        return self.home + namespace.removeprefix(root) if root else self.home

    def is_joint(self, namespace: str) -> bool:
        return any(covers_namespace(root, namespace) for root, _ in self.joint)

    def is_surely_ours(self, namespace: str, written_ms: int) -> bool:
        """Whether no other project can have written there at that time."""
        return all(
            written_ms < since_ms
            for root, since_ms in self.joint
            if covers_namespace(root, namespace)
        )

    def siblings(self, namespace: str) -> list[str]:
        """The other namespaces in which a key names the same memory."""
        root = self.root_of(namespace)
        names = [other + namespace.removeprefix(root) for other in self.roots] if root else []
        names = [
            name for name in names if self.root_of(name) == self.home or not self.is_joint(name)
        ]
        return [name for name in names if name != namespace] if namespace in names else []

    def preference(self, namespace: str) -> int:
        """Highest for the namespace from which hosts should get a value that several have."""
        root = self.root_of(namespace)
        return -self.roots.index(root) if root else -len(self.roots)


def layout_of(node: Binding, entry: Entry, personal: str, entries: Sequence[Entry]) -> Layout:
    """`entries` are all of the person's projects."""
    project = project_of(node, entry, personal)
    home = project.namespace
    # A stop copies only what is read from the stopped namespace, so that precedes older ones.
    left = sorted(entry.left, key=lambda name: name != entry.stopped)
    others = [name for name in dict.fromkeys((*project.namespaces, *left)) if name != home]
    closed = tuple(
        name
        for name in others
        if name in (project.paused, *entry.left) or not _is_personal(node, personal, name)
    )
    joint = {
        f"{personal}/{name}": 0
        for name in entry.other_names
        if not GENERATED_NAME.fullmatch(name) and f"{personal}/{name}" not in (home, *entry.former)
    }
    for other in entries:
        for namespace in _written_by(other, personal) if other.name != entry.name else ():
            for root in (root for root in (home, *others) if overlaps(root, namespace)):
                inner = max(root, namespace, key=len)
                since_ms = other.borrowed_ms if namespace in other.borrowed else 0
                joint[inner] = min(since_ms, joint.get(inner, since_ms))
    joint |= dict.fromkeys(entry.borrowed, 0)
    is_offered = entry.decision == Decision.SHARED and not project.notice
    return Layout(
        entry,
        home,
        is_private=is_own(node, personal, home) and not is_offered,
        earlier=tuple(name for name in others if name not in closed),
        closed=closed,
        joint=tuple(sorted(joint.items())),
    )


def _is_personal(node: Binding, personal: str, namespace: str) -> bool:
    """Whether a namespace has no more readers than the person's other memories."""
    access = node.facades.access
    return access.is_private(namespace) or not access.is_private(personal)


def _written_by(entry: Entry, personal: str) -> Iterable[str]:
    if not entry.name:
        return ()
    names = chosen_namespace(entry, personal), f"{personal}/{entry.name}", *entry.former
    return (name for name in names if name not in entry.left)
