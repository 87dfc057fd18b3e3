"""What `hive status` and `hive doctor` report about key custody. Contacts no device."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from typing import Final

from hive.custody.device import device_at, lacks_secret
from hive.custody.location import Location
from hive.custody.signer import WrongPin
from hive.federation.file import current_issuers
from hive.node.node import Node
from hive.node.presentation.views import View

TOKEN_NOTICE_S: Final = 7 * 86_400


def status(node: Node) -> list[View]:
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


def findings(node: Node) -> list[View]:
    """A warning for each failing device or expiring token, and for a rotated issuer key."""
    found = [
        _warning(
            f"custody_{each['state']}",
            f"These keys cannot sign: {', '.join(each['keys'])}.",
            f"{each['hint'][:1].upper()}{each['hint'][1:]}.",
            each["error"],
        )
        for each in status(node)
        if each["error"]
    ]
    found += _expiring_tokens(node)
    held = node.identity.issuer_service.issuer()
    for each in current_issuers(node.trust) if held else ():
        record = each.record
        if held and record.inception == held[0].record.inception and record.key != held[1].public:
            cause = "The issuer key was rotated, but this node still signs with an older one."
            remedy = "Run `hive org standby --dir DIR` with the founder's keyring."
            found.append(_warning("issuer_rotated", cause, remedy, ""))
    return found


def _expiring_tokens(node: Node) -> Iterator[View]:
    locations = {each.location.uri: each.location for each in node.signers.in_devices.values()}
    for _, location in sorted(locations.items()):
        lifetime = device_at(location).lifetime_at(location)
        if lifetime and not lifetime.is_renewed and lifetime.left_s < TOKEN_NOTICE_S:
            yield _warning(
                "custody_token_expiring",
                f"The token for {location.name} cannot be renewed any further.",
                "Replace it with a periodic token (`vault token create -period=24h`), or let "
                "Vault Agent keep its file current.",
                f"it expires in {timedelta(seconds=int(lifetime.left_s))}",
            )


def _warning(code: str, cause: str, remedy: str, detail: str) -> View:
    shown = {"cause": cause, "remedy": remedy, "detail": detail}
    return {"code": code, "step": 9, "severity": "warning", **shown}
