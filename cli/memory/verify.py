"""`hive verify`."""

from __future__ import annotations

import json
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import click

from hive.errors import ConfigError, MalformedFrame

from ..common.command import command
from ..common.inputs import OLD_FILE, read_file_bounded
from ..common.output import FAILED, refusal_cause
from ..common.session import Session
from .verify_report import (
    describe_bundle,
    describe_certificate,
    describe_read_log,
    describe_receipts,
)

if TYPE_CHECKING:
    from hive.wire.ids import Digest

FEDERATION_BYTES_MAX = 8 * 1_024 * 1_024
ACKNOWLEDGEMENT_BYTES_MAX = 16 * 1_024 * 1_024
_FILE_HINT = (
    "use a file from `hive export --namespace NAME -o FILE.bundle` or `hive wait ID --json`; "
    "a JSON Lines export has no proofs"
)
_REVOKED = (
    "Entries refused as `revoked` are not in a revocation's seal: they were unknown at the time, "
    "or their namespace had been retired. `hive policy show NAMESPACE` shows a retirement. In "
    "that case verify without --revocation, and trust only a copy of the bundle that you had "
    "before the revocation."
)


@command(
    "verify", example="hive verify research.bundle --federation federation.root", has_home=False
)
@click.argument(
    "file", type=click.Path(path_type=Path, dir_okay=False, exists=True, allow_dash=True)
)
@click.option("--root", "root", metavar="HEX", help="The federation id that you trust.")
@click.option(
    "--federation",
    type=OLD_FILE,
    help="The federation file that you trust, from `hive org export`.",
)
@click.option(
    "--revocation",
    "revocations",
    type=OLD_FILE,
    multiple=True,
    help="Also apply this revocation file (repeatable).",
)
def verify(
    session: Session,
    file: Path,
    root: str | None,
    federation: Path | None,
    revocations: tuple[Path, ...],
) -> None:
    """Verify an exported bundle's signatures, chains, receipts and forks offline.

    Use `-` as FILE to read stdin. Without --root or --federation, the bundle is checked only
    against its own root, and the report says so. The exit code is 1 if anything does not verify.
    Omissions are detectable only as gaps within a log: a bundle cannot show later writes, forgets
    or revocations. A bundle from `hive export --lineage` must also hold every ancestor.

    A read log from `hive audit log --output` must have every record that its signed manifest lists.

    FILE may also be the --json output of a write or of `hive wait`. Its storage receipts are then
    checked against the durability class that it states.

    FILE may also be an erasure certificate, from `hive subject certificate` or `hive forget
    --status ID --json`. The exit code is then 0 only if every holder that it lists has confirmed.
    Retired nodes cannot confirm: they are shown as not covered, and do not change the exit code.
    """
    if root is not None and federation is not None:
        raise click.UsageError("use --root or --federation, not both")
    trusted = _digest(root) if root is not None else _of_file(federation)
    from hive.api.erasure.certificates import parse_certificate, verify_certificate
    from hive.memory.proofs import audit as read_log_file
    from hive.memory.proofs.bundle import FILE_BYTES_MAX, LINEAGE_MAGIC, verify_bundle
    from hive.memory.proofs.lineage import verify_lineage
    from hive.memory.proofs.storage_receipts import verify_acknowledgement
    from hive.node import clocks

    content = read_file_bounded(file, FILE_BYTES_MAX)
    now_ms = clocks.read().wall_us // 1_000
    known, lineage = _known(revocations, now_ms), None
    if (certificate := parse_certificate(content)) is not None:
        _report_erasure(session, verify_certificate(certificate, trusted, now_ms, known))
        return
    if (acknowledgement := _acknowledgement(content)) is not None:
        _report_receipts(session, verify_acknowledgement(acknowledgement, trusted, now_ms, known))
        return
    if content.startswith(read_log_file.MAGIC):
        _report_read_log(session, read_log_file.verify_read_log(content, trusted, now_ms, known))
        return
    if content.startswith(LINEAGE_MAGIC):
        report, lineage = verify_lineage(content, trusted, now_ms, known)
    else:
        report = verify_bundle(content, trusted, now_ms, known)
    data = json.loads(report.to_json())
    if lineage:
        data.update(lineage=asdict(lineage), is_valid=report.is_valid and not lineage.first_broken)
    session.emit(data, describe_bundle(data))
    if lineage and (broken := lineage.first_broken):
        cause = refusal_cause(broken.reason)
        session.say(f"First broken item: {broken.kind} {broken.id} ({cause})")
    if trusted is None:
        session.say("No trusted root was given: the bundle was checked only against its own root.")
    if not data["is_valid"] or (trusted is not None and not report.is_root_trusted):
        if revocations and any(each["reason"] == "revoked" for each in data["deltas"]):
            session.say(_REVOKED)
        if trusted is not None and not report.is_root_trusted:
            session.say("The bundle belongs to another federation, or lacks its first root.")
        session.say("The bundle does not verify.")
        click.get_current_context().exit(FAILED)


def _acknowledgement(content: bytes) -> Any:
    """The JSON object in a file of any Unicode encoding; None if it does not start like one."""
    if not content.lstrip(b"\xef\xbb\xbf\xff\xfe\0 \t\r\n").startswith(b"{"):
        return None
    if len(content) > ACKNOWLEDGEMENT_BYTES_MAX:
        raise MalformedFrame(
            f"this is not a hive bundle, and exceeds {ACKNOWLEDGEMENT_BYTES_MAX:,} bytes of JSON",
            hint=_FILE_HINT,
        )
    try:
        return json.loads(content)
    except (ValueError, RecursionError) as error:
        raise MalformedFrame(
            f"this is neither a hive bundle nor one JSON acknowledgement: {error}",
            hint=_FILE_HINT,
        ) from None


def _report_receipts(session: Session, report: dict[str, Any]) -> None:
    session.emit(report, describe_receipts(report))
    if not report["is_valid"]:
        session.say("The storage receipts do not verify.")
        click.get_current_context().exit(FAILED)
    if not report["is_root_trusted"]:
        session.say("No trusted root was given: the receipts were checked only against their own.")


def _report_read_log(session: Session, report: dict[str, Any]) -> None:
    session.emit(report, describe_read_log(report))
    if not report["is_valid"]:
        session.say("The read log does not verify.")
        click.get_current_context().exit(FAILED)
    if not report["is_root_trusted"]:
        session.say("No trusted root was given: the file was checked only against its own root.")


def _report_erasure(session: Session, report: dict[str, Any]) -> None:
    session.emit(report, describe_certificate(report))
    if not report["is_valid"]:
        session.say(f"The certificate does not verify: {report['problems'][0]}.")
    elif not report["is_complete"]:
        session.say("The certificate is authentic, but the erasure is incomplete.")
    if report["is_valid"] and not report["from_roster"]:
        session.say("Without a governance log, it lists only the holders that its issuer had met.")
    if report.get("former_members"):
        session.say("It does not cover the former members, which may have kept a copy.")
    if report["is_valid"] and not report["is_root_trusted"]:
        session.say("No trusted root was given: pass `--federation FILE` to check who signed it.")
    if not report["is_complete"]:
        click.get_current_context().exit(FAILED)


def _known(revocations: tuple[Path, ...], now_ms: int) -> list[bytes]:
    """The records in the revocation files, without duplicates."""
    if not revocations:
        return []
    from hive.federation.file import read_revocation
    from hive.trust.crypto.armour import PAGED_ARMOUR_BYTES_MAX

    contents = (read_file_bounded(path, PAGED_ARMOUR_BYTES_MAX) for path in revocations)
    read = [read_revocation(content, now_ms)[0].envelopes for content in contents]
    return list(dict.fromkeys(envelope for envelopes in read for envelope in envelopes))


def _digest(text: str) -> Digest:
    try:
        found = bytes.fromhex(text)
    except ValueError:
        found = b""
    if len(found) != 32:
        raise ConfigError(
            f"{text!r} is not a valid digest",
            hint="use 64 hexadecimal digits, as shown by `hive status`",
        )
    return cast("Digest", found)


def _of_file(federation: Path | None) -> Digest | None:
    if federation is None:
        return None
    from hive.federation.file import read_federation
    from hive.node import clocks

    content = read_file_bounded(federation, FEDERATION_BYTES_MAX)
    founded = read_federation(content, clocks.read().wall_us // 1_000)
    return cast("Digest", founded.state.federation)
