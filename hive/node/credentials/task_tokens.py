"""The format of task tokens. The node stores nothing about them.

A token is its claims, signed with the key of the node that made it. It works on that node and on
its full standbys, which need no common secret for that. It never outlives the credential that
created it. A token of version 1 is instead its claims, encrypted for one node.
"""

from __future__ import annotations

import base64
import json
from functools import cached_property
from typing import Final, NamedTuple

from hive.custody.file import FileKeyring, StoredKey
from hive.errors import Unauthenticated
from hive.node.home import NODE, software_key
from hive.protocol.core import OwnNode
from hive.protocol.limits.bounded import BoundedMap
from hive.trust.crypto.keys import ED25519, SIGNATURE_BYTES, PublicKey, verify
from hive.trust.crypto.secrets_at_rest import NONCE_BYTES, open_secret
from hive.trust.identity.standbys import has_standby_mark, is_under_current_issuer_key
from hive.trust.records import NodeRecord, RevocationRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import digest

TASK_TOKEN_PREFIX: Final = "hive_task_"
TASK_TOKEN_LENGTH_MAX: Final = 2_048
TASK_TOKEN_HINT: Final = "its agent creates one on this node with `task_token`"
TASK_LIFETIME_S_MAX: Final = 86_400
CACHED_COUNT_MAX: Final = 4_096
_LABEL: Final = "task-token"
_KEY_BYTES: Final = 32


class TaskClaims(NamedTuple):
    """The contents of a task token.

    `parent_hash` identifies the stored token that created it. `rule` is the id of the workload rule
    if a workload created it.
    """

    agent: str
    parent_hash: str
    rule: str
    expires_at_ms: int
    task: str
    prefix: str
    actions: int


class TaskTokens:
    """Signs and verifies task tokens."""

    def __init__(self, keyring: FileKeyring, trust: TrustState, own: OwnNode) -> None:
        self._keyring = keyring
        self._trust = trust
        self._own = own
        self._verified: BoundedMap[str, tuple[TaskClaims, bytes]] = BoundedMap(CACHED_COUNT_MAX)
        self._own_keys: dict[bytes, StoredKey] = {}
        """The node keys that have signed in this process, by their public bytes."""

    def seal(self, claims: TaskClaims) -> str:
        """Signs the claims as a token that has only letters, digits and underscores."""
        key = self._own_keys.get(self._own.key.octets) or self._keyring.signer(NODE)
        self._own_keys[key.public.octets] = key
        body = json.dumps(claims).encode()
        signed = key.public.octets + key.sign(_LABEL, digest(_LABEL, body)) + body
        return TASK_TOKEN_PREFIX + base64.b32encode(signed).decode().rstrip("=").lower()

    def open(self, untrusted: str) -> tuple[TaskClaims, bytes]:
        """The claims and their signer's key, or raises `Unauthenticated`.

        The caller checks expiry and parent, and repeats `require_signer` while it uses the claims.
        """
        text = untrusted[len(TASK_TOKEN_PREFIX) : TASK_TOKEN_LENGTH_MAX]
        if (found := self._verified.get(text)) is None:
            try:
                found = self._verify(base64.b32decode(text + "=" * (-len(text) % 8), casefold=True))
            except ValueError, TypeError:
                raise _refusal() from None
            self._verified.put(text, found)
        return found

    def _verify(self, untrusted: bytes) -> tuple[TaskClaims, bytes]:
        nonce = untrusted[:NONCE_BYTES]
        if body := open_secret(self._version_1_key, nonce, untrusted[NONCE_BYTES:]):
            return TaskClaims(*json.loads(body)), self._own.key.octets
        signer = untrusted[:_KEY_BYTES]
        signature = untrusted[_KEY_BYTES : _KEY_BYTES + SIGNATURE_BYTES]
        body = untrusted[_KEY_BYTES + SIGNATURE_BYTES :]
        self.require_signer(signer, 0)
        if not body or not verify(
            PublicKey(ED25519, signer), _LABEL, digest(_LABEL, body), signature
        ):
            raise _refusal()
        claims = TaskClaims(*json.loads(body))
        if claims.expires_at_ms <= 0:  # it would never expire
            raise _refusal()
        return claims, signer

    @cached_property
    def _version_1_key(self) -> bytes:
        return digest("hive/task-token/1", software_key(self._keyring.signer(NODE)).seed)

    def require_signer(self, signer: bytes, expires_at_ms: int) -> None:
        """Raises `Unauthenticated` unless this node or one of its full standbys has this key."""
        if signer == self._own.key.octets:
            return
        trust = self._trust
        records = trust.members_of(PublicKey(ED25519, signer), self._own.org)
        chains = filter(None, (trust.chain_of(signed.id) for signed in reversed(records)))
        if not any(self._may_sign(chain, expires_at_ms) for chain in chains):
            raise _refusal()

    def _may_sign(self, chain: Chain, expires_at_ms: int) -> bool:
        """A retired standby counts for the tokens that it can have made before. So does this
        node's previous key, until the node restarts."""
        trust = self._trust
        own = trust.chain_of(self._own.record)
        are_standbys = (
            own is not None
            and has_standby_mark(own.capabilities)
            and chain.kind == NodeRecord.LABEL
            and has_standby_mark(chain.capabilities)
            and is_under_current_issuer_key(trust, chain)
        )
        is_own = chain.key.octets in self._own_keys
        if not (are_standbys or is_own):
            return False
        ids = [id for id in trust.revocations_of(chain) if id not in trust.own_exits()]
        return all(
            signed is not None
            and isinstance(signed.record, RevocationRecord)
            and signed.record.reason == (ROTATED if is_own else RETIRED)
            and expires_at_ms <= signed.record.at_ms + TASK_LIFETIME_S_MAX * 1_000
            for signed in map(trust.signed, ids)
        )


def _refusal() -> Unauthenticated:
    message = "the task token is damaged or belongs to another node"
    return Unauthenticated(message, hint=TASK_TOKEN_HINT)
