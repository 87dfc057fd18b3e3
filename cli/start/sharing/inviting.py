"""`hive mcp share NAME`."""

from __future__ import annotations

import getpass
from typing import Any

from hive.errors import ConfigError
from hive.memory.projects import UNNAMED_ORG
from hive.node.home import Home
from hive.node.projects.repositories import segment_of

from ...common.flags import warn_ignored
from ...common.new_node import is_loopback
from ..reachability import listen_address, network_changes, require_route_to, restart_with
from .steps import REVOCATION_COST, Sharing, Status, people, server_lines, servers_to_preview


def invite(
    run: Sharing, name: str, own_name: str, listen: str | None, advertise: str, at: str = ""
) -> None:
    """Prints the invite. `at` is the address of a new server."""
    session = run.session
    status = run.status()
    planned = run.call("project_invite", name=name, at=at, dry_run=True)
    name = planned["name"]
    founder = _founder(status, own_name, name)
    lines = run.describe(planned["preview"], planned["namespace"], people([name], founder))
    if others := [other for other in (*planned["partners"], *planned["invited"]) if other != name]:
        lines.append(f"It is also shared with {people(others, founder)}.")
    server = planned["server"]
    servers = servers_to_preview(status, others)
    if server:
        servers = sorted({*servers, name})
    lines += server_lines(servers, [name, *others])
    if planned["signs_freshness"]:
        lines.append(REVOCATION_COST)
    if founder != status["founder"]:
        lines.append(f"The others will see you as {founder}; --as chooses another name.")
    changes: dict[str, Any] = {}
    if listen or advertise or at or len(status["members"]) == 1:
        listen = listen_address(session, listen, [server] if server else ())
        if at:
            require_route_to(Home(session.home).settings(), listen, server)
        if changes := network_changes(session, listen, advertise):
            lines.append(f"Your node will restart, and listen on {listen}.")
    if not run.agrees(lines, "Share it?"):
        return
    if changes:
        restart_with(session, changes)
    made = run.call("project_invite", name=name, at=at, founder=founder)
    session.emit(made, made["invite"] or f"{name} is a member already, and needs no invite.")
    session.say((_next_steps_for_server if server else _next_steps)(made, status["org"], founder))


def _founder(status: Status, own_name: str, invitee: str) -> str:
    if status["org"] != UNNAMED_ORG:
        warn_ignored(f"because the others know you as {status['org']}", "--as")
        return str(status["founder"])
    try:
        name = own_name or status["founder"] or segment_of(getpass.getuser())
    except KeyError, OSError:
        raise ConfigError("your account has no name", hint="give yours with --as") from None
    if name == invitee:
        raise ConfigError(f"you would both be called {name}", hint="give your own name with --as")
    return name


def _approvers(made: Status, org: str, founder: str) -> str:
    return "you" if made["approvers"] == [org] else people(made["approvers"], founder)


def _approval(made: Status) -> str:
    return f"hive org approve {made['name']} --fingerprint {made['fingerprint']}"


def _next_steps_for_server(made: Status, org: str, founder: str) -> str:
    name = made["name"]
    approvers = _approvers(made, org, founder)
    if "fingerprint" in made:
        return f"Next: {approvers} must run `{_approval(made)}`. {name} then fetches the project."
    if made["is_member"]:
        return (
            f"{name} fetches the project by itself. If its home is lost, run "
            f"`hive org expel {name}` and add a server under another name."
        )
    lines = [
        "Next: run `hive join INVITE --up` on the server, while this machine is on. Every laptop "
        f"must reach it at {made['server']}, by TCP and UDP.",
        f"That prints a fingerprint for {approvers} to approve.",
    ]
    if made["partners"]:
        lines.append("Then invite again any colleague who is out of contact with you.")
    return "\n".join(lines)


def _next_steps(made: Status, org: str, founder: str) -> str:
    name = people([made["name"]], founder)
    lines = []
    approvers = _approvers(made, org, founder)
    relays = made.get("relays", [])
    own = [address for address in made["addresses"] if address not in relays]
    ways = [f"this machine at {' or '.join(own)}"] if own else []
    if relays:
        ways.append(f"another member at {' or '.join(relays)}")
    if ways:
        lines.append(f"{name} must reach {', or '.join(ways)}.")
    if "fingerprint" in made:
        lines.append(f"First, {approvers} must run `{_approval(made)}`.")
    lines.append(f"Next: {name} runs `hive mcp share INVITE` in a clone, while this machine is on.")
    if not made["is_member"]:
        lines.append(f"That prints a fingerprint for {approvers} to approve.")
    if made["addresses"] and all(map(is_loopback, made["addresses"])):
        lines.append("Note: this invite works only on this machine; see --listen and --advertise.")
    return "\n".join(lines)
