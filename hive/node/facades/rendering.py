"""Deltas as users see them, with their provenance.

`hive.node.presentation.views` defines the keys.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.deltas.receipt import stored_receipt
from hive.memory.deltas.tasks import task_of
from hive.memory.proofs.fork import ForkProof
from hive.memory.stored_text import TextSource, stored
from hive.node.facades.retention import Retention
from hive.node.presentation import views
from hive.node.presentation.erased_scopes import has_content, shown_name
from hive.node.presentation.memory_cache import MemoryCache
from hive.node.presentation.views import View
from hive.protocol.core import Core
from hive.wire.clock import hlc_wall_ms

Provenances = dict[object, View]
"""The provenance of each author in one result. That author's memories share its `chain`."""


class Renderer:
    def __init__(self, core: Core, retention: Retention) -> None:
        self._core = core
        self._retention = retention

    def memories(
        self, deltas: Sequence[Held], provenances: Provenances, cache: MemoryCache
    ) -> list[View | None]:
        """None for a delta that is no memory, or is forgotten, hidden, expired or damaged."""
        found: list[View | None] = []
        for held, shown in zip(deltas, self._retention.batch_as_of_now(deltas), strict=True):
            view = None
            if held.state is State.LIVE and (content := cache.content(shown)):
                view = views.content_view(held.delta, content)
                self._add_provenance(view, held.delta, provenances)
            found.append(view)
        return found

    def _add_provenance(self, view: View, delta: Delta, provenances: Provenances) -> None:
        header = delta.header
        receipt = stored_receipt(delta.receipt) if delta.receipt else None
        task = task_of(header.parents) if header.parents else ""
        key = header.author, header.leaf, header.writer, receipt and receipt.node_record, task
        if (provenance := provenances.get(key)) is None:
            provenance = provenances[key] = views.provenance(self._core, delta)
        view.update(provenance)
        view["hlc_ms"] = hlc_wall_ms(header.hlc)
        view["admitted_at_ms"] = receipt.admitted_at_ms if receipt else 0

    def log_entry(self, held: Held) -> View:
        return self._line(held)[0]

    def change(self, held: Held, targets: Iterable[bytes]) -> View:
        """A `log_entry` with its targets. A readable memory also gets its metadata and key."""
        view, content = self._line(held)
        view["targets"] = [id.hex() for id in targets]
        if content:
            source = TextSource.of(held.delta)
            view["metadata"] = (
                stored(parse_metadata(content.metadata), source) if content.metadata else {}
            )
            if content.key is not None:
                view["key"] = stored(content.key, source)
        return view

    def _line(self, held: Held) -> tuple[View, Content | None]:
        shown = self._retention.as_of_now(held)
        content = views.content_in(shown.delta)
        view = views.log_view(self._core, shown, content)
        if content is None:
            view |= views.ended_state(held, shown) | self._place(shown)
        return view, content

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
