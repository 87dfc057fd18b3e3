"""Resolves the namespace aliases that a move leaves, and reports what they hide."""

from __future__ import annotations

from typing import Protocol

from hive.federation.file import current_orgs
from hive.memory.namespaces import COMMONS, is_namespace
from hive.node.config import NodeConfig
from hive.node.projects.projects import Projects
from hive.protocol.core import OwnNode
from hive.protocol.state.access_policy import AccessPolicy
from hive.store.lmdb.store import LmdbStore
from hive.trust.capability import covers_namespace
from hive.trust.verification.state import TrustState


class _Node(Protocol):
    access: AccessPolicy
    own: OwnNode
    projects: Projects
    settings: NodeConfig
    store: LmdbStore
    trust: TrustState


def real_namespace(node: _Node, name: str, settings: NodeConfig | None = None) -> str:
    """Resolves a move's alias. Nothing that others offer or write changes the result.

    The alias gives way to a namespace to which the person has bound a project, and to a private one
    that this node has written in. An alias of `commons` always applies: it keeps what was meant for
    former partners from the new ones.
    """
    moved = (settings or node.settings).real_namespace(name)
    if moved == name or not is_namespace(name) or covers_namespace(COMMONS, name):
        return moved
    projects = (entry.sharing for entry in node.projects.entries)
    chosen = (place for sharing in projects for place in sharing.bindings)
    if any(covers_namespace(place, name) for place in chosen):
        return name
    heads = node.store.heads(name) if node.access.is_private(name) else ()
    return name if any(head.writer == node.own.inception for head in heads) else moved


def is_hidden(node: _Node, name: str) -> bool:
    """Whether an alias takes the name of a namespace that this organisation shares with another."""
    if not is_namespace(name) or real_namespace(node, name) == name:
        return False
    receivers = node.access.receivers(name)
    return node.own.org in receivers and len(receivers) > 1


def hidden_namespaces(node: _Node, prefix: str = "") -> list[str]:
    """The co-owned namespaces at or below a prefix that an alias hides."""
    orgs = current_orgs(node.trust) if node.settings.namespace_aliases else ()
    names = {name for org in orgs for name in org.record.namespaces}
    return sorted(
        name for name in names if covers_namespace(prefix, name) and is_hidden(node, name)
    )


def alias_notice(name: str, private: str) -> tuple[str, str]:
    """The cause and the remedy."""
    return (
        f"On this node, {name} means your own {private}, and not the shared namespace {name}.",
        f"For your own, write {private}. For the shared one, {_alias_change(name)} "
        "`namespace_aliases` in config.toml, restart the node, and use an agent with rights there.",
    )


def _alias_change(name: str) -> str:
    """One name cannot have two aliases, so a top-level one must go."""
    return f'add "{name}={name}" to' if "/" in name else f"remove the entry for {name} from"
