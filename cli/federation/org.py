"""`hive org`."""

from __future__ import annotations

from pathlib import Path

import click

from ..access.revoke import WAIT
from ..common.command import command, group
from ..common.custody import CUSTODY, call_with_custody
from ..common.flags import refuse_flags, warn_ignored
from ..common.inputs import NAME, NEW_FILE, OLD_FILE
from ..common.session import Session
from . import org_departures
from .found import FEDERATION, FOUNDER, OUTPUT, sign_of
from .org_entry import entry
from .org_requests import COMMANDS, FOUNDER_PASSPHRASE


@group("org", example="hive org propose dora.card --federation federation.root -o dora.proposal")
def org() -> None:
    """Enrol, renew or revoke an organisation.

    Over the network, `hive invite --kind org`, `extend`, `grant`, `expel` and `holders` lead to a
    request, which the root's holders approve or reject. Offline, the steps are propose, sign,
    combine and admit; a new organisation first creates its card with `hive found card`.
    """


@command(
    "propose",
    example="hive org propose dora.card --federation federation.root -o dora.proposal",
    has_home=False,
)
@click.argument("card", type=OLD_FILE, required=False)
@click.option(
    "--renew",
    "renewed",
    type=NAME,
    multiple=True,
    help="Renew this organisation and its issuers instead (repeatable).",
)
@click.option(
    "--issuers-only",
    is_flag=True,
    help="With --renew: renew only the issuers, signed by the organisation's keepers.",
)
@FEDERATION
@OUTPUT
def propose(
    session: Session,
    card: Path | None,
    renewed: tuple[str, ...],
    issuers_only: bool,
    federation: Path,
    output: Path,
) -> None:
    """Propose enrolling the organisation described by CARD.

    Send the proposal file to the root holders to sign. An organisation's record is valid for 90
    days; --renew extends it with the same keys.
    """
    from .ceremonies import propose_org
    from .renewals import propose_renewed

    if (card is None) != bool(renewed) or (issuers_only and not renewed):
        raise click.UsageError("specify a CARD, or --renew with an organisation's name")
    if card is not None:
        propose_org(session, card, federation, output)
    else:
        propose_renewed(session, renewed, federation, output, issuers_only=issuers_only)


@command(
    "combine",
    example="hive org combine dora.proposal a.sig b.sig --federation federation.root -o with-dora",
    has_home=False,
)
@click.argument("proposal", type=OLD_FILE)
@click.argument("signatures", type=OLD_FILE, nargs=-1, required=True)
@click.option(
    "--federation", type=OLD_FILE, help="The federation file; not needed for a revocation."
)
@OUTPUT
def combine(
    session: Session,
    proposal: Path,
    signatures: tuple[Path, ...],
    federation: Path | None,
    output: Path,
) -> None:
    """Combine a proposal and its SIGNATURES into an updated federation file.

    A revocation proposal produces a revocation file instead.
    """
    from .ceremonies import combine_files

    combine_files(session, proposal, signatures, output, federation)


@command("renew", example="hive org renew --dir acme-founder --home acme-1")
@FOUNDER
@FOUNDER_PASSPHRASE
@click.option(
    "--unattended",
    is_flag=True,
    help="Also sign renewals in advance, until the organisation's record expires.",
)
@click.option("--federation", type=OLD_FILE, help="Renew offline from this federation file.")
@click.option("-o", "--output", type=NEW_FILE, help="With --federation: the file to create.")
def renew(
    session: Session,
    directory: Path,
    founder_passphrase_fd: int | None,
    federation: Path | None,
    output: Path | None,
    unattended: bool = False,
) -> None:
    """Renew the organisation's issuer on this node, using the founder's keys.

    An issuer record is valid for 30 days. If the founder's keys are on another machine, run this
    there with --federation and -o, then load the file on a node with `hive org admit`.
    """
    from .renewals import renew_at_node, renew_in_file

    if (federation is None) != (output is None):
        raise click.UsageError("--federation and --output must be used together")
    if unattended and federation is not None:
        raise click.UsageError("--unattended needs a node and cannot be used with --federation")
    if federation is None or output is None:
        renew_at_node(session, directory, founder_passphrase_fd, is_unattended=unattended)
    else:
        warn_ignored("with --federation, which needs no node", "--home")
        renew_in_file(session, directory, founder_passphrase_fd, federation, output)


@command("rotate", example="hive org rotate issuer --custody vault://vault.example/transit")
@click.argument("key", type=click.Choice(("root", "org", "issuer")))
@CUSTODY
@click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Write a proposal with this keyring; requires --federation and --output.",
)
@click.option("--federation", type=OLD_FILE, help="The newest federation file.")
@click.option("-o", "--output", type=NEW_FILE, help="The proposal to create.")
@click.option("--extend", type=OLD_FILE, help="Add your key to another keeper's proposal.")
def rotate(
    session: Session,
    key: str,
    custody: str,
    directory: Path | None,
    federation: Path | None,
    output: Path | None,
    extend: Path | None,
) -> None:
    """Rotate the root, organisation or issuer key, or move it to other custody.

    A node that holds all the keys that must sign does this at once. Otherwise write a proposal and
    continue with `hive org sign`, `hive org combine` and `hive org admit`. The replaced key is
    valid until its record expires, or until `hive org revoke` ends it.
    """
    if directory is None:
        refuse_flags("without --dir", "--federation", "--output", "--extend")
        done = call_with_custody(session, "org_rotate", custody, key=key)
        session.emit(done, f"the {key} key is now {done['key']} ({done['custody_class']})")
        session.say("Earlier key backups lack the new keys. Run `hive keys backup` again.")
        return
    warn_ignored("with --dir", "--home")
    if federation is None or output is None:
        raise click.UsageError("--dir requires --federation and --output")
    if key == "root":
        raise click.UsageError("root holders rotate with `hive found succeed`")
    if key == "issuer":
        warn_ignored("for an issuer", "--extend")
    from .renewals import propose_rotation

    propose_rotation(session, key, custody, directory, federation, output, extend)


@command("standby", example="hive org standby --dir acme-founder --home acme-2")
@FOUNDER
@FOUNDER_PASSPHRASE
def standby(session: Session, directory: Path, founder_passphrase_fd: int | None) -> None:
    """Make this node a standby issuer, using the founder's keys.

    The node receives the issuer key. It can then renew, invite and revoke for the whole
    organisation, so protect it like the first node. After `hive org rotate issuer`, run this on
    every issuer node that does not fetch the key itself.

    While an issuer's node runs, prefer `hive invite NAME --standby`: it needs no key file, and
    also shares agents and tokens.
    """
    from .renewals import make_standby

    make_standby(session, directory, founder_passphrase_fd)


@command("revoke", example="hive org revoke scribe --home acme-1 -o scribe.proposal")
@click.argument("name")
@click.option(
    "--kind",
    type=click.Choice(("member", "issuer", "org", "previous-issuer", "previous-org")),
    default="member",
    show_default=True,
    help="What to revoke: an agent or node, this organisation's issuer, an organisation, or "
    "the keys that `hive org rotate` replaced.",
)
@click.option(
    "--by",
    type=click.Choice(("keepers", "holders")),
    default="keepers",
    show_default=True,
    help="Who signs: this organisation's keepers, or the root holders.",
)
@click.option(
    "--reason",
    type=click.Choice(("compromised", "retired", "forked")),
    default="compromised",
    show_default=True,
    help="The reason for the revocation.",
)
@click.option(
    "--keep-nothing",
    is_flag=True,
    help="Invalidate everything that NAME ever signed.",
)
@WAIT
@OUTPUT
def revoke(
    session: Session,
    name: str,
    kind: str,
    by: str,
    reason: str,
    keep_nothing: bool,
    output: Path,
    wait: int | None = None,
) -> None:
    """Propose a revocation of NAME that needs several signatures.

    Send the proposal to the signers, then use `hive org sign`, `hive org combine` and `hive org
    admit`. The node first asks the holders for their log heads. Entries that it or an answering
    holder has now remain valid. Later ones are cut off (`hive cut-off`), so finish promptly.

    NAME is a name or a hexadecimal inception id; for an issuer, use its organisation's name. To
    remove a root holder, use `hive found renew --without`.
    """
    from .revocations import propose_revoked

    wanted = {"name": name, "kind": kind, "by": by, "reason": reason, "keep_nothing": keep_nothing}
    propose_revoked(session, output, wanted | ({"wait_s": wait} if wait else {}))


@command("admit", example="hive org admit renewed.root --home acme-1")
@click.argument("file", type=OLD_FILE)
def admit(session: Session, file: Path) -> None:
    """Load a federation or revocation FILE on this node and send it to its peers."""
    from .renewals import admit_file

    admit_file(session, file)


for _command in (
    *COMMANDS,
    *org_departures.COMMANDS,
    entry,
    propose,
    sign_of("org"),
    combine,
    renew,
    rotate,
    standby,
    revoke,
    admit,
):
    org.add_command(_command)
