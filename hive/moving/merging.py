"""Fits a move into a standby, which already has its organisation's agents, tokens and projects."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import trio

from hive.api.admin.agents import capabilities_of
from hive.errors import StateError
from hive.moving.copying import POLL_S, READY_WAIT_S
from hive.moving.plan import Plan
from hive.node.node import Node
from hive.trust.capability import ALL_ACTIONS, DEFAULT_ACTIONS, ISSUE_AGENT, covers_namespace


async def fit_to_organisation(old: Node, new: Node, plan: Plan) -> Plan:
    """Waits for the organisation's memories and state, and returns the plan that fits them.

    A standby signs its own freshness statements, so it could write before it has met any peer.
    """
    await _catch_up(new)
    has_org_moved = new.trust.is_ever_revoked(new.own.org, old.own.org)
    offer = replace(plan.offer, has_org_moved=has_org_moved)
    if not has_org_moved:  # otherwise its reissues must go where the first node put them
        offer = replace(offer, shared_projects=_shared_projects(new))
    taken = [
        name
        for name, capabilities in plan.agents.items()
        if not _may_share_name(new, plan, name, capabilities, has_org_moved=has_org_moved)
    ]
    return Plan(
        replace(offer, taken_names=tuple(taken)), plan.survey, plan.into, plan.default_agent
    )


def _shared_projects(new: Node) -> tuple[str, ...]:
    """The shared and offered namespaces of projects, below the personal namespace."""
    personal = new.settings.namespace
    found: set[str] = set()
    for sharing in (entry.sharing for entry in new.projects.current):
        found.update(filter(sharing.has_left, sharing.bindings))
        if not sharing.is_kept_private:
            found.add(sharing.chosen(personal))
    return tuple(sorted(name for name in found if name.startswith(f"{personal}/")))


async def _catch_up(new: Node) -> None:
    deadline = trio.current_time() + READY_WAIT_S
    row = new.store.last_row()
    while new.networking.first_catch_up.is_pending() or not _has_state(new):
        if row != (row := new.store.last_row()):
            deadline = trio.current_time() + READY_WAIT_S
        if trio.current_time() > deadline:
            hint = "check that the inviting node runs, and that this machine reaches it directly"
            raise StateError("the organisation's memories and agents did not arrive", hint=hint)
        await trio.sleep(POLL_S)


def _has_state(new: Node) -> bool:
    standbys = new.standbys
    return not standbys.is_member or any(map(standbys.has_heard_from, standbys.members()))


def _may_share_name(
    new: Node, plan: Plan, name: str, wanted: Sequence[Mapping[str, Any]], *, has_org_moved: bool
) -> bool:
    """Whether a moving agent may become the organisation's agent of the same name.

    That must have the same rights, because it gets the moving agent's memories and tokens.
    """
    signed = new.agents.signed(name)
    if signed is None:
        return True
    if new.records.is_revoked(signed.id):
        return False
    held = signed.record.capabilities
    if has_org_moved:
        return True
    if any(right.assertions for right in held):
        return False
    if wanted:
        rights = capabilities_of(wanted)
        return len(held) == len(rights) and all(
            (own.prefix, own.actions) == (right.prefix, right.actions) and own.is_subset_of(right)
            for own, right in zip(held, rights, strict=True)
        )
    actions = DEFAULT_ACTIONS if name in plan.with_default_rights else ALL_ACTIONS
    return any(
        covers_namespace(right.prefix, plan.into)
        and right.actions | ISSUE_AGENT == actions | ISSUE_AGENT
        for right in held
    )
