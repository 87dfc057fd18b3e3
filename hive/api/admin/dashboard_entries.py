"""The operations that keep an open dashboard current: what has changed, and entries as of now."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Annotated, Final, NotRequired, TypedDict, cast

from hive.api.admin.dashboard_graph import interval_state, stance_name
from hive.api.calls.arguments import digits_of
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Memory
from hive.api.calls.schema import Range
from hive.api.graph.evidence import mark_links
from hive.api.graph.lineage import LineageItem, traced_items
from hive.api.memories.batch_reader import Detail, read_memories
from hive.api.read_gate import currency_warnings
from hive.errors import ConfigError
from hive.graph.marks import link_markings
from hive.graph.model import fact_of, format_time
from hive.graph.shapes import FlawedSource, LinkView, Stance
from hive.memory.deltas.bodies import (
    ForgetBody,
    InvalidateBody,
    LinkBody,
    LinkBodyV2,
    searchable_text,
)
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.queries.filters import NO_FILTER
from hive.memory.stored_text import TextSource, derived, stored
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation.views import LINE_TEXT_MAX
from hive.protocol.ports import Row
from hive.wire.ids import DIGEST_BYTES, digest

ID_COUNT_MAX: Final = 800
"""So many ids fit in the body of a dashboard's request."""
ROW_COUNT_MAX: Final = 64
"""More new rows count as a change and an erasure, without being examined."""

Ids = Annotated[Sequence[str], Range(0, ID_COUNT_MAX), "Whole ids."]


class Poll(TypedDict):
    """`row` is the next poll's `after_row`. A `mark` that differs from the last is a change too."""

    row: int
    mark: str
    has_changed: bool
    may_have_erased: Annotated[bool, "False if the change can only have added entries."]


class DashboardEntry(LineageItem):
    """An item of a lineage, with the parts of a link and the reason that a delta gives."""

    is_cut: bool
    remark: NotRequired[Annotated[str, "Of a dispute, confirmation, invalidation or forget."]]
    subject: NotRequired[str]
    relation: NotRequired[str]
    object: NotRequired[str]
    valid_from: NotRequired[str | None]
    valid_until: NotRequired[str | None]
    stance: NotRequired[Annotated[str, "dispute or confirmation, for such a link."]]
    confirmed_by: NotRequired[list[Stance]]
    rests_on: NotRequired[list[FlawedSource]]
    author_revoked: NotRequired[str]
    evidence_truncated: NotRequired[bool]
    memory: NotRequired[Annotated[Memory, "As `list` gives it, but with the start of its text."]]


class DashboardEntries(TypedDict):
    """Those that this node stores."""

    entries: list[DashboardEntry]


@operation(read_only=True, cost=Cost.ANSWER)
async def dashboard_poll(
    call: Call, after_row: Annotated[int, Range(0, 2**53)] | None = None, ids: Ids = ()
) -> Poll:
    """Report whether a delta has arrived after a row, or one of `ids` has expired.

    It returns no stored text, so it adds nothing to the read log.
    """
    node = call.node
    shown = await _stored(call, ids)
    lines = await paced_map(node.render.log_entry, shown)
    has_expired = any(line["state"] == "expired" for line in lines)
    conditions = (
        node.indexer.erasure_count,
        node.retention.hidden_mark(),
        node.access.policies.revision,
        node.trust.revocation_index,
        currency_warnings(call),
    )
    arrived = _kinds_after(call, after_row)
    return {
        "row": node.store.last_row(),
        "mark": digest("hive/dashboard-mark", repr(conditions).encode()).hex(),
        "has_changed": has_expired
        or bool(arrived - {Kind.READS}),  # a view's own reads write those
        "may_have_erased": has_expired or Kind.FORGET in arrived,
    }


def _kinds_after(call: Call, row: int | None) -> set[int]:
    """The kinds of the deltas after a row. Without a row, or with too many deltas, all kinds."""
    if row is None:
        return set(Kind)
    arrived = call.node.store.rows_after(Row(row), ROW_COUNT_MAX)
    if len(arrived) == ROW_COUNT_MAX:
        return set(Kind)
    return {held.delta.header.kind for held in arrived}


@operation(read_only=True, cost=Cost.ANSWER)
async def dashboard_entries(call: Call, ids: Ids) -> DashboardEntries:
    """Show deltas of any kind as they are now, with their states and evidence."""
    deltas = await _stored(call, ids)
    items = await traced_items(call, deltas)
    found = await read_memories(call, [held.delta.id for held in deltas], Detail.FULL)
    memories = {memory["id"]: memory for memory in found}
    entries = await paced_map(partial(_entry, call, memories), items)
    # `mark_links` reads only a link's id and namespace.
    links = [cast("LinkView", entry) for entry in entries if "relation" in entry]
    await mark_links(call, links, NO_FILTER, "")
    return {"entries": entries}


async def _stored(call: Call, ids: Sequence[str]) -> list[Held]:
    if any(len(digits_of(id)) != 2 * DIGEST_BYTES for id in ids):
        raise ConfigError("`ids` must be whole ids", hint="`hive show PREFIX` prints the whole id")
    wanted = [bytes.fromhex(id) for id in ids]
    return [held for held in await paced_map(call.get, wanted) if held]


def _entry(call: Call, memories: Mapping[str, Memory], item: LineageItem) -> DashboardEntry:
    entry = cast("DashboardEntry", {**item, "is_cut": False})
    if (held := call.get(bytes.fromhex(item["id"]))) is None:
        return entry
    body = call.node.retention.body(held)
    if isinstance(body, ForgetBody | InvalidateBody):
        entry["text"] = ""
        entry["remark"] = body.reason
    elif isinstance(body, LinkBody | LinkBodyV2):
        _add_link(entry, body, TextSource.of(held.delta), call.now_ms)
    elif memory := memories.get(item["id"]):
        text = memory["text"]
        entry["memory"] = {**memory, "text": derived(text[:LINE_TEXT_MAX], text)}
        entry["is_cut"] = len(text) > LINE_TEXT_MAX
    elif body:
        entry["is_cut"] = len(searchable_text(body)) > len(item["text"])
    return entry


def _add_link(
    entry: DashboardEntry, body: LinkBody | LinkBodyV2, source: TextSource, now_ms: int
) -> None:
    if (fact := fact_of(body)) is None:
        return
    if stance := stance_name(fact.subject, fact.relation, fact.object):
        entry["stance"] = stance
        entry["text"] = ""
        entry["remark"] = stored(next(link_markings(fact)).text, source)
        return
    entry["subject"] = stored(fact.subject, source)
    entry["relation"] = stored(fact.relation, source)
    entry["object"] = stored(fact.object, source)
    entry["valid_from"] = format_time(fact.valid_from_ms)
    entry["valid_until"] = format_time(fact.valid_until_ms)
    if interval_state(entry["valid_from"], None, now_ms) == "upcoming":  # a lineage omits this
        entry["states"] = [*entry.get("states", ()), "upcoming"]
