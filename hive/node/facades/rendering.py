"""Deltas as users see them, with their provenance. `hive.node.views` defines the keys."""

from __future__ import annotations

from hive.memory.bodies import Content
from hive.memory.delta import Delta
from hive.memory.fork import ForkProof
from hive.memory.log import Held
from hive.node import views
from hive.node.views import View
from hive.protocol.core import Core


class Renderer:
    def __init__(self, core: Core) -> None:
        self._core = core

    def memory(self, delta: Delta, content: Content) -> View:
        return views.memory_view(self._core, delta, content)

    def hit(self, held: Held, score: int) -> View:
        return views.hit_view(self._core, held, score)

    def log_entry(self, held: Held) -> View:
        return views.log_view(self._core, held)

    def delta(self, held: Held) -> View:
        return views.held_view(self._core, held)

    def fork(self, proof: ForkProof) -> View:
        return views.fork_view(self._core, proof)
