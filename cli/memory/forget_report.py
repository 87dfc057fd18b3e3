"""What `hive forget` prints: a sentence and the first few entries. `--json` has all of them."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, Final

from hive.api.calls.results import COPIES_LEFT

from ..common.flags import typed_flags
from ..common.output import counted, line, unbroken
from .forget_calls import SHOWN_COUNT, ForgetCalls

NAMESPACE_COUNT_MAX: Final = 3
TEXT_WIDTH: Final = 72
_NOUNS: Final = {
    "memory": ("memory", "memories"),
    "supersede": ("update", "updates"),
    "link": ("link", "links"),
    "entity": ("entity", "entities"),
}
"""The singular and the plural for each kind of entry."""
_OTHER_NOUN: Final = ("other entry", "other entries")


def other_warnings(done: dict[str, Any]) -> list[str]:
    """A result's warnings without the one about copies, which the report replaces."""
    return [text for text in done.get("warnings", ()) if not text.startswith(COPIES_LEFT)]


def report(calls: ForgetCalls, done: dict[str, Any]) -> None:
    session, agent = calls.session, calls.options["agent"]
    session.drop_warnings("forget")
    session.drop_warnings("forget_matching")
    warnings = other_warnings(done)
    session.warn({"warnings": warnings})
    if "warnings" in done:
        done = done | {"warnings": warnings}
    copies = done.get("copies", ())
    denied = set(done.get("copies_denied", ()))
    if allowed := [copy["id"][:12] for copy in copies if copy["id"] not in denied]:
        words = ["hive", "forget", *allowed]
        words += ["-a", agent] if agent else []
        words += ["--home", str(session.home)] if typed_flags("--home") else []
        done = done | {"copies_command": shlex.join(words)}
    session.emit(done, "\n".join(_lines(calls, done)))
    if copies and session.is_json:
        session.say(f"warning: {COPIES_LEFT} other memories ({len(copies):,}): see `copies`")
    if done["dry_run"]:
        session.say("Nothing was changed.")
    if done.get("more"):
        session.say("More memories match. With --yes, the command forgets all of them.")


def _lines(calls: ForgetCalls, done: dict[str, Any]) -> list[str]:
    lines = [_summary(done), *_listed(done["targets"], calls.texts)]
    own_copies = set(done.get("own_copies", ()))
    logged = [target for target in done["targets"] if target["id"] not in own_copies]
    if logged and not done["dry_run"]:
        lines.append(_about_other_nodes(calls, logged))
    if own_copies:
        lines.append(
            f"For {counted(len(own_copies), 'entry', 'entries')}, only your organisation's nodes "
            "erase their copies: it, or the namespace's last owner, has left the federation."
        )
    if pending := done.get("pending_writes"):
        lines.append(f"Pending writes ({len(pending):,}):")
        lines += _first([f"  {id[:16]}" for id in pending])
    if count := done.get("withdrawn"):
        lines.append(f"Withdrawn here, and kept in another namespace: {count:,}.")
    if count := done.get("skipped"):
        lines.append(f"Skipped, because this agent may not forget them: {count:,}.")
    if left := done.get("left"):
        lines.append(f"Related entries that remain ({len(left):,}):")
        lines += _listed(left, calls.texts)
    if copies := done.get("copies"):
        lines.append(f"Other memories keep the same or a similar text ({len(copies):,}):")
        lines += _listed(copies, calls.texts)
    if denied := done.get("copies_denied"):
        ids = " ".join(id[:12] for id in denied)
        lines.append(f"This agent may not forget these; ask one with `forget_any`: {ids}")
    if command := done.get("copies_command"):
        which = "the others" if denied else "them"
        lines.append(f"If they are about the same thing, erase {which}: {command}")
    return lines


def _summary(done: dict[str, Any]) -> str:
    targets = done["targets"]
    if not targets:
        return "No stored entry matches."
    names = sorted({target["namespace"] for target in targets})
    place = ", ".join(names) if len(names) <= NAMESPACE_COUNT_MAX else f"{len(names)} namespaces"
    what = f"{_counted(targets)} in {unbroken(place)}"
    if done["dry_run"]:
        return f"Would forget {what}:"
    if count := sum(target["state"] == "forget_queued" for target in targets):
        return f"Forgot {what}. For {count:,} of them, the forget is queued: see `hive outbox`."
    return f"Forgot {what}:"


def _about_other_nodes(calls: ForgetCalls, targets: Sequence[dict[str, Any]]) -> str:
    """A node does not know which others have a copy. Only their receipts show an erasure."""
    if not calls.knows_other_nodes:
        return "This node knows of no other node that could have a copy."
    id = targets[0]["id"][:12] if len(targets) == 1 else "ID"
    return (
        "Other nodes erase their copies when the forget reaches them. "
        f"`hive forget --status {id}` shows which have confirmed."
    )


def _counted(targets: Sequence[dict[str, Any]]) -> str:
    """Counts the targets by kind, as in "1 memory and 2 updates"."""
    counts = Counter(_NOUNS.get(target["kind"], _OTHER_NOUN) for target in targets)
    *first, last = (
        counted(counts[noun], *noun) for noun in (*_NOUNS.values(), _OTHER_NOUN) if counts[noun]
    )
    return f"{', '.join(first)} and {last}" if first else last


def _listed(entries: Sequence[dict[str, Any]], texts: Mapping[str, str]) -> list[str]:
    return _first([f"  {entry['id'][:12]}  {_text(entry, texts)}" for entry in entries])


def _text(entry: dict[str, Any], texts: Mapping[str, str]) -> str:
    if text := entry.get("text") or texts.get(entry["id"]):
        return line(text, TEXT_WIDTH)
    noun = _NOUNS.get(entry["kind"], (entry["kind"],))[0]
    return f"({noun}; no text is available)"


def _first(lines: list[str]) -> list[str]:
    more = len(lines) - SHOWN_COUNT
    return lines if more <= 0 else [*lines[:SHOWN_COUNT], f"  and {more:,} more; --json lists all"]
