"""Gives a node's knowledge to the state machine in `hive.memory.sharing`."""

from __future__ import annotations

from functools import partial
from typing import Protocol

from hive.memory.projects import Project
from hive.memory.sharing import Facts, project_in
from hive.node.facades.all import Facades
from hive.node.former_trees import former_trees
from hive.node.projects.project_table import ProjectEntry
from hive.node.projects.projects import Projects
from hive.node.runtime.first_catch_up import FirstCatchUp
from hive.store.lmdb.store import LmdbStore
from hive.trust.capability import covers_namespace


class _Networking(Protocol):
    first_catch_up: FirstCatchUp


class Binding(Protocol):
    """The parts of a node that decide a binding."""

    facades: Facades
    projects: Projects
    store: LmdbStore

    @property
    def networking(self) -> _Networking: ...


def facts_of(node: Binding, personal: str) -> Facts:
    access = node.facades.access
    return Facts(
        personal,
        is_private=access.is_private,
        is_used=partial(_is_used, node),
        restored_ms=node.projects.restored_ms,
        has_departed=node.facades.departure.is_out,
        awaits_machines=node.networking.first_catch_up.awaits_own_org,
        awaits_partner=access.confirmation.awaits_partner,
    )


def project_of(node: Binding, entry: ProjectEntry, personal: str) -> Project:
    project = project_in(entry.sharing, facts_of(node, personal))
    former = former_personal(node, personal, entry.name)
    return project._replace(is_off=entry.switch.is_off, former_personal=former)


def former_personal(node: Binding, personal: str, project: str = "") -> tuple[str, ...]:
    """Where `hive join --move` put the memories of the person's machines that joined as writers.

    A retired machine counts too. A project that was shared there does not, because it may have
    been stopped.
    """
    return tuple(
        tree
        for tree in former_trees(node.store)
        if tree != personal
        if _is_used(node, tree) and node.facades.access.is_private(f"{tree}/{project}".rstrip("/"))
    )


def _is_used(node: Binding, namespace: str) -> bool:
    queued = node.facades.approvals.drafts.queued.values()
    return bool(node.store.namespaces(namespace, "", 1)) or any(
        covers_namespace(namespace, entry.write.namespace) for entry in queued
    )
