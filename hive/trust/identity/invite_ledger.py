"""The invites that an issuer's node has made, and their uses.

The ledger is stored as a list of `LedgerEntry`. A single-use invite is one entry. An invite that is
reusable or cancelled is an entry that holds `InviteTerms`, and one entry with an `InviteUse` for
each use.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import field, replace
from enum import StrEnum
from typing import Annotated, Final, NamedTuple, TypeAlias

from hive.errors import ConfigError, MalformedFrame, StateError
from hive.lazy_dataclass import dataclass
from hive.truncation import truncate_utf8
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.identity.invite import (
    EnrolmentRequest,
    Invite,
    named_invite,
    open_request,
    require_sound,
)
from hive.trust.records import RECORD_BYTES_MAX
from hive.wire.codec import Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, Digest, digest
from hive.wire.schema import Record, label_of_untrusted, record

USES_MAX: Final = 1_000
INVITE_COUNT_MAX: Final = 1_024
ENTRY_COUNT_MAX: Final = 16_384
_WRAPPED_BYTES_MAX: Final = RECORD_BYTES_MAX - 64

_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Number = Annotated[int, Integer()]


class InviteReason(StrEnum):
    """Why an invite is refused."""

    UNKNOWN = "unknown"
    EXPIRED = "expired"
    USED = "used"
    CANCELLED = "cancelled"


@record("invite-entry", 1, bytes_max=RECORD_BYTES_MAX + 512, kw_only=True)
class LedgerEntry(Record):
    """One stored row. `used_by` is the digest of a request."""

    invite: Annotated[bytes, Octets(1, RECORD_BYTES_MAX)]
    is_used: Annotated[bool, Flag()]
    used_by: _Id
    used_at_ms: _Number
    refused_count: _Number


@record("invite-terms", 1, bytes_max=RECORD_BYTES_MAX)
class InviteTerms(Record):
    """An invite, with what only its issuer knows about it."""

    invite: Annotated[bytes, Octets(1, _WRAPPED_BYTES_MAX)]
    uses_max: Annotated[int, Integer(1, USES_MAX)]
    is_cancelled: Annotated[bool, Flag()]


@record("invite-use", 1, bytes_max=256)
class InviteUse(Record):
    """One use of an invite: its number, counted from 1, and the new member's name."""

    invite: _Id
    number: _Number
    name: Annotated[str, Text(NAME_BYTES_MAX)]
    at_ms: _Number


@dataclass(frozen=True, slots=True)
class Honoured:
    """An accepted request. `is_repeat` marks a retransmission of the same bytes."""

    invite: Invite
    request: EnrolmentRequest
    is_repeat: bool
    use: InviteUse | None = None
    """Set if the invite is reusable."""
    is_cancelled: bool = False
    """Whether the invite was cancelled after this request first arrived."""


@dataclass(frozen=True, slots=True)
class InviteRefusal:
    """Why an invite was refused. `invite` is set if the sender proved that it has the secret."""

    reason: InviteReason
    detail: str
    invite: Invite | None = None


Judged: TypeAlias = Honoured | InviteRefusal


@dataclass(slots=True)
class IssuedInvite:
    """An invite in the ledger."""

    invite: Invite
    uses_max: int = 1
    is_cancelled: bool = False
    refused_count: int = 0
    uses: dict[bytes, InviteUse] = field(default_factory=dict)
    """By the digest of the request."""

    def entries(self) -> list[LedgerEntry]:
        """The rows to store."""
        body = self.invite.to_body()
        if self.uses_max == 1 and not self.is_cancelled:
            return [self._entry(body, next(iter(self.uses), None))]
        terms = InviteTerms(body, self.uses_max, self.is_cancelled)
        uses = (self._entry(use.to_body(), request) for request, use in self.uses.items())
        return [self._entry(terms.to_body(), None), *uses]

    def merged(self, other: IssuedInvite) -> IssuedInvite:
        """With the uses and the cancellation from a standby's copy."""
        uses: dict[bytes, InviteUse] = {}
        for request, use in sorted([*self.uses.items(), *other.uses.items()], key=_use_order):
            if len(uses) < self.uses_max:
                uses.setdefault(request, use)
        invite = self.invite if self.invite.capabilities else other.invite
        result = replace(self, invite=invite, uses=uses)
        if self.is_cancelled or other.is_cancelled:
            _cancel(result)
        return result

    def _entry(self, body: bytes, request: bytes | None) -> LedgerEntry:
        return LedgerEntry(
            invite=body,
            is_used=request is not None,
            used_by=request or bytes(DIGEST_BYTES),
            used_at_ms=self.uses[request].at_ms if request else 0,
            refused_count=self.refused_count,
        )


class InviteFacts(NamedTuple):
    """What a ledger asks of the rest of the node."""

    last_use_seen: Callable[[Digest], int]
    """The highest use of an invite in node records. It is ahead of a ledger that was reverted."""
    is_name_taken: Callable[[str], bool]
    """Whether a member has a name."""
    is_exposed: Callable[[Digest], bool]
    """Whether a compromised node has a reusable invite, which cancels it."""
    has_ended: Callable[[bytes], bool]
    """Whether the organisation knows of a cancellation or last use that the ledger lacks."""
    confirmed_ms: Callable[[int], int]
    """The time that has certainly passed. An invite that has expired only by the wall clock works
    again if that clock is corrected. So it is kept while there is room, and a new invite for its
    name still cancels it."""


NO_FACTS: Final = InviteFacts(
    last_use_seen=lambda invite: 0,
    is_name_taken=lambda name: False,
    is_exposed=lambda invite: False,
    has_ended=lambda secret: False,
    confirmed_ms=lambda now_ms: now_ms,
)
"""For a copy of another node's ledger, which is only read and admits nobody."""


class InviteLedger:
    """The invites of this node and its standbys. Bounded; the caller persists `export()`."""

    def __init__(self, facts: InviteFacts) -> None:
        self._facts = facts
        self._issued: dict[Digest, IssuedInvite] = {}

    def issue(self, invite: Invite, now_ms: int, uses: int = 1) -> None:
        """Records a new invite. It cancels an open one for the same name, which may have gone to
        the wrong person. Raises `StateError` if the ledger is full."""
        require_sound(invite)
        _require_valid_uses(invite, uses)
        self._drop_expired(now_ms, uses)
        replaced = self._open_for(invite.name, invite.kind, now_ms) if invite.name else []
        if not self._has_room(uses, self._issued.values()):
            kept = [x for x in self._issued.values() if not x.is_cancelled and x not in replaced]
            if not self._has_room(uses, kept):
                raise StateError(
                    f"the limit of {INVITE_COUNT_MAX} open invites, or of {ENTRY_COUNT_MAX} "
                    "uses, has been reached",
                    hint="cancel some with `hive invite NAME --cancel`, or wait until they expire",
                )
            self._issued = {each.invite.id: each for each in kept}
        for each in replaced:
            _cancel(each)
        self._issued[invite.id] = IssuedInvite(invite, uses)

    def merge(self, received: IssuedInvite, now_ms: int) -> None:
        """Takes a standby's copy of an invite, unless it has expired or the ledger is full."""
        id = received.invite.id
        if id in self._issued:
            self._issued[id] = self._issued[id].merged(received)
        elif now_ms <= received.invite.not_after_ms:
            self._drop_expired(now_ms, received.uses_max)
            if self._has_room(received.uses_max, self._issued.values()):
                self._issued[id] = received.merged(received)

    def unexpired(self, now_ms: int) -> list[IssuedInvite]:
        """Including the used and the cancelled ones."""
        return [issued for issued in self._issued.values() if now_ms <= issued.invite.not_after_ms]

    def ended(self, now_ms: int) -> list[Invite]:
        """The unexpired invites that are cancelled or used up."""
        return [
            issued.invite
            for issued in self.unexpired(now_ms)
            if issued.is_cancelled or self.used_count(issued) >= issued.uses_max
        ]

    def _has_room(self, uses: int, issued: Iterable[IssuedInvite]) -> bool:
        rows = [1 + each.uses_max for each in issued]
        return len(rows) < INVITE_COUNT_MAX and sum(rows) + 1 + uses <= ENTRY_COUNT_MAX

    def _drop_expired(self, now_ms: int, uses: int) -> None:
        """Prepares for a new invite with this many uses."""
        kept = self.unexpired(self._facts.confirmed_ms(now_ms))
        if not self._has_room(uses, kept):
            kept = self.unexpired(now_ms)
        self._issued = {issued.invite.id: issued for issued in kept}

    def cancel(self, name: str, kind: str, now_ms: int) -> bool:
        """Cancels the open invites of a name and kind. False if there is none."""
        found = self._open_for(name, kind, now_ms)
        for each in found:
            _cancel(each)
        return bool(found)

    def _open_for(self, name: str, kind: str, now_ms: int) -> list[IssuedInvite]:
        usable = self.open(self._facts.confirmed_ms(now_ms))
        return [x for x in usable if (x.invite.name, x.invite.kind) == (name, kind)]

    def open(self, now_ms: int) -> list[IssuedInvite]:
        """The invites that can still be used, oldest first."""
        return [each for each in self._issued.values() if self._refusal(each, now_ms) is None]

    def expired(self, now_ms: int) -> list[IssuedInvite]:
        """Those that expired before they were used up or cancelled. A new invite drops them."""
        return [
            each
            for each in self._issued.values()
            if (refusal := self._refusal(each, now_ms)) and refusal.reason is InviteReason.EXPIRED
        ]

    def find(self, invite: Digest) -> Invite | None:
        """An issued invite, even if used or expired. Its secret decrypts the request."""
        issued = self._issued.get(invite)
        return issued.invite if issued else None

    def is_reusable(self, invite: Digest) -> bool:
        return invite in self._issued and self._issued[invite].uses_max > 1

    def used_count(self, issued: IssuedInvite) -> int:
        seen = self._facts.last_use_seen(issued.invite.id) if issued.uses_max > 1 else 0
        return max([seen, len(issued.uses), *(each.number for each in issued.uses.values())])

    def spend(self, untrusted_request: bytes, now_ms: int) -> Judged:
        """Decrypts a request and spends one use of its invite.

        The same bytes again are a retransmission, which spends nothing. Raises `MalformedFrame` if
        the request was not encrypted with the invite's secret.
        """
        id = named_invite(untrusted_request)
        issued = self._issued.get(id)
        if issued is None:
            return InviteRefusal(InviteReason.UNKNOWN, id.hex()[:12])
        request = open_request(issued.invite.secret, untrusted_request)
        key = _request_digest(untrusted_request)
        is_repeat = key in issued.uses
        if not is_repeat:
            if refusal := self._refusal(issued, now_ms):
                issued.refused_count += 1
                return refusal
            name = self._free_name(issued.invite, request, now_ms) if self.is_reusable(id) else ""
            issued.uses[key] = InviteUse(id, self.used_count(issued) + 1, name, now_ms)
        use = issued.uses[key] if self.is_reusable(id) else None
        return Honoured(issued.invite, request, is_repeat, use, issued.is_cancelled)

    def refund(self, untrusted_request: bytes) -> None:
        """Undoes the latest `spend`, for a request that got no record."""
        del self._issued[named_invite(untrusted_request)].uses[_request_digest(untrusted_request)]

    def _refusal(self, issued: IssuedInvite, now_ms: int) -> InviteRefusal | None:
        if issued.is_cancelled:
            reason, what = InviteReason.CANCELLED, "was cancelled, or replaced by a newer one"
        elif self.used_count(issued) >= issued.uses_max:
            times = f"{issued.uses_max} times" if issued.uses_max > 1 else "once"
            reason, what = InviteReason.USED, f"is used up: it was already used {times}"
        elif now_ms > issued.invite.not_after_ms:
            reason, what = InviteReason.EXPIRED, "has expired"
        elif self._facts.has_ended(issued.invite.secret):
            reason, what = InviteReason.CANCELLED, "was cancelled, or is used up"
        elif issued.uses_max > 1 and self._facts.is_exposed(issued.invite.id):
            reason = InviteReason.CANCELLED
            what = "was cancelled, because a node that joined with it is compromised"
        else:
            return None
        return InviteRefusal(reason, f"the invite for {issued.invite.name!r} {what}", issued.invite)

    def _free_name(self, invite: Invite, request: EnrolmentRequest, now_ms: int) -> str:
        """The requested name if it is free. Otherwise it is numbered: pod-1, pod-2 and so on."""
        reserved = {use.name for each in self._issued.values() for use in each.uses.values()}
        reserved |= {each.invite.name for each in self.open(now_ms)}
        name = base = request.name or invite.name
        number = 0
        while name in reserved or self._facts.is_name_taken(name):
            number += 1
            suffix = f"-{number}"
            name = truncate_utf8(base, NAME_BYTES_MAX - len(suffix)) + suffix
        return name

    def export(self) -> tuple[bytes, ...]:
        """The encoded entries, for the caller to store and pass to `restore`."""
        return tuple(entry.to_body() for each in self._issued.values() for entry in each.entries())

    def restore(self, bodies: Iterable[bytes]) -> None:
        """Loads the output of `export`; raises `MalformedFrame` before changing anything.

        Invites in an unsupported format are dropped.
        """
        restored: dict[Digest, IssuedInvite] = {}
        for entry in map(LedgerEntry.from_body_untrusted, bodies):
            if label_of_untrusted(entry.invite) == InviteUse.LABEL:
                use = InviteUse.from_body_untrusted(entry.invite)
                if owner := restored.get(Digest(use.invite)):
                    owner.uses[entry.used_by] = use
                continue
            with suppress(MalformedFrame):
                issued = _issued_in(entry)
                restored[issued.invite.id] = issued
        self._issued = restored


def _issued_in(entry: LedgerEntry) -> IssuedInvite:
    if label_of_untrusted(entry.invite) == InviteTerms.LABEL:
        terms = InviteTerms.from_body_untrusted(entry.invite)
        invite = Invite.from_body_untrusted(terms.invite)
        return IssuedInvite(invite, terms.uses_max, terms.is_cancelled, entry.refused_count)
    invite = Invite.from_body_untrusted(entry.invite)
    uses = {entry.used_by: InviteUse(invite.id, 1, "", entry.used_at_ms)} if entry.is_used else {}
    return IssuedInvite(invite, refused_count=entry.refused_count, uses=uses)


def _use_order(pair: tuple[bytes, InviteUse]) -> tuple[int, bytes, int, str]:
    request, use = pair
    return use.at_ms, request, use.number, use.name


def _cancel(issued: IssuedInvite) -> None:
    issued.is_cancelled = True
    if not issued.uses:  # its rights are not needed again, and it must fit into `InviteTerms`
        issued.invite = replace(issued.invite, capabilities=())


def _require_valid_uses(invite: Invite, uses: int) -> None:
    if not 1 <= uses <= USES_MAX:
        raise ConfigError(f"an invite cannot have {uses} uses", hint=f"use 1 to {USES_MAX}")
    if uses > 1 and (invite.kind != "node" or not invite.name):
        hint = "give a name for the nodes, or omit `uses`"
        raise ConfigError("only a named invite for nodes can be used several times", hint=hint)
    if uses > 1 and len(invite.to_body()) > _WRAPPED_BYTES_MAX:
        raise ConfigError("the invite is too large", hint="give fewer or shorter prefixes")


def _request_digest(untrusted_request: bytes) -> Digest:
    return digest("hive/enrolment-request", untrusted_request)
