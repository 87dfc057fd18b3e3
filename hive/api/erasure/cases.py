"""The cases of this node: the ids that each `subject_erase` selected, kept for its certificate.

A case does not store its term, only a hash of the term with each matching salted body. These hashes
match a repeated request to its case, and reveal nothing once the bodies are erased.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from typing import Final

import trio

from hive.api.call import Call
from hive.api.erasure.selection import Match
from hive.memory.terms import Term
from hive.node import clocks
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.wire.ids import DIGEST_BYTES, digest

_TAG_BYTES: Final = 8


@dataclass(slots=True)
class Case:
    number: int
    id: str
    opened_at_ms: int
    ids: list[str] = field(default_factory=list)
    tags: list[str] = field(default_factory=list)


def _key(number: int) -> str:
    return f"subject-case/{number}"


def stored_cases(store: StoreReader) -> list[Case]:
    """Oldest first. Call it in a worker thread."""
    found: list[Case] = []
    while fields := noted(store, _key(len(found)), json.loads):
        found.append(Case(**fields))
    return found


async def record_case(call: Call, term: Term, matches: Sequence[Match]) -> Case:
    """Adds matches to the case that has the same term, or to a new one. Hold the editing lock."""
    store, suffix = call.node.store, term.folded.encode()
    new_id, now_ms = clocks.entropy(DIGEST_BYTES).hex(), call.now_ms

    def record() -> Case:
        bodies = (each.held.delta.body for each in matches)
        tags = {digest("hive/subject-case", body + suffix)[:_TAG_BYTES].hex() for body in bodies}
        cases = stored_cases(store)
        same = (each for each in cases if not tags.isdisjoint(each.tags))
        case = next(same, Case(len(cases), new_id, now_ms))
        case.ids = list(dict.fromkeys([*case.ids, *(each.id.hex() for each in matches)]))
        case.tags = sorted({*case.tags, *tags})
        store.apply([PutMeta(_key(case.number), json.dumps(asdict(case)).encode())])
        return case

    return await trio.to_thread.run_sync(record)
