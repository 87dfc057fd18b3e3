"""What the organisations' operators do: found the federation and enrol."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import trio

from hive.federation.invites import OrgInvite, checkpoint_of, parse_invite, read_token
from hive.node.config import NodeConfig
from hive.node.home import PLACE_META, first_settings, initialise
from hive.node.issuer.enrolment import join
from hive.node.orgs.joining import OrgJoin
from hive.node.placement import CELL, ZONE
from hive.protocol.ports import PutMeta
from hive.trust.identity.issuing import NodePlace
from hive.trust.roles import server_address

from .machine import Machine


async def _call(machine: Machine, operation: str, **arguments: Any) -> dict[str, Any]:
    return await machine.call(operation, None, arguments)


async def found(machine: Machine, org: str) -> None:
    """`hive init --up`."""
    initialise(machine.home.path, name=machine.name, org_name=org, listen=machine.listen)
    await first_start(machine)


async def enrol_org(founder: Machine, machine: Machine, org: str, **terms: Any) -> dict[str, Any]:
    """`hive invite --kind org`, `hive join --up` and `hive org approve`. Returns the invite."""
    invited = await _call(founder, "org_invite", name=org, **terms)
    await accept_invite(founder, machine, invited["invite"])
    return invited


async def accept_invite(founder: Machine, machine: Machine, text: str) -> None:
    """`hive join --up` and `hive org approve`."""
    org = parse_invite(text).name
    attempt = org_join(machine, text)
    await attempt.ask()
    await _call(founder, "org_approve", name=org, fingerprint=attempt.fingerprint)
    attempt.finish(await attempt.ask())
    await first_start(machine)


def org_join(machine: Machine, text: str, home: Path | None = None) -> OrgJoin:
    """The state of `hive join` with an organisation's invite, before it asks."""
    invite = OrgInvite.from_body_untrusted(read_token(text)[1])
    seeds = () if server_address(invite.assertions) else invite.addresses
    settings = first_settings(machine.name, "me", machine.listen, "", seeds)
    place = NodePlace("local", ZONE, CELL)
    return OrgJoin(
        home or machine.home.path,
        invite,
        settings,
        place,
        checkpoint=checkpoint_of(text),
        passphrase=None,
        custody="",
    )


async def enrol_node(issuer: Machine, machine: Machine, name: str = "", region: str = "") -> None:
    """`hive invite --writer` and `hive join --up`. The name defaults to the machine's."""
    invited = await _call(issuer, "invite", name=name or machine.name, writer=True, region=region)
    await join_node(machine, invited["invite"])


async def enrol_standby(
    issuer: Machine, machine: Machine, name: str = "", region: str = ""
) -> None:
    """`hive invite --standby` and `hive join --up`. The name defaults to the machine's."""
    invited = await _call(issuer, "invite", name=name or machine.name, standby=True, region=region)
    await join_node(machine, invited["invite"])


async def promote(issuer: Machine, machine: Machine) -> None:
    """`hive invite --standby`, and `hive join` on a running node of the same organisation."""
    invited = await _call(issuer, "invite", name=machine.api.node.own.name, standby=True)
    promoted = await _call(machine, "issuer_standby", invite=invited["invite"])
    if promoted["changed_settings"]:
        await machine.stop()
        await machine.start()


async def join_node(machine: Machine, text: str) -> None:
    """`hive join --up` with a node's invite."""
    await trio.to_thread.run_sync(
        partial(join, machine.home.path, text, listen=machine.listen, run=trio.from_thread.run)
    )
    await first_start(machine)


async def first_start(machine: Machine) -> None:
    with machine.home.open_store(NodeConfig()) as store:
        store.apply([PutMeta(PLACE_META, machine.home.place())])
    await machine.start()


async def enable_governance(founder: Machine) -> None:
    """`hive governance enable`, which makes the founder the only voter."""
    drafted = await _call(founder, "governance_draft", action="enable", voters=[founder.name])
    await _call(founder, "governance_apply", charter=drafted["charter"])
