"""Says whether this node knows enough of its organisation's revocations to accept a credential.

A reverted or copied node may lack revocations. It *doubts* the tokens, invites and workload rules
that it had until then, and refuses them with a retryable error. The doubt ends with the first pull
of digests from another node of the organisation, or with the operator's confirmation. A node that
has joined since then does not count, because it may know only what this node has told it.
"""

from __future__ import annotations

from collections.abc import Callable

from hive.errors import HiveError, ResourceError
from hive.node.concurrency.committing import commit_in_order
from hive.node.credentials.stored import REVERTED_META
from hive.node.credentials.tokens import TokenTable
from hive.node.facades.all import Facades
from hive.node.standbys.digests import DigestExchange
from hive.node.standbys.revoked_tokens import RevokedHashes
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore
from hive.trust.records import NodeRecord
from hive.trust.verification.chain import Chain


class RevocationState:
    """Available as `node.revocation_state`.

    `awaits_identity` is true on a copy that may lack revocations. It has no contact with any node.
    """

    def __init__(
        self,
        facades: Facades,
        digests: DigestExchange,
        tokens: TokenTable,
        store: LmdbStore,
        *,
        has_credentials: Callable[[], bool],
        awaits_identity: bool,
    ) -> None:
        self._facades = facades
        self._digests = digests
        self._tokens = tokens
        self._store = store
        self._has_credentials = has_credentials
        self._awaits_identity = awaits_identity

    # After a revert or a copy.

    @property
    def is_in_doubt(self) -> bool:
        return bool(self._tokens.doubted_before_ms)

    def doubt(self, before_ms: int) -> None:
        """Calls `refuse_older`, and asks the other nodes."""
        self.refuse_older(before_ms)
        self._digests.resumed()

    def refuse_older(self, before_ms: int) -> None:
        """Refuses the credentials from before this time. The caller stores `mark`."""
        if self._may_have_credentials():
            self._tokens.doubted_before_ms = before_ms

    def mark(self) -> PutMeta:
        return PutMeta(REVERTED_META, self._tokens.doubted_before_ms.to_bytes(8))

    def informed(self, peer: Chain) -> None:
        """If the write fails, the doubt returns at the next start, and ends with the next pull."""
        if self.is_in_doubt and self._joined_before_revert(peer):
            self._tokens.doubted_before_ms = 0
            self._store.submit([self.mark()], lambda error: None)

    def _joined_before_revert(self, peer: Chain) -> bool:
        records = (signed.record for signed in self._facades.trust.records_of(NodeRecord))
        return any(
            record.not_before_ms < self._tokens.doubted_before_ms
            for record in records
            if isinstance(record, NodeRecord) and record.inception == peer.identity
        )

    async def confirm(self) -> None:
        """Ends the doubt on the operator's word. Raises `StoreError`."""
        if self.is_in_doubt:
            await commit_in_order(self._store, [PutMeta(REVERTED_META, bytes(8))])
            self._tokens.doubted_before_ms = 0

    def _may_have_credentials(self) -> bool:
        try:
            return self._has_credentials()
        except HiveError:  # `hive doctor` reports the damage
            return True

    # For every credential.

    def obstacle(self) -> HiveError | None:
        """Why this node cannot take revocations from the nodes that it reaches; None if it can.

        Only this node's own state counts. Otherwise one faulty standby could stop all the others.
        """
        if self._awaits_identity and self._may_have_credentials():
            return ResourceError(
                "this home was restored or copied, and hears of no revocation until it has a new "
                "identity",
                hint="start a node that has the organisation's issuer key",
            )
        if not any(remote.is_answering for remote in self._digests.holder_remotes()):
            return None
        if reason := self._digests.replica.errors.get(RevokedHashes.name):
            return ResourceError(reason, hint="`hive token list` shows the remedy")
        return None
