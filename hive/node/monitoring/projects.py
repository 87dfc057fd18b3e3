"""Findings about shared projects."""

from __future__ import annotations

from pathlib import Path

from hive.node.hosts.aliases import alias_notice, hidden_namespaces, real_namespace
from hive.node.hosts.bindings import project_of
from hive.node.hosts.capture_failures import FOLDER, failures
from hive.node.node import Node
from hive.node.reporting.findings import Code, Finding


def findings(node: Node) -> list[Finding]:
    found = []
    for entry in node.projects.current:
        if (project := project_of(node, entry, node.settings.namespace)).is_paused:
            remedy = "Run `hive mcp share` in the project's repository."
            found.append(Code.SHARING_PAUSED.finding(project.notice, remedy, entry.name))
    for name in hidden_namespaces(node):
        cause, remedy = alias_notice(name, real_namespace(node, name))
        # The person may have declined that namespace, and then nothing needs repair.
        found.append(Code.ALIAS_HIDES_NAMESPACE.finding(cause, remedy, name, "info"))
    if failure := node.relocator.failure:
        cause = (
            "A project has changed its namespace, and some of its memories could not be copied or "
            "erased there yet. Nothing is lost, and the node keeps trying."
        )
        found.append(Code.RELOCATION_DELAYED.finding(cause, failure.hint, str(failure)))
    return found


def capture_findings(home: Path) -> list[Finding]:
    if not (failed := failures(home)):
        return []
    last, reason = next(reversed(failed.items()))
    return [
        Code.CAPTURE_FAILED.finding(
            cause="Conversations of a host were not captured.",
            remedy="Remove the cause, and the next capture repeats them. To give them up, "
            f"delete {home / FOLDER}.",
            detail=f"conversations: {len(failed)}; the last is {last.transcript!r}: {reason}",
        )
    ]
