"""A LangGraph filter on the values of `HiveStore`.

The node applies it to metadata. A partial value lacks its large members there (`json_values`), so
the node cannot decide a filter that names one. Such items are read and tested here.
"""

from __future__ import annotations

import json
import math
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from hive.api.calls.results import Memory
from hive.client.adapters.collection import Collection, well_formed
from hive.client.adapters.json_values import as_plain, value_of
from hive.memory.deltas.metadata import is_json_value
from hive.memory.queries.where import CONDITION_COUNT_MAX, compile_where, flatten, holds


class ValueFilter:
    """One search's filter. Pass `where` to the node, and its results through `passing`."""

    def __init__(self, items: Collection, prefix: str, wanted: Mapping[str, Any] | None) -> None:
        self._items = items
        self._prefix = prefix
        self.where: dict[str, Any] | None = None
        self.is_exact = True
        """Whether `where` alone selects the right items."""
        if not wanted:
            return
        conditions = list(_conditions("value", _as_json(wanted)))
        self._exact = {"$and": conditions}
        self._undecided: dict[str, Any] = {"is_partial": True}
        has_room = 2 * len(conditions) < CONDITION_COUNT_MAX
        if has_room and not any(str(name).startswith("$") for name in wanted):
            self._undecided["$or"] = [{f"value.{name}": None} for name in wanted]
        self.where = {"$or": [self._exact, self._undecided]}
        self.is_exact = False
        if not has_room:
            self.narrow()

    def narrow(self) -> None:
        """Makes `where` exact if the node can decide every item. Finding out costs a request."""
        if self.is_exact:
            return
        if not next(self._items.list(self._prefix, where=self._undecided, count=1), None):
            self.where = self._exact
            self.is_exact = True

    def passing(self, memories: Iterable[Memory]) -> Iterator[Memory]:
        if self.is_exact:
            yield from memories
            return
        clauses = compile_where(self._exact)
        for memory in memories:
            if not memory["metadata"].get("is_partial"):
                yield memory
                continue
            for whole in self._items.whole([memory]):
                values = _field_values(value_of(whole))
                if all(holds(clause, values) for clause in clauses):
                    yield memory


def _field_values(value: Any) -> dict[bytes, list[bytes]]:
    metadata = json.loads(well_formed(json.dumps({"value": value}, ensure_ascii=False)))
    values: dict[bytes, list[bytes]] = defaultdict(list)
    for field in flatten(metadata):
        values[field.path].append(field.value)
    return values


def _conditions(path: str, wanted: Any) -> Iterator[dict[str, Any]]:
    """A filter with whole paths and explicit operators, so that a field may be named `in`."""
    if not (isinstance(wanted, Mapping) and wanted):
        yield {path: {"$eq": wanted}}
        return
    for name, value in wanted.items():
        if str(name).startswith("$"):
            yield {path: {name: value}}
        else:
            yield from _conditions(f"{path}.{name}", value)


def _as_json(wanted: Any, operator: str = "") -> Any:
    """A filter without dates, infinities and huge integers. NaN becomes a bound that no value
    meets."""
    with suppress(TypeError):  # it is JSON already, or the client will refuse it
        wanted = as_plain(wanted)
    if isinstance(wanted, Mapping):
        return {name: _as_json(each, name) for name, each in wanted.items()}
    if isinstance(wanted, list | tuple):
        return [_as_json(each) for each in wanted]
    if not isinstance(wanted, int | float) or is_json_value(wanted):
        return wanted
    largest = sys.float_info.max
    if isinstance(wanted, float) and math.isnan(wanted):
        return -largest if operator in ("$lt", "$lte") else largest
    return float(max(-largest, min(wanted, largest)))
