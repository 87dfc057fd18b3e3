"""Finds the files whose import would repeat the last one, so that they need not be parsed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from hive.api.calls.arguments import VERSION_ID_COUNT_MAX
from hive.errors import ConfigError
from hive.importers.files import fingerprint_of, read_bytes
from hive.importers.marks import Marks, Outcome
from hive.importers.model import real_path
from hive.importers.rows.history import History
from hive.importers.target import Target

if TYPE_CHECKING:
    from hive.client.client import Client


def unchanged_files(
    client: Client,
    marks: Marks,
    files: Mapping[Path, str],
    encoding: str | None,
    *,
    namespace: str | None,
    agent: str | None,
) -> dict[Path, Outcome]:
    """The files with the same fingerprint as at their last import, and all the same memories.

    `files` has their names in sources. `client` must be the operator's.
    """
    if not files:
        return {}
    found = client.call("destination", namespace=namespace, agent=agent)
    where = Target.of(found, marks).record
    same = {
        file: outcome
        for file, name in files.items()
        if (outcome := marks.outcome_of(where, real_path(file)))
        if outcome.fingerprint == _fingerprint(file, name, encoding)
    }
    if same:  # a job or a standby may have imported another state of these files since
        History(client, found).update_marks(marks)
        same = {x: old for x, old in same.items() if marks.outcome_of(where, real_path(x)) == old}
    try:
        gone = _gone(client, found["namespace"], [id for x in same.values() for id in x.ids])
    except ConfigError:  # a node before release 0.6
        return {}
    return {file: outcome for file, outcome in same.items() if gone.isdisjoint(outcome.ids)}


def _fingerprint(file: Path, name: str, encoding: str | None) -> str | None:
    try:
        return fingerprint_of(read_bytes(file), name, encoding)
    except ConfigError:  # `read_all` reports it, together with the faults of other files
        return None


def _gone(client: Client, namespace: str, ids: Sequence[str]) -> set[str]:
    gone: set[str] = set()
    for first in range(0, len(ids), VERSION_ID_COUNT_MAX):
        some = ids[first : first + VERSION_ID_COUNT_MAX]
        gone.update(client.call("versions_gone", namespace=namespace, versions=some)["versions"])
    return gone
