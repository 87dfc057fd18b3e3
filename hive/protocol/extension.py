"""Extensions: parts of a peer with their own frames, added in wire protocol 5 or later.

An older node treats an unknown frame as its sender's fault, so `Extension.send` drops frames for
contacts that do not speak the extension's version. The peer decodes incoming frames, charges them
to the sender's rate limit and routes them here. Namespace data must still pass `may_hold`.
"""

from __future__ import annotations

from typing import ClassVar

from hive.protocol.commands import ExtensionCommand
from hive.protocol.core import Core, Effects
from hive.protocol.events import RequestId, SendFrame
from hive.protocol.machine import Token
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record
from hive.wire.version import EXTENSIONS


class Extension:
    """Base class: override the hooks you need and pass an instance to `Peer.register`."""

    name: ClassVar[str]
    """Tokens from `core.sign(name, ...)` and `core.tokens.route(name, ...)` come back here."""
    frames: ClassVar[tuple[type[Record], ...]] = ()
    commands: ClassVar[tuple[type[ExtensionCommand], ...]] = ()
    version: ClassVar[int] = EXTENSIONS

    def __init__(self, core: Core) -> None:
        self.core = core

    def send(self, peer: PeerId, message: Record) -> Effects:
        """The frame, or nothing if the peer is not connected or speaks an older protocol."""
        if peer not in self.core.connected or not self.core.contacts.speaks(peer, self.version):
            return []
        return [SendFrame(peer, message.to_body())]

    def cost(self, message: Record) -> tuple[int, int]:
        """The signature checks and requests that a frame costs its sender, beside its bytes."""
        return 1, 0

    def recover(self, now: Now) -> None:
        """Loads state from the store, after the trust state has been rebuilt."""

    @property
    def deadline(self) -> MonotonicUs | None:
        """The latest time at which `ticked` must be called."""
        return None

    def ticked(self, now: Now) -> Effects:
        """Called on every tick of the peer, also before `deadline`."""
        return []

    def connected(self, peer: PeerId, now: Now) -> Effects:
        """`send` now reaches the peer. Called again after every new handshake."""
        return []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        """The stream to a peer of any version has closed."""
        return []

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        """One of `frames` has arrived. It is well-formed, but its content is untrusted."""
        return []

    def asked(self, request: RequestId, command: ExtensionCommand, now: Now) -> Effects:
        """One of `commands` was issued. Answer with one `Reply`, now or later."""
        raise NotImplementedError(type(command).__name__)

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        """The result of `core.sign`; the signature is empty if the key refused."""
        return []

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        """The result of a `Verify` effect."""
        return []

    def stored(self, token: Token, now: Now) -> Effects:
        """A `Store` effect of any part is durable. Take tokens from `core.tokens.fresh()`."""
        return []

    def store_failed(self, token: Token, now: Now) -> Effects:
        """A `Store` effect of any part failed, and the effects after it were dropped."""
        return []
