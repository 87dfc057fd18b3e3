"""The methods by which a released peer drove its parts, on top of the component interface."""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from typing import Any

from hive.compat.protocol.peer import NO_TIME
from hive.protocol import refusals
from hive.protocol.authoring import Authoring
from hive.protocol.component import Component
from hive.protocol.core import Effects
from hive.protocol.dissemination import events as gossip
from hive.protocol.machine import Received, Token
from hive.protocol.refusals import Refusal
from hive.protocol.replication import Replication
from hive.wire.clock import Now
from hive.wire.ids import PeerId

directory_name = property(
    lambda self: vars(self).get("_released_name", "discovery" + self.scope.tag.hex()),
    lambda self, name: setattr(self, "_released_name", name),
)
recordkeeping = property(lambda self: self._record_sync)


def recover(self: Component) -> None:
    self.load(self.core.now or NO_TIME)


def store_failed(self: Component, token: Token, now: Now) -> Effects:
    """Skips a program's own override, which may have called this through `super()`."""
    owner: Any = next(x for x in type(self).__mro__ if x.__module__.startswith("hive.protocol."))
    return list(owner.store_failed(self, token, Refusal(refusals.STORE_FAILED), now))


def authoring_stored(self: Authoring, flight: Token, now: Now | None = None) -> Effects:
    """Release 0.1 passed no time."""
    return Authoring.stored(self, flight, now or self.core.now or NO_TIME)


def authoring_store_failed(self: Authoring, flight: Token, refusal: Refusal) -> Effects:
    return Authoring.store_failed(self, flight, refusal, self.core.now or NO_TIME)


def fork_verified(
    verified: Callable[..., Effects], self: Component, token: Token, verdicts: Any, now: Now
) -> Effects:
    """Accepts one verdict for both signatures."""
    return verified(self, token, (verdicts,) if isinstance(verdicts, bool) else verdicts, now)


def statement_signed(self: Any, token: Token, signature: bytes) -> Any:
    """Returns the envelope, or None, instead of admitting it."""
    returning = copy(self)  # it shares the table of unsigned statements
    returning._admit = lambda envelope, now: envelope
    return returning.signed(token, signature, NO_TIME) or None


def asked_about(self: Replication, prefix: str, now: Now) -> Effects:
    is_new = prefix and not self.disseminator.wants(prefix)
    return self._also_want((prefix,), now) if is_new else []


def interest_heard(self: Replication, peer: PeerId, prefixes: tuple[str, ...], now: Now) -> Effects:
    return self._tell(gossip.InterestHeard(peer, prefixes), now)


def heard(
    self: Replication, sender: PeerId, untrusted: bytes, now: Now, *, is_small_talk: bool
) -> Effects:
    return self.received_raw(untrusted, sender, now, by_datagram=is_small_talk)


def said(self: Replication, sender: PeerId, untrusted: bytes, now: Now) -> Effects:
    return self._tell(Received(sender, untrusted), now)
