"""Finds the files whose import would repeat the last one, so that they need not be parsed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from hive.errors import ConfigError
from hive.importers.destinations import Destinations
from hive.importers.files import fingerprint_of, read_bytes
from hive.importers.model import Report, real_path, typed_path
from hive.importers.rows.change import Change
from hive.importers.rows.history import Fingerprint, History
from hive.store.import_history import hash_path


def unchanged_files(
    destinations: Destinations, files: Mapping[Path, str], encoding: str | None
) -> dict[Path, Report]:
    """The files with the same fingerprint as at their last import, and all the same memories.

    Each has the report of its import. `files` has their names in sources.
    The caller must be the operator.
    """
    reports = {}
    for destination in destinations.all.values():
        history = destination.history
        same = {
            file: source.id
            for file, name in files.items()
            if (found := destinations.find(file)) and found[0] is destination
            if (source := found[1]).id in history.fingerprints
            if source.id in history.checked and source.id not in destination.moves
            if source.location == hash_path(destinations.location_of(file) or typed_path(file))
            if history.fingerprints[source.id].file == _fingerprint(file, name, encoding)
            if not source.author or source.path == hash_path(real_path(file))
        }
        states = history.state_digests(list(same.values()))
        for file, id in same.items():
            last = history.fingerprints[id]
            if last.records == states[id] and not history.unfinished(id):
                changed = history.count_changed_in_hive(id)
                reports[file] = Report(known=last.item_count - changed, changed_in_hive=changed)
    return reports


def note_fingerprints(history: History, changes: Sequence[Change]) -> None:
    """Records the imported files that have only memories, and nothing to report again."""
    states = history.state_digests([change.source.id for change in changes], changes=False)
    for change in changes:
        file = change.document
        has_graph = file.links or file.entities or file.memory_links or file.is_graph
        has_report = file.left_out or file.warnings or change.plan.outdated or change.withheld
        if file.fingerprint and not (has_graph or has_report):
            id = change.source.id
            history.note_fingerprint(id, Fingerprint(file.fingerprint, states[id], len(file.items)))
    history.save()


def _fingerprint(file: Path, name: str, encoding: str | None) -> str | None:
    try:
        return fingerprint_of(read_bytes(file), name, encoding)
    except ConfigError:  # `read_all` reports it, together with the faults of other files
        return None
