"""Reads, displays and writes the files of offline signing ceremonies. Every step is idempotent."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import click

from hive.custody.device import require_ready
from hive.custody.file import FileKeyring
from hive.custody.folder import is_keyring
from hive.errors import ConfigError, HiveError, MalformedFrame, StateError
from hive.federation.cards import (
    KEY_NAMES,
    ROOT_KEY,
    Card,
    make_card,
    make_keys,
    read_card,
    require_card_terms,
    write_card,
)
from hive.federation.ceremony import (
    combine_ceremony,
    propose_enrolment,
    propose_founding,
    read_ceremony,
    read_evidence,
    sign_ceremony,
)
from hive.federation.file import REVOCATION, Founded, read_federation, read_revocation
from hive.federation.requests import org_fingerprint
from hive.node import clocks
from hive.trust.crypto.armour import PAGED_ARMOUR_BYTES_MAX
from hive.trust.envelope import sign_record
from hive.trust.records import IssuerRecord, OrgRecord, RevocationRecord, RootKey, RootRecord
from hive.trust.roots import Proposable, federation_of

from ..common.files import PUBLIC, write_once
from ..common.inputs import read_file_bounded
from ..common.keyrings import make, opened
from ..common.session import Session
from ..common.times import moment
from .review import review
from .revocations import revocation_shown

_SELF_CONTAINED: Final = (RootRecord, RevocationRecord)
"""Proposals that need no federation file: they create a federation or carry their own evidence."""
CARD_FILE: Final = "founder.card"
"""The founder's own copy of its card, beside its keys."""


def make_card_file(
    session: Session,
    directory: Path,
    output: Path,
    *,
    keepers: Sequence[Path],
    custody: str,
    **wanted: Any,
) -> None:
    """Creates an organisation's keys and its public card. Idempotent."""
    others = [_parsed(path, read_card) for path in keepers]
    require_card_terms(wanted["name"], wanted["namespaces"], others, wanted.get("org_threshold", 1))
    require_ready(custody)
    keyring = (opened if is_keyring(directory) else make)(session, directory)
    if set(keyring.names()) - set(KEY_NAMES):
        raise StateError(
            f"{directory} contains a node's keys",
            hint="use a separate directory for the founder's keys",
        )
    make_keys(keyring, clocks.entropy, custody)
    card = make_card(keyring, keepers=others, **wanted)
    write_once(directory / CARD_FILE, write_card(card), PUBLIC)
    write_made(session, output, write_card(card), _card_shown(card))


def propose_federation(
    session: Session, cards: Sequence[Path], name: str, threshold: int, output: Path
) -> None:
    """Writes a founding proposal. An existing file for the same cards is kept."""
    read = [_parsed(path, read_card) for path in cards]

    def make_at(now_ms: int) -> bytes:
        return propose_founding(read, name=name, threshold=threshold, now_ms=now_ms)

    write_made_proposal(session, output, make_at)


def propose_org(session: Session, card: Path, federation: Path, output: Path) -> None:
    """Writes a proposal to enrol an organisation, and lists namespaces that it would co-own."""
    read, founded = _parsed(card, read_card), read_founded(federation)
    for org in founded.orgs:
        shared = sorted(set(org.record.namespaces) & set(read.namespaces))
        if shared and org.record.inception != read.org:
            session.say(f"Note: {', '.join(shared)} would be shared with {org.record.name}.")
    write_made_proposal(session, output, lambda now_ms: propose_enrolment(read, founded, now_ms))


def write_made_proposal(session: Session, output: Path, make_at: Callable[[int], bytes]) -> None:
    """Writes a proposal. An existing file's date is reused, so a rerun gives the same bytes."""
    now_ms = present_ms()
    if output.exists():
        first = _parsed(output, read_ceremony)[0]
        now_ms = first.at_ms if isinstance(first, RevocationRecord) else first.not_before_ms
    proposal = make_at(now_ms)
    write_made(session, output, proposal, _proposal_shown(read_ceremony(proposal)))


def sign_file(
    session: Session, proposal: Path, directory: Path, output: Path, *, is_agreed: bool
) -> None:
    """Displays a proposal, asks for confirmation on a terminal, and signs it."""
    untrusted = _content(proposal)
    records = _parsed(proposal, read_ceremony)
    keyring = opened(session, directory)
    _require_own(session, directory, records)
    _require_succession(keyring, directory, records)
    evidence = _parsed(proposal, lambda content: read_evidence(content, present_ms()))
    session.say(review(_proposal_shown(records, evidence)))
    if not is_agreed and sys.stdin.isatty():
        click.confirm("Sign this proposal?", abort=True, err=True)
    signature = sign_ceremony(untrusted, keyring)
    write_made(session, output, signature, {"signed": str(proposal)})


def _require_own(session: Session, directory: Path, records: Sequence[Proposable]) -> None:
    """Checks that the proposal describes the signer's organisation exactly as its card does.

    An extra or substituted key could act for the organisation. One key holder's card does not list
    the other holders' keys, so those are displayed for the signer to check.
    """
    if not (directory / CARD_FILE).exists():
        return
    own = _with_grants(session, _parsed(directory / CARD_FILE, read_card), records)
    for proposed in records:
        is_changed = False
        if isinstance(proposed, IssuerRecord) and proposed.org == own.org:
            is_changed = proposed.inception != own.issuer
        if isinstance(proposed, OrgRecord) and own.org_key in proposed.keys:
            is_keeper = proposed.inception != own.org and _may_be_keeper(own, proposed, records)
            is_changed = _is_misnamed(proposed, own) or not (
                is_keeper or _matches_card(proposed, own, records)
            )
            if is_keeper and not is_changed:
                session.say(
                    f"Note: your key is one of {len(proposed.keys)} keys for {proposed.name}, "
                    f"with a threshold of {proposed.threshold}. Do not sign unless you expect the "
                    "other keys."
                )
        if (
            isinstance(proposed, OrgRecord)
            and proposed.inception == own.org
            and proposed.generation
        ):
            counts = {len(proposed.keys), len(proposed.next_digests), len(own.org_keys)}
            is_same = len(counts) == 1 and _matches_card(proposed, own, records)
            is_changed = _is_misnamed(proposed, own) or not is_same
        if is_changed:
            raise StateError(
                "the proposal does not match your card",
                hint="do not sign; contact the proposal's author",
            )


def _with_grants(session: Session, own: Card, records: Sequence[Proposable]) -> Card:
    """The card with the rights that the proposal adds to it, as after `hive org grant`."""
    if any(isinstance(each, RootRecord) for each in records):
        return own
    for org in (each for each in records if isinstance(each, OrgRecord) and each.name == own.name):
        wider = replace(
            own, assertions=org.assertions, regions=org.regions, node_quota=org.node_quota
        )
        if (
            wider != own
            and {*own.assertions} <= {*org.assertions}
            and {*own.regions} <= {*org.regions}
            and bool(own.regions) == bool(org.regions)
            and own.node_quota <= org.node_quota
        ):
            session.say(
                f"Note: this gives {own.name} more assertions, regions or nodes than your card. Do "
                "not sign unless you expect that."
            )
            return wider
    return own


def _require_succession(
    keyring: FileKeyring, directory: Path, records: Sequence[Proposable]
) -> None:
    """Checks that a new root that lists the signer has its key and its next-key commitment.

    A substituted commitment would lock the signer out at the following rotation. The check does not
    apply to a holder that the new root removes.
    """
    first = records[0]
    if not isinstance(first, RootRecord) or not first.number:
        return
    card = directory / CARD_FILE
    name = _parsed(card, read_card).name if card.exists() else None
    present, upcoming = keyring.signer(ROOT_KEY).public, keyring.next_signer(ROOT_KEY).public
    for entry in first.keys:
        if entry.holder != name and entry.key not in (present, upcoming):
            continue
        later = keyring.signers(ROOT_KEY)[2:]
        following = [each.public for each in later] if entry.key == upcoming else [upcoming]
        is_committed = any(key.digest in first.next_digests for key in following)
        if entry.key not in (present, upcoming) or not is_committed:
            raise StateError(
                "the proposal lists a different root key or successor key for you",
                hint="do not sign; contact the proposal's author",
            )


def _may_be_keeper(own: Card, org: OrgRecord, records: Sequence[Proposable]) -> bool:
    """Whether the signer may be a co-holder whose card was merged into the organisation's.

    The author of the joint card is not: its key is listed first, and its root key is in the root.
    """
    roots = [entry.key for root in records if isinstance(root, RootRecord) for entry in root.keys]
    return not own.keeper_keys and org.keys[0] != own.org_key and own.root_key not in roots


def _is_misnamed(org: OrgRecord, own: Card) -> bool:
    """Whether the name, namespaces or regions differ from the card. All holders share these."""
    return (org.name, org.namespaces, org.regions) != (own.name, own.namespaces, own.regions)


def _matches_card(org: OrgRecord, own: Card, records: Sequence[Proposable]) -> bool:
    """Whether the keys and rights match the card, including the root key in a founding proposal."""
    said = (org.inception, org.threshold, org.next_threshold, org.assertions, org.node_quota)
    wanted = (own.org, own.org_threshold, own.org_threshold, own.assertions, own.node_quota)
    return said == wanted and all(
        RootKey(own.name, own.root_key) in root.keys and own.root_next in root.next_digests
        for root in records
        if isinstance(root, RootRecord) and not root.number
    )


def combine_files(
    session: Session,
    proposal: Path,
    signatures: Sequence[Path],
    output: Path,
    federation: Path | None = None,
) -> None:
    """Combines a proposal and its signatures into a federation or revocation file."""
    founded = read_founded(federation) if federation else None
    if founded is None and not isinstance(_parsed(proposal, read_ceremony)[0], _SELF_CONTAINED):
        raise ConfigError(
            "this proposal is for an existing federation",
            hint="run `hive org combine PROPOSAL SIGNATURES --federation FILE -o FILE`",
        )
    names = ", ".join(f"{n}: {path}" for n, path in enumerate(signatures, 1))
    try:
        proposed, signed = _content(proposal), [_content(path) for path in signatures]
        text = combine_ceremony(proposed, signed, present_ms(), founded)
    except HiveError as error:
        raise type(error)(str(error), hint=f"{error.hint} ({names})") from None
    write_made(session, output, text, _combined_shown(text))


def _combined_shown(text: bytes) -> dict[str, Any]:
    if REVOCATION.encode() in text:
        founded, revocation = read_revocation(text, present_ms())
        return revocation_shown(revocation.record, founded)
    return _federation_shown(read_federation(text, present_ms()))


def show_file(session: Session, path: Path) -> None:
    """Detects the type of a ceremony file and displays it."""
    content = _content(path)
    readers: tuple[tuple[bytes, Callable[[], dict[str, Any]]], ...] = (
        (b"HIVE ORGANISATION CARD", lambda: _card_shown(_parsed(path, read_card))),
        (b"HIVE CEREMONY PROPOSAL", lambda: _proposal_file_shown(path)),
        (b"HIVE FEDERATION", lambda: _combined_shown(_content(path))),
        (b"HIVE REVOCATION", lambda: _combined_shown(_content(path))),
    )
    for mark, show in readers:
        if mark in content:
            data = show()
            session.emit(data, review(data))
            return
    raise MalformedFrame(
        f"{path} is not a card, proposal, federation file or revocation file",
        hint="check that this is the right file",
    )


# Files.


def write_made(session: Session, output: Path, content: bytes, data: dict[str, Any]) -> None:
    """Writes a file with `write_once` and prints its summary."""
    is_new = write_once(output, content, PUBLIC)
    data = {"file": str(output), **data}
    session.emit(data, str(output))
    if not is_new:
        session.say("The file already exists and is unchanged.")


def _content(path: Path) -> bytes:
    return read_file_bounded(path, PAGED_ARMOUR_BYTES_MAX)


def _parsed[T](path: Path, read: Callable[[bytes], T]) -> T:
    try:
        return read(_content(path))
    except MalformedFrame as error:
        raise MalformedFrame(f"{path}: {error}", hint=error.hint) from None


def read_founded(path: Path) -> Founded:
    """A federation's file, verified."""
    founded: Founded = _parsed(path, lambda content: read_federation(content, present_ms()))
    return founded


def read_admissible(path: Path) -> Founded:
    """A federation's or a revocation's file, verified."""
    if REVOCATION.encode() not in _content(path):
        return read_founded(path)
    founded, _ = _parsed(path, lambda content: read_revocation(content, present_ms()))
    return founded


def present_ms() -> int:
    """The wall clock, in milliseconds."""
    return clocks.read().wall_us // 1_000


# Display.


def _card_shown(card: Card) -> dict[str, Any]:
    return {
        "organisation": card.name,
        "namespaces": list(card.namespaces),
        "regions": list(card.regions) or ["all"],
        "assertions": list(card.assertions),
        "nodes": card.node_quota,
        "root_key": card.root_key.digest.hex()[:16],
        "org_key": card.org_key.digest.hex()[:16],
        "org_threshold": f"{card.org_threshold} of {len(card.org_keys)}",
        "issuer_key": card.issuer_key.digest.hex()[:16],
    }


def _proposal_file_shown(path: Path) -> dict[str, Any]:
    evidence = _parsed(path, lambda content: read_evidence(content, present_ms()))
    return _proposal_shown(_parsed(path, read_ceremony), evidence)


def _proposal_shown(
    records: Sequence[Proposable], evidence: Founded | None = None
) -> dict[str, Any]:
    return {"proposal": [_record_shown(proposed, evidence) for proposed in records]}


def _record_shown(proposed: Proposable, evidence: Founded | None) -> dict[str, Any]:
    """The fields of a proposed record, for review before signing."""
    if isinstance(proposed, RevocationRecord):
        return revocation_shown(proposed, evidence)
    life = f"{moment(proposed.not_before_ms)} to {moment(proposed.not_after_ms)}"
    plain: dict[str, Any] = {"record": proposed.LABEL, "life": life}
    if not isinstance(proposed, RootRecord) and proposed.generation:
        plain["generation"] = proposed.generation
    match proposed:
        case RootRecord():
            plain |= {
                "name": proposed.name,
                "federation": federation_of(sign_record(proposed)).hex(),
                "threshold": f"{proposed.threshold} of {len(proposed.keys)}",
                "holders": {entry.holder: entry.key.digest.hex()[:16] for entry in proposed.keys},
            }
        case OrgRecord():
            plain |= {
                "name": proposed.name,
                "namespaces": list(proposed.namespaces),
                "regions": list(proposed.regions) or ["all"],
                "assertions": list(proposed.assertions),
                "nodes": proposed.node_quota,
                "fingerprint": org_fingerprint(proposed.federation, proposed),
                "threshold": f"{proposed.threshold} of {len(proposed.keys)}",
                "keys": [key.digest.hex()[:16] for key in proposed.keys],
            }
        case IssuerRecord():
            plain |= {
                "namespaces": [capability.prefix for capability in proposed.capabilities],
                "keys": [proposed.key.digest.hex()[:16]],
            }
    return plain


def _federation_shown(founded: Founded) -> dict[str, Any]:
    root = founded.root.record
    return {
        "federation": founded.state.federation.hex(),
        "name": root.name,
        "root": f"R({root.number}), {root.threshold} of {len(root.keys)}",
        "holders": [entry.holder for entry in root.keys],
        "organisations": {org.record.name: list(org.record.namespaces) for org in founded.orgs},
        "issuers": len(founded.issuers),
    }
