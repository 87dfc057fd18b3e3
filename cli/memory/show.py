"""`hive show`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

import click

from ..common.command import command
from ..common.inputs import DELTA_ID
from ..common.output import first_few, line, plain, quoted, table, unbroken, whose
from ..common.session import Session
from ..common.times import moment
from .options import given, viewing_agent

_Entry = Mapping[str, Any]
_Rows = Iterator[tuple[str, str]]
_KINDS: Final = {
    "supersede": "update of a memory",
    "invalidate": "invalidation",
    "reads": "page of a read log",
}
_STATES: Final = {
    "live": "stored",
    "forgotten": "forgotten; only the proof that it existed is kept",
    "expired": "expired; only the proof that it existed is kept",
    "void": "not in effect, because of a policy or a revocation",
    "missing": "this node lacks its content",
    "damaged": "damaged on this disk; see `hive doctor`",
}
_LABELS: Final = ("title", "source", "kind", "reason")
LABEL_WIDTH: Final = 200


@command("show", example="hive show 3f9a1c77")
@click.argument("id", type=DELTA_ID)
@viewing_agent
def show(session: Session, **options: Any) -> None:
    """Show one exact version of a memory or link, who wrote it, and whether it is verified.

    ID is the full id or a unique prefix of at least six digits. --json adds its position in the
    author's log, the time of its admission, and the records of its trust chain.
    """
    entry = session.call("show", **given(options))
    # The content is indented, so that it cannot pass for one of the facts below it.
    content = [f"    {text}" for text in plain(content_of(entry["body"])).splitlines()]
    facts = table([*_labels(entry["body"]), *_origin(entry), *_standing(entry)])
    session.emit(entry, "\n".join([*content, "", facts]) if content else facts)


def content_of(body: _Entry) -> str:
    """A memory's text, or the names in a link or a statement about an entity."""
    if "relation" in body:
        return " ".join(quoted(body[name]) for name in ("subject", "relation", "object"))
    if "operation" in body:
        return " ".join(map(quoted, [body["operation"], body["name"], *body["aliases"]]))
    return str(body.get("text", ""))


def _labels(body: _Entry) -> _Rows:
    for name in _LABELS:
        if body.get(name):
            yield name.capitalize(), line(body[name], LABEL_WIDTH)
    for name, label in (("key", "Key"), ("tags", "Tags")):
        if body.get(name):
            yield label, first_few(body[name])
    if targets := body.get("targets") or ([body["target"]] if "target" in body else []):
        yield "Applies to", first_few([id[:12] for id in targets])


def _origin(entry: _Entry) -> _Rows:
    yield "Id", entry["id"]
    yield "Type", f"{_KINDS.get(entry['kind'], entry['kind'])}, in {entry['namespace']}"
    author = whose(entry["author_name"] or entry["author"][:12], entry["org_name"])
    node = whose(entry.get("writer_label", entry["writer_name"]), entry["writer_org_name"])
    yield "Written by", f"{author}, on the node {node}"
    yield "Written at", moment(entry["hlc_ms"])


def _standing(entry: _Entry) -> _Rows:
    yield "State", _STATES.get(entry["state"]) or entry["state"]
    if entry["forgotten_by"]:
        yield "Forgotten by", first_few([id[:12] for id in entry["forgotten_by"]])
    if entry["state"] == "damaged":
        yield "Verified", "no: its content does not match its signature"
    elif not entry["chain"]:
        yield "Verified", "when it arrived; this node no longer has its author's records"
    elif reason := entry.get("author_revoked"):
        yield "Verified", f"yes, but its author's key was revoked later as {unbroken(reason)}"
    else:
        yield "Verified", "yes: its author's trust chain leads to the federation's root"
