"""The steps that a standby's invite adds to `hive invite` and `hive join`."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

import trio

from hive.addresses import format_address
from hive.custody.passphrase import Passphrase
from hive.errors import HiveError
from hive.federation.invites import parse_invite
from hive.memory.projects import is_unnamed_org
from hive.node.home import Home
from hive.node.layout import MOVE_FOLDER
from hive.node.relay.routes import invite_routes

from ..common.flags import warn_ignored
from ..common.given_settings import save_settings
from ..common.new_node import free_port, is_loopback, start_node
from ..common.session import Session
from .reachability import ensure_running, network_changes, restart_with

_FOR_NEW_NODES = (
    "--name",
    "--agent",
    "--region",
    "--zone",
    "--cell",
    "--listen",
    "--advertise",
    "--proxy",
    "--custody",
    "--into",
    "--outbox",
)


def make_laptop_reachable(session: Session) -> None:
    """Gives a person's node a fixed port on the network. At first it listens only on loopback."""
    if not _is_laptop(session):
        return
    ensure_running(session)
    settings = Home(session.home).settings()
    host = "0.0.0.0" if is_loopback(settings.listen) else settings.listen
    listen = format_address((host, settings.tls_port or free_port(host)))
    if changes := network_changes(session, listen, ""):
        session.say(f"Restarting your node, so that it listens on {listen}.")
        restart_with(session, changes)


def has_joined(session: Session, invite: str) -> bool:
    """Whether the home is complete, and already in the invite's federation."""
    home = Home(session.home)
    if not home.exists or home.is_unfinished or (home.path / MOVE_FOLDER).exists():
        return False
    return home.settings().federation == parse_invite(invite).federation.hex()


def fetch_state(session: Session, invite: str, passphrase: Passphrase | None) -> None:
    """Fetches the agents and tokens into a new home, so that its first command finds them."""
    from hive.node.node import running
    from hive.node.reporting.logs import Log

    home = Home(session.home)
    parsed = parse_invite(invite)

    async def pull() -> None:
        log = Log(sys.stderr, "error")
        async with running(home, home.settings(), passphrase, is_online=False, log=log) as node:
            await node.standbys.pull_from(invite_routes(parsed.addresses, parsed.secret))

    try:
        with session.explained("Fetching the organisation's agents and tokens."):
            trio.run(pull)
    except* HiveError as errors:
        reason = errors.exceptions[0]
        session.say(f"Note: the agents and tokens will arrive once the node runs: {reason}")


def promote(
    session: Session, invite: str, settings: Mapping[str, Any], *, is_up: bool, is_dry_run: bool
) -> None:
    """Makes the home's node a full standby, whether it runs or not."""
    has_new_settings = save_settings(session, settings)
    warn_ignored("because this home has already joined", *_FOR_NEW_NODES)
    if is_dry_run:
        session.call("issuer_standby", invite=invite, dry_run=True)
        text = "This node would become a full standby, and keep its data. Nothing was changed."
        session.emit({"dry_run": True, "home": str(session.home)}, text)
        return
    was_running = session.is_node_running()
    if was_running:
        ensure_running(session)  # replaces an outdated node that a host started
    done = session.call("issuer_standby", invite=invite)
    is_promoted = done.get("changed", True)  # a running node of an older release does not say
    done["changed"] = is_promoted or has_new_settings or (is_up and not was_running)
    if changed := ", ".join(done["changed_settings"]):
        session.say(f"Took these settings from the inviter: {changed}.")
    if changed and was_running and _is_laptop(session):
        restart_with(session, {})
    elif changed and was_running:
        session.say("Restart the node to apply them.")
    elif is_up and not was_running:
        done |= start_node(session, session.passphrase(Home(session.home).keys))
    state = "a full standby" if is_promoted else "already a full standby"
    session.emit(done, f"{done['node']} is {state}.")


def _is_laptop(session: Session) -> bool:
    """Whether MCP hosts start this home's node, so that a command may restart it too."""
    home = Home(session.home)
    if not home.exists:
        return False
    settings = home.settings()
    is_unnamed = is_unnamed_org(settings.namespace)
    return is_unnamed and (settings.outbox or (home.path / "mcp").exists())
