"""Decides whether an agent that exists is the one that `agent_issue` asks for."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import trio

from hive.api.admin.agents import agent_view, wanted_rights
from hive.custody.file import custody_of
from hive.custody.location import FILE
from hive.errors import StateError
from hive.node.credentials.public_key import parse_public_key
from hive.node.home import AGENT_PREFIX
from hive.node.identity.agent_table import CLIENT, DERIVED
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.trust.capability import Capability
from hive.trust.identity.issuing import narrowed
from hive.trust.links import issuable_of
from hive.trust.records import AgentRecord


async def existing_agent(
    node: Node,
    name: str,
    capabilities: Sequence[Mapping[str, Any]],
    ssh_keys: Sequence[str],
    custody: str,
    public_key: str,
) -> View | None:
    """None if the name is free. Raises `StateError` unless the agent is valid and as requested."""
    await node.standbys.settled()
    signed = node.agents.signed(name)
    if signed is None or signed.record.name != name:
        return None
    view = agent_view(node, name, signed)
    parent, _ = node.identity.issuer_service.require_agent_parent()
    wanted = narrowed(issuable_of(parent.record), wanted_rights(node, capabilities))
    hint = "choose another name; `hive agent list` shows the existing agent"
    if view["revoked"]:
        problem = "was revoked"
    elif not view["valid"]:
        problem = "its record is not valid"
        hint = f"run `hive agent renew {name}`"
    elif _rights(signed.record.capabilities) != _rights(wanted):
        problem = "has other rights"
    elif not await _has_key(node, signed.record, ssh_keys, custody, public_key):
        problem = "has another key or custody"
    else:
        return view
    raise StateError(f"agent {name!r} already exists on this node, but {problem}", hint=hint)


def _rights(capabilities: Iterable[Capability]) -> set[tuple[object, ...]]:
    """Without their order and expiry."""
    return {
        (right.prefix, right.actions, frozenset(right.regions), frozenset(right.assertions))
        for right in capabilities
    }


async def _has_key(
    node: Node, record: AgentRecord, ssh_keys: Sequence[str], custody: str, public_key: str
) -> bool:
    """A key that the caller names must be the current one. Otherwise only its custody counts."""
    held_as = node.agents.row(record.name, record).custody
    if public_key:
        named = parse_public_key(public_key)
        return held_as == CLIENT and named == (record.key, record.next_key_digest)
    if ssh_keys:
        keys = await trio.to_thread.run_sync(
            lambda: [node.signers.outside.find(said).public.digest for said in ssh_keys]
        )
        return keys == [record.key.digest, record.next_key_digest]
    if (key_name := AGENT_PREFIX + record.name) in node.keyring.names():
        return custody_of(node.keyring.material(key_name)[0]) == (custody or FILE)
    return held_as == DERIVED and custody in ("", FILE)
