"""Dashboard tokens. They are kept in memory only, apart from the tokens of agents."""

from __future__ import annotations

from typing import Final

from hive.errors import Unauthenticated
from hive.node import clocks
from hive.node.credentials.tokens import token_hash

COUNT_MAX: Final = 64
CODE_LIFETIME_MS: Final = 120_000


class DashboardTokens:
    """Tokens, and single-use codes that a browser exchanges for one.

    A browser is started with a code because other users can read its command line.
    """

    def __init__(self) -> None:
        self._expiries: dict[str, int] = {}
        self._codes: dict[str, tuple[str, int]] = {}

    def issue(self, lifetime_s: int) -> tuple[str, str, int]:
        """A token, its code and its expiry in ms. Beyond `COUNT_MAX`, the oldest is revoked."""
        token, code = f"hive_dashboard_{clocks.entropy(24).hex()}", clocks.entropy(24).hex()
        expires_at_ms = clocks.now_ms() + 1_000 * lifetime_s
        self._expiries[token_hash(token)] = expires_at_ms
        self._codes[token_hash(code)] = token, clocks.now_ms() + CODE_LIFETIME_MS
        for table in (self._expiries, self._codes):
            if len(table) > COUNT_MAX:
                del table[next(iter(table))]
        return token, code, expires_at_ms

    def redeem(self, code: str) -> str:
        """The code's token, once; raises `Unauthenticated`."""
        token, expires_at_ms = self._codes.pop(token_hash(code), ("", 0))
        _require_before(expires_at_ms, "this link has been used or has expired")
        return token

    def require(self, token: str) -> None:
        """Raises `Unauthenticated` unless the token is valid."""
        expires_at_ms = self._expiries.get(token_hash(token), 0)
        _require_before(expires_at_ms, "the dashboard token is missing, unknown or expired")

    def revoke_all(self) -> None:
        self._expiries.clear()
        self._codes.clear()


def _require_before(expires_at_ms: int, message: str) -> None:
    if clocks.now_ms() >= expires_at_ms:
        raise Unauthenticated(message, hint="run `hive dashboard` for a new link")
