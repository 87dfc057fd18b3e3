"""`hive revoke`."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

import click

from ..common.command import command
from ..common.inputs import WholeSeconds
from ..common.output import joined, quoted
from ..common.session import Session

WAIT = click.option(
    "--wait",
    type=WholeSeconds(1, 300),
    metavar="SECONDS",
    help="How long to wait for the holders' log heads.  [default: 5]",
)


@command("revoke", example="hive revoke scribe --reason retired")
@click.argument("name")
@click.option(
    "--reason",
    type=click.Choice(("compromised", "retired", "forked")),
    default="compromised",
    show_default=True,
    help="The reason for the revocation.",
)
@click.option(
    "-y",
    "--yes",
    is_flag=True,
    help="Do not ask for confirmation, even if this home depends on NAME.",
)
@click.option(
    "--keep",
    multiple=True,
    metavar="LABEL",
    help="A clone of the node that stays valid, such as its restored replacement. Repeatable.",
)
@WAIT
def revoke(
    session: Session,
    name: str,
    reason: str,
    yes: bool,
    keep: tuple[str, ...],
    wait: int | None = None,
) -> None:
    """Revoke an agent or node of this organisation.

    NAME is a name or a hexadecimal inception id. The node first asks the holders for their log
    heads, and names those that do not answer. Entries that it or an answering holder has remain
    valid; later ones are hidden and kept (`hive cut-off`). A stopped node joins its peers for this.
    If NAME fits several members, a terminal asks which is meant, and a script gets an error.

    `--reason retired` is permanent. After any other reason, `hive keys rotate` can
    start a new generation on a node that holds both its keys and the issuer key. If this home
    depends on NAME, the command lists what will stop working and asks for confirmation.

    For a node that was not stolen, prefer `hive retire`. `--reason retired` runs the same plan, so
    a running node's agents and tokens move to a successor, and the same obstacles stop it.

    Revoking a node also revokes every identity that enrolled from a copy of its disk, except the
    node that runs this command. NAME may be a label from `hive peers`, such as `web#1f0c9a2e`.
    Revoking a node as compromised cancels the reusable invite with which it joined.
    """
    kept: dict[str, Any] = {"keep": list(keep)}
    kept |= {"wait_s": wait} if wait else {}
    with session.online_client() as client:
        if not yes:
            found = client.call("revoke", name=name, reason=reason, dry_run=True, **kept)
            _confirm_impact(session, found, is_for_ever=reason == "retired")
        done = client.call("revoke", name=name, reason=reason, **kept)
    clones = f", and its clones {joined(done['copies'])}" if done.get("copies") else ""
    who = f"the {done['kind']} {quoted(done['name'])} ({done['subject'][:12]})"
    session.emit(done, f"Revoked {who} as {reason}{clones}.")


def _confirm_impact(session: Session, found: Mapping[str, Any], *, is_for_ever: bool) -> None:
    """Asks for confirmation if the revocation would stop something in this home from working."""
    question = f"Revoke the {found['kind']} {found['name']}?"
    if clones := found.get("copies"):
        session.say(
            f"These clones of it are revoked too, unless --keep names them: {', '.join(clones)}"
        )
    session.warn(found)
    if not found["stops_here"]:
        if found.get("warnings") and sys.stdin.isatty() and sys.stderr.isatty():
            session.confirm(question)
        return
    until = "permanently" if is_for_ever else "until `hive keys rotate`"
    session.say(f"The following will stop working {until}:")
    for each in found["stops_here"]:
        session.say(f"- {each}")
    session.confirm(question)
