"""Restores the contact with a partner from an invite."""

from __future__ import annotations

from hive.errors import TransportError
from hive.federation.project_invites import ProjectInvite

from .steps import Sharing, Status, people


def reconnect(run: Sharing, invite: ProjectInvite, status: Status) -> None:
    """A failure is only a warning if the invite has another purpose, which needs no contact."""
    if run.is_dry_run or not invite.addresses:
        return
    org = invite.partners[0]
    found = run.session.call(
        "project_reconnect", org=org, addresses=list(invite.addresses), namespace=invite.namespace
    )
    if found["reached"]:
        return
    founder = status["founder"] or invite.founder
    inviter = people([org], founder)
    problem = f"{inviter}'s node did not answer at {', '.join(invite.addresses)}"
    hint = (
        "both machines must be on, on one network or VPN, with that port open for TCP and UDP. For "
        f"another address, {inviter} invites you again with --advertise HOST. If only your machine "
        f"or your server is reachable, send an invite yourself: `hive mcp share {inviter}`"
    )
    if found.get("relay_lacks_project"):
        server = next(iter(run.status()["servers"]), "MEMBER")
        problem = f"{inviter}'s node answers only through a member that does not have this project"
        hint = (
            f"no memories travel until one of you runs `hive mcp share {server}`, which lets that "
            "member read them, or until both machines are on one network or VPN"
        )
    if invite.is_for_member and status["namespace"] == invite.namespace:
        raise TransportError(problem, hint=hint)
    run.session.say(f"warning: {problem}: {hint}")
