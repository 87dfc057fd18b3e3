"""`hive join`."""

from __future__ import annotations

import codecs
import os
import re
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from hive.errors import ConfigError, MalformedFrame

from ..command import HiveCommand, command
from ..custody import CUSTODY
from ..flags import typed_flags, warn_ignored
from ..inputs import CELL, INVITE_BYTES_MAX, NAME, read_file_bounded
from ..new_node import ADVERTISE, LISTEN, UP, check_listen, finish
from ..output import unbroken
from ..session import Session

if TYPE_CHECKING:
    from hive.custody.passphrase import Passphrase
    from hive.federation.invites import OrgInvite
    from hive.node.orgs.joining import OrgJoin


_ARMOUR: Final = "-----BEGIN HIVE "
_DAMAGED: Final = re.compile(r"^\s*hive:|[A-Za-z0-9_-]{100}")
"""The start of a one-line invite, or a longer run of its characters than a file's name has."""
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
)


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
@CUSTODY
@click.option(
    "--no-wait", is_flag=True, help="Exit if an organisation is not approved yet; run again later."
)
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
) -> None:
    """Create a node's home and join a federation with an invite.

    INVITE is the text or file from `hive invite`, or `-` for stdin. It can be used once, and the
    inviting node must be running. Keys are generated here and stay here.

    With an organisation's invite, this prints a fingerprint and waits for the root's holders to
    approve it. After an interruption, run the same command again.

    --custody applies to the root, organisation, issuer and agent keys, but not to the node's own.
    """
    from hive.federation.invites import ORG, OrgInvite, read_token
    from hive.node import placement
    from hive.node.home import Home, first_settings, require_vacant

    if invite == "-" and session.passphrase_fd == 0:
        raise click.UsageError(
            "the invite and the passphrase cannot both come from stdin: "
            "use --passphrase-fd 3 3<FILE"
        )
    text = _text_of(str(invite))
    if Home(session.home).exists:  # keys alone belong to an attempt that can be continued
        require_vacant(session.home)
    kind, body = read_token(text)
    if kind == ORG:
        from hive.node.orgs.joining import OrgJoin
        from hive.trust.issuing import NodePlace

        offer = OrgInvite.from_body_untrusted(body)
        name = name or f"{offer.name[:62]}-1"
        settings = first_settings(name, agent or "me", listen, advertise, offer.addresses)
        settings = replace(settings, proxy=proxy)
        check_listen(session, listen, offer.addresses, is_up=is_up, proxy=proxy)
        region = region or next(iter(offer.regions), "local")
        place = NodePlace(region, zone or placement.ZONE, cell or placement.CELL)
        passphrase = _passphrase(session)
        attempt = OrgJoin(session.home, offer, settings, place, passphrase, custody)
        _join_org(session, offer, attempt, passphrase, is_up=is_up, no_wait=no_wait)
        return
    from hive.node.issuer.enrolment import join as enrol
    from hive.node.issuer.enrolment import read_node_invite

    warn_ignored("with a node's invite, which needs no approval", "--no-wait")
    check_listen(session, listen, read_node_invite(text).addresses, is_up=is_up, proxy=proxy)
    passphrase = _passphrase(session)
    made = enrol(
        session.home,
        text,
        name=name or "",
        zone=zone,
        cell=cell or "",
        listen=listen,
        advertise=advertise,
        passphrase=passphrase,
        region=region or "",
        agent_name=agent or "",
        custody=custody,
        proxy=proxy,
    )
    if name != made.name:
        warn_ignored(f"because the invite names the node {made.name}", "--name")
    finish(session, made, passphrase, is_up=is_up)


def _text_of(argument: str) -> str:
    from hive.federation.invites import read_token

    if not argument:
        raise ConfigError("the invite is empty", hint="check for an unset shell variable")
    if not os.path.exists(argument):
        if read_token(argument)[0] or argument.lstrip().startswith(_ARMOUR):
            return argument
        if _DAMAGED.search(argument):  # the error for a missing file would print the secret
            hint = "copy the whole line again: it starts with hive:org: or hive:writer:"
            raise MalformedFrame("the invite is truncated or altered", hint=hint)
    content = read_file_bounded(Path(argument), INVITE_BYTES_MAX)
    is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return content.decode("utf-16" if is_wide else "utf-8-sig", "replace")


def _passphrase(session: Session) -> Passphrase | None:
    from hive.custody.folder import is_keyring

    keys = session.home / "keys"
    if is_keyring(keys):
        return session.given_passphrase() or session.passphrase(keys)
    return session.new_passphrase()


def _join_org(
    session: Session,
    offer: OrgInvite,
    attempt: OrgJoin,
    passphrase: Passphrase | None,
    *,
    is_up: bool,
    no_wait: bool,
) -> None:
    import trio

    from hive.federation.requests import PENDING

    answer, fingerprint = trio.run(attempt.ask), attempt.fingerprint
    if answer.state == PENDING:
        owned = (f"{each} (shared)" if each in offer.shared else each for each in offer.namespaces)
        session.say(
            f"Asked to join as {offer.name}, with the namespaces {', '.join(owned)}.\n"
            "Give the fingerprint to the root's holders, by phone for example. They run:\n"
            f"  hive org approve {offer.name} --fingerprint {fingerprint}\n"
            "The request stays open if this command ends; run it again to continue."
        )
        if no_wait or not session.is_json:
            pending = {"state": PENDING, "org": offer.name, "fingerprint": fingerprint}
            session.emit(pending, fingerprint)
        if no_wait:
            session.say(f"Not a member yet: {unbroken(answer.detail)}.")
            if unsaved := typed_flags(*_NODE_FLAGS):
                session.say(f"Note: no node was created, so repeat {', '.join(unsaved)} next time.")
            return
        answer = trio.run(attempt.wait, answer, lambda detail: session.say(unbroken(detail)))
    made = attempt.finish(answer)
    finish(session, made, passphrase, is_up=is_up, state=answer.state, fingerprint=fingerprint)
