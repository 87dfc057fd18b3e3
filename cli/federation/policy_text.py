"""Describes policies, and the content of a pending action."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from ..common.output import counted, facts, indented, joined, unbroken
from ..common.times import moment
from ..memory.show import content_of

_View = Mapping[str, Any]


def describe_policies(found: _View) -> str:
    """Each policy's settings, and then their combined effect."""
    parts = []
    for policy in found["policies"]:
        title = f"{policy['namespace']}: {policy['state']}, version {policy['epoch']}"
        settings = indented(facts(_settings(policy["settings"])))
        parts.append(f"{unbroken(title)}\n{settings}".rstrip())
    if effect := found["effective"]:
        parts.append(f"Combined effect:\n{indented(_effect(effect))}")
    return "\n\n".join(parts) or "No policy applies."


def _settings(settings: _View) -> Iterator[tuple[str, object]]:
    """Each setting under its name in a policy file."""
    for name, value in settings.items():
        if name == "approval":
            also = f"; also for {joined(value['actions'])}" if value["actions"] else ""
            yield name, f"{value['threshold']} of {joined(value['approvers'])}{also}"
        elif name == "aggregates":
            for grant in value:
                yield name, f"granted to {grant['org']}, per {grant['unit']}; see `hive budget`"
        elif name == "rules":
            for position, line in enumerate(value.strip().splitlines()):
                yield "" if position else name, line.expandtabs()
        elif isinstance(value, list):
            yield name, joined(value)
        else:
            yield name, "true" if value is True else value


def _effect(effect: _View) -> str:
    days = effect["retention_days"]
    return facts(
        [
            ("Retired", "yes" if effect.get("retired") else ""),
            ("Regions", "all" if effect["regions"] == ["*"] else joined(effect["regions"])),
            ("Held by", joined(effect.get("holders", ()))),
            ("Readers", joined(effect.get("readers", ()))),
            ("Kept for", counted(days, "day") if days else ""),
            ("Durability", joined(effect["durability"])),
            ("Reads", "recorded" if effect.get("audit_reads") else ""),
        ]
    )


def describe_decision(found: _View) -> str:
    """The answer of `hive policy explain`."""
    what = f"{found['action']} in {found['namespace']} from region {found['region']}"
    verbs = {"allow": "may", "deny": "may not"}
    verb = verbs.get(found["decision"], "needs approval to")
    return unbroken(f"{found['agent']} {verb} {what}: {found['reason']}.")


def action_content(action: _View) -> Iterator[str]:
    """All that an approver would agree to: a policy's text, or each write and what it erases."""
    if "source" in action:
        yield f"Policy:\n{indented(action['source'])}"
    if "changes" in action:
        yield f"Changes:\n{indented(action['changes']['diff'] or 'none')}"
    if "content" in action and not action["content"]:
        yield "Its content is unavailable on this node."
    for body in action.get("content") or ():
        yield f"Writes:\n{_body(body)}"
    for target in action.get("erases", ()):
        if "kind" not in target:
            yield f"Erases {target['id']}, which this node does not have."
            continue
        title = unbroken(f"Erases the {target['kind']} {target['id']} by {target['author']}")
        yield f"{title}:\n{_body(target['body'])}" if target["body"] else f"{title}."


def _body(body: _View) -> str:
    """The text or link, then every other value that its author set."""
    shown = ("text", "subject", "relation", "object", "operation", "name", "aliases")
    rows = [_row(name, value) for name, value in body.items() if value and name not in shown]
    content = [f"> {line}" for line in content_of(body).splitlines()]
    return indented("\n".join([*content, facts(rows)]))


def _row(name: str, value: Any) -> tuple[str, object]:
    label = name.removesuffix("_ms").replace("_", " ").capitalize()
    if name.endswith("_ms"):
        return label, moment(value)
    if isinstance(value, Mapping):
        return label, json.dumps(value, ensure_ascii=False)
    return label, joined(value) if isinstance(value, list) else value
