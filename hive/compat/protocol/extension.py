"""`Extension`, the component interface of release 0.2, which routed results by name."""

from __future__ import annotations

from typing import Any

from hive.compat import members
from hive.protocol import core as core_module
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects, TokenOwner, Tokens
from hive.protocol.machine import Token
from hive.protocol.peer import Peer
from hive.wire.clock import Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record
from hive.wire.version import EXTENSIONS

NAMES = {
    "AggregateAsker": "aggregate-asker",
    "AggregateHolder": "aggregate-holder",
    "Asker": "reach",
    "BranchFetcher": "branches",
    "ErasureReceipts": "erasure",
    "Governance": "governance",
    "Handover": "handover",
    "HeadCollection": "seal-heads",
    "Healing": "healing",
    "HeldWrites": "held-writes",
    "Holder": "reach-holder",
    "LagMonitor": "lag",
    "LegacyForgets": "legacy-forgets",
    "PolicyService": "policy",
    "ReceiptCollector": "receipt-collector",
    "ReceiptSigner": "receipt-signer",
    "Repairs": "repair",
    "StreamPins": "pins",
    "Withdrawals": "withdrawals",
}


class _NamedTokens:
    """Wraps the `Tokens` of a peer that has an extension, so that a name is accepted as owner."""

    def __init__(self, tokens: Tokens) -> None:
        self.fresh, self.resolve, self.route_delta = (
            tokens.fresh,
            tokens.resolve,
            tokens.route_delta,
        )
        self.route_store = tokens.route_store
        self.resolve_store = tokens.resolve_store
        self._tokens = tokens
        self.owners: dict[str, Component] = {}

    def route(self, part: TokenOwner | str, inner: Token) -> Token:
        return self._tokens.route(self.owners[part] if isinstance(part, str) else part, inner)


# Applied here and not by a row, so that only a program with an extension pays for the wrappers.
members.apply(core_module, "Core.sign(part)", "owner")
members.apply(core_module, "Tokens.route(part)", "owner")


class Extension(Component):
    """A component with a `name`, whose `store_failed` takes no refusal.

    It registers nothing, so it gets every store and periodic ticks, and its deadline is polled.
    """

    name: str
    version = EXTENSIONS
    has_upkeep = True
    sees_all_stores = True

    def __init_subclass__(cls) -> None:
        if released := vars(cls).get("store_failed"):
            adapted = lambda self, token, *rest: released(self, token, rest[-1])  # noqa: E731
            cls.store_failed = adapted  # type: ignore[method-assign]

    def __init__(self, core: Core) -> None:
        super().__init__(core)
        shared: Any = core
        if not isinstance(shared.tokens, _NamedTokens):
            shared.tokens = _NamedTokens(core.tokens)
        shared.tokens.owners[self.name] = self

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        return []

    def after_event(self, now: Now) -> Effects:
        self.reschedule()
        return []


class _Name:
    def __get__(self, instance: object, owner: type) -> Any:
        if owner.__name__ not in NAMES:
            raise AttributeError("name")
        return NAMES[owner.__name__]


name = _Name()


@property  # type: ignore[misc]
def extensions(self: Peer) -> dict[str, Any]:
    """The components that have a name."""
    named: list[Any] = [each for each in self.components if hasattr(each, "name")]
    return {each.name: each for each in named}
