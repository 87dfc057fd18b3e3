"""Findings about shared projects."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from hive.memory.sharing import State, pause_cause, pause_remedy, project_in, state_of
from hive.node.assembly.parts import NodeParts
from hive.node.captures.capture_failures import FOLDER, failures
from hive.node.namespace_aliases import alias_notice, hidden_namespaces, real_namespace
from hive.node.projects.bindings import facts_of
from hive.node.reporting.findings import Code, Finding

_AWAIT_REMEDY: Final = "Start the machines that it waits for. The pause then ends by itself."
_DEPARTED_REMEDY: Final = "Follow the remedy for the departure."


def findings(node: NodeParts) -> list[Finding]:
    found = []
    facts = facts_of(node, node.settings.namespace)
    for entry in node.projects.current:
        if (state := state_of(entry.sharing, facts)).is_paused:
            namespace = project_in(entry.sharing, facts).paused
            found.append(_pause_finding(state, entry.name, namespace))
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


def _pause_finding(state: State, name: str, namespace: str) -> Finding:
    otherwise = _DEPARTED_REMEDY if state is State.PAUSED_DEPARTED else _AWAIT_REMEDY
    remedy = pause_remedy(state, namespace) or otherwise
    return Code.SHARING_PAUSED.finding(pause_cause(state, name, namespace), remedy, name)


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
