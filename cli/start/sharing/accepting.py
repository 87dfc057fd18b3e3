"""`hive mcp share INVITE`."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from hive.custody.passphrase import Passphrase
from hive.errors import ConfigError, StateError
from hive.federation.project_invites import ProjectInvite
from hive.moving.plan import Offer
from hive.moving.switch import Switch
from hive.node.home import Home

from ...common.flags import warn_ignored
from ..join import _enrol, _NewNode
from ..moving import MoveOptions, move_home
from ..reachability import ensure_running, listen_address
from .contact import reconnect
from .steps import REVOCATION_COST, Sharing, Status, people


def accept(
    run: Sharing,
    invite: ProjectInvite,
    namespace: str | None,
    listen: str | None,
    advertise: str,
    *,
    no_wait: bool,
) -> None:
    """Joins the inviter's federation if necessary, and binds the project. It can be repeated."""
    _require_same_repository(run, invite, namespace)
    if Switch(run.session.home).is_committed and not invite.is_for_member:
        _move(run, invite, "", "", no_wait=no_wait)  # only its last step remains
    ensure_running(run.session)
    status = run.status()
    if status["federation"] == invite.federation.hex():
        _require_membership(status)
        if status["org"] != invite.invitee:
            raise _for_another_person(status, invite)
        warn_ignored("because this home has already joined", "--listen", "--advertise")
        reconnect(run, invite, status)
        _accept_as_member(run, invite, status)
        return
    _require_free_to_join(status, invite)
    listen = listen_address(run.session, listen, Offer.of(invite.org_invite).addresses)
    receivers = people(invite.partners, invite.founder)
    # This node cannot know the namespace yet, so it plans for a new one.
    preview = run.call("project_bind", dry_run=True, joining=invite.namespace)["preview"]
    lines = run.describe(preview, invite.namespace, receivers)
    lines.append(
        f"For that, you join their federation as the organisation {invite.invitee}, and your node "
        f"listens on {listen}."
    )
    if invite.signs_freshness:
        lines.append(REVOCATION_COST)
    if status["has_other_nodes"]:
        lines.append(
            "Your other machines follow with `hive invite NAME --standby` here and "
            "`hive join INVITE --move` there."
        )
    run.session.say("\n".join(lines))
    _move(run, invite, listen, advertise, no_wait=no_wait)
    if Home(run.session.home).settings().federation == invite.federation.hex():
        run.bind(invite.namespace, invite.founder, agreed=invite.partners)


def _accept_as_member(run: Sharing, invite: ProjectInvite, status: Status) -> None:
    """Of two invites that crossed, the one that was accepted first stands."""
    founder = status["founder"] or invite.founder
    inviter = invite.partners[0]
    if status["is_shared"] and status["namespace"] != invite.namespace:
        planned = run.call("project_bind", namespace=invite.namespace, dry_run=True)
        if inviter in planned.get("came_from_there", ()):
            run.session.say(
                f"{people([inviter], founder)} has joined you in {status['namespace']} since "
                "making this invite, so the project stays there."
            )
            run.report(status)
            return
    run.bind(invite.namespace, founder)


def _require_membership(status: Status) -> None:
    if status["org"] not in status["members"]:
        raise StateError(
            f"{status['org']} is no longer a member of this team",
            hint="run `hive init --move`, which keeps your memories, then pass an invite for a "
            "new name",
        )


def _for_another_person(status: Status, invite: ProjectInvite) -> ConfigError:
    founder = status["founder"] or invite.founder
    invitee = people([invite.invitee], founder)
    if status["org"] in invite.partners[:1]:
        hint = f"you made it: send it to {invitee}, who runs this command in a clone"
    else:
        hint = f"ask its sender to run `hive mcp share {people([status['org']], founder)}`"
    return ConfigError(f"this invite is for {invitee}", hint=hint)


def _require_same_repository(run: Sharing, invite: ProjectInvite, namespace: str | None) -> None:
    """In the wrong folder, the command would give away another project."""
    here = run.repository
    if namespace not in (None, invite.namespace):
        hint = "leave out --namespace"
        raise ConfigError(f"the invite is for {invite.namespace}", hint=hint)
    if not (namespace or (here.has_origin(invite.origin) and here.name == invite.repository)):
        raise ConfigError(
            f"the invite is for {invite.repository}, and this repository has another origin",
            hint=f"run it in a clone of that one; in a fork, add --namespace {invite.namespace}",
        )


def _require_free_to_join(status: Status, invite: ProjectInvite) -> None:
    """A move would silently end what this home shares in its present federation."""
    if others := [each for each in status["members"] if each != status["org"]]:
        inviter = people(invite.partners[:1], invite.founder)
        raise StateError(
            f"this home is in another federation, with {people(others, status['founder'])}",
            hint=f"invite them instead, with `hive mcp share {inviter}`. If they also share with "
            "others, one of you must first leave with `hive init --move`",
        )
    if invite.is_for_member:
        raise StateError(
            f"the invite is for their member {invite.invitee}, which this home is not",
            hint="use that member's home, or ask to be invited under a new name",
        )


def _move(
    run: Sharing, invite: ProjectInvite, listen: str, advertise: str, *, no_wait: bool
) -> None:
    session, home = run.session, Home(run.session.home)
    proxy = home.settings().proxy if home.exists else ""

    def join(path: Path, agent: str, region: str, passphrase: Passphrase | None) -> bool:
        node = _NewNode(
            None, agent, region or None, "", None, listen, advertise, "", proxy, no_wait
        )
        inside = replace(session, home=path)
        return bool(_enrol(inside, invite.org_invite, node, lambda: passphrase, is_up=False))

    options = MoveOptions(
        into="",
        listen=listen,
        advertise=advertise,
        proxy=proxy,
        outbox=True,
        is_dry_run=run.is_dry_run,
        is_confirmed=run.is_confirmed,
        is_up=True,
        is_quiet=True,
    )
    move_home(session, invite.org_invite, options, join)
