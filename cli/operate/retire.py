"""`hive retire`."""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from functools import cache
from typing import TYPE_CHECKING, Any, Final

import click

from hive.errors import ConfigError, StateError
from hive.paths import read_path

from ..common.backups import BACKUP_FD, decrypted
from ..common.command import command
from ..common.flags import refuse_flags, warn_ignored
from ..common.session import Session

if TYPE_CHECKING:
    from hive.client.client import Client

APPROVAL_POLL_S: Final = 20


@command("retire", example="hive retire acme-1 --to acme-4")
@click.argument("name")
@click.option(
    "--to",
    default="",
    metavar="NODE",
    help="The successor.  [default: a newer node of that name, or else a standby]",
)
@click.option(
    "--from",
    "sources",
    multiple=True,
    metavar="SOURCE",
    help="A lost node's backup, key backup, home or Postgres URL, to read into this node. "
    "Repeatable.",
)
@BACKUP_FD
@click.option("--dry-run", is_flag=True, help="Show the plan and change nothing.")
@click.option(
    "--no-wait",
    is_flag=True,
    help="If the root's holders must approve, print the request's fingerprint and return.",
)
@click.option("-y", "--yes", is_flag=True, help="Do not ask, even if the node does not answer.")
def retire(
    session: Session,
    name: str,
    to: str,
    sources: tuple[str, ...],
    backup_passphrase_fd: int | None,
    dry_run: bool,
    no_wait: bool,
    yes: bool,
) -> None:
    """Drain a node, hand over its roles, and revoke it for good.

    Run it on the first node or a standby. To retire a running first node, run it there. NAME may be
    a label from `hive peers`, such as `web#1f0c9a2e`.

    It shows its plan, and refuses while a last copy, a quorum, a durability class or a key depends
    on the node. For a node that does not answer, it lists what may be lost, and asks. Repeat it
    after an interruption. --from takes nothing before you agree, and also works after the
    retirement. For a stolen node, use `hive revoke`.
    """
    if dry_run:
        refuse_flags("with --dry-run", "--from")
    if not sources:
        warn_ignored("without --from", "--backup-passphrase-fd")
    with session.online_client() as client, ExitStack() as stack:
        given = _open_sources(session, stack, sources, backup_passphrase_fd)
        plan = client.call("retire", name=name, to=to, plan_only=True, **given)
        _show(session, plan)
        is_retired = plan["state"] == "already_retired"
        if is_retired and not sources:
            session.emit(plan, f"{plan['node']} is already retired.")
            return
        if plan["obstacles"] and not plan.get("needs_keys"):
            raise StateError("; ".join(plan["obstacles"]), hint=f"{name} was not retired")
        if dry_run:
            session.emit(plan)
            return
        if not yes and (plan["losses"] or session.can_ask):
            session.confirm(_question(plan))
        done = _carry_out(session, client, plan, to, given, waits=not no_wait)
    if is_retired:
        session.emit(done, f"{plan['node']} is already retired.")
        return
    if done["state"] == "waiting":
        session.emit(done, done["fingerprint"])
        session.say(f"{name} is not retired yet. Repeat this command after the approval.")
        return
    session.emit(done, f"Retired {done['node']}.")
    if done["moves_keys"]:
        session.say(
            f"Next: run `hive keys backup` on {done['successor']}, and move your backups there."
        )
    if done["is_running"]:
        session.say("Next: stop it with `hive down`, and delete its home, which has keys and data.")


def _open_sources(
    session: Session, stack: ExitStack, sources: Sequence[str], descriptor: int | None
) -> dict[str, Any]:
    """The operation's arguments. A decrypted backup lasts as long as the stack."""
    from hive.store.backups.encrypted_backup import is_encrypted

    secret = cache(lambda: session.secret(descriptor, "Backup passphrase"))
    urls = [source for source in sources if "://" in source]
    paths = [read_path(source).absolute() for source in sources if source not in urls]
    if sum(path.is_dir() and is_encrypted(path) for path in paths) > 1:
        raise ConfigError("only one backup can be decrypted at a time", hint="give the newest")
    arguments: dict[str, Any] = {"sources": urls}
    for path in paths:
        opened = path
        if not path.exists():
            hint = "--from takes a backup, a key backup, a home or a postgresql:// URL"
            raise ConfigError(f"{path} does not exist", hint=hint)
        if path.is_file():
            arguments["passphrase"] = base64.b64encode(secret()).decode()
        elif (path / "store").is_dir():
            opened = path / "store"
        elif is_encrypted(path):
            opened = stack.enter_context(decrypted(session, path, secret())).absolute()
        arguments["sources"].append(str(opened))
    return arguments


def _show(session: Session, plan: Mapping[str, Any]) -> None:
    if plan["actions"]:
        state = "is running" if plan["is_running"] else "does not answer"
        state = "is retired" if plan["state"] == "already_retired" else state
        session.say(f"{plan['node']} {state}. The plan:")
    for number, step in enumerate(plan["actions"], 1):
        session.say(f"{number}. {step}.")
    if left := plan.get("left_behind"):
        session.say(f"Not moved: {'; '.join(left)}.")
    if plan["losses"]:
        session.say("What may be lost:")
    for loss in plan["losses"]:
        session.say(f"- {loss}")
    session.warn(plan)


def _question(plan: Mapping[str, Any]) -> str:
    if plan.get("needs_keys"):
        return f"The voters must be recovered first. Take the keys of {plan['node']} now?"
    if plan["state"] == "already_retired":
        return f"Take what {plan['node']} left?"
    return f"Retire {plan['node']}?"


def _carry_out(
    session: Session,
    client: Client,
    plan: Mapping[str, Any],
    to: str,
    sources: Mapping[str, Any],
    *,
    waits: bool,
) -> dict[str, Any]:
    """Names both nodes as the plan did, so that no other takes their place meanwhile."""
    terms = {"name": plan["node"], "to": to, "accept_losses": not plan["is_running"]}
    terms["planned_successor"] = plan["successor"]
    first = done = client.call("retire", **terms, **sources)
    for line in first["collected"]:
        session.say(f"Collected {line}.")
    fingerprint = ""
    while done["state"] == "waiting":
        if done["fingerprint"] != fingerprint:
            fingerprint = done["fingerprint"]
            session.say(
                f"The root's holders must approve. Next, at {', '.join(done['waiting_for'])}:\n"
                f"  hive org approve voters --fingerprint {fingerprint}"
            )
        if not waits:
            break
        done = client.call("retire", **terms, fingerprint=fingerprint, wait_s=APPROVAL_POLL_S)
    if sources["sources"] and done is not first:  # only the first call has read them
        done |= {"collected": first["collected"], "losses": first["losses"]}
        done["warnings"] = [*first.get("warnings", ()), *done.get("warnings", ())]
    return done
