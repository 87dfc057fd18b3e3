"""Decides where a project's hosts write, from its entry and from what the node can know.

Hosts write in a shared namespace only if the person chose that, and the node knows that the choice
still stands. Otherwise sharing is *paused*: hosts still read the shared namespace, but write in a
private one until the person confirms or stops.
"""

from __future__ import annotations

from typing import Final, Protocol

from hive.memory.projects import Project
from hive.node.facades.all import Facades
from hive.node.hosts.project_table import Decision, Entry
from hive.node.hosts.projects import Projects
from hive.store.lmdb.store import LmdbStore
from hive.trust.capability import covers_namespace

PRIVATE_SUFFIX: Final = ".private"
"""Ends the name of a namespace that is never shared, so even a restored node can rely on it."""


class Binding(Protocol):
    """The parts of a node that decide a binding."""

    facades: Facades
    projects: Projects
    store: LmdbStore


def is_own(node: Binding, personal: str, namespace: str) -> bool:
    """Whether a namespace is one person's: private, and below their personal one."""
    return covers_namespace(personal, namespace) and node.facades.access.is_private(namespace)


def chosen_namespace(entry: Entry, personal: str) -> str:
    """Where the project writes unless sharing is paused."""
    return Project(personal, entry.name, entry.bound).namespace


def project_of(node: Binding, entry: Entry, personal: str) -> Project:
    project = Project(
        personal,
        entry.name,
        bound=entry.bound,
        other_names=entry.other_names,
        read_names=entry.read_names,
        left=entry.left,
        founder=entry.founder,
        is_off=entry.is_off,
    )
    if not entry.name:
        return project
    fallback = f"{personal}/{entry.name}{PRIVATE_SUFFIX}"
    if _is_used(node, fallback):
        project = project._replace(other_names=(*entry.other_names, entry.name + PRIVATE_SUFFIX))
    if node.facades.access.is_private(personal) and (cause := _doubt(node, entry, project)):
        notice = f"New memories of the project {entry.name} stay private, because {cause}."
        return project._replace(bound=fallback, paused=project.namespace, notice=notice)
    if entry.stopped in entry.uncopied:  # its own memories are still only there
        return project._replace(paused=entry.stopped)
    return project


def has_paused(node: Binding, entry: Entry, personal: str) -> bool:
    """Whether a project that was never bound writes, or has written, in a second namespace."""
    if not node.projects.restored_ms and is_own(node, personal, chosen_namespace(entry, personal)):
        return False
    project = project_of(node, entry, personal)
    return any(name.endswith(PRIVATE_SUFFIX) for name in project.namespaces)


def _is_used(node: Binding, namespace: str) -> bool:
    queued = node.facades.approvals.drafts.queued.values()
    return bool(node.store.namespaces(namespace, "", 1)) or any(
        covers_namespace(namespace, entry.write.namespace) for entry in queued
    )


def _doubt(node: Binding, entry: Entry, project: Project) -> str:
    """Why the project may not write in its namespace, with the remedy; empty if it may."""
    facades = node.facades
    namespace = project.namespace
    is_exposed = not facades.access.is_private(namespace)
    predates_restore = entry.changed_ms < node.projects.restored_ms
    remedy = (
        f"In the repository, `hive mcp share --namespace {namespace}` shares them, and "
        "`hive mcp share --undo` keeps them private"
    )
    if facades.departure.is_out:
        return "you are no longer in its federation: see `hive doctor`" if is_exposed else ""
    if _was_shared(entry, is_own(node, project.personal, namespace)):
        if predates_restore:
            return f"this home was restored, and sharing may have been stopped since. {remedy}"
        if not entry.is_decided_here and node.projects.is_catching_up():
            return "this machine has yet to hear from your others whether it is still shared"
    elif is_exposed:
        return f"others receive {namespace}, and you have not confirmed that here. {remedy}"
    elif predates_restore and _may_be_shared_by_now(node, namespace):
        return "this home was restored, and no partner has yet told it what was shared since"
    return ""


def _was_shared(entry: Entry, is_private_now: bool) -> bool:
    """An entry of release 0.6 has only the time of its last binding."""
    if entry.decision:
        return entry.decision == Decision.SHARED
    return bool(entry.changed_ms) and not (is_private_now and entry.left)


def _may_be_shared_by_now(node: Binding, namespace: str) -> bool:
    """Whether a partner may have become an owner of a namespace after the backup."""
    is_unheard = node.facades.access.confirmation.awaits_partner()
    return is_unheard and not namespace.endswith(PRIVATE_SUFFIX)
