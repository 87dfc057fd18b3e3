"""`hive join`."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

import click

from hive.decoding import decode_text
from hive.errors import ConfigError, MalformedFrame, StateError
from hive.paths import read_path

from ..common.command import HiveCommand, command
from ..common.custody import CUSTODY
from ..common.flags import refuse_flags, typed_flags, warn_ignored
from ..common.given_settings import SET, check_settings, parse_settings
from ..common.inputs import CELL, INVITE_BYTES_MAX, NAME, read_file_bounded
from ..common.new_node import (
    ADVERTISE,
    DRY_RUN,
    INTO,
    LISTEN,
    OUTBOX,
    UP,
    YES,
    check_listen,
    default_host,
    finish,
    free_port,
    keyring_passphrase,
    warn_of_foreign_home,
)
from ..common.output import unbroken
from ..common.session import Session

if TYPE_CHECKING:
    from hive.custody.passphrase import Passphrase
    from hive.federation.invites import JoinAnswer, OrgInvite
    from hive.node.home import Made
    from hive.node.orgs.joining import OrgJoin


_ARMOUR: Final = "-----BEGIN HIVE "
_DAMAGED: Final = re.compile(r"^\s*hive:|[A-Za-z0-9_-]{100}")
"""Detects a damaged invite: its prefix, or a run of its characters too long for a file name."""
_NODE_FLAGS: Final = (
    "--name",
    "--agent",
    "--region",
    "--zone",
    "--cell",
    "--listen",
    "--advertise",
    "--proxy",
    "--up",
    "--outbox",
    "--set",
)


class _NewNode(NamedTuple):
    """The options that describe the joining node."""

    name: str | None
    agent: str | None
    region: str | None
    zone: str
    cell: str | None
    listen: str
    advertise: str
    custody: str
    proxy: str
    no_wait: bool


class _JoinCommand(HiveCommand):
    """Takes an armoured invite as an argument, although it starts with dashes."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        return super().parse_args(ctx, [f"\n{a}" if a.startswith(_ARMOUR) else a for a in args])


@command(
    "join",
    example="hive join berlin.invite --home hive-berlin --listen 192.0.2.7:7440 --up",
    cls=_JoinCommand,
)
@click.argument("invite")
@click.option("--name", type=NAME, help="The node's name.  [default: from the invite, or ORG-1]")
@click.option(
    "--agent",
    type=NAME,
    help="The first agent's name.  [default: me for an organisation, NODE-agent for a writer]",
)
@click.option("--region", help="The node's region.  [default: from the invite, or local]")
@click.option("--zone", default="", help="The node's failure zone.  [default: from the invite]")
@click.option(
    "--cell", type=CELL, help="The node's cell.  [default: from the invite, or one with room]"
)
@LISTEN
@ADVERTISE
@click.option(
    "--proxy",
    default="",
    metavar="URL",
    help="An HTTP proxy for joining and for the node; `environment` uses HTTPS_PROXY.",
)
@UP
@SET
@CUSTODY
@click.option(
    "--no-wait", is_flag=True, help="Exit if an organisation is not approved yet; run again later."
)
@click.option("--move", is_flag=True, help="Turn this home into the new node, memories included.")
@INTO
@DRY_RUN
@YES
@OUTBOX
def join(
    session: Session,
    invite: str,
    name: str | None,
    zone: str,
    cell: str | None,
    listen: str,
    advertise: str,
    agent: str | None = None,
    region: str | None = None,
    is_up: bool = False,
    no_wait: bool = False,
    custody: str = "",
    proxy: str = "",
    move: bool = False,
    into: str | None = None,
    dry_run: bool = False,
    yes: bool = False,
    outbox: bool = False,
    assignments: tuple[str, ...] = (),
) -> None:
    """Create a node's home and join a federation with an invite.

    INVITE is the text or file from `hive invite`, or `-` for stdin. The inviting node must be
    running. The node's keys never leave it. A service should use `hive up --join` instead.

    If the home has already joined this federation under this name, the command succeeds and leaves
    the invite unused.

    With an organisation's invite, this prints a fingerprint and waits for the root's holders to
    approve it. After an interruption, run the same command again.

    With a server's invite from `hive mcp share NAME --at HOST`, it listens on that address's port
    and waits for the inviter's node to connect.

    With a standby's invite, it also fetches the issuer key. A home that has already joined the
    inviter's organisation becomes a full standby, and keeps its name and data.

    With --move, an existing home joins and takes its memories, agents and tokens along.
    It first says who will be able to read them. Old ids and namespace names keep working.
    An organisation moves with an organisation's invite; its other nodes follow with a node's.

    --custody applies to the root, organisation, issuer and agent keys, but not to the node's own.
    """
    from hive.federation.invites import ORG, STANDBY, read_token
    from hive.node.home import Home, require_vacant

    from .standby import fetch_state, has_joined, promote

    require_one_stdin_reader(session, invite)
    text = _text_of(str(invite))
    if read_token(text)[0] != ORG:
        warn_ignored("with a node's invite, which needs no approval", "--no-wait")
    if not move:
        refuse_flags("without --move", "--into", "--dry-run", "--yes")
    else:
        refuse_flags("with --move, which keeps the home's settings", "--set")
    settings = parse_settings(assignments, with_options=("name", "agent", "proxy"))
    check_settings(session, settings, is_up=is_up)
    is_member = has_joined(session, text)
    if is_member and read_token(text)[0] == STANDBY:
        promote(session, text, settings, is_up=is_up, is_dry_run=dry_run)
        return
    if server := server_of(text):
        refuse_flags("with a server's invite, which needs a new home", "--move")
        listen = listen if typed_flags("--listen") else server_listen(server)
    elif not typed_flags("--listen"):
        listen = _own_machine_listen(text) or listen
    node = _NewNode(name, agent, region, zone, cell, listen, advertise, custody, proxy, no_wait)
    if move:
        from .moving import MoveOptions, move_home

        def join_in(
            path: Path, first_agent: str, old_region: str, passphrase: Passphrase | None
        ) -> bool:
            inside, same = (
                replace(session, home=path),
                node._replace(agent=first_agent, region=region or old_region or None),
            )
            return _enrol(inside, text, same, lambda: passphrase, is_up=False) is not None

        refuse_flags("with --move, which keeps the agents' names", "--agent")
        options = MoveOptions(
            into=into or "",
            listen=listen,
            advertise=advertise,
            proxy=proxy,
            is_dry_run=dry_run,
            is_confirmed=yes,
            is_up=is_up,
            outbox=outbox,
        )
        move_home(session, text, options, join_in)
        return
    if is_member:
        from .joined import report_joined, require_same_node

        require_same_node(session, text, node._asdict())
        report_joined(session, settings | ({"outbox": True} if outbox else {}), is_up=is_up)
        return
    if Home(session.home).exists:  # keys alone belong to an attempt that can be continued
        try:
            require_vacant(session.home)
        except StateError as error:
            if not server:
                error.hint += "; to take this home's memories along, add --move"
            raise
    warn_of_foreign_home(session)
    if joined := _enrol(session, text, node, lambda: keyring_passphrase(session), is_up=is_up):
        made, passphrase, more = joined
        if name != made.name:
            warn_ignored(f"because the issuer named the node {made.name}", "--name")
        if read_token(text)[0] == STANDBY:
            fetch_state(session, text, passphrase)
        finish(session, made, passphrase, is_up=is_up, outbox=outbox, settings=settings, **more)


def server_of(invite: str) -> str:
    """The `host:port` at which an invite expects a server; empty for any other invite."""
    from hive.addresses import format_address
    from hive.federation.invites import ORG, OrgInvite, read_token
    from hive.node.trust.servers import server_in

    kind, body = read_token(invite)
    server = server_in(OrgInvite.from_body_untrusted(body).assertions) if kind == ORG else None
    return format_address(server) if server else ""


def _own_machine_listen(text: str) -> str:
    """Where a standby or a person's further machine can reach its inviter; else empty."""
    from hive.addresses import format_address
    from hive.federation.invites import STANDBY, WRITER, read_token
    from hive.node.issuer.own_machines import personal_namespace
    from hive.trust.identity.invite import Invite

    kind, body = read_token(text)
    invite = Invite.from_body_untrusted(body) if kind in (WRITER, STANDBY) else None
    if invite is None or not (kind == STANDBY or personal_namespace(invite.capabilities)):
        return ""
    host = default_host(invite.addresses)
    return format_address((host, free_port(host)))


def server_listen(server: str) -> str:
    """Every interface, because a rented machine's public address is often not on any."""
    from hive.addresses import format_address, parse_seed

    return format_address((default_host([server]), parse_seed(server)[1]))


def _enrol(
    session: Session,
    text: str,
    node: _NewNode,
    ask_passphrase: Callable[[], Passphrase | None],
    *,
    is_up: bool,
) -> tuple[Made, Passphrase | None, dict[str, str]] | None:
    """`create_home`, after a check of the --listen option."""
    from hive.federation.invites import parse_invite

    peers = [server] if (server := server_of(text)) else parse_invite(text).addresses
    check_listen(session, node.listen, peers, is_up=is_up, proxy=node.proxy)
    return create_home(session, text, node, ask_passphrase)


def create_home(
    session: Session, text: str, node: _NewNode, ask_passphrase: Callable[[], Passphrase | None]
) -> tuple[Made, Passphrase | None, dict[str, str]] | None:
    """Creates the home. Returns it with its passphrase and more to report; None if pending."""
    from hive.federation.invites import ORG, OrgInvite, checkpoint_of, read_token
    from hive.node import placement
    from hive.node.home import first_settings

    kind, body = read_token(text)
    if kind == ORG:
        from hive.node.orgs.joining import OrgJoin
        from hive.trust.identity.issuing import NodePlace

        offer = OrgInvite.from_body_untrusted(body)
        name, agent = node.name or f"{offer.name[:62]}-1", node.agent or "me"
        settings = first_settings(name, agent, node.listen, node.advertise, offer.addresses)
        settings = replace(settings, proxy=node.proxy)
        if server := server_of(text):
            settings = replace(settings, advertise=node.advertise or server, bootstrap=())
            session.say(f"Waiting for the inviter's node to connect to {server}.")
        region = node.region or next(iter(offer.regions), "local")
        place = NodePlace(region, node.zone or placement.ZONE, node.cell or placement.CELL)
        passphrase = ask_passphrase()
        attempt = OrgJoin(
            session.home, offer, settings, place, passphrase, node.custody, checkpoint_of(text)
        )
        if (answer := _await_approval(session, offer, attempt, no_wait=node.no_wait)) is None:
            return None
        more = {"state": answer.state, "fingerprint": attempt.fingerprint}
        return attempt.finish(answer), passphrase, more
    from hive.node.issuer.enrolment import join as enrol
    from hive.node.issuer.enrolment import read_node_invite

    read_node_invite(text, session.home)  # fail before prompting for a passphrase
    passphrase = ask_passphrase()
    made = enrol(
        session.home,
        text,
        name=node.name or "",
        zone=node.zone,
        cell=node.cell or "",
        listen=node.listen,
        advertise=node.advertise,
        passphrase=passphrase,
        region=node.region or "",
        agent_name=node.agent or "",
        custody=node.custody,
        proxy=node.proxy,
    )
    return made, passphrase, {}


def _text_of(argument: str) -> str:
    from hive.federation.invites import read_token

    if not argument:
        raise ConfigError("the invite is empty", hint="check for an unset shell variable")
    if not os.path.exists(argument):
        if read_token(argument)[0] or argument.lstrip().startswith(_ARMOUR):
            return argument
        if _DAMAGED.search(argument):  # the error for a missing file would print the secret
            hint = (
                "copy the whole line again: it starts with hive:org:, hive:writer: or hive:standby:"
            )
            raise MalformedFrame("the invite is truncated or altered", hint=hint)
    content = read_file_bounded(read_path(argument), INVITE_BYTES_MAX)
    return decode_text(content, errors="replace")


def require_one_stdin_reader(session: Session, invite: str) -> None:
    if invite == "-" and session.passphrase_fd == 0:
        raise click.UsageError(
            "the invite and the passphrase cannot both come from stdin: "
            "use --passphrase-fd 3 3<FILE"
        )


def _await_approval(
    session: Session, offer: OrgInvite, attempt: OrgJoin, *, no_wait: bool
) -> JoinAnswer | None:
    import trio

    from hive.federation.requests import PENDING

    answer, fingerprint = trio.run(attempt.ask), attempt.fingerprint
    if answer.state == PENDING:
        owned = (f"{each} (shared)" if each in offer.shared else each for each in offer.namespaces)
        session.say(
            f"Asked to join as {offer.name}, with the namespaces {', '.join(owned)}.\n"
            "Give the fingerprint to whoever invited you, by phone for example. Approvers run:\n"
            f"  hive org approve {offer.name} --fingerprint {fingerprint}\n"
            "The request stays open if this command ends; run it again to continue."
        )
        if no_wait or not session.is_json:
            pending = {"state": PENDING, "org": offer.name, "fingerprint": fingerprint}
            session.emit(pending, fingerprint)
        if no_wait:
            session.say(f"Not a member yet: {unbroken(answer.detail)}.")
            known = {x for each in click.get_current_context().command.params for x in each.opts}
            if unsaved := typed_flags(*(each for each in _NODE_FLAGS if each in known)):
                session.say(f"Note: no node was created, so repeat {', '.join(unsaved)} next time.")
            return None
        answer = trio.run(attempt.wait, answer, lambda detail: session.say(unbroken(detail)))
    return answer
