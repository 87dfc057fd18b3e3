"""Keeps captured conversations within their organisation, unless its operator is told first.

A capture is written only to a private namespace, and a queued one is checked again when it is sent.
Afterwards only a policy or a new owner can expose it, and both come with `exposure_warnings`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import cast

from hive.errors import NotPermitted
from hive.memory.conversations import is_conversations
from hive.memory.projects import CONVERSATIONS
from hive.node.memories.admission import Admitting
from hive.policy.table import overlaps
from hive.trust.capability import RECALL, covers_namespace
from hive.trust.records import NodeRecord


def require_private(node: Admitting, namespace: str) -> None:
    """Raises `NotPermitted` if another organisation owns, holds or may read the namespace."""
    if not node.facades.access.is_private(namespace):
        raise NotPermitted(
            f"conversations are not captured in {namespace}, which other organisations may hold "
            "or read",
            hint="set `namespace` in config.toml to one that only your organisation has and that "
            "the host's agent may write to, and restart the node; or install without --capture",
        )


def exposure_warnings(
    node: Admitting,
    prefixes: Iterable[str],
    recipient: str,
    may_name: Callable[[str], bool] = lambda _: True,
) -> list[str]:
    """What sharing these prefixes would reveal of this organisation's conversations.

    A laptop may have captured some that this node has not seen, so empty places count too.
    """
    found, own, holders = [], node.facades.own.org, node.facades.access.holders
    for prefix in prefixes:
        stored = [
            name
            for name in filter(is_conversations, node.store.namespaces(prefix))
            if own in holders.owners(name)
        ]
        if stored:
            where = stored[0] if len(stored) == 1 and may_name(stored[0]) else prefix
            found.append(
                f"{recipient} will get the captured conversations in {where}, and "
                "capture there will stop; to keep them private, share only a project's namespace"
            )
        elif places := [each for each in _capture_places(node) if overlaps(each, prefix)]:
            place = places[0] if covers_namespace(prefix, places[0]) else prefix
            found.append(f"{recipient} will also get any conversations captured in {place}")
    return found


def _capture_places(node: Admitting) -> list[str]:
    """The private prefixes in which this organisation's nodes capture by default."""
    own, access = node.facades.own.org, node.facades.access
    records = (cast("NodeRecord", x.record) for x in node.facades.trust.records_of(NodeRecord))
    grants = (grant for each in records if each.org == own for grant in each.capabilities)
    defaults = {node.settings.namespace, *(x.prefix for x in grants if x.actions & ~RECALL)}
    places = (f"{each}/{CONVERSATIONS}" for each in sorted(defaults) if each)
    return [each for each in places if access.holders.is_sole_owner(own, each)]
