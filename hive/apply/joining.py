"""An organisation before it is a member: its keys, its id, and its request to join."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from hive.apply.desired import Desired, Member
from hive.apply.invites import pinned_invite
from hive.custody.device import require_ready
from hive.custody.file import FileKeyring
from hive.custody.passphrase import Passphrase
from hive.federation.cards import ORG_KEY, make_keys
from hive.federation.requests import PENDING
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.home import Home, first_settings
from hive.node.identity.provisioning import given_settings, provisioning
from hive.node.issuer.enrolment import joining_keyring
from hive.node.orgs.joining import OrgJoin
from hive.node.placement import CELL, ZONE
from hive.trust.identity.issuing import NodePlace, org_inception


@dataclass(frozen=True, slots=True)
class Addresses:
    """The new node's network settings, unless its `config.toml` has them."""

    listen: str
    advertise: str = ""
    proxy: str = ""


def make_org_keys(home: Home, passphrase: Passphrase | None, custody: str = "") -> str:
    """Creates the keys that an unfinished home lacks. Returns its organisation's id."""
    require_ready(custody)
    with provisioning(home):
        keyring = joining_keyring(home, passphrase)
        make_keys(keyring, clocks.entropy, custody)
    return org_id(keyring)


def org_id(keyring: FileKeyring) -> str:
    """The id that an organisation with these keys gets when it joins."""
    key, following = keyring.signer(ORG_KEY).public, keyring.next_signer(ORG_KEY).public
    return org_inception((key,), (following.digest,)).hex()


def join(
    home: Home,
    desired: Desired,
    member: Member,
    addresses: Addresses,
    passphrase: Passphrase | None,
    run: Callable[..., Any],
) -> str:
    """Asks the sponsor, and completes the home if it is approved. Else returns who must approve.

    `run` runs an async function. Raises `NotPermitted` while the sponsor has no invite.
    """
    invite, node = pinned_invite(desired, member), member.first_node
    with provisioning(home) as is_new:
        if not is_new:
            return ""
        given = given_settings(home)
        settings = first_settings(
            given.get("name") or node.name,
            given.get("agent") or "me",
            addresses.listen,
            addresses.advertise,
            invite.addresses,
        )
        settings = replace(settings, proxy=addresses.proxy)
        region = node.region or next(iter(member.regions), "local")
        place = NodePlace(region, node.zone or ZONE, node.cell or CELL)
        checkpoint = bytes.fromhex(desired.checkpoint)
        attempt = OrgJoin(home.path, invite, settings, place, passphrase, "", checkpoint)
        answer = run(attempt.ask)
        if answer.state == PENDING:
            return str(answer.detail) or "its request is pending"
        attempt.finish(answer)
    return ""
