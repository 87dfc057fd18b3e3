"""The file handling behind `hive governance`: charters and exported logs."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from functools import reduce
from pathlib import Path
from typing import Any, Final

import click

from hive.errors import MalformedFrame, NotPermitted, StateError
from hive.federation.governance_files import LOG_TITLE, CharterFile, read_lines, verify_log
from hive.protocol.certified_log.certificates import ChainVerifier
from hive.protocol.certified_log.charter import UPGRADE_ACTION, VOTERS, check_voters
from hive.protocol.certified_log.quorum import quorum_size
from hive.trust.crypto.armour import SEALED_ARMOUR_BYTES_MAX

from ..common.inputs import read_file_bounded
from ..common.keyrings import opened
from ..common.output import entries
from ..common.session import Session
from ..common.times import moment
from .ceremonies import present_ms, read_founded, write_made
from .review import review

_UNCHANGED: Final = "The governance log already has these voters and settings. Nothing changed."


def draft(
    session: Session,
    action: str,
    directories: Sequence[Path],
    output: Path | None,
    *,
    is_confirmed: bool = True,
    **options: Any,
) -> None:
    """Drafts a charter, signs it with the keys at hand, and applies or writes it."""
    # Keyrings open first: a reset must be applied before the log moves on.
    keyrings = {directory: opened(session, directory) for directory in directories}
    with session.client() as client:
        drafted = client.call("governance_draft", action=action, **options)
        session.warn(drafted)
        if drafted["is_applied"]:
            status = client.call("governance_status")
            position = {"generation": status["generation"], "index": status["index"]}
            unwritten = f" {output} was not written." if output else ""
            session.emit(position | {"changed": False}, _UNCHANGED + unwritten)
            return
        if drafted.get("warnings") and not is_confirmed and output is None:
            session.confirm("Continue anyway?")
        file = CharterFile.read(drafted["charter"].encode())
        for directory, keyring in keyrings.items():
            file = _require_signed(file.signed_by(keyring, present_ms()), directory)
        shown = _describe(file)
        if output is not None:
            write_charter(session, output, file)
            return
        if len(shown["signed_by"]) < shown["signatures_needed"]:
            raise NotPermitted(
                f"{shown['signatures_needed']} of the root's holders must sign this change",
                hint="write the charter with `-o FILE` for them to sign, or add their `--dir`",
            )
        _report(session, file, client.call("governance_apply", charter=file.to_text().decode()))


def write_charter(session: Session, output: Path, file: CharterFile) -> None:
    """Writes a charter for the holders to sign."""
    write_made(session, output, file.to_text(), _describe(file))
    if file.signed.charter.action == UPGRADE_ACTION:
        session.say("This charter is not needed: a federation switches its formats by itself.")
    else:
        session.say("Next: `hive governance sign` by each holder, then `hive governance apply`.")


def upgrade_charter(
    session: Session, paths: Sequence[Path], directories: Sequence[Path]
) -> CharterFile:
    """The merged copies of an upgrade's charter, or a new one, signed with the keys at hand."""
    if paths:
        file = reduce(CharterFile.merged, map(_read, paths))
    else:
        file = CharterFile.read(session.call("upgrade_draft")["charter"].encode())
    for directory in directories:
        file = _require_signed(file.signed_by(opened(session, directory), present_ms()), directory)
    return file


def sign_file(
    session: Session, path: Path, directory: Path, output: Path, *, is_agreed: bool
) -> None:
    """Displays a charter, asks for confirmation on a terminal, and writes a signed copy."""
    file = _read(path)
    if file.signed.charter.action != UPGRADE_ACTION:
        check_voters(file.signed.charter.voters, file.signed.charter.faults)
    session.say(review(_describe(file)))
    if not is_agreed and sys.stdin.isatty():
        click.confirm("Sign this charter?", abort=True, err=True)
    file = _require_signed(file.signed_by(opened(session, directory), present_ms()), directory)
    write_made(session, output, file.to_text(), _describe(file))


def apply_files(session: Session, paths: Sequence[Path]) -> None:
    """Merges the signatures of all copies and submits the charter."""
    file = reduce(CharterFile.merged, map(_read, paths))
    _report(session, file, session.call("governance_apply", charter=file.to_text().decode()))


def _read(path: Path) -> CharterFile:
    try:
        return CharterFile.read(read_file_bounded(path, SEALED_ARMOUR_BYTES_MAX))
    except MalformedFrame as error:
        raise MalformedFrame(f"{path}: {error}", hint=error.hint) from None


def _require_signed(file: CharterFile | None, directory: Path) -> CharterFile:
    if file is None:
        raise NotPermitted(
            f"{directory} holds no key of this federation's root",
            hint="use the keyring that `hive found card` made for a founder",
        )
    return file


def _describe(file: CharterFile) -> dict[str, Any]:
    charter, root = file.signed.charter, file.root(present_ms())
    what = {"action": charter.action, "federation": root.name, "drafted": moment(charter.at_ms)}
    signers = {"signed_by": file.signed.holders(root), "signatures_needed": root.threshold}
    if charter.action == UPGRADE_ACTION:
        return {**what, "effect": "selects the current formats, which are the default", **signers}
    return {
        **what,
        "after_entry": charter.index,
        "head": charter.head.hex(),
        "voters": [
            {"name": each.name, "region": each.region, "id": each.peer.hex()[:12]}
            | {"key": each.key.digest.hex()[:16]}
            for each in charter.voters
        ],
        "faults": charter.faults,
        "quorum": quorum_size(len(charter.voters), charter.faults),
        "new_freshness_issuers": [each.hex()[:16] for each in charter.issuers],
        **signers,
    }


def _report(session: Session, file: CharterFile, position: dict[str, Any]) -> None:
    if not position["changed"]:
        session.emit(position, _UNCHANGED)
        return
    charter = file.signed.charter
    what = "The voter change starts" if charter.action == VOTERS else "The governance log starts"
    quorum = f"{quorum_size(len(charter.voters), charter.faults)} of {len(charter.voters)}"
    session.emit(position, f"{what} at entry {position['index']}, with a quorum of {quorum}.")


def _export(session: Session, first: int, last: int) -> tuple[list[bytes], int]:
    """The lines of a log or segment, and the number of its entries."""
    with session.client() as client:
        bounds = {"first": first, "last": last}
        page = client.call("governance_export", **bounds)
        lines = [LOG_TITLE, *page["header"].encode().splitlines()]
        done, last = first - 1, page["count"]
        while entries := page["lines"][: last - done]:
            lines += (line.encode() for line in entries)
            done += len(entries)
            page = client.call("governance_export", after=done, **bounds)
    return lines, done - first + 1


def export_log(session: Session, output: Path, first: int, last: int) -> None:
    """Writes this node's whole log, or a segment of it."""
    lines, count = _export(session, first, last)
    write_made(session, output, b"\n".join([*lines, b""]), {"entries": count})


def _verify_file(path: Path) -> ChainVerifier:
    with path.open("rb") as file:
        return verify_log(read_lines(file), present_ms())


def verify_export(
    session: Session, path: Path | None, federation: Path | None, after: Path | None
) -> None:
    """Verifies an exported log or segment, or what this node holds."""
    trusted = read_founded(federation).state.federation if federation else None
    if path is None:
        status = session.call("governance_status")
        first = 1 if status["archive"] else status["first"]
        verifier = verify_log(_export(session, first, 0)[0], present_ms())
    else:
        verifier = _verify_file(path)
    if after is not None:
        earlier = _verify_file(after)
        if (earlier.index + 1, earlier.head) != (verifier.first, verifier.previous):
            raise StateError(
                f"entry {verifier.first} does not continue {after}, which ends at {earlier.index}",
                hint="give adjacent segments; if they are adjacent, do not trust this log",
            )
    found = verifier.trust.federation
    if trusted not in (None, found):
        raise StateError("the log belongs to another federation", hint="do not trust this log")
    count = verifier.index - verifier.first + 1
    report = {"verified": True, "entries": count, "head": verifier.head.hex()}
    if verifier.first > 1:
        report |= {"first": verifier.first, "previous": verifier.previous.hex()}
    report["federation"] = found.hex()
    start = f", from entry {verifier.first:,}" if verifier.first > 1 else ""
    lines = [
        f"The log verifies: {entries(count)}{start}.",
        f"Its last entry is {verifier.head.hex()}.",
        f"Its federation is {found.hex()}.",
    ]
    session.emit(report, "\n".join(lines))
    if path is not None and trusted is None:
        session.say("Checked against the file's own root only: add --federation to pin it.")
