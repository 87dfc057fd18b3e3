"""Chooses the destination of an import that names a namespace which its project has left.

A nightly job names the shared namespace, and nobody edits it when the sharing stops. So a source
that began before the stop follows the project. A source that begins afterwards names that namespace
on purpose, and keeps writing there. The node refuses the next batch of an import that a stop
interrupts.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from hive.errors import StateError
from hive.importers.model import Caller
from hive.importers.rows.history import History
from hive.importers.scope import Scope


def namespace_to_follow(
    found: Mapping[str, Any], history: History, scope: Scope, sources: Iterable[str]
) -> str:
    """The project's present namespace, if an import of these sources must go there; else empty.

    `found` is the result of the operation `destination`. Raises `StateError` for a caller with a
    token, which cannot read the history of the project's other namespaces.
    """
    if "left_at_ms" not in found:
        return ""
    covered = (id for (id, _), old in history.declarations.items() if scope.covers(old.location))
    begun = (history.begun_ms[id] for id in (*sources, *covered) if id in history.begun_ms)
    if all(at_ms > found["left_at_ms"] for at_ms in begun):
        return ""
    if "project_namespaces" not in found:
        raise StateError(
            f"this project is no longer shared in {found['namespace']}; nothing was imported",
            hint="as an agent that may read and write there, "
            f"repeat the import with --namespace {found['present_namespace']}",
        )
    return str(found["present_namespace"])


def followed_warning(named: str, present: str) -> str:
    return (
        f"this project is no longer shared in {named}, so the import follows it to {present}; "
        f"use --namespace {present} from now on"
    )


class DatedBatches:
    """A `Caller` whose batches tell the node when the import chose its destination."""

    def __init__(self, client: Caller, found: Mapping[str, Any]) -> None:
        self._client = client
        self._dated = {"named_at_ms": found["now_ms"]} if "now_ms" in found else {}

    def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        dated = self._dated if verb.endswith("_many") else {}
        return self._client.call(verb, **arguments, **dated)
