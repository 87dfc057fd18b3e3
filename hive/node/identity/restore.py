"""Gives a copied or restored store a new node identity before it writes.

Sharing an identity with the original would fork its logs, so the clone asks its issuer for a record
under fresh keys. Until then it is read-only and offline. After a crash it asks again.
"""

from __future__ import annotations

from functools import partial
from typing import Final, Protocol

import trio

from hive.custody.file import FileKeyring
from hive.custody.keyfile import write_private
from hive.errors import CustodyUnavailable, HiveError, NotPermitted, TransportError
from hive.federation.file import holds_root
from hive.node import clocks
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.home import NODE, Home
from hive.node.identity.records import (
    PROJECTS_RESTORED,
    REVOCATIONS_KEPT,
    FreshKeys,
    clear_copy_mark,
    is_copied,
    new_identity_request,
    upcoming_datagram_key,
)
from hive.node.identity.renewer import Renewer
from hive.node.identity.rotation import NOTHING_BEGUN, Rotating, member, signed_by_issuer
from hive.node.issuer.client import ask_for_renewal
from hive.node.issuer.messages import RenewalLetter, RenewalReply
from hive.node.issuer.service import NO_INVITES
from hive.node.orgs.ledger import NO_REQUESTS, NOTES_META
from hive.node.presentation.labels import full_label
from hive.node.trust import signing
from hive.protocol.ports import DropMeta, PutMeta, Write
from hive.protocol.state.confirmation import unconfirmed_mark
from hive.store.backups.import_gap import gap_mark
from hive.store.backups.marks import RESTORED
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.rotation import next_generation
from hive.trust.identity.standbys import has_standby_mark

RETRY_S: Final = 5
DEADLINE_S: Final = 5


class _Revocations(Protocol):
    """See `RevocationState`, which is in a higher layer."""

    def refuse_older(self, before_ms: int) -> None: ...

    def doubt(self, before_ms: int) -> None: ...

    def mark(self) -> PutMeta: ...


class Copy(Rotating, Protocol):
    """The parts of a node that taking a new identity needs."""

    home: Home
    keyring: FileKeyring
    stop: trio.Event
    has_new_identity: bool
    renewer: Renewer

    @property
    def revocation_state(self) -> _Revocations: ...


async def take_new_identity(node: Copy, *, is_online: bool) -> bool:
    """Requests and adopts a new identity. After a success the node must be reopened."""
    if not await _holds_its_record(node, is_online=is_online):
        return False
    marks = [PutMeta(REVOCATIONS_KEPT, b"")]
    if is_copied(node.home, node.store) and not node.store.meta(REVOCATIONS_KEPT):
        marks += _marks_of_outdated_copy(node)
    fresh = FreshKeys.draw()
    letter = new_identity_request(node.keyring, node.own.record, fresh)
    reply = await _granted(node, letter, is_online=is_online)
    if reply is None or not reply.records:
        return False
    await node.admit(reply.records)
    made = parse_untrusted(reply.records[-1])
    if getattr(made.record, "key", None) != fresh.node.public:
        node.log.write("warning", "rebirth_refused", reason="the response is for a different key")
        return False
    if node.trust.signed(made.id) is None:
        node.log.write("warning", "rebirth_refused", reason="the new record does not verify")
        return False
    fresh.replace_those_of(node.keyring)
    if reply.leaf:
        write_private(node.home.leaf, reply.leaf)
    node.store.apply([*clear_copy_mark(node.home), *_dropped_invites(node), NOTHING_BEGUN, *marks])
    own = node.own
    node.log.write(
        "warning",
        "new_identity",
        reason="the store is a copy or was restored",
        identity=full_label(own.name, getattr(made.record, "inception", b"")),
        source=full_label(own.name, own.inception),
    )
    return True


def _marks_of_outdated_copy(node: Copy) -> list[PutMeta]:
    """Unlike a remounted volume, a copy may lack revoked tokens and digests of erasures."""
    now_ms = signing.record_time_ms()
    marks = restore_marks(node, PROJECTS_RESTORED, now_ms)
    if node.store.meta(RESTORED) or not node.home.has_same_file(node.store):
        node.revocation_state.refuse_older(now_ms)
        marks.append(node.revocation_state.mark())
        marks.append(gap_mark(node.store, node.store.last_row() + 1, now_ms))
    return marks


def _dropped_invites(node: Copy) -> list[Write]:
    """A backup lacks the later uses and cancellations.

    A standby that was restored in place has them, and keeps them: another could send an open copy.
    """
    own = node.trust.chain_of(node.own.record)
    if own and has_standby_mark(own.capabilities) and node.store.meta(REVOCATIONS_KEPT):
        return []
    return [NO_INVITES, NO_REQUESTS, DropMeta(NOTES_META)]


def restore_marks(node: Copy, name: str, now_ms: int) -> list[PutMeta]:
    """The writes that keep a restored or reverted node from sharing or renewing on old knowledge.

    `name` is the entry of `meta` that gets the time. Only an issuer or a root holder doubts its
    revocations. Other nodes write only with a freshness statement from an issuer.
    """
    service = node.identity.issuer_service
    writes = [PutMeta(name, now_ms.to_bytes(8))]
    if service.is_open or service.closed or holds_root(node.trust, node.keyring):
        writes.append(unconfirmed_mark(now_ms))
    return writes


async def _holds_its_record(node: Copy, *, is_online: bool) -> bool:
    """Ensures that the store has the record of the current key, which it lacks if it was restored
    from before a rotation."""
    old, held = member(node, NODE), node.keyring.signer(NODE)
    if old is None or old.record.key == held.public:
        return True
    if not is_online and not node.identity.issuer_service.is_open:
        return False
    make = partial(
        next_generation,
        old=old,
        key=held.public,
        next_digest=node.keyring.next_signer(NODE).public.digest,
        now_ms=clocks.read().wall_us // 1_000,
        datagram_key=upcoming_datagram_key(node.keyring),
    )
    try:
        reply = await signed_by_issuer(node, old.record, held, make)
    except (NotPermitted, TransportError, CustodyUnavailable) as error:
        node.log.write("warning", "rebirth_unanswered", reason=str(error))
        return False
    await node.admit(reply.records)
    return node.own.key == held.public


async def _granted(node: Copy, letter: RenewalLetter, *, is_online: bool) -> RenewalReply | None:
    """The reply of this or another issuer of the organisation; None if none grants it."""
    heard = ["this process is offline; run `hive up`"]
    if node.identity.issuer_service.is_open:
        reply, _ = await signing.run(node.identity.issuer_service.renew, letter)
        if not reply.refusal:
            return reply
        heard = [reply.refusal]
    elif is_online:
        granted, errors = await ask_for_renewal(
            node.org_peer_addresses(),
            letter,
            node.admits,
            DEADLINE_S,
            send=node.identity.router.exchange,
        )
        if granted is not None:
            return granted
        node.renewer.note_answers(letter, errors)
        heard = [str(error) for error in errors]
    node.log.write("warning", "rebirth_unanswered", reason=heard)
    return None


async def await_new_identity(node: Copy) -> None:
    """Retries until a new identity is granted, and then returns so that the node reopens."""
    failures = Failures()
    while True:
        await failures.pause(delays_s(RETRY_S, 4 * RETRY_S))
        try:
            node.has_new_identity = await take_new_identity(node, is_online=True)
        except HiveError as error:
            node.log.write("error", "rebirth_failed", reason=str(error), hint=error.hint)
        if node.has_new_identity:
            node.stop.set()
            return
