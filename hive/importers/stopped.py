"""Keeps an import from sending new text to a namespace in which its project has stopped sharing.

A nightly job names the shared namespace, and nobody edits it when the sharing stops. So a source
that began before the stop follows the project. A source that begins afterwards names that namespace
on purpose, and keeps writing there.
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
        raise _stopped(found, "nothing was imported")
    return str(found["present_namespace"])


def followed_warning(named: str, present: str) -> str:
    return (
        f"this project is no longer shared in {named}, so the import follows it to {present}; "
        f"use --namespace {present} from now on"
    )


class UntilStopped:
    """A `Caller` that ends a running import when its project leaves the destination."""

    def __init__(self, client: Caller, found: Mapping[str, Any]) -> None:
        self._client = client
        self._place = {"namespace": found["namespace"], "agent": found["author"]}
        self._is_watched = "present_namespace" in found and "left_at_ms" not in found

    def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        # An edit names only an id, and so applies where the memory is now.
        adds_entries = "namespace" in arguments and not verb.startswith("import_")
        if self._is_watched and adds_entries:
            found = self._client.call("destination", **self._place)
            if "left_at_ms" in found:
                raise _stopped(found, "the rest was not imported")
        return self._client.call(verb, **arguments)


def _stopped(found: Mapping[str, Any], effect: str) -> StateError:
    return StateError(
        f"this project is no longer shared in {found['namespace']}; {effect}",
        hint="as an agent that may read and write there, "
        f"repeat the import with --namespace {found['present_namespace']}",
    )
