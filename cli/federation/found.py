"""`hive found`."""

from __future__ import annotations

from pathlib import Path

import click

from ..common.command import command, group
from ..common.custody import CUSTODY
from ..common.grants import assertion_option
from ..common.inputs import NAME, NAMESPACE, NEW_FILE, OLD_FILE
from ..common.session import Session

FOUNDER = click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    required=True,
    metavar="DIR",
    help="The founder's keyring.",
)
OUTPUT = click.option(
    "-o",
    "--output",
    type=NEW_FILE,
    required=True,
    help="The file to create; an existing file is never overwritten.",
)
FEDERATION = click.option("--federation", type=OLD_FILE, required=True, help="The federation file.")


def sign_of(noun: str) -> click.Command:
    """Builds the `sign` command, which `hive found` and `hive org` share."""

    @command(
        "sign", example=f"hive {noun} sign proposal --dir acme-founder -o acme.sig", has_home=False
    )
    @click.argument("proposal", type=OLD_FILE)
    @FOUNDER
    @OUTPUT
    @click.option("-y", "--yes", is_flag=True, help="Sign without asking for confirmation.")
    def sign(session: Session, proposal: Path, directory: Path, output: Path, yes: bool) -> None:
        """Review a proposal and sign it with the keys in DIR.

        Send the signature file back to the proposer.
        """
        from .ceremonies import sign_file

        sign_file(session, proposal, directory, output, is_agreed=yes)

    return sign


@group("found", example="hive found show federation.root")
def found() -> None:
    """Create a federation by exchanging files offline.

    Each organisation creates a card, one creates a proposal from the cards, and each signs it.
    Anyone can then combine the signatures into the federation file. All of these files can be sent
    by email.
    """


@command(
    "card",
    example="hive found card --org acme --namespace acme --dir acme-founder -o acme.card",
    has_home=False,
)
@click.option("--org", type=NAME, required=True, help="The organisation's name.")
@click.option(
    "-n",
    "--namespace",
    "namespaces",
    type=NAMESPACE,
    multiple=True,
    required=True,
    help="A namespace to own (repeatable). The first is the default.",
)
@click.option(
    "--region",
    "regions",
    multiple=True,
    help="Restrict the organisation to these regions.  [default: all]",
)
@assertion_option(help="An assertion that the organisation's issuer may make.")
@click.option(
    "--nodes",
    type=click.IntRange(1, 1_000_000),
    default=64,
    show_default=True,
    help="The organisation's node quota.",
)
@click.option(
    "--keeper",
    "keepers",
    type=OLD_FILE,
    multiple=True,
    help="The card of another keeper (key holder) of the organisation (repeatable).",
)
@click.option(
    "--keys-needed",
    type=click.IntRange(1, 16),
    default=1,
    show_default=True,
    help="Number of keepers required to sign for the organisation.",
)
@FOUNDER
@OUTPUT
@CUSTODY
def card(
    session: Session,
    org: str,
    namespaces: tuple[str, ...],
    regions: tuple[str, ...],
    assertions: tuple[str, ...],
    nodes: int,
    keepers: tuple[Path, ...],
    keys_needed: int,
    directory: Path,
    output: Path,
    custody: str = "",
) -> None:
    """Generate an organisation's keys and its public card.

    To share control between several key holders (keepers), each creates a card with the same --org.
    One of them then creates the joint card with --keeper and --keys-needed.

    The private keys stay in DIR; keep it offline and back it up (`hive keys backup --dir`).
    With --custody they stay in that device instead, and DIR refers to them. Repeating the command
    produces the same card.
    """
    from .ceremonies import make_card_file

    make_card_file(
        session,
        directory,
        output,
        name=org,
        namespaces=namespaces,
        regions=regions,
        assertions=assertions,
        node_quota=nodes,
        keepers=keepers,
        org_threshold=keys_needed,
        custody=custody,
    )


@command(
    "propose",
    example="hive found propose --name world --threshold 2 acme.card bell.card corp.card -o p",
    has_home=False,
)
@click.argument("cards", type=OLD_FILE, nargs=-1, required=True)
@click.option("--name", type=NAME, required=True, help="The federation's name.")
@click.option(
    "--threshold",
    type=click.IntRange(1, 16),
    required=True,
    help="Number of founders required to sign a decision.",
)
@OUTPUT
def propose(
    session: Session, cards: tuple[Path, ...], name: str, threshold: int, output: Path
) -> None:
    """Propose a federation from the founders' CARDS.

    Send the proposal file to each founder to sign.
    """
    from .ceremonies import propose_federation

    propose_federation(session, cards, name, threshold, output)


@command(
    "combine",
    example="hive found combine proposal acme.sig bell.sig -o federation.root",
    has_home=False,
)
@click.argument("proposal", type=OLD_FILE)
@click.argument("signatures", type=OLD_FILE, nargs=-1, required=True)
@OUTPUT
def combine(session: Session, proposal: Path, signatures: tuple[Path, ...], output: Path) -> None:
    """Verify a proposal and its SIGNATURES and combine them into the federation file.

    Each organisation then creates its first node: `hive init --founder DIR --federation FILE`.
    """
    from .ceremonies import combine_files

    combine_files(session, proposal, signatures, output)


@command("show", example="hive found show proposal", has_home=False)
@click.argument("file", type=OLD_FILE)
def show(session: Session, file: Path) -> None:
    """Show a card, proposal or federation file and check its integrity."""
    from .ceremonies import show_file

    show_file(session, file)


@command(
    "succeed",
    example="hive found succeed --dir acme-founder --federation federation.root -o acme.next",
    has_home=False,
)
@FOUNDER
@FEDERATION
@OUTPUT
@CUSTODY
def succeed(
    session: Session, directory: Path, federation: Path, output: Path, custody: str = ""
) -> None:
    """Create a root holder's card for the next root, using its pre-committed key.

    A root is valid for 400 days. One holder collects these cards and runs `hive found renew`.
    """
    from .renewals import make_succession_file

    make_succession_file(session, directory, federation, output, custody)


@command(
    "renew",
    example="hive found renew acme.next bell.next --federation federation.root -o successor",
    has_home=False,
)
@click.argument("cards", type=OLD_FILE, nargs=-1, required=True)
@click.option(
    "--without",
    type=NAME,
    multiple=True,
    help="Remove this holder's root key and stop accepting its freshness statements (repeatable).",
)
@click.option(
    "--add",
    "added",
    type=OLD_FILE,
    multiple=True,
    help="Make the member with this card a holder (repeatable).",
)
@click.option(
    "--threshold", type=click.IntRange(1, 16), help="The new threshold.  [default: unchanged]"
)
@FEDERATION
@OUTPUT
def renew(
    session: Session,
    cards: tuple[Path, ...],
    without: tuple[str, ...],
    federation: Path,
    output: Path,
    added: tuple[Path, ...] = (),
    threshold: int | None = None,
) -> None:
    """Propose the next root from the holders' new CARDS.

    A holder that sends no card remains a holder. Continue with `hive org sign`, `hive org combine`
    and `hive org admit`.
    """
    from .renewals import propose_successor

    propose_successor(session, cards, federation, output, without, added, threshold or 0)


for _command in (card, propose, sign_of("found"), combine, show, succeed, renew):
    found.add_command(_command)
