"""The organisation invites that this node issued, and the requests whose votes it collects.

Every change is on disk before the reply is sent. A request counts as approved once its record is in
the trust state, so a crash between storing the record and updating this ledger loses nothing.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final, Protocol

import trio

from hive.errors import ConfigError, HiveError, NotFound, NotPermitted, StateError
from hive.federation.cards import Card
from hive.federation.ceremony import combine_ceremony
from hive.federation.file import Founded, lineage, read_federation, read_revocation, remedy_of
from hive.federation.invites import JoinAnswer, JoinRequest, OrgInvite
from hive.federation.requests import (
    APPROVED,
    EXPEL,
    EXPIRED,
    GRANT,
    JOIN,
    OPPOSED,
    PENDING,
    REASON_BYTES_MAX,
    REJECTED,
    RENEW,
    REQUEST_BYTES_MAX,
    REQUEST_LIFE_MS,
    ROOT,
    VOTERS,
    Request,
    Tally,
    Vote,
    is_overtaken,
    member,
)
from hive.federation.rights import read_grant
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.orgs.messages import LISTED_BYTES_MAX, OPEN_COUNT_MAX, TO_INVITER, TO_JOINER
from hive.protocol.core import Core
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.store.lmdb.store import LmdbStore
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.crypto.keys import is_sound, verify
from hive.trust.identity.departures import departures
from hive.trust.identity.invite import invite_id, named_invite, open_message, seal_message
from hive.wire.codec import Array, Fields, Octets, decode_untrusted, encode

META: Final = "org-requests"
NOTES_META: Final = "org-request-notes"
"""The fields of the entries that the format of `META` does not admit."""
NO_REQUESTS: Final = PutMeta(META, encode(()))
"""Clears the ledger of a restored store, which cannot know what was decided after the backup."""
ENTRY_COUNT_MAX: Final = 128
_CANCELLED_MS: Final = 0
"""The expiry that marks a cancelled invite."""
_STORED: Final = Array(Fields((Octets(0, REQUEST_BYTES_MAX),) * 2), ENTRY_COUNT_MAX)


@dataclass(slots=True)
class Entry:
    """An unused invite, a request, or both."""

    invite: OrgInvite | None
    request: Request | None
    maker: str = ""
    """The name of the node that made it. It can be empty for this node."""
    changed_ms: int = 0

    @classmethod
    def parse(cls, invite: bytes, request: bytes, maker: str = "", changed_ms: int = 0) -> Entry:
        return cls(
            OrgInvite.from_body_untrusted(invite) if invite else None,
            Request.from_body_untrusted(request) if request else None,
            maker,
            changed_ms,
        )

    @property
    def bodies(self) -> tuple[bytes, bytes]:
        invite = self.invite.to_body() if self.invite else b""
        return invite, self.request.to_body() if self.request else b""

    @property
    def id(self) -> bytes:
        if self.invite:
            return invite_id(self.invite.secret)
        request = self.request
        if request and request.kind == EXPEL:  # its terms are dropped once it is decided
            request = replace(request, card=b"")
        return request.id if request else b""

    def cancel(self) -> None:
        if invite := self.unused_invite:
            self.invite = replace(invite, not_after_ms=_CANCELLED_MS)

    @property
    def unused_invite(self) -> OrgInvite | None:
        """The invite, unless it was used or cancelled. It may have expired."""
        is_unused = self.invite and self.invite.not_after_ms != _CANCELLED_MS and not self.request
        return self.invite if is_unused else None

    @property
    def is_open(self) -> bool:
        """Whether it can still be used or voted on."""
        if self.request:
            return self.request.state == PENDING
        return self.invite is not None and clocks.now_ms() <= self.invite.not_after_ms


class Makers(Protocol):
    """Decides which of an organisation's standbys answers for an entry."""

    async def should_answer(self, maker: str, made_ms: int) -> bool: ...

    def has_ended(self, secret: bytes) -> bool: ...

    def is_responsible(self, maker: str) -> bool: ...


def _decoded(stored: bytes) -> list[Entry]:
    pairs = decode_untrusted(stored, _STORED, bytes_max=len(stored))
    return [Entry.parse(*bodies) for bodies in pairs]


def stored_entries(store: StoreReader) -> list[Entry]:
    """The invites and requests in a store. Raises `DamagedMetadata`."""
    entries = noted(store, META, _decoded) or []
    notes = noted(store, NOTES_META, json.loads) or {}
    for entry in entries:
        entry.maker, entry.changed_ms = notes.get(entry.id.hex(), ("", 0))
    return entries


class RequestLedger:
    """Stores invites and requests, and counts votes. `admit` checks and gossips trust records."""

    def __init__(
        self,
        core: Core,
        store: LmdbStore,
        admit: Callable[[Sequence[bytes]], Awaitable[tuple[str, ...]]],
        makers: Makers,
        on_change: Callable[[], None],
    ) -> None:
        self._core, self._store, self.admit = core, store, admit
        self.founded = Founded(core.trust, ())
        self._lock = trio.Lock()
        self._on_change = on_change
        self.makers = makers

    @property
    def org_name(self) -> str:
        """This node's organisation, which sponsors the requests here."""
        orgs = (org.record for org in self.founded.orgs)
        return next(org.name for org in orgs if org.inception == self._core.own.org)

    @asynccontextmanager
    async def _transaction(self) -> AsyncIterator[list[Entry]]:
        async with self._lock:
            entries = self.stored()
            before = {entry.id: replace(entry) for entry in entries}
            for entry in entries:
                if entry.request and entry.is_open:
                    entry.request = self._updated(entry.request)
            yield entries
            entries = [
                before.get(entry.id, entry) if self._has_unconfirmed_expiry(entry) else entry
                for entry in entries
            ]
            changed = [entry for entry in entries if entry != before.get(entry.id)]
            for entry in changed:
                entry.changed_ms = max(clocks.now_ms(), entry.changed_ms + 1)
            if changed:
                await self._save(entries)

    def _has_unconfirmed_expiry(self, entry: Entry) -> bool:
        """Such an expiry is not stored, so that the request returns if the clock is corrected."""
        request = entry.request
        if request is None or request.state != EXPIRED:
            return False
        return self._core.clock.confirmed_ms(clocks.read()) <= request.expires_ms < clocks.now_ms()

    def stored(self) -> list[Entry]:
        """Unlike `entries`, it does not notice that a request has expired or taken effect."""
        return stored_entries(self._store)

    async def update(self, edit: Callable[[list[Entry]], list[Entry]]) -> None:
        """Stores the changes that a standby has made."""
        async with self._lock:
            before = self.stored()
            if (after := edit(before)) != before:
                await self._save(after)

    async def _save(self, entries: Sequence[Entry]) -> None:
        notes = {entry.id.hex(): (entry.maker, entry.changed_ms) for entry in entries}
        writes = [
            PutMeta(META, encode(tuple(entry.bodies for entry in entries))),
            PutMeta(NOTES_META, json.dumps(notes).encode()),
        ]
        await trio.to_thread.run_sync(self._store.apply, writes)
        self._on_change()

    def is_responsible(self, entry: Entry) -> bool:
        """Whether this node, and not one of its standbys, collects the entry's votes."""
        return self.makers.is_responsible(entry.maker)

    def usable_invite(self, entry: Entry) -> OrgInvite | None:
        """Like `Entry.unused_invite`, but with what the other nodes know. It may have expired."""
        invite = entry.unused_invite
        return None if invite and self.makers.has_ended(invite.secret) else invite

    def _updated(self, request: Request) -> Request:
        """Re-evaluates a pending request against the current time and trust records."""
        root = self.founded.root
        try:
            if self.is_in_force(request):
                return replace(request, state=APPROVED)
            is_new_root = request.root != root.id
            if clocks.now_ms() > request.expires_ms or (
                request.kind in (ROOT, VOTERS) and is_new_root
            ):
                return replace(request, state=EXPIRED)
            if is_new_root or self._is_overtaken(request):
                request = replace(request, root=root.id, at_ms=clocks.now_ms(), signatures=())
            self._tally(request)
        except ConfigError as error:  # its name was taken, or its organisation revoked
            return replace(request, state=REJECTED, reason=str(error)[:REASON_BYTES_MAX])
        except HiveError:
            return request  # it may become valid again; listings and votes report the error
        return request

    def _is_overtaken(self, request: Request) -> bool:
        """Whether a record that was signed since requires a new proposal and new signatures."""
        if request.kind == ROOT:
            return is_overtaken(request, self.founded)
        if request.kind in (JOIN, VOTERS):
            return False
        org = member(self.founded, request.name).record
        if request.kind == GRANT and org.not_before_ms >= request.at_ms:
            return True
        try:
            self._tally(request)
        except NotPermitted:  # the signatures are for the member's previous record
            return True
        return False

    def is_in_force(self, request: Request) -> bool:
        """Whether this node has the record that the request asks for."""
        if request.kind == VOTERS:
            return False
        if request.kind == EXPEL:
            gone = departures(self._core.trust).values()
            return any(each.name == request.name for each in gone)
        if request.kind == GRANT:
            org = member(self.founded, request.name).record
            return read_grant(request.card).added_to(org) == org
        if request.kind == JOIN:
            return self._core.trust.knows_org(Card.from_body_untrusted(request.card).org)
        if request.kind == RENEW:
            return member(self.founded, request.name).record.not_before_ms >= request.at_ms
        root = self.founded.root.record
        return (root.previous, root.not_before_ms) == (request.root, request.at_ms)

    def _tally(self, request: Request) -> Tally:
        return Tally(request, self.founded, self.org_name, clocks.now_ms())

    def draft(self, kind: str, name: str) -> Request:
        """A request dated now."""
        at_ms, root = clocks.now_ms(), self.founded.root.id
        ends_ms = at_ms + REQUEST_LIFE_MS
        return Request(kind=kind, name=name, root=root, at_ms=at_ms, expires_ms=ends_ms)

    async def entries(self) -> list[Entry]:
        """All invites and requests, oldest first."""
        async with self._transaction() as entries:
            return entries

    async def invite(self, invite: OrgInvite) -> None:
        """Stores an invite. It replaces an unused invite for the same name.

        A pinned invite has the same secret each time. It is renewed in place, unless it has ended.
        """
        async with self._transaction() as entries:
            if any(e.is_open and e.request and e.request.name == invite.name for e in entries):
                raise StateError(
                    f"{invite.name} has a pending request",
                    hint=f"approve it, or first run `hive org reject {invite.name}`",
                )
            same = next((each for each in entries if each.id == invite_id(invite.secret)), None)
            if self.makers.has_ended(invite.secret) or (same and not same.unused_invite):
                raise StateError(
                    f"attempt {invite.attempt} to invite {invite.name} was cancelled or has ended",
                    hint=f"to invite it again, set `attempt = {invite.attempt + 1}` in its entry",
                )
            _withdraw(entries, invite.name)
            if same:
                same.invite = invite
            else:
                _append(entries, Entry(invite, None))

    async def withdraw(self, name: str) -> bool:
        """Cancels the unused invite for a name; False if there is none."""
        async with self._transaction() as entries:
            return _withdraw(entries, name)

    async def open(self, request: Request) -> None:
        """Starts collecting votes."""
        self._tally(request)
        async with self._transaction() as entries:
            _append(entries, Entry(None, request))

    async def record_opposition(self, request: Request) -> None:
        """Keeps the terms of another organisation's request that this one has voted against.

        The collecting node lists only pending requests. Without this copy, `hive apply` would ask
        for the same terms again once the request has ended.
        """
        terms = replace(request, consents=(), signatures=(), reason="")
        entry = Entry(None, replace(terms, state=OPPOSED, rejected_by=(self.org_name,)))
        async with self._transaction() as entries:
            if all(each.id != entry.id for each in entries):
                _append(entries, entry)

    async def vote(self, vote: Vote, sender: str) -> Request:
        """Counts a vote from a node of the organisation `sender`, and acts on a decision."""
        async with self._transaction() as entries:
            for entry in entries:
                if entry.request and entry.request.id == vote.request:
                    if entry.is_open and (vote.consents or vote.signatures):
                        entry.request = await self._approve(entry.request, vote, entries)
                    elif entry.is_open:
                        entry.request = self._reject(entry.request, vote.reason, sender)
                    return entry.request
        raise NotFound("the request is unknown", hint="see `hive org requests`")

    async def _approve(self, request: Request, vote: Vote, entries: Sequence[Entry]) -> Request:
        tally = self._tally(self._tally(request).with_vote(vote, clocks.now_ms()))
        if not tally.is_approved:
            return tally.request
        # An admitted record stays in force here even if its commit fails, and is then not gossiped.
        # So a full disk must fail the vote before that.
        await self._save(entries)
        if request.kind != VOTERS:
            await self.enact(tally)
        return replace(tally.request, state=APPROVED)

    async def enact(self, tally: Tally) -> None:
        """Combines the signatures of an approved request, and admits the new record."""
        request = tally.request
        is_member = request.kind in (RENEW, GRANT)
        org = member(self.founded, request.name).record.inception if is_member else b""
        known = replace(self.founded, envelopes=lineage(self._core.trust, org, clocks.now_ms()))
        file = combine_ceremony(tally.proposal, tally.request.signatures, clocks.now_ms(), known)
        if request.kind == EXPEL:
            made = read_revocation(file, clocks.now_ms(), needs_pages=False)[0].envelopes
        else:
            made = read_federation(file, clocks.now_ms()).envelopes
        for outcome in await self.admit([each for each in made if each not in known.envelopes]):
            if outcome != "admitted":
                raise StateError(f"the record was refused: {outcome}", hint=remedy_of(outcome))

    def _reject(self, request: Request, reason: str, sender: str) -> Request:
        against = tuple(dict.fromkeys((*request.rejected_by, sender)))
        request = replace(request, rejected_by=against, reason=reason or request.reason)
        if sender == self.org_name:
            return replace(request, state=REJECTED)
        tally = self._tally(request)
        if sender not in (*tally.holders, *tally.newcomers):
            raise NotPermitted(f"only {self.org_name} and the root's holders can reject it")
        kept = tuple(each for name, each in tally.signatures.items() if name != sender)
        return replace(request, signatures=kept, state=REJECTED if tally.is_blocked else PENDING)

    async def answer_joiner(self, untrusted: bytes) -> bytes:
        """The encrypted `JoinAnswer` to an encrypted `JoinRequest`; empty for an unknown invite."""
        named = named_invite(untrusted)
        known = next((entry for entry in self.stored() if entry.id == named), None)
        if known is None or known.invite is None:
            return b""
        secret = known.invite.secret
        opened = open_message(secret, TO_INVITER, untrusted, len(untrusted))
        if (answer := await self._answer(known, opened)) is None:
            return b""
        body = replace(answer, at_ms=clocks.now_ms()).to_body()
        return seal_message(secret, TO_JOINER, body, clocks.entropy(NONCE_BYTES))

    async def _answer(self, known: Entry, untrusted: bytes) -> JoinAnswer | None:
        is_first = known.unused_invite is not None  # any standby may repeat an answer
        try:
            if is_first and not await self.makers.should_answer(known.maker, known.changed_ms):
                return None
        except StateError as error:
            return JoinAnswer(PENDING, f"{error}; {error.hint}")
        async with self._transaction() as entries:
            entry = next((entry for entry in entries if entry.id == known.id), None)
            if entry is None or entry.invite is None:
                return None
            try:
                return self._join(entry, entry.invite, JoinRequest.from_body_untrusted(untrusted))
            except (ConfigError, NotPermitted, StateError) as error:
                return JoinAnswer(REJECTED, str(error))

    def _join(self, entry: Entry, invite: OrgInvite, asked: JoinRequest) -> JoinAnswer:
        card = Card.from_body_untrusted(asked.card)
        if not all(map(is_sound, card.org_keys)) or not verify(
            card.org_key, JoinRequest.LABEL, invite.subject(asked.card), asked.possession
        ):
            raise NotPermitted("the request is not signed by the organisation's key")
        if not invite.admits(card.org):
            raise NotPermitted("the invite is for an organisation with another id")
        if entry.request is None:
            if self.usable_invite(entry) is None:
                raise NotPermitted("the invite was cancelled: it was withdrawn or replaced")
            if not entry.is_open:
                raise NotPermitted("the invite has expired")
            if not invite.offers(card):
                raise NotPermitted("the card does not match the invite")
            request = replace(self.draft(JOIN, card.name), card=asked.card, shared=invite.shared)
            entry.request = self._tally(request).request
        request = entry.request
        if request.card != asked.card:
            raise NotPermitted("the invite was already used with other keys")
        if request.state == APPROVED:
            member(self.founded, card.name)  # raises if it was revoked since
            return JoinAnswer(APPROVED, "", lineage(self._core.trust, card.org, clocks.now_ms()))
        if request.state == PENDING:
            tally, needed = self._tally(request), self.founded.root.record.threshold
            count, others = len(tally.approved_by), ", ".join(tally.waiting_for)
            return JoinAnswer(PENDING, f"{count} of {needed} approvals; waiting for {others}")
        if request.state == EXPIRED:
            return JoinAnswer(EXPIRED, "the request expired before it was approved")
        by = f" by {', '.join(request.rejected_by)}" if request.rejected_by else ""
        return JoinAnswer(REJECTED, f"the request was rejected{by}: {request.reason}".rstrip(": "))


def _withdraw(entries: list[Entry], name: str) -> bool:
    unused = [entry for entry in entries if (invite := entry.unused_invite) and invite.name == name]
    for entry in unused:
        entry.cancel()
    return bool(unused)


def _append(entries: list[Entry], entry: Entry) -> None:
    if sum(each.is_open for each in (*entries, entry)) > OPEN_COUNT_MAX:
        raise StateError(
            f"this node already has {OPEN_COUNT_MAX} open invites and requests",
            hint="approve or reject some; `hive org requests` lists them",
        )
    pending = (each.request for each in (*entries, entry) if each.request and each.is_open)
    if sum(len(each.card) for each in pending) > LISTED_BYTES_MAX:
        hint = "first decide the pending expulsion; see `hive org requests`"
        raise StateError("this node's open requests are too large to list", hint=hint)
    for each in entries:
        if each.request and each.request.kind == EXPEL and not each.is_open:
            each.request = replace(each.request, card=b"")  # a seal can be large
    if len(entries) >= ENTRY_COUNT_MAX:
        entries.remove(next(each for each in entries if not each.is_open))
    entries.append(entry)
