"""Tells a joining writer which organisations co-own the namespaces of its invite.

A node otherwise learns of an organisation only when it meets one of its nodes, and until then takes
a shared namespace for a private one. `commons` is left out: it is known to be shared.
"""

from __future__ import annotations

from hive.federation.file import what_rests_under
from hive.memory.namespaces import COMMONS
from hive.trust.capability import ISSUE_AGENT, covers_namespace
from hive.trust.identity.invite import ANSWER_BYTES_MAX, ANSWER_RECORD_COUNT_MAX, Invite
from hive.trust.records import OrgRecord
from hive.trust.verdicts import Admitted
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import RecordId


def with_co_owners(
    trust: TrustState, invite: Invite, path: tuple[bytes, ...], now_ms: int
) -> tuple[bytes, ...]:
    """Adds one co-owner of each prefix to `path`, the records that an enrolment answer carries.

    Returns `path` itself if they would not fit, or the joiner would refuse one of them.
    """
    offered = [each.prefix for each in invite.capabilities if each.actions & ISSUE_AGENT]
    owners: dict[str, RecordId] = {}
    for signed in trust.records_of(OrgRecord) if offered else ():
        org = signed.record
        assert isinstance(org, OrgRecord)
        for name in org.namespaces if org.name != invite.org else ():
            is_related = (covers_namespace(x, name) or covers_namespace(name, x) for x in offered)
            if any(is_related) and not covers_namespace(COMMONS, name):
                owners[name] = signed.id
    if not owners:
        return path
    records = (*dict.fromkeys((*path[:-1], *what_rests_under(trust, [*owners.values()]))), path[-1])
    if len(records) > ANSWER_RECORD_COUNT_MAX or sum(map(len, records)) > ANSWER_BYTES_MAX // 2:
        return path
    joiner = TrustState(trust.federation, TrustConfig())
    return records if all(isinstance(joiner.admit(x, now_ms), Admitted) for x in records) else path
