"""Chooses where a laptop's node listens. After `hive mcp install` that is only loopback."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from typing import Any

from hive.addresses import format_address, parse_address, parse_seed
from hive.errors import ConfigError
from hive.node import config
from hive.node.home import Home, first_settings
from hive.node.network.reachability import isolation

from ..common.detached import stop_node
from ..common.new_node import free_port, is_loopback, require_bindable
from ..common.session import Session
from ..mcp.connection import STOP_S, LocalNode


def listen_address(session: Session, given: str | None, peers: Sequence[str]) -> str:
    """An address with a fixed port, from which the node can reach `peers` or any machine."""
    settings = Home(session.home).settings()
    host, port = settings.listen, settings.tls_port
    if given:
        require_bindable(session, given)
        return given
    if is_loopback(host) and not (peers and all(map(is_loopback, peers))):
        host = "::" if peers and all(each.startswith("[") for each in peers) else "0.0.0.0"
    return format_address((host, port or free_port(host)))


def require_route_to(settings: config.NodeConfig, listen: str, server: str) -> None:
    """A server could join from any address, but this node would then never replicate to it."""
    host = parse_seed(server)[0]
    if (proxy := settings.outbound_proxy) and proxy.is_used_for(host):
        return
    if reason := isolation([parse_address(listen)[0], *settings.also_listen], [host]):
        wildcard = "::" if ":" in host else "0.0.0.0"
        raise ConfigError(
            f"your node could not reach {server}, because {reason}",
            hint="give another address with --at or --listen. To use both IPv4 and IPv6, set "
            f'also_listen = ["{wildcard}"] in config.toml on every laptop, and run `hive down`',
        )


def network_changes(session: Session, listen: str, advertise: str) -> dict[str, Any]:
    """The settings that these addresses change. Raises `ConfigError`."""
    now = Home(session.home).settings()
    new = first_settings(now.name, "", listen, advertise or now.advertise, ())
    names = ["listen", "advertise"]
    if new.tls_port != now.tls_port:
        names += ["udp_port", "tls_port"]
    return {x: getattr(new, x) for x in names if getattr(new, x) != getattr(now, x)}


def restart_with(session: Session, changes: dict[str, Any]) -> None:
    """Writes the settings first, because a running host may be the one that starts the node."""
    config.amend(Home(session.home).config_file, **changes)
    stop_node(session, STOP_S)
    ensure_running(session)


def ensure_running(session: Session) -> None:
    with closing(LocalNode(session)) as node:
        node.ensure("", may_create=False)
