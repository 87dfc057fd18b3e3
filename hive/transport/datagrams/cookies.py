"""Stateless cookies, which prove that a sender can receive at its source address.

cookie = slot ‖ HMAC(secret of the slot, slot ‖ conversation ‖ address). Each time slot lasts
`life_us` and has its own random secret. Only the current and previous secrets are kept, so a cookie
is valid for one to two slots. No state is kept per sender.
"""

from __future__ import annotations

from typing import Final

from hive.addresses import Address, address_bytes
from hive.trust.crypto.boxes import AUTHENTICATOR_BYTES, authenticate, is_authentic
from hive.wire.randomness import Stream

_SLOT_BYTES: Final = 8
COOKIE_BYTES: Final = _SLOT_BYTES + AUTHENTICATOR_BYTES


class CookieJar:
    """Makes and checks cookies; holds two secrets and nothing else."""

    __slots__ = ("_current", "_last", "_life_us", "_slot", "_stream")

    def __init__(self, stream: Stream, life_us: int) -> None:
        self._stream = stream
        self._life_us = life_us
        self._slot = -1
        self._current = self._draw()
        self._last = self._draw()

    def make(self, address: Address, conversation: bytes, now_us: int) -> bytes:
        """The cookie for this source address and handshake id."""
        self._rotate(now_us)
        slot = self._slot.to_bytes(_SLOT_BYTES, "big")
        return slot + authenticate(self._current, slot + conversation + address_bytes(address))

    def is_own(
        self, address: Address, conversation: bytes, untrusted_cookie: bytes, now_us: int
    ) -> bool:
        """Whether `make` returned this cookie for these arguments in this or the previous slot."""
        self._rotate(now_us)
        slot, authenticator = untrusted_cookie[:_SLOT_BYTES], untrusted_cookie[_SLOT_BYTES:]
        age = self._slot - int.from_bytes(slot, "big")
        if age not in (0, 1):
            return False
        secret = self._last if age else self._current
        return is_authentic(secret, slot + conversation + address_bytes(address), authenticator)

    def _rotate(self, now_us: int) -> None:
        slot = max(0, now_us) // self._life_us
        if slot <= self._slot:
            return
        self._last = self._current if slot == self._slot + 1 else self._draw()
        self._current = self._draw()
        self._slot = slot

    def _draw(self) -> bytes:
        return self._stream.bits(256).to_bytes(32, "big")
