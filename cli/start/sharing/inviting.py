"""`hive mcp share NAME`."""

from __future__ import annotations

import getpass
from typing import Any

from hive.errors import ConfigError
from hive.memory.projects import UNNAMED_ORG
from hive.node.hosts.repositories import segment_of

from ...common.flags import warn_ignored
from ...common.new_node import is_loopback
from .reachability import listen_address, network_changes, restart_with
from .steps import STAYS_PRIVATE, Sharing, Status, people


def invite(run: Sharing, name: str, own_name: str, listen: str | None, advertise: str) -> None:
    """Prints the invite. A private namespace with chat messages is not shared as it is."""
    session, status = run.session, run.call("project_status")
    name = run.call("project_invite", name=name, dry_run=True)["name"]
    founder, target = _founder(status, own_name, name), status["namespace"]
    with session.client() as client:
        kinds = [each["kind"] for each in client.memories(prefix=target)]
    if "message" in kinds and not status["is_shared"]:
        target, kinds = run.call("project_bind", dry_run=True)["namespace"], []
    lines = [f"{people([name], founder)} will receive, in {target}:"]
    if target == status["namespace"]:
        lines.append(f"  the memories there ({len(kinds):,}), with earlier versions and links")
    lines += run.describe_copies(status, target)
    lines += [f"  every memory that your hosts store in {run.repository.name} from now on"]
    if count := kinds.count("message"):
        lines.append(f"  the chat messages that were imported there ({count:,})")
    if others := [each for each in (*status["partners"], *status["invited"]) if each != name]:
        lines.append(f"It is also shared with {people(others, founder)}.")
    lines.append(STAYS_PRIVATE)
    if founder != status["founder"]:
        lines.append(f"The others will see you as {founder}; --as chooses another name.")
    changes: dict[str, Any] = {}
    if listen or advertise or len(status["members"]) == 1:
        listen = listen_address(session, listen)
        if changes := network_changes(session, listen, advertise):
            lines.append(f"Your node will restart, and listen on {listen}.")
    if not run.agrees(lines, "Share it?"):
        return
    if changes:
        restart_with(session, changes)
    run.copy(run.call("project_bind", namespace=target, founder=founder))
    made = run.call("project_invite", name=name)
    session.emit(made | {"namespace": target}, made["invite"])
    session.say(_next_steps(made, status["org"], founder))


def _founder(status: Status, own_name: str, invitee: str) -> str:
    if status["org"] != UNNAMED_ORG:
        warn_ignored(f"because the others know you as {status['org']}", "--as")
        return str(status["founder"])
    try:
        name = own_name or status["founder"] or segment_of(getpass.getuser())
    except (KeyError, OSError):
        raise ConfigError("your account has no name", hint="give yours with --as") from None
    if name == invitee:
        raise ConfigError(f"you would both be called {name}", hint="give your own name with --as")
    return name


def _next_steps(made: Status, org: str, founder: str) -> str:
    name, lines = people([made["name"]], founder), []
    approvers = "you" if made["approvers"] == [org] else people(made["approvers"], founder)
    if "fingerprint" in made:
        command = f"hive org approve {made['name']} --fingerprint {made['fingerprint']}"
        lines.append(f"First, {approvers} must run `{command}`.")
    lines.append(f"Next: {name} runs `hive mcp share INVITE` in a clone, while this machine is on.")
    if not made["is_member"]:
        lines.append(f"That prints a fingerprint for {approvers} to approve.")
    if made["addresses"] and all(map(is_loopback, made["addresses"])):
        lines.append("Note: this invite works only on this machine; see --listen and --advertise.")
    return "\n".join(lines)
