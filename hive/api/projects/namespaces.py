"""Relates a namespace to the others that its project has had.

For example, bob's `bob/shop` becomes `ann/shop` when he shares it with ann. If he stops, the
project has *left* `ann/shop`. A *paused* namespace is one that his hosts read, but do not write.
"""

from __future__ import annotations

from typing import NamedTuple

from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.memory.namespaces import is_namespace
from hive.memory.parts import is_adapter_namespace
from hive.memory.projects import Project
from hive.memory.sharing import Role
from hive.node.projects.bindings import project_of
from hive.node.projects.layouts import Layout
from hive.trust.capability import RECALL, covers_namespace


class Description(NamedTuple):
    """A namespace's place in its project. Outside a project, the lists are empty."""

    names: list[str]
    """The result of `names_in_project`."""
    left_names: list[str]
    """Those of `names` in which the project is no longer shared, including the paused ones."""
    paused: list[str]
    left_at_ms: int | None
    """When the project left this namespace, at the latest; None if it has not."""
    is_shared: bool
    """Whether another organisation may hold or read it, or has an invite to it."""


def exists(call: Call, name: str) -> bool:
    """Whether a host or an import has opened a project of this name on this node."""
    return any(entry.sharing.includes(name) for entry in call.node.projects.entries)


def describe(call: Call, namespace: str) -> Description:
    """The handler decides how much of this its caller may know."""
    counterparts = _counterparts(call, namespace)
    return Description(
        names=list(counterparts),
        left_names=[name for name, is_left in counterparts.items() if is_left],
        paused=[name for name in counterparts if _is_paused_in_any_project(call, name)],
        left_at_ms=_left_at_ms(call, namespace) if counterparts.get(namespace) else None,
        is_shared=call.node.relocator.is_shared(namespace),
    )


def names_in_project(call: Call, namespace: str) -> list[str]:
    """The names that a namespace has had, the present one first. Outside a project, only itself."""
    return list(_counterparts(call, namespace)) or [namespace]


def is_in_project(call: Call, namespace: str) -> bool:
    return bool(_counterparts(call, namespace))


def project_named(call: Call, name: str) -> Project:
    """The caller's project. An agent without rights in a shared one keeps to its own namespace."""
    own = Project(call.default_namespace, name)
    require_namespace(own.namespace)
    project = project_of(call.node, call.node.projects.named(name), own.personal)
    if not project.bound or call.sees_everything or call.allows(RECALL, project.bound):
        return project
    return project if own.namespace in project.closed else project.unshared()


def present_name(call: Call, name: str) -> str:
    """Where a project's memories are now, if `name` is or is below its former private namespace.

    Otherwise it is empty. The items of adapters do not move with a project.
    """
    layouts = [layout for layout in call.node.relocator.layouts if layout.root_of(name)]
    if len(layouts) != 1 or is_adapter_namespace(name):
        return ""
    (layout,) = layouts
    if layout.root_of(name) not in layout.earlier or layout.is_joint(name):
        return ""
    present = layout.in_home(name)
    return present if is_namespace(present) and not covers_namespace(name, present) else ""


def statement_namespace(call: Call, namespace: str) -> str:
    """Where a statement about an entry goes by default: beside it, unless sharing is paused."""
    relocator = call.node.relocator
    layout = relocator.closed_to(namespace) if relocator.is_closed(namespace) else None
    return layout.in_home(namespace) if layout and is_paused(layout, namespace) else namespace


def is_paused(layout: Layout | None, namespace: str) -> bool:
    """Whether hosts read the person's memories there, which have no private copies yet."""
    return layout is not None and layout.role_of(namespace) is Role.PAUSED


def _counterparts(call: Call, namespace: str) -> dict[str, bool]:
    """The names that a namespace has had in its project, and whether the project has left each.

    The present one is first. A paused one counts as left. The result is empty outside a project.
    """
    personal = call.node.settings.namespace
    found: dict[str, bool] = {}
    for entry in call.node.projects.current:
        project = project_of(call.node, entry, personal)
        roots = (*project.namespaces, *project.left)
        covering = [root for root in roots if covers_namespace(root, namespace)]
        if covering and not covers_namespace(nearest := max(covering, key=len), personal):
            names = (root + namespace.removeprefix(nearest) for root in roots)
            for name in filter(is_namespace, names):
                only_reads = project.only_reads(name)
                found[name] = found.get(name, True) and (only_reads or project.has_left(name))
    return found


def _left_at_ms(call: Call, namespace: str) -> int:
    """When its project left a namespace, at the latest. A pause has no recorded start."""
    node = call.node
    times = []
    for entry in node.projects.current:
        project = project_of(node, entry, node.settings.namespace)
        if project.only_reads(namespace):
            times.append(call.now_ms)
        elif project.has_left(namespace):
            times.append(node.relocator.changed_here_ms(entry))
    return max(times, default=call.now_ms)


def _is_paused_in_any_project(call: Call, namespace: str) -> bool:
    """Whether hosts still read a namespace that counts as left. Its memories may lack copies."""
    node = call.node
    projects = (project_of(node, entry, node.settings.namespace) for entry in node.projects.current)
    return any(project.only_reads(namespace) for project in projects)
