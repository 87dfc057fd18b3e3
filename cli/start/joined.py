"""`hive join` on a home that has already joined as the same node."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from hive.addresses import parse_address
from hive.errors import StateError
from hive.federation.invites import OrgInvite, parse_invite
from hive.node.home import Home

from ..common.flags import typed_flags
from ..common.given_settings import save_settings
from ..common.new_node import start_node
from ..common.session import Session


def require_same_node(session: Session, invite_text: str, options: Mapping[str, Any]) -> None:
    """Raises `StateError` unless the invite and the typed options describe the home's node."""
    invite, settings = parse_invite(invite_text), Home(session.home).settings()
    status = session.call("status")
    node = status["node"]
    if isinstance(invite, OrgInvite):
        wanted = {"org": invite.name, "name": f"{invite.name[:62]}-1"}
    else:
        wanted = {"org": invite.org, "name": invite.name, "region": invite.region}
        wanted |= {"zone": invite.zone, "cell": invite.cell}
    wanted = {name: value for name, value in wanted.items() if value}
    actual = node | {name: getattr(settings, name) for name in ("agent", "advertise", "proxy")}
    for name in ("name", "agent", "region", "zone", "cell", "advertise", "proxy"):
        is_fixed = name == "name" and not isinstance(invite, OrgInvite) and invite.name
        if typed_flags(f"--{name}") and not is_fixed:
            wanted[name] = options[name]
    differing = [name for name, value in wanted.items() if actual[name] != value]
    address = settings.listen, settings.tls_port
    if typed_flags("--listen") and parse_address(options["listen"]) != address:
        differing.append("listen")
    if node["is_revoked"] or "departure" in status:
        problem = "which was revoked"
    elif differing:
        problem = f"which differs in: {', '.join(differing)}"
    else:
        return
    hint = "choose another with --home; to take this home's memories along, add --move"
    raise StateError(
        f"{session.home} is already a hive home, of {node['name']}, {problem}", hint=hint
    )


def report_joined(session: Session, settings: Mapping[str, Any], *, is_up: bool) -> None:
    """Does what an interrupted `hive join` may have left: the settings, and the start."""
    home = Home(session.home)
    has_changed = save_settings(session, settings)
    started = start_node(session, None) if is_up and not session.is_node_running() else {}
    kept = home.settings()
    found: dict[str, Any] = {
        "home": str(home.path),
        "federation": kept.federation,
        "node": kept.name,
    }
    found |= {"created": False, "changed": has_changed or bool(started), **started}
    text = f"{kept.name} has already joined this federation, and keeps its keys and rights."
    session.emit(found, text)
