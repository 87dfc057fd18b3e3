"""A view that recall no longer uses: it builds its hits from the `MemoryCache`."""

from __future__ import annotations

from hive.memory.deltas.bodies import Content, content_of
from hive.memory.deltas.log import Held
from hive.node.presentation.views import View, body_of, body_view, memory_view
from hive.protocol.core import Core


def hit_view(core: Core, held: Held, score: int) -> View:
    """A recalled memory with its score."""
    body = body_of(held.delta)
    content = content_of(body) or Content(str(body_view(body)))
    return memory_view(core, held.delta, content) | {"score": score}
