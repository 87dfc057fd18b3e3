"""Unattended issuer renewal, from records that the organisation's key signed in advance.

The organisation's key stays offline. The node stores the post-dated records and admits each when
its validity begins.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.errors import ConfigError, NotPermitted
from hive.federation.file import what_rests_under
from hive.federation.renewal import ends_of
from hive.protocol.core import Core
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.trust.capability import are_narrower
from hive.trust.envelope import parse_untrusted
from hive.trust.records import IssuerRecord, RootRecord
from hive.trust.verdicts import Admitted
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.codec import Array, Octets, decode_untrusted, encode
from hive.wire.ids import RecordId

SCHEDULE_META: Final = "issuer-schedule"
RECORD_COUNT_MAX: Final = 16
_BYTES_MAX: Final = 1 << 22
_SCHEDULE: Final = Array(Octets(1, _BYTES_MAX), RECORD_COUNT_MAX)


def verified_schedule(core: Core, envelopes: Sequence[bytes]) -> PutMeta:
    """The write that replaces the schedule. Verifies now, while the operator can still react."""
    if len(envelopes) > RECORD_COUNT_MAX:
        raise ConfigError(f"{len(envelopes)} records", hint=f"give at most {RECORD_COUNT_MAX}")
    own = core.trust.chain_of(core.own.record)
    hint = "use the founder's directory of this node's organisation"
    for envelope in envelopes:
        record = parse_untrusted(envelope).record
        if own is None or not isinstance(record, IssuerRecord) or record.inception != own.issuer:
            raise NotPermitted("the record does not renew this node's issuer", hint=hint)
        future = TrustState(core.federation, TrustConfig())
        for each in what_rests_under(core.trust, [own.leaf, RecordId(record.org_record)]):
            future.readmit(each, record.not_before_ms)
        if not isinstance(future.admit(envelope, record.not_before_ms), Admitted):
            raise NotPermitted("the issuer record does not verify", hint=hint)
    return PutMeta(SCHEDULE_META, encode(tuple(envelopes)))


def due_renewal(core: Core, now_ms: int) -> list[bytes]:
    """The scheduled record that extends the issuer's validity furthest now, if any does."""
    ends = ends_of(core.trust, core.own.record, now_ms)
    best_ms = max([now_ms, *(end for record, end in ends if isinstance(record, IssuerRecord))])
    newest = {r.inception: r.generation for r, _ in ends if not isinstance(r, RootRecord)}
    held = [each for r, _ in ends if isinstance(r, IssuerRecord) for each in r.capabilities]
    due = []
    for envelope, record in noted(core.reader, SCHEDULE_META, _parse) or ():
        org = core.trust.chain_of(RecordId(record.org_record))
        if org is None or org.generation < newest.get(record.org, 0):
            continue
        if record.generation < newest.get(record.inception, 0):
            continue  # it would extend a key that has been rotated
        if not are_narrower(held, record.capabilities):
            continue  # signed before a grant: agents with the new rights could not be renewed
        end_ms = min(record.not_after_ms, org.not_after_ms)
        if record.not_before_ms <= now_ms and end_ms > best_ms:
            due, best_ms = [envelope], end_ms
    return due


def scheduled_until_ms(trust: TrustState, reader: StoreReader) -> int:
    """When the last scheduled record expires, or the organisation's record that it names."""
    ends_ms = [
        min(record.not_after_ms, org.not_after_ms)
        for _, record in noted(reader, SCHEDULE_META, _parse) or ()
        if (org := trust.chain_of(RecordId(record.org_record)))
    ]
    return max(ends_ms, default=0)


def _parse(note: bytes) -> list[tuple[bytes, IssuerRecord]]:
    return [
        (envelope, record)
        for envelope in decode_untrusted(note, _SCHEDULE, bytes_max=_BYTES_MAX)
        if isinstance(record := parse_untrusted(envelope).record, IssuerRecord)
    ]
