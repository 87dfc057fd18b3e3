"""`hive dashboard`."""

from __future__ import annotations

import os
import sys

import click

from hive.node.layout import CONFIG_FILE, absent
from hive.system import exists

from ..common.command import command
from ..common.flags import warn_ignored
from ..common.inputs import WholeHours
from ..common.session import Session
from ..start.up import LOG_FILE


@command("dashboard", example="hive dashboard")
@click.option("--no-browser", is_flag=True, help="Only print the link.")
@click.option(
    "--port",
    type=click.IntRange(0, 65_535),
    default=0,
    help="The port.  [default: the last one, or a free one]",
)
@click.option(
    "--hours",
    type=WholeHours(1, 168),
    default=12,
    show_default=True,
    help="How long the link works.",
)
@click.option("--close", is_flag=True, help="Stop serving the dashboard and revoke every link.")
def dashboard(session: Session, no_browser: bool, port: int, hours: int, close: bool) -> None:
    """Open the read-only dashboard in a browser.

    The node serves it on 127.0.0.1, and is started in the background if it is not running. The
    link contains a token that reads everything on this node.
    """
    is_running = session.is_node_running()
    if close:
        warn_ignored("with --close", "--no-browser", "--port", "--hours")
        if not (is_running or exists(session.home / CONFIG_FILE)):
            raise absent(session.home / CONFIG_FILE)
        closed = is_running and session.call_node("dashboard_close")["closed"]
        said = "Closed the dashboard." if closed else "The dashboard was not open."
        session.emit({"closed": closed}, said)
        return
    if not is_running:
        from ..common.detached import start

        start(session, session.home / LOG_FILE, ())
        session.say("Started the node in the background; `hive down` stops it.")
    link = session.call_node("dashboard_open", port=port, expires_in_s=hours * 3_600)
    launch_url = link.pop("launch_url")
    session.emit(link | {"started_node": not is_running}, link["url"])
    if not session.is_json:
        session.say(f"Keep this link private: for {hours} h it reads everything on this node.")
        if not (no_browser or _open_browser(launch_url)):
            session.say("No browser was found. Open the link yourself, over `ssh -L` if remote.")


def _open_browser(url: str) -> bool:
    import webbrowser

    # Without a display, `webbrowser` would start a text browser, which cannot run the page.
    has_display = any(map(os.environ.get, ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER")))
    return (has_display or sys.platform == "darwin") and webbrowser.open(url)
