"""What `hive init` and `hive join` share: network options, and starting the new node."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any, Final

import click

from hive import system
from hive.errors import ConfigError, HiveError

from .flags import typed_flags, warn
from .inputs import ADDRESS, NAMESPACE
from .output import FAILED, USAGE, Failure, unbroken
from .session import Session
from .views import emit_made

if TYPE_CHECKING:
    from hive.custody.passphrase import Passphrase
    from hive.node.home import Made

PRIVATE_WAIT_S: Final = 12
"""How long to wait for the other issuers once private writes work: over one statement interval."""
PORTS: Final = range(7440, 7460)
READY_WAIT_S: Final = 45
COMPARE_WAIT_S: Final = 2
_OVERRIDES: Final = ("HIVE_LISTEN", "HIVE_ALSO_LISTEN", "HIVE_UDP_PORT", "HIVE_TLS_PORT")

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
OUTBOX = click.option(
    "--outbox", is_flag=True, help="Queue writes while the node is offline, as a laptop should."
)
INTO = click.option(
    "--into",
    type=NAMESPACE,
    help="With --move: the namespace that receives the memories.  [default: a private one]",
)
DRY_RUN = click.option(
    "--dry-run", is_flag=True, help="With --move: show the plan and change nothing."
)
YES = click.option("-y", "--yes", is_flag=True, help="With --move: do not ask for confirmation.")


def is_loopback(address: str) -> bool:
    """Whether a host, with or without a port, can be reached only from this machine."""
    from hive.addresses import is_numeric, parse_advertised

    host, _ = parse_advertised(address)
    return ip_address(host).is_loopback if is_numeric(host) else host == "localhost"


def default_host(peers: Sequence[str]) -> str:
    """Where to listen unless the settings say so: every interface if a peer is remote."""
    from hive.addresses import is_numeric, parse_seed

    hosts = [parse_seed(peer)[0] for peer in peers]
    numeric = list(filter(is_numeric, hosts))
    is_ipv6 = bool(numeric) and all(":" in host for host in numeric)
    if all(map(is_loopback, peers)):
        return "::1" if is_ipv6 else "127.0.0.1"
    return "::" if is_ipv6 else "0.0.0.0"


def free_port(host: str) -> int:
    from hive.node.network.reachability import bind_failure

    for port in PORTS:
        if not bind_failure((host, port)):
            return port
    raise ConfigError(f"ports {PORTS[0]} to {PORTS[-1]} are in use", hint="free one of them")


def check_listen(
    session: Session,
    listen: str,
    peers: Sequence[str],
    *,
    is_up: bool,
    proxy: str = "",
) -> None:
    """Refuses --up for a node that could not listen, or could reach none of `peers`.

    Call it before writing anything: a complete home would block the corrected command. Without
    --up it only warns, because the settings can still be edited before the node starts.
    """
    from hive.addresses import is_numeric, parse_address, parse_seed
    from hive.node.config import proxy_before_home
    from hive.node.home import Home
    from hive.node.network.reachability import isolation

    if any(name in os.environ for name in _OVERRIDES):
        return  # the node will not use --listen as it stands
    if (home := Home(session.home)).is_unfinished and home.exists:
        return  # nor with settings that were written first
    host, port = parse_address(listen)
    if is_up:
        require_bindable(session, listen)
    hosts = [parse_seed(each)[0] for each in peers]
    if (via := proxy_before_home(proxy)) and any(map(via.is_used_for, hosts)):
        return  # connections to the proxy do not leave from the listen address
    hosts = list(filter(is_numeric, hosts)) or hosts  # an invite repeats its name as an address
    if reason := isolation([host], hosts):
        problem = f"the node could not reach {peers[0]}, because {reason}"
        is_ipv6 = ":" in hosts[0]
        if is_up:
            wanted = f"'[::]:{port}'" if is_ipv6 else f"0.0.0.0:{port}"
            raise ConfigError(problem, hint=f"pass --listen {wanted}")
        wanted = "::" if is_ipv6 else "0.0.0.0"
        session.say(f'Note: {problem}. Set listen = "{wanted}" in config.toml before `hive up`.')


def require_bindable(session: Session, listen: str) -> None:
    """Raises `ConfigError` unless the home's node could listen there after a restart."""
    from hive.addresses import parse_address
    from hive.node.home import Home
    from hive.node.network.reachability import bind_failure

    host, port = parse_address(listen)
    failure = bind_failure((host, port))
    if failure and (home := Home(session.home)).exists and session.is_node_running():
        settings = home.settings()
        if port in (settings.udp_port, settings.tls_port):  # the restart frees it
            failure = bind_failure((host, 0))
    if failure:
        hint = "pass --listen with a free port and an address of this machine"
        raise ConfigError(f"cannot listen on {listen}: {failure}", hint=hint)


def keyring_passphrase(session: Session) -> Passphrase | None:
    """The passphrase for a new home, or that of the keys which an interrupted attempt left."""
    from hive.custody.folder import is_keyring

    keys = session.home / "keys"
    if is_keyring(keys):
        return session.given_passphrase() or session.passphrase(keys)
    return session.new_passphrase()


def warn_of_foreign_home(session: Session) -> None:
    """Warns before a home is created around an earlier store, or among other files if only
    `HIVE_HOME` names the folder."""
    from hive.node.home import Home
    from hive.store.lmdb.store import DATA_FILE

    home = Home(session.home)
    if system.exists(home.store / DATA_FILE) and not (home.exists or system.exists(home.keys)):
        warn(
            f"{home.path} already has a store, but no keys or settings. New keys do not recover "
            "its node: for that, use `hive restore` and `hive keys recover` in an empty home"
        )
    if not os.environ.get("HIVE_HOME") or typed_flags("--home") or not session.home.is_dir():
        return
    names = sorted(each.name for each in session.home.iterdir())
    if {"config.toml", "keys", "first-settings.partial"}.intersection(names):
        return
    if others := [each for each in names if each != "lost+found" and not each.startswith(".")]:
        warn(
            f"HIVE_HOME names {session.home}, which contains other files "
            f"({unbroken(', '.join(others[:3]))}). Apache Hive uses this variable too; "
            "pass --home to keep the node's keys and store elsewhere"
        )


def finish(
    session: Session,
    made: Made,
    passphrase: Passphrase | None,
    *,
    is_up: bool,
    outbox: bool = False,
    settings: Mapping[str, Any] | None = None,
    **more: Any,
) -> None:
    """Reports a new home, after starting its node if asked to."""
    from hive.addresses import is_numeric, parse_advertised
    from hive.node import config
    from hive.node.home import Home

    path = Home(session.home).config_file
    if outbox:
        config.add_missing(path, {"outbox": True})
    if settings:
        config.set_values(path, settings)
    kept = config.load(path, environment={})
    host = parse_advertised(kept.advertise)[0] if kept.advertise else ""
    if (
        is_numeric(host)
        and (version := ip_address(kept.listen).version) != ip_address(host).version
    ):
        session.say(
            f"Note: the node advertises {kept.advertise} but listens only on IPv{version}. "
            f"Unless a gateway translates between them, change listen or advertise in {path}."
        )
    elif host and is_loopback(kept.listen) and not is_loopback(host):
        session.say(
            f"Note: the node advertises {kept.advertise} but listens only on {kept.listen}. "
            f'Unless you forward the port, set listen = "0.0.0.0" in {path}.'
        )
    started = start_node(session, passphrase) if is_up else {}
    emit_made(session, made, has_peers=bool(kept.bootstrap), **more, **started)


def start_node(session: Session, passphrase: Passphrase | None) -> dict[str, Any]:
    """Starts the node, and waits until it has the freshness statements that writes need."""
    from .detached import start

    try:
        started = start(session, session.home / "node.log", (), passphrase=passphrase)
    except (Failure, HiveError) as error:
        failure = error if isinstance(error, Failure) else Failure(error)
        failure.hint += f"; the home is complete, so go on with `hive up --home {session.home}`"
        if failure.exit_code == USAGE:
            failure.exit_code = FAILED  # type: ignore[misc]
        raise failure from None
    await_first_contact(session)
    return {name: started[name] for name in ("udp", "tls", "pid")}


def await_first_contact(session: Session) -> None:
    """Waits until a new node accepts writes, or says why it does not, and reports its catch-up."""
    with session.client() as client, session.explained("Waiting for the federation's issuers."):
        private_polls = 0
        for _ in range(READY_WAIT_S * 4):
            status = client.call("status")
            if status["freshness"]["is_fresh"]:
                break
            private_polls += bool(status["writes"]["accepted_in"])
            if private_polls > PRIVATE_WAIT_S * 4:
                session.say("Only private namespaces accept writes for now: see `hive doctor`.")
                break
            time.sleep(0.25)
        else:
            session.say("The node runs but has heard from too few issuers: see `hive doctor`.")
        progress = status["catch_up"]
        for _ in range(COMPARE_WAIT_S * 4):
            if progress["remaining"] or not (progress["is_comparing"] or progress["is_first"]):
                break
            time.sleep(0.25)
            progress = client.call("status")["catch_up"]
    _report_catch_up(session, progress)


def _report_catch_up(session: Session, progress: Mapping[str, Any]) -> None:
    if progress["remaining"]:
        total = progress["fetched"] + progress["remaining"]
        state = f"{progress['fetched']:,} of {total:,} entries so far"
    elif progress["is_first"]:
        state = "still looking for entries that this node lacks"
    else:
        return
    session.say(
        f"Catching up: {state}. It continues in the background; `hive status` shows its progress."
    )
