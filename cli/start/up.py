"""`hive up`."""

from __future__ import annotations

import gc
import os
import signal
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hive.errors import HiveError, innermost

from ..common import builds
from ..common.builds import PID_FILE
from ..common.command import command
from ..common.flags import warn
from ..common.given_settings import (
    SET,
    check_settings,
    parse_settings,
    require_running_with,
    save_settings,
)
from ..common.inputs import ADDRESS, SEED, Address
from ..common.output import exit_code_of
from ..common.session import Session

if TYPE_CHECKING:
    from hive.custody.passphrase import Passphrase
    from hive.node.node import Node

LOG_FILE = "node.log"
_COPY_WARNING = (
    "this home was restored or copied, so the node takes a new identity, which does not vote; "
    "run `hive doctor` for the next steps"
)
_RUNNING_HINT = "a node is probably running already: see `hive status`, or stop it with `hive down`"


@command("up", example="hive up --detach")
@click.option(
    "--detach", is_flag=True, help="Run in the background and log to node.log in the home."
)
@click.option(
    "--join",
    "invite",
    metavar="INVITE",
    help="At the first start, join with this invite: a file, a systemd credential or the text.",
)
@click.option(
    "--listen", type=ADDRESS, help="Write this address to config.toml as `listen` and both ports."
)
@SET
@click.option("--bootstrap", type=SEED, multiple=True, help="The address of a bootstrap node.")
@click.option(
    "--http", type=Address(may_be_empty=True), help="Serve the HTTP API and MCP at this address."
)
@click.option("--ready-fd", type=click.IntRange(min=3), hidden=True)
@click.option("--for-mcp", is_flag=True, hidden=True)
def up(
    session: Session,
    detach: bool,
    bootstrap: tuple[str, ...],
    ready_fd: int | None,
    http: str | None = None,
    for_mcp: bool = False,
    invite: str | None = None,
    listen: str | None = None,
    assignments: tuple[str, ...] = (),
) -> None:
    """Run the node until SIGTERM, SIGINT or `hive down`.

    In the foreground it logs to stderr and prints its addresses to stdout once it listens. SIGHUP
    reopens the log file and reloads the HTTP certificate.

    With --join, the same command serves a node's first start and every later one. It keeps a
    config.toml that is already in the home, waits while the inviting node is away, and can be
    repeated after an interruption. A node that has joined no longer needs a valid invite.

    With --detach, it succeeds if the node is running with this release and the present settings.
    """
    is_new, passphrase = False, None
    settings = _address_settings(listen) | parse_settings(assignments)
    check_settings(session, settings, is_up=True)
    if invite is not None:
        from .first_start import bootstrap_addresses, join_if_new

        is_new, passphrase = join_if_new(session, invite, settings)
    save_settings(session, settings)
    if invite is not None and "HIVE_BOOTSTRAP" in os.environ and not bootstrap:
        bootstrap = bootstrap_addresses(session)
    if detach and session.is_node_running():
        _report_running(session, bootstrap, http, may_differ=invite is not None)
        return
    if detach:
        from ..common.detached import start
        from ..common.new_node import await_first_contact

        started = start(session, session.home / LOG_FILE, bootstrap, http, passphrase=passphrase)
        if is_new:
            await_first_contact(session)
        session.warn(started)
        session.emit(*_shown(started | {"changed": True}))
        if not session.is_json:
            session.say(f"It runs until `hive down`, and logs to {session.home / LOG_FILE}.")
        return
    from hive.node.starting import announce_node

    # Before the slow imports in `run`, during which a client would open the store itself.
    with announce_node(session.home):
        run(session, bootstrap, ready_fd, http, for_mcp, passphrase)


def _address_settings(listen: str | None) -> dict[str, Any]:
    if listen is None:
        return {}
    from hive.addresses import parse_address

    host, port = parse_address(listen)
    return {"listen": host, "udp_port": port, "tls_port": port}


def _report_running(
    session: Session, bootstrap: tuple[str, ...], http: str | None, *, may_differ: bool
) -> None:
    """`may_differ` turns the error for another release or other settings into a warning."""
    from hive.node.home import Home
    from hive.store.lock import StoreInUse

    settings = Home(session.home).settings(bootstrap=bootstrap or None, http=http)
    try:
        require_running_with(session, settings)
    except StoreInUse as error:
        if not may_differ:
            raise
        warn(f"{error}; {error.hint}")
    found = {"home": str(session.home), "was_running": True, "changed": False}
    session.emit(found, f"The node in {session.home} is already up.")


def run(
    session: Session,
    bootstrap: tuple[str, ...],
    ready_fd: int | None,
    http: str | None = None,
    for_mcp: bool = False,
    passphrase: Passphrase | None = None,
) -> None:
    """Runs the node in this process."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)  # also while the node starts and stops
    from functools import partial

    import trio

    from hive.api.tasks import start_tasks
    from hive.custody.device import lacks_secret
    from hive.node.home import Home
    from hive.node.node import up as node_up
    from hive.node.reporting import systemd
    from hive.node.reporting.log_files import LogFiles
    from hive.node.starting import announce_node
    from hive.server.control import serve
    from hive.server.dashboard import server as dashboard
    from hive.store.lock import StoreInUse

    from ..common.waiting_home import WaitingHome

    # An MCP host would time out, so it gets the error at once if the store is in use.
    home = Home(session.home) if for_mcp else WaitingHome(session.home)
    settings = home.settings(bootstrap=bootstrap or None, http=http)
    pid_file, log_files = session.home / PID_FILE, LogFiles(session.home / LOG_FILE)
    passphrase = passphrase or session.passphrase(home.keys)
    is_told, url, build = False, "", builds.installed(for_mcp)
    if settings.http:  # a slow import, so not on the running node's event loop
        from hive.server.http import listener

    async def servers(node: Node, *, task_status: trio.TaskStatus[None]) -> None:
        nonlocal url
        start_tasks(node)
        node.on_reload.append(partial(log_files.reopen, node.log))
        async with trio.open_nursery() as nursery:
            if settings.http:
                url = await nursery.start(listener.serve, node)
            await nursery.start(dashboard.serve, node)
            await nursery.start(serve, node)
            task_status.started()
            try:
                await trio.sleep_forever()
            finally:
                if not node.has_new_identity:  # otherwise it restarts in this process
                    announce(node, "stopping", "STOPPING=1")

    def announce(node: Node, event: str, *states: str) -> None:
        node.log.write("info", event, pid=os.getpid())
        if ready_fd is None:  # a detached node must not report for the service that started it
            systemd.notify(os.environ.get("NOTIFY_SOCKET", ""), node.log, *states)

    def ready(node: Node) -> None:
        nonlocal is_told
        with suppress(OSError):  # the files are informational, so a full disk is not fatal
            builds.record(session.home, build)
            pid_file.write_text(f"{os.getpid()}\n", encoding="ascii")
        found = _described(node, session.home) | ({"http": url} if url else {})
        if warnings := _start_warnings(node):
            found["warnings"] = warnings
        is_told = True
        announce(node, "ready", "READY=1", f"STATUS={_shown(found)[1].splitlines()[0]}")
        if ready_fd is None:
            session.emit(*_shown(found))
        else:
            if devices := {
                key.reference.uri: key.location for key in node.signers.in_devices.values()
            }:
                found["locked"] = [uri for uri, place in devices.items() if lacks_secret(place)]
            _tell(ready_fd, found)

    gc.collect()  # the first collection is long, and must not pause a running node
    try:
        with announce_node(session.home):
            trio.run(partial(node_up, home, settings, passphrase, control=servers, ready=ready))
    except (BaseExceptionGroup, HiveError) as raised:
        error = innermost(raised)
        if isinstance(error, StoreInUse) and home.socket.exists():
            error = StoreInUse(str(error), hint=_RUNNING_HINT)
        if ready_fd is not None and not is_told and isinstance(error, HiveError):
            _tell(ready_fd, _failed(error))
        raise error from None
    finally:
        _remove_own(pid_file)


def _start_warnings(node: Node) -> list[str]:
    from hive.node.monitoring.resources.key_backups import signing_warnings

    return ([_COPY_WARNING] if node.started_as_copy else []) + signing_warnings(node)


def _remove_own(pid_file: Path) -> None:
    """Removes the PID file unless another process wrote it."""
    if pid_file.exists() and pid_file.read_bytes().strip() == b"%d" % os.getpid():
        pid_file.with_name(builds.FILE).unlink(missing_ok=True)
        pid_file.unlink()


def _described(node: Node, home: Path) -> dict[str, Any]:
    from hive.addresses import format_address

    return {
        "node": node.own.name,
        "peer": node.own.peer.hex(),
        "udp": format_address(node.address) if node.address else "",
        "tls": format_address(node.tls_address) if node.tls_address else "",
        "pid": os.getpid(),
        "home": str(home),
    }


def _failed(error: HiveError) -> dict[str, Any]:
    """A start-up error for the parent process. The log may be unwritable if the disk is full."""
    return {"error": str(error), "hint": error.hint, "exit_code": exit_code_of(error)}


def _shown(found: dict[str, Any]) -> tuple[dict[str, Any], str]:
    where = f"udp {found['udp']}, tls {found['tls']}, process {found['pid']}"
    if not found["udp"]:
        where = f"currently offline (see `hive doctor`); process {found['pid']}"
    if "http" in found:
        where += f"\nHTTP API: {found['http']}/docs  MCP: {found['http']}/mcp"
    return found, f"{found['node']} is up: {where}"


def _tell(descriptor: int, found: dict[str, Any]) -> None:
    import json

    # A hook that started the node may have given up waiting for it.
    with suppress(BrokenPipeError), os.fdopen(descriptor, "w", encoding="utf-8") as file:
        json.dump(found, file)
