"""Reports where a text remains after a forget by `contains`, which reads only current texts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from hive.api.call import Call
from hive.api.erasure.selection import containing, entry_of
from hive.api.results import Entry, SubjectEntry
from hive.api.versions import version_ids
from hive.errors import ConfigError
from hive.memory.terms import Term

LEFT_COUNT_MAX: Final = 100

_PLACE_OF_STATE: Final = {
    "superseded": "earlier versions",
    "expired": "expired memories",
    "cut_off": "cut-off entries",
}
_PLACE_OF_KIND: Final = {
    "link": "links",
    "entity": "entities",
    "invalidate": "reasons",
    "forget": "reasons",
}


async def leftovers(
    call: Call, text: str, prefix: str, targets: Sequence[Entry]
) -> list[SubjectEntry]:
    """The readable entries other than `targets` that contain the text. It also adds a warning."""
    try:
        term = Term(text)
    except ConfigError as error:  # `contains` accepts more than a term does
        call.warnings.append(f"other versions, fields and links were not searched: {error}")
        return []
    gone = {each["id"] for each in targets}
    found = [
        each
        for each in await containing(call, term, prefix, len(gone) + LEFT_COUNT_MAX + 1)
        if each.id.hex() not in gone and (each.org == call.node.own.org or not each.is_cut_off)
    ]
    left = [
        entry_of(call, each, is_replaced=each.id in (await version_ids(call, each.held))[:-1])
        for each in found[:LEFT_COUNT_MAX]
    ]
    if left:
        places = ", ".join(f"{name} ({n})" for name, n in Counter(map(_place, left)).items())
        more = ", and more" if len(found) > len(left) else ""
        call.warnings.append(
            f"this forget leaves the text in: {places}{more}. The operator can review them with "
            "`hive subject find` and erase them with `hive subject erase`"
        )
    return left


def _place(entry: SubjectEntry) -> str:
    if entry["foreign"]:
        return "entries of other organisations"
    if place := _PLACE_OF_STATE.get(entry["state"]) or _PLACE_OF_KIND.get(entry["kind"]):
        return place
    is_text = not {"text", "title"}.isdisjoint(entry["fields"])
    return "other memories" if is_text else " and ".join(entry["fields"])
