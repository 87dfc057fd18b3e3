"""What `hive status` and `hive doctor` report about key custody. Contacts no device."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from hive.custody.derived import SEEDS
from hive.custody.device import device_at, lacks_secret
from hive.custody.location import Location
from hive.custody.signer import WrongPin
from hive.errors import HiveError
from hive.federation.file import current_issuers
from hive.node.assembly.parts import NodeParts
from hive.node.home import DATAGRAM, ISSUER, NODE, ORG, ROOT
from hive.node.issuer.standby import STANDBY_META
from hive.node.monitoring.federation.standby_roles import promotion_step
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding, sentence

TOKEN_NOTICE_S: Final = 7 * 86_400
_STANDBY_REMEDY: Final = (
    "Run `hive org standby --dir DIR` with the founder's keyring, or with a key backup of the "
    "current issuer key after `hive keys recover BACKUP --only issuer --dir DIR`."
)


def status(node: NodeParts) -> list[View]:
    """Each device that holds a current key, with the outcome of its last request."""
    found: dict[str, View] = {}
    for name, signer in sorted(node.signers.in_devices.items()):
        location = signer.location
        found.setdefault(location.uri, _device(location))["keys"].append(name)
    return list(found.values())


def _device(location: Location) -> View:
    device = device_at(location)
    failure, lifetime = device.failure_at(location), device.lifetime_at(location)
    state = "unavailable" if failure else "ready" if device.request_count else "unchecked"
    error, hint = str(failure or ""), failure.hint if failure else ""
    if lacks_secret(location) or isinstance(failure, WrongPin):
        state = "locked"
        error = error or f"no {location.secret_name} was given ({location.name})"
        hint = hint or "run `hive keys unlock`"
    return {
        "device": location.name,
        "uri": location.uri,
        "state": state,
        "keys": [],
        "requests": device.request_count,
        "failures": device.failure_count,
        "error": error,
        "hint": hint,
        "token_expires_in_s": None if lifetime is None else int(lifetime.left_s),
    }


def findings(node: NodeParts) -> list[Finding]:
    """A warning for each failing device, expiring token, unusable key file or rotated issuer."""
    found = [_device_finding(device) for device in status(node) if device["error"]]
    found += _expiring_tokens(node)
    found += _unusable_key_files(node)
    held = node.identity.issuer_service.issuer()
    for each in current_issuers(node.trust) if held else ():
        record = each.record
        if held and record.inception == held[0].record.inception and record.key != held[1].public:
            cause = "The issuer key was rotated, but this node still signs with an older one."
            found.append(Code.ISSUER_ROTATED.finding(cause, _key_remedy(node)))
    is_damaged = any(finding["code"] == Code.KEY_FILE_UNUSABLE.label for finding in found)
    outdated = [] if is_damaged else node.identity.standby_keys.outdated()
    is_reported = any(finding["remedy"] == _key_remedy(node) for finding in found)
    if outdated and not is_reported:
        cause = "Another of your machines has rotated a key, and this one lacks its successor."
        found.append(
            Code.STANDBY_KEY_MISSING.finding(cause, _key_remedy(node), ", ".join(outdated))
        )
    return found


def _device_finding(device: View) -> Finding:
    code = Code.CUSTODY_LOCKED if device["state"] == "locked" else Code.CUSTODY_UNAVAILABLE
    cause = f"These keys cannot sign: {', '.join(device['keys'])}."
    return code.finding(cause, sentence(device["hint"]), device["error"])


def _key_remedy(node: NodeParts) -> str:
    if not node.standbys.is_member:
        return _STANDBY_REMEDY
    return (
        "This node fetches the key once it reaches its inviter, or a standby that it invited. "
        f"If this node or those were restored, or those are gone, {promotion_step(node)}. "
        "If no node has the key yet, run `hive org standby --dir DIR` with the keyring that "
        "rotated it."
    )


def advice(node: NodeParts) -> list[str]:
    """Names an absent root key. That is no finding, because operators may keep it offline."""
    names = node.keyring.names()
    root = node.trust.root
    own = node.trust.chain_of(node.own.record)
    if ROOT in names or ORG not in names or root is None or own is None:
        return []
    if all(key.holder != own.org_name for key in root.record.keys):
        return []
    return [
        f"{own.org_name} is a root holder, but this node has no root key. Unless you keep that "
        "key elsewhere, run `hive keys recover BACKUP --only root`."
    ]


def _unusable_key_files(node: NodeParts) -> Iterator[Finding]:
    """A running node has its keys in memory, so a bad file would only show at the next start.

    Agents' key files are left out, because there can be too many to read for each scrape.
    """
    names = node.keyring.names()
    for name in (NODE, DATAGRAM, *(name for name in (ROOT, ORG, ISSUER, SEEDS) if name in names)):
        try:
            node.keyring.material(name)
        except HiveError as error:
            cause = "A key file is damaged or missing, so this node cannot start again."
            yield Code.KEY_FILE_UNUSABLE.finding(cause, sentence(error.hint), str(error))
    if ISSUER not in names and node.store.meta(STANDBY_META):
        cause = "This node was made a standby, but no longer has the issuer key."
        yield Code.STANDBY_KEY_MISSING.finding(cause, _key_remedy(node))
    elif ISSUER not in names and ORG in names:
        yield Code.KEY_FILE_UNUSABLE.finding(
            "This node has the organisation's key, but its issuer key is missing. Without that "
            "key on some node, the organisation cannot renew its members or write.",
            "Run `hive keys recover BACKUP --only issuer`, and restart the node.",
        )


def _expiring_tokens(node: NodeParts) -> Iterator[Finding]:
    locations = {each.location.uri: each.location for each in node.signers.in_devices.values()}
    for _, location in sorted(locations.items()):
        lifetime = device_at(location).lifetime_at(location)
        if lifetime and not lifetime.is_renewed and lifetime.left_s < TOKEN_NOTICE_S:
            yield Code.CUSTODY_TOKEN_EXPIRING.finding(
                f"The token for {location.name} cannot be renewed any further.",
                "Replace it with a periodic token (`vault token create -period=24h`), or let "
                "Vault Agent keep its file current.",
                f"it expires in {timedelta(seconds=int(lifetime.left_s))}",
            )
