"""Reads a policy that the voters have accepted. Such a policy is never dropped.

The voters may run another release, or another version of the TOML or Cedar library. If this node
cannot read what they accepted, it keeps an *unreadable* policy in that place. The epochs then agree
with those of the other nodes, so later policies and deltas still apply.

While an unreadable policy is in force, the node serves, sends and writes nothing under it
(`PolicyTable.is_unreadable`). It checks its peers' deltas only against the rights of their authors
and the other policies, because a guess could void a valid delta or forget.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from hive.policy import cedar, document
from hive.policy.model import Policy, PolicyError
from hive.wire.ids import Inception

_QUORUM_SETTINGS: Final = ("approval", "owner_threshold")
_ASCII_ESCAPE: Final = re.compile(r"\\(?:x|u00|U000000)([0-7][0-9A-Fa-f])")


def read(namespace: str, source: str, org_ids: Mapping[str, Inception]) -> Policy:
    """The policy of a proposal. `org_ids` has its owners and the organisations that it names."""
    try:
        policy = replace(document.parse(source), org_ids=org_ids)
    except PolicyError as error:
        return _unparsed(namespace, source, org_ids, str(error))
    problem = cedar.compile_error(policy.rules) if policy.rules else ""
    return replace(policy, unreadable=problem) if problem else policy


def _unparsed(
    namespace: str, source: str, org_ids: Mapping[str, Inception], problem: str
) -> Policy:
    """Assumes the settings that lose nothing.

    Any organisation of the proposal may be a holder, which must keep its copy and take forgets.
    Nodes may write without a lease, so the next activation must wait for all of them.
    """
    policy = Policy(
        namespace=namespace,
        holders=tuple(org_ids),
        keep_without_voters=True,
        source=source,
        org_ids=org_ids,
        unreadable=problem,
        is_parsed=False,
    )
    # A quoted key can have escapes.
    unescaped = _ASCII_ESCAPE.sub(lambda escape: chr(int(escape[1], 16)), source)
    if not any(name in unescaped for name in _QUORUM_SETTINGS):
        return policy
    try:
        return replace(policy, **document.parse_only(source, _QUORUM_SETTINGS))
    except PolicyError:
        return replace(policy, has_known_quorum=False)
