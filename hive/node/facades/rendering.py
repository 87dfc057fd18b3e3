"""Deltas as users see them, with their provenance.

`hive.node.presentation.views` defines the keys.
"""

from __future__ import annotations

from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held
from hive.memory.deltas.receipt import stored_receipt
from hive.memory.proofs.fork import ForkProof
from hive.memory.stored_text import plain, stored
from hive.node.facades.retention import Retention
from hive.node.presentation import views
from hive.node.presentation.erased_scopes import has_content, shown_name
from hive.node.presentation.memory_cache import DecodedMemory
from hive.node.presentation.views import View
from hive.protocol.core import Core
from hive.wire.clock import hlc_wall_ms


class Renderer:
    def __init__(self, core: Core, retention: Retention) -> None:
        self._core = core
        self._retention = retention

    def memory(self, delta: Delta, content: Content) -> View:
        return views.memory_view(self._core, delta, content)

    def hit(self, memory: DecodedMemory, provenances: dict[object, View]) -> View:
        """Like `memory`, but faster. `provenances` is a cache for the hits of one result."""
        delta, header = memory.held.delta, memory.held.delta.header
        key = header.author, header.leaf, header.writer, memory.node_record, header.parents
        if (provenance := provenances.get(key)) is None:
            provenance = provenances[key] = views.provenance(self._core, delta)
        view = memory.fields | provenance
        view["hlc_ms"], view["admitted_at_ms"] = hlc_wall_ms(header.hlc), memory.admitted_at_ms
        # The cache shares its values, and a caller in this process may modify the result.
        view["tags"] = view["tags"].copy()
        view["metadata"] = stored(plain(view["metadata"]), view["metadata"].source)
        view["chain"] = list(map(dict.copy, provenance["chain"]))
        return view

    def brief(self, delta: Delta, content: Content, provenances: dict[object, View]) -> View:
        """Like `memory` for a stored delta, with an empty `chain`. `provenances` is a cache."""
        if not delta.receipt:
            return self.memory(delta, content) | {"chain": []}
        header, receipt = delta.header, stored_receipt(delta.receipt)
        key = header.author, header.leaf, header.writer, receipt.node_record, header.parents
        if (provenance := provenances.get(key)) is None:
            provenance = provenances[key] = views.provenance(self._core, delta)
        own = {
            "hlc_ms": hlc_wall_ms(header.hlc),
            "admitted_at_ms": receipt.admitted_at_ms,
            "chain": [],
        }
        return {**views.content_view(delta, content), **provenance, **own}

    def log_entry(self, held: Held) -> View:
        shown = self._retention.as_of_now(held)
        return (
            views.log_view(self._core, shown) | views.ended_state(held, shown) | self._place(shown)
        )

    def delta(self, held: Held) -> View:
        shown = self._retention.as_of_now(held)
        return (
            views.held_view(self._core, shown) | views.ended_state(held, shown) | self._place(shown)
        )

    def _place(self, held: Held) -> View:
        """What is left of an erased scope does not show the scope's id."""
        if has_content(held):
            return {}
        return {"namespace": shown_name(self._core.reader, held.delta.header.namespace)}

    def fork(self, proof: ForkProof) -> View:
        return views.fork_view(self._core, proof)
