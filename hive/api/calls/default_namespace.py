"""Keeps writes out of a derived default namespace that was private, and has become shared."""

from __future__ import annotations

from collections.abc import Callable

from hive.errors import StateError
from hive.memory.parts import is_adapter_namespace
from hive.node.node import Node
from hive.trust.capability import covers_namespace
from hive.wire.ids import Inception


def unconfirmed_default(node: Node, agent: Inception, namespace: str) -> StateError:
    name = node.agents.name_of(agent) or agent.hex()
    return StateError(
        f"{name}'s default namespace {namespace} was private, and is now shared with another "
        "organisation; nothing was written",
        hint=f"the operator confirms it with `hive agent set-namespace {name} {namespace}`, "
        "or names another namespace in that command",
    )


def is_filled_in(default: str, named: str, is_project: Callable[[str], bool]) -> bool:
    """Whether one of hive's own clients would name this namespace, if its user named none.

    An adapter and a host's project each append their segment to the agent's default.
    """
    if named == default or not covers_namespace(default, named):
        return False
    segment = named.removeprefix(f"{default}/").partition("/")[0]
    return is_project(segment) or is_adapter_namespace(named)
