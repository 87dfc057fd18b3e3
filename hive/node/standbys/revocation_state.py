"""Says whether this node knows enough of its organisation's revocations to accept a credential."""

from __future__ import annotations

from hive.errors import HiveError, ResourceError
from hive.node.facades.all import Facades
from hive.node.standbys.digests import DigestExchange
from hive.node.standbys.revoked_tokens import RevokedHashes
from hive.trust.identity.standbys import is_full_standby, is_marked


class RevocationState:
    """Available as `node.standbys.revocations`."""

    def __init__(self, facades: Facades, digests: DigestExchange) -> None:
        self._facades = facades
        self._digests = digests

    def obstacle(self) -> HiveError | None:
        """Why this node cannot take revocations from the nodes that it reaches; None if it can.

        Only this node's own state counts. Otherwise one faulty standby could stop all the others.
        """
        answering = [remote for remote in self._digests.holder_remotes() if remote.is_answering]
        if not answering:
            return None
        if reason := self._digests.replica.errors.get(RevokedHashes.name):
            return ResourceError(reason, hint="`hive token list` shows the remedy")
        if not all(remote.failure for remote in answering):
            return None
        trust = self._facades.trust
        own = self._facades.own
        is_outdated = not is_full_standby(trust, own.org, own.inception)
        if not (is_outdated and is_marked(trust, own.org, own.inception)):
            return None
        names = ", ".join(remote.chain.name for remote in answering)
        return ResourceError(
            f"this standby lacks the current issuer key, and gets no revocations from {names}",
            hint=f"upgrade {names} to hive 0.11 or later, or run `hive invite {own.name} "
            "--standby` there and `hive join INVITE` here",
        )

    def require_current(self) -> None:
        """Raises a retryable error while this node must accept no token."""
        if error := self.obstacle():
            raise ResourceError(f"this node accepts no token: {error}", hint=error.hint)
