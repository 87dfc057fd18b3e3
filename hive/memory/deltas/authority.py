"""The authority rule: an organisation amends only what its own agents wrote.

To amend is to forget, supersede or invalidate. The rule reads signed, immutable data only, so every
peer reaches the same verdict in any order of arrival. A delta without authority is still stored,
because author logs have no gaps and its target may not have arrived yet. It has no effect.

There is one exception. The remaining owners of a namespace can approve a forget of what a departed
organisation wrote there. Such a forget is marked, so that peers wait until they know its approval.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final, TypeAlias

from hive.errors import MalformedFrame
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, Header, Kind
from hive.trust import links
from hive.trust.envelope import parse_untrusted
from hive.trust.records import SessionRecord
from hive.trust.verification.state import TrustState
from hive.wire.ids import RecordId

DEPARTED_MARK: Final = b"hive/departed/v1"
"""Starts the salt of a forget of a departed organisation's deltas. The other half stays random."""

OrgOf: TypeAlias = Callable[[RecordId], bytes | None]
"""Maps an agent or session record to its organisation, or to None if the record is unknown."""


def may_amend(
    actor_org: bytes | None, namespace: str, target_org: bytes | None, target: Header
) -> bool:
    """Whether a delta that `actor_org` wrote in `namespace` has authority over `target`.

    An unknown organisation has no authority. Capabilities are checked separately.
    """
    is_amendable = namespace == target.namespace and target.kind not in PERMANENT_KINDS
    return is_amendable and bool(actor_org) and actor_org == target_org


def has_authority(trust: TrustState, actor_leaf: bytes, namespace: str, target: Header) -> bool:
    """`may_amend` for the agent or session record `actor_leaf`."""
    actor_org = trust.org_of(RecordId(actor_leaf))
    return may_amend(actor_org, namespace, trust.org_of(RecordId(target.leaf)), target)


def for_departed(forget: Draft) -> Draft:
    """Marks a forget as targeting a departed organisation's deltas."""
    salt = DEPARTED_MARK + forget.body.salt[len(DEPARTED_MARK) :]
    return replace(forget, body=replace(forget.body, salt=salt))


def is_for_departed(delta: Delta) -> bool:
    """Whether `for_departed` marked this delta."""
    if delta.header.kind != Kind.FORGET or DEPARTED_MARK not in delta.body:
        return False
    try:
        return ForgetBody.from_body_untrusted(delta.body).salt.startswith(DEPARTED_MARK)
    except MalformedFrame:
        return False


def org_in(record: Callable[[RecordId], bytes | None], leaf: bytes) -> bytes | None:
    """The organisation of `leaf` according to stored records; None if absent or damaged.

    A store keeps the records of every delta that it holds, so this needs no `TrustState`.
    """
    try:
        signed = parse_untrusted(record(RecordId(leaf)) or b"")
        if isinstance(signed.record, SessionRecord):
            signed = parse_untrusted(record(RecordId(signed.record.parent_record)) or b"")
    except MalformedFrame:
        return None
    return links.org_of(signed)
