"""Bearer tokens. Each names one agent, whose capabilities are its scope.

A token has 256 random bits, so a plain SHA-256 protects it at rest. The table is a file beside the
store and is not backed up: restoring a backup must not revive a revoked token.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable
from functools import cached_property
from pathlib import Path
from typing import Final, TypedDict

import trio

from hive.api.schema import ECHO_MAX, Invalid, compile_type
from hive.custody.keyfile import write_private
from hive.errors import NotFound, StateError, StoreError, Unauthenticated
from hive.node import clocks

TOKENS_FILE: Final = "tokens.json"
TOKEN_PREFIX: Final = "hive_"
TOKEN_COUNT_MAX: Final = 4_096
ID_DIGITS: Final = 12


class StoredToken(TypedDict):
    """A row of the table; `expires_at_ms` is 0 for a token that never expires."""

    sha256: str
    agent: str
    inception: str
    label: str
    created_at_ms: int
    expires_at_ms: int


def new_token() -> str:
    """A fresh secret; its prefix lets secret scanners recognise it."""
    return TOKEN_PREFIX + clocks.entropy(32).hex()


def token_hash(token: str) -> str:
    """What is stored in place of a token; its first `ID_DIGITS` are the token's public id."""
    return hashlib.sha256(token.strip().encode("utf-8", "replace")).hexdigest()


def is_expired(token: StoredToken) -> bool:
    """Whether the token's lifetime is over."""
    return 0 < token["expires_at_ms"] <= clocks.read().wall_us // 1_000


class TokenTable:
    """The tokens of one home. Only the process that holds the store's lock uses it."""

    def __init__(self, home: Path) -> None:
        self._path = home / TOKENS_FILE
        self._writing = trio.Lock()

    @cached_property
    def _by_hash(self) -> dict[str, StoredToken]:
        try:
            rows = json.loads(self._path.read_bytes())
            compile_type(list[StoredToken]).check(rows)
        except FileNotFoundError:
            return {}
        except (OSError, ValueError, RecursionError, Invalid):
            raise StoreError(
                f"the node's {TOKENS_FILE} is damaged or unreadable",
                hint="fix its permissions, or delete it and create the tokens again",
            ) from None
        return {row["sha256"]: row for row in rows}

    def all(self) -> list[StoredToken]:
        """Oldest first."""
        return list(self._by_hash.values())

    def require(self, sha256: str) -> StoredToken:
        """The valid token with this hash; raises `Unauthenticated`."""
        found = self._by_hash.get(sha256)
        if found is None or is_expired(found):
            raise Unauthenticated(
                "the token is unknown or revoked" if found is None else "the token has expired",
                hint="the operator creates one with `hive token create --agent NAME`",
            )
        return found

    async def add(self, token: StoredToken) -> None:
        """Stores a token durably. A full table first drops its expired tokens."""
        async with self._writing:
            kept = self.all()
            if len(kept) >= TOKEN_COUNT_MAX:
                kept = [each for each in kept if not is_expired(each)]
            if len(kept) >= TOKEN_COUNT_MAX:
                raise StateError(
                    f"this node already has {TOKEN_COUNT_MAX} tokens",
                    hint="remove some with `hive token revoke`",
                )
            await self._save([*kept, token])

    async def remove(self, id: str) -> StoredToken:
        """Deletes a token durably, given its id or the token itself."""
        id = token_hash(id)[:ID_DIGITS] if id.startswith(TOKEN_PREFIX) else id.lower()
        async with self._writing:
            found = next((each for each in self.all() if each["sha256"][:ID_DIGITS] == id), None)
            if found is None:
                raise NotFound(f"no token with id {id[:ECHO_MAX]!r}", hint="see `hive token list`")
            await self._save(each for each in self.all() if each is not found)
        return found

    async def _save(self, tokens: Iterable[StoredToken]) -> None:
        rows = list(tokens)
        await trio.to_thread.run_sync(write_private, self._path, json.dumps(rows).encode())
        self._by_hash = {row["sha256"]: row for row in rows}
