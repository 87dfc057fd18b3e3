"""What `hive init` and `hive join` share: network options, and starting the new node."""

from __future__ import annotations

import time
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any, Final

import click

from hive.errors import HiveError

from .inputs import ADDRESS
from .output import FAILED, USAGE, Failure
from .session import Session
from .views import emit_made

if TYPE_CHECKING:
    from hive.node.home import Made

READY_WAIT_S: Final = 45

LISTEN = click.option(
    "--listen",
    type=ADDRESS,
    default="127.0.0.1:7440",
    show_default=True,
    help="The address to listen on; 0.0.0.0:7440 serves every interface.",
)
ADVERTISE = click.option(
    "--advertise",
    default="",
    metavar="HOST[:PORT]",
    help="The IP address or DNS name that peers should use.  [default: from --listen]",
)
UP = click.option("--up", "is_up", is_flag=True, help="Then start the node in the background.")


def is_loopback(address: str) -> bool:
    """Whether a host, with or without a port, can be reached only from this machine."""
    from hive.transport.addresses import is_numeric, parse_advertised

    host, _ = parse_advertised(address)
    return ip_address(host).is_loopback if is_numeric(host) else host == "localhost"


def finish(session: Session, made: Made, *, is_up: bool, **more: Any) -> None:
    """Reports a new home, after starting its node if asked to."""
    from hive.node import config
    from hive.node.home import Home

    path = Home(session.home).config_file
    kept = config.load(path, environment={})
    if kept.advertise and is_loopback(kept.listen) and not is_loopback(kept.advertise):
        session.say(
            f"Note: the node advertises {kept.advertise} but listens only on {kept.listen}. "
            f'Unless you forward the port, set listen = "0.0.0.0" in {path}.'
        )
    emit_made(
        session, made, has_peers=bool(kept.bootstrap), **more, **(_start(session) if is_up else {})
    )


def _start(session: Session) -> dict[str, Any]:
    """Starts the node, and waits until it has the freshness statements that writes need."""
    from .detached import start

    try:
        started = start(session, session.home / "node.log", ())
    except (Failure, HiveError) as error:
        failure = error if isinstance(error, Failure) else Failure(error)
        failure.hint += f"; the home is complete, so go on with `hive up --home {session.home}`"
        if failure.exit_code == USAGE:
            failure.exit_code = FAILED  # type: ignore[misc]
        raise failure from None
    with session.client() as client, session.explained("Waiting for the federation's issuers."):
        for _ in range(READY_WAIT_S * 4):
            if client.call("status")["freshness"]["is_fresh"]:
                break
            time.sleep(0.25)
        else:
            session.say("The node runs but has heard from too few issuers: see `hive doctor`.")
    return {name: started[name] for name in ("udp", "tls", "pid")}
