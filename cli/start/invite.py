"""`hive invite`."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from ..common.command import command
from ..common.files import write_once
from ..common.flags import refuse_flags, typed_flags, warn_ignored
from ..common.grants import allow_option, assertion_option, hours_option
from ..common.inputs import CELL, NAMESPACE, NEW_FILE
from ..common.new_node import is_loopback
from ..common.output import counted, table
from ..common.session import Session
from ..common.times import moment

_FOR_NODES = ("--zone", "--cell", "--writer", "--standby", "--uses")
_FOR_ORGS = ("--namespace", "--share", "--share-nothing", "--nodes")
_FOR_NEW_INVITES = (*_FOR_NODES, *_FOR_ORGS, "--region", "--allow", "--assertion", "--hours", "-o")
_WITHOUT_EFFECT = {
    "node": _FOR_ORGS,
    "agent": (*_FOR_NODES, *_FOR_ORGS),
    "org": (*_FOR_NODES, "--allow"),
}


@command("invite", example="hive invite berlin --writer")
@click.argument("name", type=NAMESPACE, required=False)
@click.option(
    "--kind",
    type=click.Choice(("node", "agent", "org")),
    default="node",
    show_default=True,
    help="Whether to invite a node, an agent or another organisation.",
)
@click.option(
    "--writer",
    is_flag=True,
    help="Let the node issue agents within --allow (default: everything), and join with one.",
)
@click.option(
    "--standby",
    is_flag=True,
    help="Let the node stand in for this one: it gets the issuer key, the agents and their tokens.",
)
@click.option(
    "--uses",
    type=click.IntRange(1, 1_000),
    default=1,
    show_default=True,
    help="How many nodes may join with this invite.",
)
@click.option(
    "-n",
    "--namespace",
    "namespaces",
    type=NAMESPACE,
    multiple=True,
    help="A private namespace for the organisation (repeatable).  [default: its name]",
)
@click.option(
    "--share",
    "shared",
    type=NAMESPACE,
    multiple=True,
    help="A namespace of yours to co-own with the organisation (repeatable).  [default: commons]",
)
@click.option("--share-nothing", is_flag=True, help="Do not share commons with the organisation.")
@click.option(
    "--nodes",
    type=click.IntRange(1, 1_000_000),
    default=64,
    show_default=True,
    help="The organisation's node quota.",
)
@click.option(
    "--region",
    default="",
    help="The invitee's region.  [default: that of an earlier node with this name, or else this "
    "node's; any for an organisation]",
)
@click.option("--zone", default="", help="Require this zone.  [default: chosen at `hive join`]")
@click.option("--cell", type=CELL, help="Require this cell, such as rhine/a.")
@allow_option(
    help="Grant one of the issuer's capabilities to the agent, or to the node for its agents. "
    "A writer stores only these namespaces."
)
@assertion_option(help="An assertion to add to each --allow, or that the organisation may make.")
@hours_option(help="Hours until the invite expires.")
@click.option(
    "-o", "--output", type=NEW_FILE, help="Write the invite to this file.  [default: stdout]"
)
@click.option("--list", "is_list", is_flag=True, help="List this node's open invites instead.")
@click.option("--cancel", is_flag=True, help="Cancel the open invite for NAME instead.")
def invite(
    session: Session,
    name: str | None,
    kind: str,
    region: str,
    zone: str,
    cell: str | None,
    allowed: tuple[dict[str, Any], ...],
    assertions: tuple[str, ...],
    hours: int,
    output: Path | None,
    writer: bool = False,
    namespaces: tuple[str, ...] = (),
    shared: tuple[str, ...] = (),
    share_nothing: bool = False,
    nodes: int = 64,
    uses: int = 1,
    is_list: bool = False,
    cancel: bool = False,
    standby: bool = False,
) -> None:
    """Invite nodes, an agent or an organisation; list or cancel invites.

    Treat the invite like a password: anyone who has it can use it until it expires. Inviting the
    same name again cancels the earlier invite. This node must be running. Unless the invite or
    `hive join` sets a cell, a new node joins this node's cell, or another in the same cluster if
    that cell is full. A new node gets this node's `residency` and `retention` settings.

    An invite works once, unless --uses admits several nodes with the same rights. They are named
    NAME-1, NAME-2 and so on, or ask for a name of their own.

    Use --standby also for your own second machine, and to promote a node that has already joined.
    On a laptop, it restarts the node if that does not listen on the network yet.

    An invited organisation also needs `hive org approve` from the root's holders.
    """
    only_kind = kind if typed_flags("--kind") else None
    if is_list:
        refuse_flags("with --list", "--cancel", *_FOR_NEW_INVITES)
        _list(session, name, only_kind)
        return
    if name is None:
        raise click.UsageError("Missing argument 'NAME'.")
    if cancel:
        refuse_flags("with --cancel", *_FOR_NEW_INVITES)
        done = session.call("invite_cancel", name=name, kind=only_kind)
        session.emit(done, f"Cancelled the invite for {name}. Members that joined with it stay.")
        return
    refuse_flags(f"with --kind {kind}", *_WITHOUT_EFFECT[kind])
    if kind == "agent":
        warn_ignored("with --kind agent", "--region")
    if standby:
        reason = "with --standby, which gives one node all of the issuer's rights"
        refuse_flags(reason, "--allow", "--assertion", *(["--uses"] if uses > 1 else []))
    if share_nothing:
        refuse_flags("with --share-nothing", "--share")
    if kind == "agent" and not allowed:
        raise click.UsageError("specify the agent's permissions: --allow PREFIX=remember,recall")
    if assertions and not allowed and kind != "org":
        raise click.UsageError("--assertion requires --allow")
    if session.is_stdout_taken:  # `-o -`
        session, output = replace(session, is_stdout_taken=False), None
    if output is not None and output.exists():
        raise click.BadParameter(
            f"{output} already exists and will not be overwritten", param_hint="-o"
        )
    if output is not None and not os.access(output.parent, os.W_OK):
        raise click.BadParameter(f"{output.parent} is not a writable directory", param_hint="-o")
    if kind == "org":
        made = session.call_node(
            "org_invite",
            name=name,
            namespaces=list(namespaces),
            shared=list(shared) if shared or share_nothing else None,
            region=region,
            assertions=list(assertions),
            nodes=nodes,
            hours=hours,
        )
    else:
        if standby:
            from .standby import make_laptop_reachable

            make_laptop_reachable(session)
        made = session.call_node(
            "invite",
            name=name,
            kind=kind,
            region=region,
            zone=zone,
            cell=cell or "",
            capabilities=[{**each, "assertions": list(assertions)} for each in allowed],
            hours=hours,
            writer=writer,
            standby=standby,
            uses=uses,
        )
    if output is not None:
        write_once(output, made["invite"].encode("ascii"))
        made = {**made, "file": str(output)}
    session.emit(made, made["invite"].rstrip() if output is None else "")
    session.say(_summary(name, kind, uses, hours, output))
    if kind == "org":
        common = ", ".join(made["shared"])
        session.say(
            f"Once approved, {name} can read and write all of {common}, including earlier memories."
            if common
            else f"{name} will share no namespace with you; see --share."
        )
        session.say(
            f"Next: {name} runs `hive join INVITE --listen HOST:PORT --up` and tells you its "
            "fingerprint."
        )
    elif standby:
        session.say(f"Next: run `hive join INVITE --up` on {name}, while this node runs.")
    elif kind == "agent":
        session.say("Next: run `hive agent join INVITE` on the node where the agent will work.")
    else:
        session.say("Next: run `hive join INVITE --up` on the new machine, while this node runs.")
    if kind == "node" and not (writer or standby):
        session.say("The node will join without an agent. To let it write at once, add --writer.")
        if idle := [each["prefix"] for each in allowed if "issue_agent" not in each["actions"]]:
            session.say(  # not an error, because scripts pass it
                f"warning: --allow has no effect on {', '.join(map(repr, idle))} without --writer. "
                "It limits what a writer stores, and the agents that it issues."
            )
    if made.get("is_name_in_use") and standby:
        session.say(
            f"Note: {name} has already joined, and keeps its data if it passes this invite. If a "
            f"new node replaces it, run `hive retire {name}` after joining."
        )
    elif made.get("is_name_in_use"):
        removal = f"`hive revoke {name}` before joining"
        if kind == "node":
            removal = f"`hive retire {name}` after joining"
        session.say(
            f"Note: your organisation already has a node or agent named {name}. Choose another "
            f"name or, if this replaces it, run {removal}."
        )
    if made.get("addresses") and all(map(is_loopback, made["addresses"])):
        session.say(
            "Note: this invite works only on this machine. For others, set `listen` and "
            "`advertise` in config.toml, restart the node and invite again."
        )


def _summary(name: str, kind: str, uses: int, hours: int, output: Path | None) -> str:
    invitee = "organisation" if kind == "org" else kind
    saved = f"Wrote {output}. " if output else ""
    times = "once" if uses == 1 else f"{uses:,} times"
    return (
        f"{saved}The invite for the {invitee} {name} works {times} within "
        f"{counted(hours, 'hour')}. Treat it like a password."
    )


def _list(session: Session, name: str | None, kind: str | None) -> None:
    listed = session.call("invite_list")["invites"]
    found = [x for x in listed if name in (None, x["name"]) and kind in (None, x["kind"])]
    rows = [
        (
            each["name"],
            each["kind"],
            f"{each['used']} of {each['uses']}",
            moment(each["expires_ms"]),
        )
        for each in found
    ]
    text = table([("NAME", "KIND", "USED", "EXPIRES"), *rows]) if rows else "No open invites."
    session.emit({"invites": found}, text)
