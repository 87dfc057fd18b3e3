"""Operations on the signed log itself: single deltas, the newest entries and the change feed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Final, NotRequired, TypedDict, TypeVar, cast

import trio

from hive.api.calls.arguments import Cursor, Id, Prefix, require_namespace
from hive.api.calls.call import Call
from hive.api.calls.cursors import open_cursor, seal_cursor
from hive.api.calls.drafts import question
from hive.api.calls.filters import parse_filter
from hive.api.calls.operation import operation
from hive.api.calls.pacing import paced_map
from hive.api.calls.results import Change, Changes, Entry, Provenance, Warned
from hive.api.calls.schema import Range
from hive.api.graph.watching import Event, Watch
from hive.api.memories.feed_filter import FeedFilter
from hive.api.reach.gathering import Reach
from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import ForgetBody, LinkBody, LinkBodyV2, searchable_text
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.deltas.metadata import parse_metadata
from hive.node.concurrency import turns
from hive.node.presentation import views
from hive.node.storage.row_epochs import NO_EPOCH
from hive.protocol.ports import Row
from hive.trust.capability import RECALL, covers_namespace

E = TypeVar("E", bound=Entry)

LOG_COUNT_MAX: Final = 10_000
WAIT_S_MAX: Final = 60
POLL_S: Final = 0.05
SCAN_COUNT: Final = 32
SCAN_ROWS_MAX: Final = 65_536
"""One call examines at most so many deltas, readable or not."""
FILTERED_ROWS_MAX: Final = 4_096
FILTERED_BYTES_MAX: Final = 4 * 2**20
"""One call tests at most so many deltas against a query or filter, with bodies of this size."""
REMOTE_POLL_S: Final = 2
REMOTE_LAG_MS: Final = 3_600_000
"""How late a delta may reach another holder and still be reported."""


class UsedCapability(TypedDict):
    """A capability in the author's record that covered a write. No regions means everywhere."""

    prefix: str
    actions: list[str]
    regions: list[str]
    assertions: list[str]


class Origin(TypedDict):
    """A delta that a restored or moved copy replaces."""

    id: str
    signed_at_ms: int


class Shown(Provenance):
    """Everything known about one delta."""

    id: str
    kind: str
    state: str
    namespace: str
    sequence: int
    previous: str
    parents: list[str]
    origins: NotRequired[list[Origin]]
    epochs: list[int]
    residency: list[str]
    blinded_id: NotRequired[str]
    body: dict[str, Any]
    forgotten_by: list[str]
    cluster: Annotated[str, "The cluster of the node that admitted it."]
    capabilities: list[UsedCapability]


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


class Log(Warned):
    """Entries, newest first, and proven forks."""

    entries: list[Entry]
    forks: list[Fork]
    healed_forks: list[Fork]


def entry(call: Call, held: Held) -> Entry:
    """A delta as a line of the log."""
    now = call.node.retention.as_of_now(held)
    return cast("Entry", call.node.render.log_entry(now) | _expired(now is not held))


def _expired(is_expired: bool) -> dict[str, str]:
    return {"state": "expired"} if is_expired else {}


@operation(agents=True, read_only=True, needs=RECALL)
async def show(call: Call, id: Id) -> Shown:
    """Show one delta of any kind with its header, receipt and trust chain."""
    held = call.find(id)
    now = call.node.retention.as_of_now(held)
    return cast("Shown", call.node.render.delta(now) | _expired(now is not held))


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
    wanted = views.authors(call.node.trust, author) if author else None
    older = call.find(before) if before else None
    found = await trio.to_thread.run_sync(views.newest_in, store, readable, wanted, count, older)
    return {
        "entries": await paced_map(lambda held: entry(call, held), found),
        "forks": [
            cast("Fork", call.node.render.fork(proof))
            for proof in call.node.history.forks()
            if call.may_read(proof.first.header.namespace)
        ],
        "healed_forks": [
            cast("Fork", call.node.render.fork(proof))
            for proof in call.node.history.healed_forks()
            if call.may_read(proof.first.header.namespace)
        ],
    }


@operation(agents=True, read_only=True, needs=RECALL, tool="memory_changes")
async def changes(
    call: Call,
    cursor: Cursor = "",
    prefix: Prefix = "",
    count: Annotated[int, Range(1, 1_000)] = 100,
    wait_s: Annotated[float, Range(0, WAIT_S_MAX), "How long to wait for a first change."] = 0,
    from_start: Annotated[bool, "Without a cursor, start at the oldest delta, not now."] = False,
    query: Annotated[str, "Only memories, disputes and retractions relevant to this."] = "",
    reach: Reach = "local",
    where: Annotated[Mapping[str, Any] | None, "Only memories with this metadata."] = None,
    key_prefix: Annotated[str, "Only memories whose key starts with this."] = "",
) -> Changes:
    """Long-poll for deltas that reached this node after a cursor, in order of arrival."""
    if prefix:
        require_namespace(prefix)
    if query and not query.strip():
        raise ConfigError("the query is blank", hint="say what to watch for, or leave it out")
    if reach == "federation" and not query:
        raise ConfigError("reach `federation` needs a query", hint="say what to watch for")
    store, deadline = call.node.store, trio.current_time() + wait_s
    at = _Position(0, 0) if from_start else _Position(store.last_row(), call.now_ms)
    key = await call.shared.cursors.key(call.node, "changes", call.caller.agent, prefix)
    if cursor:
        at = _Position.parse(open_cursor(key, cursor), call.now_ms)
        if (row := call.node.storage.row_epochs.surviving_row(at.epoch, at.row)) is None:
            raise ConfigError(
                "the node was reverted to a snapshot from before this cursor, or the cursor is "
                "too old",
                hint="drop the cursor, and read again with `from_start` (`--from-start`)",
            )
        at.row = row
    watch = await Watch.open(call, question(query), prefix, bool(cursor)) if query else None
    only = None
    if where or key_prefix:
        wanted = parse_filter(call, {"where": where, "key_prefix": key_prefix}, is_read=True)
        only = await FeedFilter.open(call, wanted, prefix, bool(cursor))
    page: Changes = {"changes": [], "cursor": ""}
    ask_at, work = trio.current_time(), _Work()
    while True:
        call.authorise()
        page["changes"], at.row = await _scan(call, at.row, prefix, count, watch, only, work)
        if work.is_spent and at.row < store.last_row():
            page["has_more"] = True
        if watch and reach == "federation" and ask_at <= trio.current_time():
            await _add_remote(call, watch, only, at, count, page)
            ask_at = trio.current_time() + REMOTE_POLL_S
        is_over = work.is_spent or trio.current_time() >= deadline or call.node.stop.is_set()
        if page["changes"] or is_over:
            at.epoch = await call.node.storage.row_epochs.epoch_of(at.row)
            page["cursor"] = seal_cursor(key, at.to_bytes(is_remote=reach == "federation"))
            return page
        await turns.sleep(POLL_S)


@dataclass(slots=True)
class _Position:
    """The last row examined; for other holders, the oldest stamp wanted and the last event sent."""

    row: int
    since_ms: int
    seen_us: int = 0
    epoch: int = NO_EPOCH

    @classmethod
    def parse(cls, position: bytes, now_ms: int) -> _Position:
        row, *remote = (int.from_bytes(position[at : at + 8]) for at in range(0, len(position), 8))
        epoch = remote.pop() if len(remote) % 2 else NO_EPOCH
        since_ms, seen_us = remote or (now_ms, 0)
        return cls(row, since_ms, seen_us, epoch)

    def to_bytes(self, *, is_remote: bool) -> bytes:
        fields = (self.row, self.since_ms, self.seen_us) if is_remote else (self.row,)
        return b"".join(each.to_bytes(8) for each in (*fields, self.epoch))


@dataclass(slots=True)
class _Work:
    """What one call has examined so far."""

    rows: int = 0
    filtered_rows: int = 0
    filtered_bytes: int = 0

    @property
    def is_spent(self) -> bool:
        return (
            self.rows >= SCAN_ROWS_MAX
            or self.filtered_rows >= FILTERED_ROWS_MAX
            or self.filtered_bytes >= FILTERED_BYTES_MAX
        )


async def _scan(
    call: Call,
    row: int,
    prefix: str,
    count: int,
    watch: Watch | None,
    only: FeedFilter | None,
    work: _Work,
) -> tuple[list[Change], int]:
    """Readable changes after a row, and the last row examined."""
    found: list[Change] = []
    store = call.node.store
    last = store.last_row()
    while row < last and not work.is_spent and (page := store.rows_after(Row(row), SCAN_COUNT)):
        names = {held.delta.header.namespace for held in page}
        names = {name for name in names if covers_namespace(prefix, name) and call.may_read(name)}
        readable = [held for held in page if held.delta.header.namespace in names]
        readable = [held for held in readable if held.delta.header.kind != Kind.READS]
        await call.node.key_order.await_commits(readable)
        compared = watch.compared_characters if watch else 0
        events = (
            await watch.relevant(readable)
            if watch
            else [_plain_event(call, held) for held in readable]
        )
        work.rows += len(page)
        if watch or only:
            work.filtered_rows += len(readable)
            work.filtered_bytes += sum(len(held.delta.body or b"") for held in readable if only)
            work.filtered_bytes += watch.compared_characters - compared if watch else 0
        for event in await _passing(events, only):
            found.append(_change(call, event))
            call.node.driver.followers.confirm([event.held.row])
            if len(found) == count:
                return found, event.held.row
        row = page[-1].row
        await trio.lowlevel.checkpoint()
    return found, row


async def _add_remote(
    call: Call, watch: Watch, only: FeedFilter | None, at: _Position, count: int, page: Changes
) -> None:
    events, page["reach"] = await watch.remote(at.since_ms)
    now_us = max(call.now_ms * 1_000, at.seen_us + 1)
    seen = {watch.first_seen_us(each, now_us): each for each in await _passing(events, only)}
    new = sorted(each for each in seen if each > at.seen_us)
    room = count - len(page["changes"])
    for at.seen_us in new[:room]:
        page["changes"].append(_change(call, seen[at.seen_us]))
    if len(new) <= room and page["reach"]["complete"]:
        at.since_ms = max(at.since_ms, call.now_ms - REMOTE_LAG_MS)


async def _passing(events: Sequence[Event], only: FeedFilter | None) -> Sequence[Event]:
    if only is None:
        return events
    verdicts = await paced_map(lambda x: only.passes(x.held, x.targets, x.about), events)
    return [event for event, passes in zip(events, verdicts, strict=True) if passes]


def _change(call: Call, event: Event) -> Change:
    targets = [id.hex() for id in event.targets]
    change = cast("Change", {**entry(call, event.held), "targets": targets})
    if content := views.content_in(call.node.retention.as_of_now(event.held).delta):
        change["metadata"] = parse_metadata(content.metadata)
        if content.key is not None:
            change["key"] = content.key
        if event.held.delta.id in call.node.graph.uncommitted:
            change["state"] = "uncommitted"
    if event.name:
        change["event"], change["reason"] = event.name, event.reason
    if event.about:
        change["about"] = _with_link_text(entry(call, event.about), event.about)
    return _with_link_text(change, event.held) if event.name == "link" else change


def _with_link_text(line: E, held: Held) -> E:
    body = views.body_of(held.delta)
    if isinstance(body, LinkBody | LinkBodyV2):
        text = searchable_text(body)
        line["text"], line["is_cut"] = text[: views.LINE_TEXT_MAX], len(text) > views.LINE_TEXT_MAX
    return line


def _plain_event(call: Call, held: Held) -> Event:
    if removed := call.node.key_order.removed_by(held):
        return Event(held, "", targets=removed)
    body = views.body_of(held.delta)
    ids = body.targets if isinstance(body, ForgetBody) else (getattr(body, "target", b""),)
    return Event(held, "", targets=[id for id in ids if id])
