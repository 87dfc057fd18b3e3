"""Chooses the roles that `hive mcp share` offers to a new member."""

from __future__ import annotations

from hive.addresses import format_address, parse_advertised
from hive.api.hosts.stalls import org_names
from hive.errors import ConfigError
from hive.node.node import Node
from hive.node.trust.servers import SERVER_PORT
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.roles import FRESHNESS_SIGNER, SERVER_PREFIX


def roles_for_invitee(node: Node, server: str) -> list[str]:
    """The assertions of an invite. `server` is a checked address, or empty for a person."""
    roles = [SERVER_PREFIX + server] if server else []
    if node.trust.allows_member_signers and (server or _is_new_team(node) or _has_signer(node)):
        roles.append(FRESHNESS_SIGNER)
    return roles


def _is_new_team(node: Node) -> bool:
    return len(org_names(node)) == 1 and not node.governance.is_enabled


def _has_signer(node: Node) -> bool:
    orgs = node.identity.org_requests.ledger.founded.current_orgs
    return any(FRESHNESS_SIGNER in org.record.assertions for org in orgs)


def checked_server(node: Node, name: str, at: str) -> str:
    """The invitee's `host:port` if it is a server or becomes one, and otherwise empty."""
    servers = {
        org: format_address(found) for org, found in node.networking.servers.by_name().items()
    }
    if not at:
        return servers.get(name, "")
    address = _with_port(at)
    if name in org_names(node).values() and servers.get(name) != address:
        raise ConfigError(
            f"{name} is a member already, and not a server at {address}",
            hint="choose another name for a new server. If this member now serves at that address, "
            f"run `hive org grant {name} --assertion {SERVER_PREFIX}{address}`",
        )
    return address


def _with_port(at: str) -> str:
    host, port = parse_advertised(at)
    address = format_address((host, port or SERVER_PORT))
    hint = "give the IP address at which the laptops reach the server"
    if host in ("0.0.0.0", "::"):
        raise ConfigError(f"nobody can connect to {at}", hint=hint)
    if len(SERVER_PREFIX + address) > NAME_BYTES_MAX:
        raise ConfigError(f"{at} is too long for the server's record", hint=hint)
    return address
