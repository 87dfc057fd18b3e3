"""The format of task tokens. The node stores nothing about them.

A token is its claims, encrypted and authenticated under a key derived from the node's key. The
token works on that node only, and never outlives the credential that created it.
"""

from __future__ import annotations

import base64
import json
from functools import cached_property
from typing import Final, NamedTuple

from hive.custody.file import FileKeyring
from hive.errors import Unauthenticated
from hive.node import clocks
from hive.node.home import NODE, software_key
from hive.trust.crypto.secrets_at_rest import NONCE_BYTES, open_secret, seal_secret
from hive.wire.ids import digest

TASK_TOKEN_PREFIX: Final = "hive_task_"
TASK_TOKEN_LENGTH_MAX: Final = 2_048
TASK_TOKEN_HINT: Final = "its agent creates one on this node with `task_token`"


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
    """Encrypts and decrypts the task tokens of one node."""

    def __init__(self, keyring: FileKeyring) -> None:
        self._keyring = keyring

    @cached_property
    def _key(self) -> bytes:
        return digest("hive/task-token/1", software_key(self._keyring.signer(NODE)).seed)

    def seal(self, claims: TaskClaims) -> str:
        """Encrypts the claims as a token that has only letters, digits and underscores."""
        nonce = clocks.entropy(NONCE_BYTES)
        sealed = nonce + seal_secret(self._key, nonce, json.dumps(claims).encode())
        return TASK_TOKEN_PREFIX + base64.b32encode(sealed).decode().rstrip("=").lower()

    def open(self, untrusted: str) -> TaskClaims:
        """Decrypts a token, or raises `Unauthenticated`. The caller checks expiry and parent."""
        text = untrusted[len(TASK_TOKEN_PREFIX) : TASK_TOKEN_LENGTH_MAX]
        try:
            sealed = base64.b32decode(text + "=" * (-len(text) % 8), casefold=True)
        except ValueError:
            sealed = b""
        claims = open_secret(self._key, sealed[:NONCE_BYTES], sealed[NONCE_BYTES:])
        if claims is None:
            message = "the task token is damaged or belongs to another node"
            raise Unauthenticated(message, hint=TASK_TOKEN_HINT)
        return TaskClaims(*json.loads(claims))
