"""`hive invite`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from ..command import command
from ..files import write_once
from ..inputs import ALLOW, CELL, NAMESPACE, NEW_FILE
from ..session import Session


@command("invite", example="hive invite berlin --allow acme=remember,recall -o berlin.invite")
@click.argument("name", type=NAMESPACE)
@click.option(
    "--kind",
    type=click.Choice(("node", "agent")),
    default="node",
    show_default=True,
    help="Whether to invite a node or an agent.",
)
@click.option("--region", default="", help="The invitee's region.  [default: this node's region]")
@click.option("--zone", default="", help="Require this zone.  [default: chosen at `hive join`]")
@click.option("--cell", type=CELL, help="Require this cell, such as rhine/a.")
@click.option(
    "--allow",
    "allowed",
    type=ALLOW,
    multiple=True,
    metavar="PREFIX=ACTIONS",
    help="Grant one of the issuer's capabilities to the agent, or to the node for its agents.",
)
@click.option(
    "--assertion", "assertions", multiple=True, help="An assertion to add to each --allow."
)
@click.option(
    "--hours",
    type=click.IntRange(1, 24),
    default=24,
    show_default=True,
    help="Hours until the invite expires.",
)
@click.option(
    "-o", "--output", type=NEW_FILE, help="Write the invite to this file.  [default: stdout]"
)
def invite(
    session: Session,
    name: str,
    kind: str,
    region: str,
    zone: str,
    cell: str | None,
    allowed: tuple[dict[str, Any], ...],
    assertions: tuple[str, ...],
    hours: int,
    output: Path | None,
) -> None:
    """Create a single-use invite for a node or agent.

    Treat the invite like a password: anyone who has it can use it until it expires. Inviting the
    same name again cancels the earlier invite. This node must be running. Unless the invite or
    `hive join` sets a cell, a new node joins this node's cell, or another in the same cluster if
    that cell is full.
    """
    if kind == "agent" and (zone or cell):
        raise click.UsageError("--zone and --cell apply only to nodes, not agents")
    if kind == "agent" and not allowed:
        raise click.UsageError("specify the agent's permissions: --allow PREFIX=remember,recall")
    if assertions and not allowed:
        raise click.UsageError("--assertion requires --allow")
    if output is not None and output.exists():
        raise click.BadParameter(
            f"{output} already exists and will not be overwritten", param_hint="-o"
        )
    made = session.call_node(
        "invite",
        name=name,
        kind=kind,
        region=region,
        zone=zone,
        cell=cell or "",
        capabilities=[{**each, "assertions": list(assertions)} for each in allowed],
        hours=hours,
    )
    if output is not None:
        write_once(output, made["invite"].encode("ascii"), mode=0o600)
        session.say(f"Wrote {output}.")
        made = {**made, "file": str(output)}
    session.emit(made, made["invite"].rstrip() if output is None else "")
