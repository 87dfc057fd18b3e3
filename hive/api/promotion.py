"""Makes a node that has already joined a full standby. It keeps its identity and its data."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final

import trio

from hive.errors import NotPermitted, StateError
from hive.federation.invites import parse_invite
from hive.node import config
from hive.node.concurrency.committing import commit_in_order
from hive.node.former_trees import add_former_trees
from hive.node.home import ISSUER
from hive.node.issuer import enrolment
from hive.node.issuer.handover import CommonSettings
from hive.node.issuer.messages import PROMOTION
from hive.node.issuer.own_machines import personal_namespace
from hive.node.issuer.standby import STANDBY_META
from hive.node.monitoring.federation.clones import unkept_restore
from hive.node.node import Node
from hive.node.relay.routes import invite_routes
from hive.protocol.ports import PutMeta
from hive.trust.identity.invite import Invite, invite_id
from hive.trust.identity.standbys import has_standby_mark, is_full_standby

_CLOCK_TICK_S: Final = 0.002
_PERSONAL_SETTINGS: Final = ("namespace", "namespace_aliases")


def has_redeemed(node: Node, invite_text: str) -> bool:
    """Whether this invite has already made the node a full standby."""
    redeemed = node.identity.issuer_service.standby_role.stored.redeemed
    is_standby = is_full_standby(node.trust, node.own.org, node.own.inception)
    return is_standby and redeemed == invite_id(parse_invite(invite_text).secret)


async def promote(node: Node, invite_text: str, *, is_dry_run: bool = False) -> list[str]:
    """Redeems a standby's invite. Returns the changed settings, which apply after a restart.

    The same invite continues an interrupted attempt.
    """
    role = node.identity.issuer_service.standby_role
    invite = enrolment.read_node_invite(invite_text, node.home.path)
    _require_fitting(node, invite)
    if is_dry_run:
        return []
    letter = node.home.path / enrolment.LETTER_FILE
    proxy = node.settings.outbound_proxy
    request = replace(enrolment.node_request(invite, node.keyring, "", "", ""), kind=PROMOTION)
    records, _, _ = await enrolment.enrol(letter, invite, request, proxy)
    await node.admit(records)
    keys = node.identity.standby_keys
    handover = await enrolment.fetch_keys(invite, keys.request(), proxy)
    personal = personal_namespace(invite.capabilities)
    async with node.identity.devices.changing_keys:
        writes = [role.add_recipient(handover.sender, personal)]
        if ISSUER not in node.keyring.names():
            writes.append(PutMeta(STANDBY_META, b"1"))
        await commit_in_order(node.store, writes)
        keys.take(handover)
    changes = _changed_settings(node.settings, handover.settings, is_personal=bool(personal))
    if "namespace" in changes and node.settings.namespace:
        await commit_in_order(node.store, [add_former_trees(node.store, [node.settings.namespace])])
    if changes:
        config.amend(node.home.config_file, **changes)
    await mark_own_record(node)
    await node.identity.devices.resume()
    await node.standbys.pull_from(invite_routes(invite.addresses, invite.secret))
    await commit_in_order(node.store, [role.set_redeemed(invite.id)])
    letter.unlink()
    if node.address:
        await node.networking.listener.greet_inviter(invite.addresses)
    else:
        await node.networking.peer_cache.set_inviter(invite.addresses)
    return list(changes)


async def mark_own_record(node: Node) -> None:
    """Renews this node's record with the mark that its stored role calls for."""
    if is_full_standby(node.trust, node.own.org, node.own.inception):
        return
    if unkept := unkept_restore(node):
        raise StateError("this node was restored from a retired identity", hint=unkept["remedy"])
    await trio.sleep(_CLOCK_TICK_S)  # a record replaces only one that starts earlier
    await node.renewer.renew_what_is_due()
    if not is_full_standby(node.trust, node.own.org, node.own.inception):
        raise StateError(
            "this node could not sign its own record with the current issuer key",
            hint="follow `hive doctor`, then repeat this command",
        )


def _require_fitting(node: Node, invite: Invite) -> None:
    own = node.trust.chain_of(node.own.record)
    if not has_standby_mark(invite.capabilities):
        hint = f"ask for `hive invite {node.own.name} --standby`"
        raise StateError("this invite is not for a standby", hint=hint)
    if own is None or node.trust.is_locally_revoked(own):
        hint = "move this home aside, and join with an empty one"
        raise NotPermitted("this node was revoked", hint=hint)
    if (invite.federation, invite.issuer) != (node.federation, own.issuer):
        raise NotPermitted(
            f"the invite is from {invite.org}, and this node has another issuer",
            hint="choose another --home, or use an invite from this node's own organisation",
        )
    if invite.id in node.identity.issuer_service.standby_role.stored.invites:
        raise StateError("this node made the invite", hint="pass it to `hive join` on the standby")


def _changed_settings(
    own: config.NodeConfig, offered: CommonSettings, *, is_personal: bool
) -> dict[str, Any]:
    """What the operator has set stays, but a person's machines need the same namespace."""
    default = config.NodeConfig()
    return {
        name: value
        for name, value in offered.by_name().items()
        if value != getattr(own, name)
        if getattr(own, name) == getattr(default, name)
        or (is_personal and name in _PERSONAL_SETTINGS)
    }
