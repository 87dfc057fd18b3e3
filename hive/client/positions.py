"""Drops the events that a change feed repeats, and gives each event a position to resume from.

A node's cursor stands between two pages. So the position of an event inside a page is the cursor
before that page, followed by the ids that were delivered since. Another node of a pool may send the
same events in another order, so a count would not do.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Iterator, Mapping
from typing import Any, Final

RECENT_COUNT_MAX: Final = 10_000
ID_PREFIX_LENGTH: Final = 12
SEPARATOR: Final = "~"


class Positions:
    """What one watch has delivered. `cursor` is the node's cursor after the last whole page."""

    def __init__(self, saved: str | None = None) -> None:
        cursor, *delivered = str(saved or "").split(SEPARATOR)
        self.cursor = cursor
        self._ahead = dict.fromkeys(delivered)
        """Delivered events that come after `cursor`."""
        self._recent = OrderedDict.fromkeys(delivered)

    def first_call(self, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Without a cursor it asks for one event, because no position lies inside that page."""
        start = {"cursor": self.cursor} if self.cursor else {"count": 1}
        return {**arguments, **start, "wait_s": 0}

    def new_changes(self, page: Mapping[str, Any]) -> Iterator[Any]:
        """The page's events that were not delivered before, each with its `cursor`."""
        ids = [_event_id(change) for change in page["changes"]]
        if not ids:
            self.cursor = page["cursor"]
            if not page.get("has_more"):
                self._ahead.clear()
        for number, (id, change) in enumerate(zip(ids, page["changes"], strict=True), 1):
            self._ahead[id] = None
            if number == len(ids):
                self.cursor = page["cursor"]
                for passed in ids:
                    self._ahead.pop(passed, None)
            if id not in self._recent:
                self._recent[id] = None
                if len(self._recent) > RECENT_COUNT_MAX:
                    self._recent.popitem(last=False)
                yield {**change, "cursor": SEPARATOR.join((self.cursor, *self._ahead))}


def _event_id(change: Mapping[str, Any]) -> str:
    """A delta without its body is reported again when the body arrives, which is no repeat."""
    id: str = change["id"][:ID_PREFIX_LENGTH]
    return f"{id}-" if change.get("state") in ("missing", "damaged") else id
