"""Finds which of an organisation's keys a node holds, and stores those that it inherits."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.custody.device import DeviceSigner
from hive.custody.keyfile import DeviceKey, KeySeries
from hive.federation.file import current_issuers, current_orgs
from hive.node.concurrency.committing import commit_in_order
from hive.node.home import ISSUER, ORG, ROOT
from hive.node.issuer.standby import STANDBY_META
from hive.node.issuer.standby_keys import publics_of
from hive.node.retirement.host import Host
from hive.node.trust import signing
from hive.protocol.ports import DropMeta
from hive.trust.crypto.keys import PublicKey
from hive.trust.links import commitment_of, keys_of
from hive.trust.roots import Proposable

KEY_FILES: Final = (ROOT, ISSUER, ORG)


def held_keys(node: Host) -> tuple[str, ...]:
    """Those of `root`, `issuer` and `org` that are current here, and `next root` and so on."""
    return tuple(role for series in key_files(node) for role in roles_in(node, series))


def key_files(node: Host) -> tuple[KeySeries, ...]:
    names = node.keyring.names()
    return tuple(node.keyring.series(name) for name in KEY_FILES if name in names)


def role_of(node: Host, name: str, key: PublicKey) -> str:
    """`NAME` if the newest record has the key, `next NAME` if it commits to it, or else ""."""
    record = newest_record(node, name)
    if record and key in keys_of(record):
        return name
    return f"next {name}" if record and key.digest in commitment_of(record)[0] else ""


def are_foreign(node: Host, files: Sequence[KeySeries]) -> bool:
    """Whether they are another organisation's, or outdated. A partner's root key is valid too."""
    org_files = [series for series in files if series.name in (ISSUER, ORG)]
    return bool(org_files) and not any(roles_in(node, series) for series in org_files)


async def inherit_keys(node: Host, offered: Sequence[KeySeries]) -> None:
    """Stores the key files that add to this node's. Raises if their device does not work here."""
    async with node.identity.devices.changing_keys:
        own = {series.name: set(roles_in(node, series)) for series in key_files(node)}
        roles = {series.name: set(roles_in(node, series)) for series in offered}
        wanted = [
            series
            for series in offered
            if roles[series.name] > own.get(series.name, set())
            # An organisation that is no root holder needs this file to become one.
            or (series.name == ROOT and ROOT not in own and roles.get(ORG))
        ]
        for series in wanted:
            if isinstance(key := series.keys[0], DeviceKey):
                await signing.in_thread(DeviceSigner(key, node.home.keys).check)
        for series in wanted:
            node.keyring.put(series)
            node.log.write("info", "key_received", key=series.name)
        node.signers.refresh()
        if roles.get(ORG):
            await node.agents.move_under_issuer()
            await commit_in_order(node.store, [DropMeta(STANDBY_META)])
    await node.identity.devices.resume()


def roles_in(node: Host, series: KeySeries) -> list[str]:
    roles = (role_of(node, series.name, key) for key in publics_of(series))
    return list(dict.fromkeys(filter(None, roles)))


def newest_record(node: Host, name: str) -> Proposable | None:
    trust = node.trust
    own = trust.chain_of(node.own.record)
    if own is None or trust.root is None or name not in KEY_FILES:
        return None
    if name == ROOT:
        return trust.root.record
    if name == ORG:
        orgs = (signed.record for signed in current_orgs(trust))
        return next((org for org in orgs if org.inception == own.org), None)
    issuers = (signed.record for signed in current_issuers(trust))
    return next((issuer for issuer in issuers if issuer.inception == own.issuer), None)
