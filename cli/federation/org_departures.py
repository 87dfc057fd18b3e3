"""The commands of `hive org` that end a membership."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from ..access.revoke import WAIT
from ..common.command import command
from ..common.flags import warn_ignored
from ..common.inputs import DELTA_ID, NAMESPACE
from ..common.output import entries
from ..common.session import Session
from .org_requests import FOUNDER_PASSPHRASE, report
from .policy import describe_action

_YES = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")


@command("leave", example="hive org leave --yes")
@click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    help="Sign with this founder's keyring.  [default: the node's keys]",
)
@FOUNDER_PASSPHRASE
@click.option(
    "--abandon-forgets", is_flag=True, help="Leave although no member has confirmed a forget."
)
@WAIT
@_YES
def leave(
    session: Session,
    directory: Path | None,
    founder_passphrase_fd: int | None,
    wait: int | None,
    yes: bool,
    abandon_forgets: bool = False,
) -> None:
    """Take this node's organisation out of the federation, for good.

    Its nodes and agents are revoked, and its nodes erase what other organisations wrote. They keep
    the organisation's own memories for `hive export`. What it shared stays with the other holders,
    so first forget what should not stay. The command refuses until a member has those forgets.
    """
    from hive.federation.ceremony import combine_ceremony, sign_ceremony

    from ..common.keyrings import opened
    from .ceremonies import present_ms

    if directory is None:
        warn_ignored("without --dir", "--founder-passphrase-fd")
    keyring = opened(session, directory, founder_passphrase_fd) if directory else None
    options: dict[str, Any] = {"wait_s": wait} if wait else {}
    if abandon_forgets:
        options["abandon_forgets"] = True
    if not yes:
        checked = session.call("org_leave", dry_run=True, **options)
        session.confirm(f"Take {checked['name']} out of the federation? This cannot be undone.")
    if keyring is not None:
        drafted = session.call("org_leave", dry_run=True, **options)
        if proposal := drafted.get("proposal", "").encode():
            signed = combine_ceremony(proposal, [sign_ceremony(proposal, keyring)], present_ms())
            options["revocation"] = signed.decode()
    done = session.call("org_leave", **options)
    session.emit(done, f"{done['name']} is no longer a member, and this node holds only its data.")


@command("expel", example="hive org expel corp --yes")
@click.argument("name", type=NAMESPACE)
@click.option(
    "--reason",
    type=click.Choice(("retired", "compromised")),
    default="retired",
    show_default=True,
    help="`compromised` if its keys may be in other hands.",
)
@WAIT
@_YES
def expel(session: Session, name: str, reason: str, wait: int | None, yes: bool) -> None:
    """Ask the root's holders to expel an organisation, for good.

    Run it on a root holder's node; with a root key there, this is also that holder's approval. The
    others use `hive org approve`. What the organisation has written so far stays valid. Its later
    writes are cut off once the request is approved, so decide promptly.
    """
    options = {"wait_s": wait} if wait else {}
    if not yes:
        plan = session.call("org_expel", name=name, reason=reason, dry_run=True, **options)
        session.say("\n".join(plan["effects"]))
        session.confirm(f"Expel {name} from the federation? This cannot be undone.")
    done = session.call("org_expel", name=name, reason=reason, **options)
    report(session, done)


@command("forget", example="hive org forget corp --namespace commons --dry-run")
@click.argument("name", type=NAMESPACE)
@click.argument("ids", type=DELTA_ID, nargs=-1)
@click.option("-n", "--namespace", type=NAMESPACE, help="All that it wrote here and below.")
@click.option("--reason", default="", help="Why. It is kept permanently.")
@click.option("-a", "--agent", help="Ask as this agent.  [default: the node's default agent]")
@click.option("--dry-run", is_flag=True, help="Count the memories without forgetting any.")
@_YES
def forget(
    session: Session,
    name: str,
    ids: tuple[str, ...],
    namespace: str | None,
    reason: str,
    agent: str | None,
    dry_run: bool,
    yes: bool,
) -> None:
    """Forget memories of an organisation that left or was expelled.

    The namespace's remaining owners decide, by the threshold that a change of its policy needs.
    On the issuer's node, this is also your organisation's approval. The others use `hive policy
    approve`.
    """
    wanted = {"name": name, "ids": list(ids), "prefix": namespace or "", "author": agent or ""}
    if not (yes or dry_run):
        plan = session.call("org_forget", dry_run=True, **wanted)
        session.warn(plan)
        count = len(plan["targets"])
        session.confirm(f"Ask to erase {entries(count)} of {name} on every node?")
    done = session.call("org_forget", reason=reason, dry_run=dry_run, **wanted)
    session.warn(done)
    counted = f"Found {entries(len(done['targets']))} of {name}."
    session.emit(done, "\n\n".join([counted, *map(describe_action, done["actions"])]))
    if done["more"]:
        session.say("There are more. Run this again when these are forgotten.")


COMMANDS = (leave, expel, forget)
