"""Signs renewals with this node's root key, and never two that could void each other.

The node that collects the signatures for a new root signs last, so only it can complete that root.
The others cannot know whether it did. Each therefore stores a *promise* before it signs: to sign
for no other node under the old root, until the collector reports that its attempt has ended.

A sole root holder that was reverted to a snapshot signs the same root again, because the new root
starts when the old one became due and not when it is signed. A different root could displace the
first, and void everything written under it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Final

import trio

from hive.custody.file import FileKeyring
from hive.errors import NotPermitted, StateError
from hive.federation.cards import ROOT_KEY, make_card
from hive.federation.file import Founded
from hive.federation.requests import ROOT, Request, Tally, Vote
from hive.federation.unattended import holders_of, require_plain_renewal
from hive.node import clocks
from hive.node.concurrency.committing import commit_in_order
from hive.node.trust import signing
from hive.protocol.ports import PutMeta
from hive.protocol.state.confirmation import Confirmation
from hive.store.lmdb.store import LmdbStore
from hive.trust.crypto.keys import PublicKey
from hive.trust.verification.chain import Chain

PROMISE_META: Final = "root-promise"
"""The id of the old root, followed by the identity of the collecting node."""


class RootSigner:
    def __init__(
        self,
        founded: Founded,
        keyring: FileKeyring,
        store: LmdbStore,
        confirmation: Confirmation,
    ) -> None:
        self._confirmation = confirmation
        self._founded, self._keyring, self._store = founded, keyring, store
        self._lock = trio.Lock()
        self._org_signed_ms = 0
        self.promise_count = 0
        """The promises made since the start."""
        self.collector = b""
        """This node's identity while it collects the signatures for a root; otherwise empty."""

    def holder(self) -> str:
        """The root holder whose key this node has, or ""."""
        if ROOT_KEY not in self._keyring.names():
            return ""
        held = [each.public for each in self._keyring.signers(ROOT_KEY)[:2]]
        return next(
            (each.holder for each in self._founded.root.record.keys if each.key in held), ""
        )

    @property
    def promised_to(self) -> bytes:
        """The node that may have completed a successor of the current root; empty if none."""
        stored, root = self._store.meta(PROMISE_META) or b"", self._founded.root.id
        return stored.removeprefix(root) if stored.startswith(root) else self.collector

    async def release(self, collector: Chain, promise_count: int) -> None:
        """Ends the promise to a node that has sent its roots and is not collecting.

        `promise_count` is from before that node was asked: its answer says nothing of later ones.
        """
        async with self._lock:
            if (self.promised_to, self.promise_count) == (collector.identity, promise_count):
                await commit_in_order(self._store, [PutMeta(PROMISE_META, b"")])

    @asynccontextmanager
    async def collecting(self, own: Chain) -> AsyncIterator[None]:
        """Refuses other nodes' requests while this one collects the signatures for a root."""
        async with self._lock:
            self._require_free_for(own)
            self.collector = own.identity
        try:
            yield
        finally:
            self.collector = b""

    async def vote(self, request: Request, collector: Chain) -> Vote:
        """Approves the request's present round. Raises `HiveError` unless it is a plain renewal."""
        async with self._lock:
            root, now_ms = self._founded.root, signing.record_time_ms()
            if collector.org_name not in holders_of(root.record):
                raise NotPermitted("only a root holder's node collects signatures")
            if not collector.is_valid_within_org_at(now_ms):
                raise NotPermitted("the collecting node's own record has expired")
            require_plain_renewal(request, self._founded, now_ms)
            self._require_confirmed(request)
            self._require_free_for(collector)
            tally = Tally(request, self._founded, collector.org_name, now_ms)
            voter = tally.require_voter(self._keyring)
            if not tally.proposal:
                return await signing.in_thread(self._consent, tally, voter)
            if request.kind != ROOT:
                self._org_signed_ms = max(self._org_signed_ms, request.at_ms)
            elif request.at_ms <= self._org_signed_ms:
                raise StateError("the new root would predate an organisation's record")
            elif not self.collector:
                self.promise_count += 1
                promise = PutMeta(PROMISE_META, root.id + collector.identity)
                await commit_in_order(self._store, [promise])
            return await signing.in_thread(tally.vote, voter, self._keyring, clocks.entropy)

    def _require_confirmed(self, request: Request) -> None:
        """A restored node may have lost the expulsion of another organisation."""
        if request.kind == ROOT or request.name == self.holder():
            return
        orgs = (each.record for each in self._founded.orgs if each.record.name == request.name)
        if any(self._confirmation.is_in_doubt(each.inception) for each in orgs):
            raise StateError("this node was restored, and awaits `hive confirm-revocations`")

    def _require_free_for(self, collector: Chain) -> None:
        if self.promised_to not in (b"", collector.identity):
            raise StateError("another node is renewing the root, and has not reported the result")

    def _consent(self, tally: Tally, voter: str) -> Vote:
        """Reveals the next root key and commits to the current one, so key backups stay usable."""
        keyring, root = self._keyring, self._founded.root.record
        self._stage_current()
        keyring.advance(ROOT_KEY, [each.key for each in root.keys], root.next_digests)
        card = replace(
            make_card(keyring, name=voter, namespaces=(voter,)),
            root_key=keyring.next_signer(ROOT_KEY).public,
            root_next=self._stage_current().digest,
        )
        return tally.consent(card, keyring.signer(ROOT_KEY))

    def _stage_current(self) -> PublicKey:
        return self._keyring.stage(ROOT_KEY, self._keyring.material(ROOT_KEY)[0])
