"""Renders deltas as entries of the log and of the change feed."""

from __future__ import annotations

from typing import cast

from hive.api.calls.call import Call
from hive.api.calls.results import Change, Entry
from hive.api.watches.events import Event
from hive.memory.deltas.bodies import LinkBody, LinkBodyV2, searchable_text
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.memory.stored_text import TextSource, stored
from hive.node.presentation import views


def entry(call: Call, held: Held) -> Entry:
    """A delta as a line of the log."""
    return cast("Entry", call.node.render.log_entry(held))


def change_of(call: Call, event: Event) -> Change:
    """An event as an entry of the change feed."""
    held = event.held
    change = cast("Change", call.node.render.change(held, event.targets))
    body = call.node.retention.body(held) if held.delta.header.kind == Kind.LINK else None
    if "metadata" in change:  # it is a readable version of a memory
        if held.delta.id in call.node.graph.uncommitted:
            change["state"] = "uncommitted"
        elif event.is_superseded and change["state"] == "live":
            change["state"] = "superseded"
    elif isinstance(body, LinkBody | LinkBodyV2):
        change["subject"] = body.subject
        change["relation"] = body.relation
        change["object"] = body.object
    if event.name:
        change["event"] = event.name
        change["reason"] = stored(event.reason, TextSource.of(event.held.delta))
    if event.may_be_unrelated:
        change["may_be_unrelated"] = True
    if event.about:
        change["about"] = with_link_text(call, entry(call, event.about), event.about)
    return with_link_text(call, change, event.held) if event.name == "link" else change


def with_link_text[E: Entry](call: Call, line: E, held: Held) -> E:
    """Gives the entry of a link its subject, relation and object as text."""
    body = call.node.retention.body(held)
    if isinstance(body, LinkBody | LinkBodyV2):
        text = searchable_text(body)
        line["text"] = stored(text[: views.LINE_TEXT_MAX], TextSource.of(held.delta))
        line["is_cut"] = len(text) > views.LINE_TEXT_MAX
    return line
