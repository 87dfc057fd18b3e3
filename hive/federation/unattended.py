"""What a root holder's node signs without its operator: renewals that are due, and nothing else.

Such a renewal changes no right, root holder or threshold.
"""

from __future__ import annotations

from typing import Final

from hive.errors import NotPermitted
from hive.federation.file import Founded, ends_ms, newest
from hive.federation.requests import RENEW, ROOT, Request
from hive.trust.records import OrgRecord, RootRecord
from hive.wire.clock import HLC_AHEAD_MS_MAX

REQUEST_AGE_MS_MAX: Final = 60_000


def _is_due(record: RootRecord | OrgRecord, end_ms: int, now_ms: int) -> bool:
    return end_ms - now_ms <= (record.not_after_ms - record.not_before_ms) // 2


def is_root_due(root: RootRecord, now_ms: int) -> bool:
    return _is_due(root, root.not_after_ms, now_ms)


def due_orgs(founded: Founded, now_ms: int) -> list[OrgRecord]:
    """The members with under half a lifetime left that the root can extend, most urgent first."""
    trust, root_end_ms = founded.state, founded.root.record.not_after_ms
    ends = [(ends_ms(trust, org), org) for org in newest(founded.orgs, now_ms)]
    return [
        org.record
        for end_ms, org in sorted(ends, key=lambda each: each[0])
        if max(end_ms, now_ms) < root_end_ms and _is_due(org.record, end_ms, now_ms)
        if not trust.is_signer_revoked(org.id)
    ]


def holders_of(root: RootRecord) -> tuple[str, ...]:
    return tuple(sorted({each.holder for each in root.keys}))


def root_quorum(root: RootRecord) -> int:
    """How many root holders renew the root unattended.

    A successor voids its rivals, and organisation records that the old root signs later. So the
    quorum must overlap every group of root holders that can sign either.
    """
    return max(root.threshold, root.next_threshold, len(holders_of(root)) - root.threshold + 1)


def require_plain_renewal(request: Request, founded: Founded, now_ms: int) -> None:
    """Raises `NotPermitted` unless the request is dated now and only renews what is due."""
    root = founded.root.record
    if not -HLC_AHEAD_MS_MAX <= now_ms - request.at_ms <= REQUEST_AGE_MS_MAX:
        raise NotPermitted("the request is misdated", hint="synchronise both nodes' clocks")
    if request.kind == ROOT:
        is_unchanged = (request.holders, request.threshold) == (holders_of(root), root.threshold)
        if is_unchanged and root.threshold == root.next_threshold and is_root_due(root, now_ms):
            return
    elif request.kind == RENEW and request.name in (x.name for x in due_orgs(founded, now_ms)):
        return
    raise NotPermitted("the request is not a renewal that is due", hint="use `hive org approve`")
