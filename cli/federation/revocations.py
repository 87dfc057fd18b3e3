"""Proposes revocations that need several signatures, and displays them for review."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from hive.errors import MalformedFrame, StateError
from hive.federation.ceremony import read_ceremony
from hive.federation.file import ODD, Founded
from hive.trust.crypto.armour import PAGED_ARMOUR_BYTES_MAX
from hive.trust.records import (
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    RootRecord,
    sealed_count,
)
from hive.wire.ids import RecordId

from ..common.files import PUBLIC, write_once
from ..common.flags import warn
from ..common.inputs import read_file_bounded
from ..common.output import counted
from ..common.session import Session
from ..common.times import moment

_REVOCABLE: Final = (OrgRecord, IssuerRecord, NodeRecord, AgentRecord)


def propose_revoked(session: Session, output: Path, wanted: Mapping[str, Any]) -> None:
    """Writes a proposal drafted by the node. An existing file with the same terms is kept."""
    with session.online_client() as client:
        made = client.call("propose_revocation", **wanted)
    proposal = made.pop("proposal").encode("ascii")
    data = {"file": str(output), **made}
    old = _terms(_first_record(output)) if output.exists() else ()
    if old[:2] == (new := _terms(read_ceremony(proposal)[0]))[:2]:
        session.emit(data, str(output))
        if old != new:
            warn(f"--reason and --by have no effect: {output} has other terms; move it away first")
        session.say("A proposal for this revocation already exists and is unchanged.")
        return
    write_once(output, proposal, PUBLIC)
    session.emit(data, str(output))
    session.warn(made)
    session.say(f"It needs {counted(made['signatures_needed'], 'signature')}: `hive org sign`.")


def _first_record(path: Path) -> object:
    try:
        return read_ceremony(read_file_bounded(path, PAGED_ARMOUR_BYTES_MAX))[0]
    except MalformedFrame as error:
        raise StateError(
            f"{path} already exists and is not a valid proposal: {error}",
            hint="choose another file",
        ) from None


def _terms(record: object) -> tuple[object, ...]:
    """The fields that identify a proposal. The date and log positions vary between runs."""
    if not isinstance(record, RevocationRecord):
        return ()
    keeps_nothing = not record.seal and not sealed_count(record)
    return record.subject, record.generation, record.reason, record.signer_record, keeps_nothing


def revocation_shown(revocation: RevocationRecord, evidence: Founded | None) -> dict[str, Any]:
    """A revocation's fields, for review. Raises unless the evidence identifies its subject."""
    subject = _subject_in(revocation, evidence)
    signer = evidence.state.signed(RecordId(revocation.signer_record)) if evidence else None
    if subject is None or signer is None or evidence is None:
        raise MalformedFrame("the proposal does not prove which identity it revokes", hint=ODD)
    owner = next(
        (org.record.name for org in evidence.orgs if org.record.inception == revocation.org), ""
    )
    voices = signer.record
    count = len(voices.keys) if isinstance(voices, OrgRecord | RootRecord) else 1
    needed = voices.threshold if isinstance(voices, OrgRecord | RootRecord) else 1
    return {
        "record": "revocation",
        "ends": _named(subject, owner, revocation.generation),
        "inception": revocation.subject.hex(),
        "generation": revocation.generation,
        "reason": revocation.reason,
        "at": moment(revocation.at_ms),
        "logs_that_stay_good": sealed_count(revocation),
        "signed_by": f"{needed} of {count} of the {voices.LABEL} {getattr(voices, 'name', '')}",
    }


def _subject_in(
    revocation: RevocationRecord, evidence: Founded | None
) -> OrgRecord | IssuerRecord | NodeRecord | AgentRecord | None:
    """The subject's newest verified record in the evidence."""
    found = None
    for kind in _REVOCABLE if evidence else ():
        for signed in evidence.state.records_of(kind) if evidence else ():
            record = signed.record
            assert isinstance(record, _REVOCABLE)
            is_newest = found is None or record.generation >= found.generation
            if record.inception == revocation.subject and is_newest:
                found = record
    return found


def _named(
    subject: OrgRecord | IssuerRecord | NodeRecord | AgentRecord, owner: str, generation: int
) -> str:
    """What a revocation of that generation ends. `subject` is the identity's newest record."""
    if generation < subject.generation and isinstance(subject, OrgRecord | IssuerRecord):
        kind = "organisation" if isinstance(subject, OrgRecord) else "issuer"
        return f"the earlier {kind} key of {owner}, and whatever still depends on it"
    if isinstance(subject, OrgRecord):
        return f"the whole organisation {subject.name}"
    if isinstance(subject, IssuerRecord):
        return f"the issuer of {owner}, with every node and agent below it"
    return f"the {subject.LABEL} {subject.name} of {owner}"
