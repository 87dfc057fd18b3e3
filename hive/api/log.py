"""Operations on the signed log itself: single deltas, the newest entries and the change feed."""

from __future__ import annotations

from typing import Annotated, Any, Final, NotRequired, TypedDict, cast

import trio

from hive.api.arguments import Cursor, Id, Prefix, require_namespace
from hive.api.call import Call
from hive.api.cursors import open_cursor, seal_cursor
from hive.api.operation import operation
from hive.api.pacing import paced_map
from hive.api.results import Change, Changes, Entry, Provenance
from hive.api.schema import Range
from hive.memory.bodies import ForgetBody
from hive.memory.log import Held
from hive.node import views
from hive.node.monitoring.status import fork_view
from hive.protocol.ports import Row
from hive.trust.capability import RECALL, covers_namespace

LOG_COUNT_MAX: Final = 10_000
WAIT_S_MAX: Final = 60
POLL_S: Final = 0.05
SCAN_COUNT: Final = 32


class Shown(Provenance):
    """Everything known about one delta."""

    id: str
    kind: str
    state: str
    namespace: str
    sequence: int
    previous: str
    parents: list[str]
    epochs: list[int]
    residency: list[str]
    blinded_id: NotRequired[str]
    body: dict[str, Any]
    forgotten_by: list[str]


class Fork(TypedDict):
    """Two deltas that one author signed for the same position."""

    author: str
    author_name: str
    org_name: str
    namespace: str
    sequence: int
    first: str
    second: str
    kind: str


class Log(TypedDict):
    """Entries, newest first, and proven forks."""

    entries: list[Entry]
    forks: list[Fork]


def entry(call: Call, held: Held) -> Entry:
    """A delta as a line of the log."""
    now = views.as_of_now(call.node.peer.stores.expiry, held)
    return cast("Entry", views.log_view(call.core, now) | _expired(now is not held))


def _expired(is_expired: bool) -> dict[str, str]:
    return {"state": "expired"} if is_expired else {}


@operation(agents=True, read_only=True, needs=RECALL)
async def show(call: Call, id: Id) -> Shown:
    """Show one delta of any kind with its header, receipt and trust chain."""
    held = call.find(id)
    now = views.as_of_now(call.node.peer.stores.expiry, held)
    return cast("Shown", views.held_view(call.core, now) | _expired(now is not held))


@operation(agents=True, read_only=True, needs=RECALL)
async def log(
    call: Call,
    namespace: Prefix | None = None,
    author: Annotated[str | None, "Only agents with this name or hex inception."] = None,
    count: Annotated[int, Range(1, LOG_COUNT_MAX)] = 50,
    before: Annotated[str, "Only deltas older than the one with this id."] = "",
) -> Log:
    """List the newest deltas of all kinds, and every proven fork."""
    readable, store = call.namespaces(namespace), call.node.store
    wanted = views.authors(call.core.trust, author) if author else None
    older = call.find(before) if before else None
    found = await trio.to_thread.run_sync(views.newest_in, store, readable, wanted, count, older)
    return {
        "entries": await paced_map(lambda held: entry(call, held), found),
        "forks": [
            cast("Fork", fork_view(call.core, proof))
            for proof in call.core.quarantine.proofs()
            if call.may_read(proof.first.header.namespace)
        ],
    }


@operation(agents=True, read_only=True, needs=RECALL)
async def changes(
    call: Call,
    cursor: Cursor = "",
    prefix: Prefix = "",
    count: Annotated[int, Range(1, 1_000)] = 100,
    wait_s: Annotated[float, Range(0, WAIT_S_MAX), "How long to wait for a first change."] = 0,
    from_start: Annotated[bool, "Without a cursor, start at the oldest delta, not now."] = False,
) -> Changes:
    """Long-poll for deltas that reached this node after a cursor, in order of arrival."""
    if prefix:
        require_namespace(prefix)
    store, deadline = call.node.store, trio.current_time() + wait_s
    row = 0 if from_start else store.last_row()
    key = await call.shared.cursors.key(call.node, "changes", call.caller.agent, prefix)
    if cursor:
        row = int.from_bytes(open_cursor(key, cursor))
    while True:
        call.authorise()
        found, row = await _scan(call, row, prefix, count)
        if found or trio.current_time() >= deadline or call.node.stop.is_set():
            return {"changes": found, "cursor": seal_cursor(key, row.to_bytes(8))}
        await trio.sleep(POLL_S)


async def _scan(call: Call, row: int, prefix: str, count: int) -> tuple[list[Change], int]:
    """Readable changes after a row, and the last row examined."""
    found: list[Change] = []
    store = call.node.store
    last = store.last_row()
    while row < last and (page := store.rows_after(Row(row), SCAN_COUNT)):
        for held in page:
            row, namespace = held.row, held.delta.header.namespace
            if covers_namespace(prefix, namespace) and call.may_read(namespace):
                found.append({**entry(call, held), "targets": _targets(held)})
                if len(found) == count:
                    return found, row
        await trio.lowlevel.checkpoint()
    return found, row


def _targets(held: Held) -> list[str]:
    body = views.body_of(held.delta)
    ids = body.targets if isinstance(body, ForgetBody) else (getattr(body, "target", b""),)
    return [id.hex() for id in ids if id]
