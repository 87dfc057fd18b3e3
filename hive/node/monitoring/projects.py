"""Findings about shared projects."""

from __future__ import annotations

from hive.node.hosts.aliases import alias_notice, hidden_namespaces, real_namespace
from hive.node.hosts.bindings import project_of
from hive.node.node import Node
from hive.node.presentation.views import View


def findings(node: Node) -> list[View]:
    found = []
    for entry in node.projects.current:
        if (project := project_of(node, entry, node.settings.namespace)).is_paused:
            remedy = "Run `hive mcp share` in the project's repository."
            found.append(_finding("sharing_paused", project.notice, remedy, entry.name))
    for name in hidden_namespaces(node):
        cause, remedy = alias_notice(name, real_namespace(node, name))
        # The person may have declined that namespace, and then nothing needs repair.
        found.append(_finding("alias_hides_namespace", cause, remedy, name) | {"severity": "info"})
    if failure := node.relocator.failure:
        cause = (
            "A project has changed its namespace, and some of its memories could not be copied or "
            "erased there yet. Nothing is lost, and the node keeps trying."
        )
        found.append(_finding("relocation_delayed", cause, failure.hint, str(failure)))
    return found


def _finding(code: str, cause: str, remedy: str, detail: str) -> View:
    return {
        "code": code,
        "step": 0,
        "severity": "warning",
        "cause": cause,
        "remedy": remedy,
        "detail": detail,
    }
