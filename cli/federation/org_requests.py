"""The commands of `hive org` that decide over the network."""

from __future__ import annotations

import base64
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from ..common.command import command
from ..common.files import PUBLIC, write_once
from ..common.flags import refuse_flags, warn_ignored
from ..common.inputs import NAMESPACE, NEW_FILE, OLD_FILE, NodeRoute, read_file_bounded
from ..common.output import table, unbroken
from ..common.session import Session
from ..common.times import moment
from .request_text import describe_request

if TYPE_CHECKING:
    from hive.client.client import Client
    from hive.custody.signer import Keyring
    from hive.federation.file import Founded

_AT = click.option(
    "--at",
    type=NodeRoute(),
    help="Ask only this node; behind a relay, add /PEER_ID.  [default: all known nodes]",
)
FOUNDER_PASSPHRASE = click.option(
    "--founder-passphrase-fd",
    type=click.IntRange(min=0),
    metavar="FD",
    help="Read the founder's passphrase from this file descriptor.",
)


@command("list", example="hive org list")
def list_(session: Session) -> None:
    """List the organisations, their namespaces and the root's holders."""
    found = session.call("org_list")
    rows = [
        (
            org["name"],
            _standing(org),
            ", ".join(org["namespaces"]),
        )
        for org in found["organisations"]
    ]
    holders, until = unbroken(", ".join(found["holders"])), moment(found["root_expires_ms"])
    root = (
        f"The root is held by {holders}, with a threshold of {found['threshold']}, until {until}."
    )
    notice = f"\n{unbroken(found['notice'])}" if "notice" in found else ""
    listed = table([("organisation", "expires", "namespaces"), *rows])
    session.emit(found, f"{listed}\n{root}{notice}")


def _standing(org: dict[str, Any]) -> str:
    if departure := org.get("departure"):
        return f"revoked ({departure['kind']})"
    return "revoked" if org["is_revoked"] else moment(org["expires_ms"])


@command("requests", example="hive org requests")
@click.argument("name", required=False)
@click.option("--all", "closed", is_flag=True, help="Include this node's decided and expired ones.")
@_AT
@click.option("-o", "--output", type=NEW_FILE, help="Write NAME's proposal, for `hive org sign`.")
def requests(
    session: Session, name: str | None, closed: bool, at: str | None, output: Path | None
) -> None:
    """List the requests that wait for the root's holders, and unused organisation invites."""
    if at or output:
        warn_ignored("with --at or --output", "--all")
    if output is not None:
        if not name:
            raise click.UsageError("--output needs the request's NAME")
        found = session.call("org_request", name=name, at=at or "")
        if not found["proposal"]:
            raise click.UsageError(
                "a new root has no proposal in round 1; use `hive org approve NAME --dir DIR`"
            )
        write_once(output, found["proposal"].encode(), PUBLIC)
        session.emit({**found["request"], "file": str(output)}, describe_request(found["request"]))
        return
    found = session.call("org_requests", at=at or "", closed=closed)
    found["requests"] = [each for each in found["requests"] if name in (None, each["name"])]
    has_asked = bool(at) or session.is_node_running()
    nothing = "No requests on this node." if found["unanswered"] else "No requests."
    session.emit(found, "\n\n".join(map(describe_request, found["requests"])) or nothing)
    if not has_asked:
        session.say("This node is not running, so other nodes were not asked.")
    elif found["unanswered"]:
        names = unbroken(", ".join(found["unanswered"]))
        session.say(f"No answer from {names}.")


@command("approve", example="hive org approve bell --fingerprint k3vq-7mzd-a2xe-pw6n-r4ty-bc5h")
@click.argument("name")
@click.option("--fingerprint", help="The fingerprint that the request's author gave you.")
@click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    help="Sign with this founder's keyring.  [default: the node's keys]",
)
@FOUNDER_PASSPHRASE
@click.option("--signature", type=OLD_FILE, help="Submit this file from `hive org sign`.")
@_AT
def approve(
    session: Session,
    name: str,
    fingerprint: str | None,
    directory: Path | None,
    founder_passphrase_fd: int | None,
    signature: Path | None,
    at: str | None,
) -> None:
    """Approve a request, as one of the root's holders.

    NAME is an organisation, `root` for a change of holders, or `voters` for a retiring voter.

    Get the fingerprint from the request's author, by a channel other than the invite's. Without
    --fingerprint, a terminal shows the request and asks you to compare. The last approval needed
    puts the request into effect.
    """
    from ..common.keyrings import opened

    if directory is None:
        warn_ignored("without --dir", "--founder-passphrase-fd")
    else:
        refuse_flags("with --dir", "--signature")
    if fingerprint == "" or (fingerprint is None and not sys.stdin.isatty()):
        raise click.UsageError("pass --fingerprint with the value that the request's author sees")
    keyring = opened(session, directory, founder_passphrase_fd) if directory else None
    with session.client() as client:
        found = client.call("org_request", name=name, fingerprint=fingerprint or "", at=at or "")
        shown = found["request"]
        if fingerprint is None:
            session.say(describe_request(shown))
            click.confirm(
                "Does its author see this fingerprint, and do you approve?", abort=True, err=True
            )
        which = {"name": name, "fingerprint": shown["fingerprint"], "at": shown.get("at", "")}
        if keyring is not None:
            done = _approve_with(client, keyring, found, which)
        else:
            vote = _vote_from(signature) if signature else ""
            which["at"] = which["at"] if vote else at or ""  # the node votes on all equal requests
            done = client.call("org_approve", **which, vote=vote)
    report(session, done)


def _approve_with(
    client: Client, keyring: Keyring, found: dict[str, Any], which: dict[str, str]
) -> dict[str, Any]:
    """Signs in this process, so that the node never sees the founder's keys."""
    from hive.federation.requests import Request, Tally
    from hive.node import clocks

    from .ceremonies import present_ms

    shown: dict[str, Any] = found["request"]
    request = Request.from_body_untrusted(base64.b64decode(found["terms"]))
    tally = Tally(request, _founded(client), shown["sponsor"], present_ms())
    if (voter := tally.require_voter(keyring)) not in tally.waiting_for:
        return shown
    vote = tally.vote(voter, keyring, clocks.entropy)
    done = client.call("org_approve", **which, vote=base64.b64encode(vote.to_body()).decode())
    if vote.consents and done.get("round") == 2:
        return _approve_with(client, keyring, client.call("org_request", **which), which)
    return done


def _vote_from(path: Path) -> str:
    from hive.federation.ceremony import SIGNATURE
    from hive.federation.requests import Vote
    from hive.trust.crypto.armour import ARMOUR_BYTES_MAX, armour, unarmour
    from hive.wire.ids import DIGEST_BYTES

    signature = armour(SIGNATURE, unarmour(SIGNATURE, read_file_bounded(path, ARMOUR_BYTES_MAX)))
    vote = Vote(request=bytes(DIGEST_BYTES), signatures=(signature,))  # the node sets `request`
    return base64.b64encode(vote.to_body()).decode()


def _founded(client: Client) -> Founded:
    from hive.federation.file import read_envelopes

    from .ceremonies import present_ms

    records = client.call("org_list", records=True)["records"]
    return read_envelopes([base64.b64decode(each) for each in records], present_ms())


def report(session: Session, done: dict[str, Any]) -> None:
    session.emit(done, describe_request(done))
    if done.get("competes_with"):
        session.say(
            "warning: a change of the root with other terms is pending. Agree on one, and withdraw "
            "the other where it was made: `hive org reject root --fingerprint FINGERPRINT`."
        )
    others = [
        name for name in done.get("waiting_for", ()) if name not in done.get("rejected_by", ())
    ]
    if others:
        line = f"hive org approve {done['name']} --fingerprint {done['fingerprint']}"
        session.say(unbroken(f"Next, at {', '.join(others)}: {line}"))
    elif (done["kind"], done["state"]) == ("root", "approved") and done.get("changed", True):
        session.say("Each holder that signed has a new root key: run `hive keys backup` there.")


@command("reject", example="hive org reject bell --reason 'wrong fingerprint'")
@click.argument("name")
@click.option("--reason", default="", help="Shown to the request's author and the other holders.")
@click.option("--fingerprint", default="", help="Which request, if several have this name.")
@_AT
def reject(session: Session, name: str, reason: str, fingerprint: str, at: str | None) -> None:
    """Vote against a request, or withdraw your own request or unused invite.

    A request fails once the remaining holders cannot reach the threshold.
    """
    which = {"name": name, "fingerprint": fingerprint, "at": at or ""}
    report(session, session.call("org_reject", reason=reason, **which))


@command("extend", example="hive org extend bell")
@click.argument("name", type=NAMESPACE)
def extend(session: Session, name: str) -> None:
    """Ask the root's holders to renew an organisation's record for 90 days.

    Its keys and rights stay the same. On a node with a root key, this is also that holder's
    approval, so each holder can run the same command.
    """
    report(session, session.call("org_extend", name=name))


@command("grant", example="hive org grant acme --assertion hipaa_compliant=true")
@click.argument("name", type=NAMESPACE)
@click.option(
    "--assertion",
    "assertions",
    multiple=True,
    help="Let it give agents this assertion (repeatable).",
)
@click.option("--region", "regions", multiple=True, help="Let it run nodes here (repeatable).")
@click.option("--nodes", type=click.IntRange(1, 10**6), help="Raise its node quota to this.")
def grant(
    session: Session,
    name: str,
    assertions: tuple[str, ...],
    regions: tuple[str, ...],
    nodes: int | None,
) -> None:
    """Ask the root's holders to give an organisation more rights.

    On a node with a root key, this is also that holder's approval, so each holder can run the same
    command. The organisation's issuer then takes up the rights by itself. If the organisation's key
    is kept offline, run `hive org renew` afterwards.
    """
    rights = {"assertions": list(assertions), "regions": list(regions), "nodes": nodes or 0}
    report(session, session.call("org_grant", name=name, **rights))


@command("holders", example="hive org holders acme bell corp --threshold 2")
@click.argument("names", type=NAMESPACE, nargs=-1, required=True)
@click.option(
    "--threshold",
    type=click.IntRange(1, 16),
    required=True,
    help="How many must approve a decision.",
)
@click.option("--renew", is_flag=True, help="Replace the root keys even if the terms are the same.")
@click.option(
    "--collect",
    is_flag=True,
    help="Open a request here too, if another node has an equal one but ignores the votes.",
)
def holders(session: Session, names: tuple[str, ...], **options: Any) -> None:
    """Change who holds the root, or renew it for 400 days.

    NAMES are all the future holders. In round 1, every new holder and a threshold of the present
    ones agree; in round 2, those present holders sign. Each runs this same command, or `hive org
    approve root`, when the output names it.

    If the root has these holders and this threshold, and over 100 days left, the command does
    nothing without --renew.
    """
    report(session, session.call("org_holders", holders=list(names), **options))


@command("export", example="hive org export -o federation.root")
@click.option("-o", "--output", type=NEW_FILE, required=True, help="The file to create.")
def export(session: Session, output: Path) -> None:
    """Write the federation file, for offline ceremonies and verification."""
    from hive.federation.file import write_federation

    from .ceremonies import present_ms, write_made

    with session.client() as client:
        founded = _founded(client)
    shown = {"federation": founded.state.federation.hex()}
    write_made(session, output, write_federation(founded, (), present_ms()), shown)


COMMANDS = (list_, requests, approve, reject, extend, grant, holders, export)
