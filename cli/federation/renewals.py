"""Manual renewal and rotation of trust records, through a node or through files."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hive.custody.file import FileKeyring
from hive.errors import NotPermitted, StateError
from hive.federation.cards import (
    ISSUER_KEY,
    ROOT_KEY,
    make_card,
    make_succession_card,
    read_card,
    write_card,
)
from hive.federation.ceremony import read_ceremony
from hive.federation.file import Founded, founded_of, remedy_of, write_federation
from hive.federation.renewal import (
    ENROL_ANEW,
    postdated_issuers,
    propose_issuers,
    propose_renewal,
    propose_succession,
    renewed_issuer,
)
from hive.federation.rotation import follow_rotations, propose_issuer_rotation, propose_org_rotation
from hive.node import clocks
from hive.trust.crypto.armour import ARMOUR_BYTES_MAX
from hive.trust.envelope import Signed
from hive.trust.records import IssuerRecord
from hive.wire.ids import FederationId, RecordId

from ..common.custody import unlock_if_needed
from ..common.inputs import read_file_bounded
from ..common.keyrings import opened
from ..common.session import Session
from ..common.times import moment
from .ceremonies import (
    CARD_FILE,
    present_ms,
    read_admissible,
    read_founded,
    write_made,
    write_made_proposal,
)

if TYPE_CHECKING:
    from hive.client.client import Client
PRIVATE_ONLY = (
    "for private namespaces only: the organisation's record has expired, and the root's holders "
    "renew it with `hive org propose --renew`"
)


def renew_at_node(
    session: Session, directory: Path, descriptor: int | None, *, is_unattended: bool
) -> None:
    """Signs a new issuer record based on the node's records, and submits it to the node."""
    keyring = opened(session, directory, descriptor)
    with session.client() as client:
        known = client.call("org_records")
        founded = _followed(keyring, known)
        issuer = renewed_issuer(founded, keyring, present_ms())
        if issuer.record.inception.hex() in known["revoked"]:
            raise NotPermitted("this issuer was revoked", hint=ENROL_ANEW)
        _admit(client, [issuer.to_bytes()])
        data = _issuer_shown(issuer, founded)
        text = f"renewed until {data['until']}"
        if not data["is_member"]:
            text = f"renewed until {data['private_until']}, {PRIVATE_ONLY}"
        elif is_unattended:
            later = postdated_issuers(founded, keyring, issuer)
            records = [base64.b64encode(each.to_bytes()).decode("ascii") for each in later]
            client.call("issuer_schedule", records=records)
            data["unattended_until"] = _issuer_shown([issuer, *later][-1], founded)["until"]
            text += f"; this node keeps it valid until {data['unattended_until']}"
    session.emit(data, text)


def _followed(keyring: FileKeyring, known: dict[str, Any]) -> Founded:
    """Verifies a node's records, and brings the keyring up to date with their rotations."""
    envelopes = [base64.b64decode(record) for record in known["records"]]
    founded = founded_of(FederationId(bytes.fromhex(known["federation"])), envelopes, present_ms())
    follow_rotations(keyring, founded.state)
    return founded


def make_standby(session: Session, directory: Path, descriptor: int | None) -> None:
    """Copies the issuer key, or the reference to it, from the founder's keyring to the node."""
    keyring = opened(session, directory, descriptor)
    with session.client() as client:
        _followed(keyring, client.call("org_records"))
        key, place = keyring.material(ISSUER_KEY)[0], {}
        if not isinstance(key, bytes):
            unlock_if_needed(client, key.uri)
            place = {"custody": key.uri, "label": key.label}
            key = key.public.octets
        done = client.call("issuer_standby", key=base64.b64encode(key).decode("ascii"), **place)
    session.emit(done, f"{done['node']} holds the issuer key")
    if not done["issues"]:
        session.say("It cannot issue yet: see `hive doctor`.")


def renew_in_file(
    session: Session, directory: Path, descriptor: int | None, federation: Path, output: Path
) -> None:
    """The federation's file with a new issuer record, to be admitted at a node."""
    keyring, founded = opened(session, directory, descriptor), read_founded(federation)
    follow_rotations(keyring, founded.state)
    if output.exists() and _holds_renewed(output, founded):
        session.emit({"file": str(output)}, str(output))
        session.say("The file already exists and is unchanged.")
        return
    issuer = renewed_issuer(founded, keyring, present_ms())
    if not _issuer_shown(issuer, founded)["is_member"]:
        session.say(f"The issuer is renewed {PRIVATE_ONLY}.")
    write_made(
        session,
        output,
        write_federation(founded, [issuer.to_bytes()], present_ms()),
        _issuer_shown(issuer, founded),
    )


def _holds_renewed(output: Path, founded: Founded) -> bool:
    made = read_founded(output)
    known = [issuer.id for issuer in founded.issuers]
    return made.state.federation == founded.state.federation and any(
        issuer.id not in known for issuer in made.issuers
    )


def propose_renewed(
    session: Session,
    names: Sequence[str],
    federation: Path,
    output: Path,
    *,
    issuers_only: bool,
) -> None:
    """Writes a proposal to renew organisations and their issuers, or only the issuers."""
    founded = read_founded(federation)
    make = propose_issuers if issuers_only else propose_renewal
    write_made_proposal(session, output, lambda at_ms: make(founded, names, at_ms))


def propose_rotation(
    session: Session,
    key: str,
    custody: str,
    directory: Path,
    federation: Path,
    output: Path,
    extend: Path | None,
) -> None:
    """A proposal of the next generations of the organisation's or the issuer's key."""
    keyring, founded = opened(session, directory), read_founded(federation)
    other = read_ceremony(read_file_bounded(extend, ARMOUR_BYTES_MAX)) if extend else ()

    def make_at(at_ms: int) -> bytes:
        if key == ISSUER_KEY:
            return propose_issuer_rotation(founded, keyring, custody, at_ms)
        return propose_org_rotation(founded, keyring, custody, at_ms, other)

    write_made_proposal(session, output, make_at)
    session.say(f"{directory} now holds new keys that earlier backups lack. Back it up again.")


def make_succession_file(
    session: Session, directory: Path, federation: Path, output: Path, custody: str
) -> None:
    """Writes a holder's card for the next root. Idempotent."""
    keyring, founded = opened(session, directory), read_founded(federation)
    if (directory / CARD_FILE).exists():
        own = read_card(read_file_bounded(directory / CARD_FILE, ARMOUR_BYTES_MAX))
    else:  # a node's keyring has no card file
        org = founded.org_of(keyring).record
        own = make_card(keyring, name=org.name, namespaces=org.namespaces)
    card = make_succession_card(keyring, own, founded.root.record, clocks.entropy, custody)
    shown = {"organisation": card.name, "root_key": card.root_key.digest.hex()[:16]}
    write_made(session, output, write_card(card), shown)
    if keyring.rotations_to(ROOT_KEY, custody) > 1:
        session.say(
            "The next root only commits to the new key. A second succession starts using it."
        )
    session.say(
        f"{directory} now holds a new root key that earlier backups lack. Back it up again."
    )


def propose_successor(
    session: Session,
    cards: Sequence[Path],
    federation: Path,
    output: Path,
    without: Sequence[str],
    added: Sequence[Path],
    threshold: int,
) -> None:
    """A proposal of the root's successor."""
    founded = read_founded(federation)
    read = [read_card(read_file_bounded(path, ARMOUR_BYTES_MAX)) for path in cards]
    new = [read_card(read_file_bounded(path, ARMOUR_BYTES_MAX)) for path in added]

    def make_at(at_ms: int) -> bytes:
        return propose_succession(read, founded, at_ms, without, added=new, threshold=threshold)

    write_made_proposal(session, output, make_at)


def admit_file(session: Session, path: Path) -> None:
    """Submits a federation or revocation file to the node, which skips known records."""
    founded = read_admissible(path)
    with session.client() as client:
        answer = _admitted(client, founded.envelopes)
    fresh = int(answer["new"])
    count = len(founded.envelopes)
    data = {"file": str(path), "records": count, "new": fresh}
    session.emit(data, f"{fresh} of {count} records were new")
    session.warn(answer)


def _admit(client: Client, envelopes: Sequence[bytes]) -> int:
    """Submits records and returns how many were new. Raises `StateError` if one is refused."""
    return int(_admitted(client, envelopes)["new"])


def _admitted(client: Client, envelopes: Sequence[bytes]) -> dict[str, Any]:
    records = [base64.b64encode(envelope).decode("ascii") for envelope in envelopes]
    answer = client.call("admit_records", records=records)
    refused = [outcome for outcome in answer["outcomes"] if outcome != "admitted"]
    if refused:
        hint = remedy_of(refused[0])
        raise StateError(f"the node refused a record: {refused[0]}", hint=hint)
    return answer


def _issuer_shown(issuer: Signed[IssuerRecord], founded: Founded) -> dict[str, Any]:
    """`until` is for shared namespaces, which also need the organisation's record."""
    record = issuer.record
    org = founded.state.chain_of(RecordId(record.org_record))
    end_ms = min(record.not_after_ms, org.not_after_ms if org else 0)
    return {
        "issuer": record.inception.hex(),
        "record": issuer.id.hex(),
        "until": moment(end_ms),
        "private_until": moment(record.not_after_ms),
        "is_member": end_ms >= record.not_before_ms,
    }
