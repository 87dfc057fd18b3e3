"""`hive token` and `hive capabilities`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from hive.api.values import comma_separated

from ..common.command import command, group
from ..common.inputs import Duration
from ..common.output import facts, joined, refusal_cause, table, unbroken, whose
from ..common.session import Session
from ..common.times import moment


@group("token", example="hive token list")
def token() -> None:
    """Create, list and revoke the bearer tokens with which agents call this node."""


@command("create", example="hive token create --agent scribe --expires-in 30d")
@click.option("-a", "--agent", help="The agent that it names.  [default: the home's agent]")
@click.option(
    "--expires-in",
    "expires_in_s",
    metavar="DURATION",
    type=Duration(),
    help="Its lifetime, such as 12h or 30d.  [default: until revoked]",
)
@click.option("--label", default="", help="A note on what the token is for.")
def create(session: Session, **options: Any) -> None:
    """Create a token and print it.

    The token grants the capabilities of its agent and no operator operations. The node stores only
    its hash, so it cannot be shown again.
    """
    made = session.call("token_create", **options)
    session.emit(made, made["token"])
    if not session.is_json:
        session.say(f"Created token {made['id']} for {made['agent']}. It will not be shown again.")
    session.say_expiry(made)


@command("list", example="hive token list")
@click.option("-a", "--agent", help="Only the tokens of this agent.")
@click.option("--offset", type=click.IntRange(min=0), help="Results to skip.")
def list_(session: Session, agent: str | None = None, offset: int | None = None) -> None:
    """List tokens without their secrets: the valid ones, then those that expired this week."""
    given = {"agent": agent, "offset": offset}
    found = session.call("token_list", **{name: each for name, each in given.items() if each})
    rows = [
        (
            each["id"],
            each["agent"],
            moment(each["created_at_ms"]),
            "expired" if each["expired"] else moment(each["expires_at_ms"] or 0),
            each["label"],
        )
        for each in found["tokens"]
    ]
    session.emit(found, table([("id", "agent", "created", "expires", "label"), *rows]))
    if found.get("has_more"):
        session.say(f"There are more. Continue with --offset {(offset or 0) + len(rows)}.")


@command("revoke", example="hive token revoke 5d41402abc4b")
@click.argument("id")
def revoke(session: Session, id: str) -> None:
    """Revoke a token immediately.

    ID is the id that `hive token list` shows, or the token itself. It also ends on the full
    standbys, and a warning names those that were not reached.
    """
    done = session.call("token_revoke", id=id)
    session.emit(done, f"Revoked token {done['id']} of {done['agent']}.")


@command("task", example="hive token task nightly-42 --prefix acme/reports --expires-in 10m")
@click.argument("task")
@click.option("-a", "--agent", help="The agent that it acts as.  [default: the home's agent]")
@click.option("--prefix", default="", help="Its namespace.  [default: the default namespace]")
@click.option("--actions", default="remember,recall", show_default=True, help="What it may do.")
@click.option(
    "--expires-in",
    "expires_in_s",
    metavar="DURATION",
    default="15m",
    show_default=True,
    type=Duration(),
    help="Its lifetime, up to 24h.",
)
def task_(session: Session, actions: str, **options: Any) -> None:
    """Create a short-lived token with fewer rights than its agent, and print it.

    TASK is a name or run id, which is recorded on everything written with the token.
    """
    made = session.call("task_token", actions=comma_separated(actions), **options)
    session.emit(made, made["token"])
    session.say_expiry(made)


for _subcommand in (create, list_, revoke, task_):
    token.add_command(_subcommand)


@command("capabilities", example="hive capabilities --agent scribe")
@click.option("-a", "--agent", help="Report for this agent.  [default: the operator]")
def capabilities(session: Session, agent: str | None) -> None:
    """Show what a caller can do on this node now: grants, operations and limits."""
    found = session.call("capabilities", agent=agent)
    session.emit(found, _capabilities(found))


def _capabilities(found: Mapping[str, Any]) -> str:
    if found["agent"] is None:
        verdict = "This node has no valid default agent, so only the operator's commands work."
    elif found["can_write"]:
        verdict = f"{whose(found['agent'], found['org'])} can write now."
    else:
        cause = unbroken(refusal_cause(found["write_blocked_by"]))
        verdict = f"{whose(found['agent'], found['org'])} cannot write now: {cause}."
    rights = [(each["prefix"] or "*", joined(each["actions"])) for each in found["grants"]]
    default = unbroken(f"The default namespace is {found['default_namespace']}.")
    count = f"{len(found['operations'])} operations are allowed; --json lists them."
    listed = facts([("NAMESPACE", "RIGHTS"), *rights]) if rights else ""
    return "\n\n".join(filter(None, (verdict, listed, f"{default} {count}")))
