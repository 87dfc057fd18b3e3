"""Describes the namespaces in which one project has memories.

Suppose that bob shared `bob/shop` in `ann/shop`, stopped, and now shares it in `commons/shop`. Then
`home` is `commons/shop`, `earlier` has `bob/shop`, and `closed` has `ann/shop`. A memory from
`bob/shop/api` is relocated to `commons/shop/api`. If his project `blog` also writes in
`commons/shop`, that namespace is `joint`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from hive.memory.sharing import (
    Facts,
    Role,
    Sharing,
    State,
    joint_namespaces,
    private_namespaces,
    roles_of,
    state_of,
)
from hive.trust.capability import covers_namespace


class Layout(NamedTuple):
    """Each namespace includes those below it."""

    sharing: Sharing
    home: str
    """Where its hosts write."""
    is_private: bool
    """Whether `home` is neither shared nor offered."""
    earlier: tuple[str, ...]
    """The other private namespaces that its hosts read."""
    closed: tuple[str, ...]
    """The shared namespaces in which its hosts may not write: stopped or paused."""
    joint: tuple[tuple[str, int], ...]
    """The result of `joint_namespaces`."""
    private_home: str = ""
    """Where private copies go while `home` is shared; empty without `closed` namespaces."""

    @property
    def private(self) -> Layout | None:
        """The layout in which to write private copies."""
        if self.is_private:
            return self
        if not self.private_home:
            return None
        earlier = (name for name in self.earlier if name != self.private_home)
        return self._replace(home=self.private_home, is_private=True, earlier=(self.home, *earlier))

    @property
    def roots(self) -> tuple[str, ...]:
        return self.home, *self.earlier, *self.closed

    def root_of(self, namespace: str) -> str:
        """Which of `roots` has the namespace; empty if none."""
        return next((root for root in self.roots if covers_namespace(root, namespace)), "")

    def role_of(self, namespace: str) -> Role | None:
        """None outside the project."""
        root = self.root_of(namespace)
        if root in self.closed:
            return Role.LEFT if self.sharing.has_left(root) else Role.PAUSED
        if root in self.earlier:
            return Role.EARLIER
        return Role.WRITTEN if root else None

    def reads(self, namespace: str) -> bool:
        """Whether its hosts read a namespace."""
        return self.role_of(namespace) not in (None, Role.LEFT)

    def sources(self, *, is_stop: bool) -> list[str]:
        """From where a new binding takes memories. A stop leaves private ones where they are."""
        shared = list(filter(self.sharing.has_just_left, self.closed))
        return shared if is_stop else [*shared, *self.earlier]

    def in_home(self, namespace: str) -> str:
        """The namespace at or below `home` that corresponds to one of the project's."""
        root = self.root_of(namespace)
        return self.home + namespace.removeprefix(root) if root else self.home

    def is_offered_from(self, namespace: str) -> bool:
        """Whether an invite named `home` after this namespace, as `shop.41872` after `shop`."""
        stem, _, number = self.home.rpartition(".")
        return not self.is_private and number.isdigit() and stem == self.root_of(namespace)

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


def layout_of(sharing: Sharing, facts: Facts, projects: Iterable[Sharing]) -> Layout:
    """`projects` are all of the person's."""
    roles = roles_of(sharing, facts)
    home, *others = roles
    joint = joint_namespaces(sharing, facts.personal, list(roles), projects)
    is_private = facts.is_own(home) and state_of(sharing, facts) is not State.OFFERED
    earlier = tuple(name for name in others if roles[name] is Role.EARLIER)
    closed = tuple(name for name in others if roles[name] is not Role.EARLIER)
    private = private_namespaces(sharing, facts, earlier) if closed and not is_private else ()
    return Layout(
        sharing,
        home,
        is_private=is_private,
        earlier=earlier,
        closed=closed,
        joint=tuple(sorted(joint.items())),
        private_home=next((name for name in private if name not in joint), ""),
    )
