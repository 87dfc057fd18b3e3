"""Finds the parts that belong to the late edits of a split adapter item (`hive.memory.parts`).

The keys of parts depend on the item's whole text. So an edit writes all parts anew, as puts that no
forget knows, and only its head shows whose they are. They precede the head in its log.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence

from hive.memory.deltas.log import Held
from hive.memory.life_cycle import Life, Version
from hive.node.erasure.split_items import Memories, pieces_of, text_of_part, texts_listed_by
from hive.wire.ids import DeltaId


class SplitEdits:
    """The stored parts of one memory. It is empty unless one of the late edits is split."""

    def __init__(self, pieces: Iterable[Held], surviving_ids: Collection[DeltaId]) -> None:
        self._parts: dict[tuple[str, str], list[Held]] = defaultdict(list)
        survivors = []
        for held in pieces:
            if text := text_of_part(held.delta):
                self._parts[text].append(held)
            elif held.delta.id in surviving_ids:
                survivors.append(held.delta)
        self._surviving_texts = texts_listed_by(survivors)

    @classmethod
    async def of(cls, node: Memories, life: Life, late: Sequence[Version]) -> SplitEdits:
        keyed = (node.store.delta(version.id) for version in late if version.key_digest)
        heads = [held for held in keyed if held and texts_listed_by([held.delta])]
        items = await pieces_of(node, heads) if heads else {}
        logged = [held for pieces in items.values() for held in pieces if held.row]
        texts = {version.text_id for version in late}
        survivors = {x.id for x in life.versions if life.is_readable(x) and x.text_id not in texts}
        return cls(logged, survivors)

    def unshared_parts(self, edit: Held) -> list[Held]:
        """The parts to forget with an edit. A newer put of the same text needs them too."""
        return self._parts_of(texts_listed_by([edit.delta]) - self._surviving_texts)

    def with_parts(self, edit: Held, ids: Sequence[DeltaId]) -> Sequence[DeltaId]:
        """What to hold, given the versions that have this edit's text.

        An edit that returned to a forgotten text has reused that text's parts. They are erased, so
        nothing is held.
        """
        if not (texts := texts_listed_by([edit.delta])):
            return ids
        parts = [part.delta.id for part in self._parts_of(texts)]
        return [*ids, *parts] if ids and parts else ()

    def _parts_of(self, texts: Iterable[tuple[str, str]]) -> list[Held]:
        return [part for text in texts for part in self._parts.get(text, ())]
