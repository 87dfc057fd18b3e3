"""Finds what the filter `source` matches according to the import history, for reads and forgets.

The source can be a name, a file's name, or the absolute path of a file or folder. A memory's own
`source` field does not suffice: it lacks the imported folder, a table's column can replace it, and
a link has none. Only the history of namespaces that the caller may read counts.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from hashlib import sha256
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

import trio

from hive.api import projects
from hive.api.calls.call import BATCH_BYTES, BATCH_COUNT, Call
from hive.api.calls.import_cache import Cached, Imported
from hive.api.calls.readable import ReadableNamespaces
from hive.api.lookup import version_ids
from hive.batches import batched
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import VERSION_KINDS
from hive.memory.queries.filters import RecallFilter
from hive.memory.reissue import origins_of
from hive.node.presentation import views
from hive.protocol.ports import Row
from hive.store.import_history import hash_name, hash_path, named_location
from hive.store.import_log import EVENTS, IDS, PATH, SOURCE, ImportLog, entries_in, is_id
from hive.wire.ids import DeltaId, RecordId

_BATCH_COUNT: Final = 512
_NOTHING: Final = Imported(frozenset(), {})


class _Claim(NamedTuple):
    """The history's statement that a delta was imported."""

    id: str
    agents: set[str]
    """Those that added the entries. The operator is the empty string."""
    is_named: bool
    """Its source has the wanted name or path. Otherwise only its file or folder has that name."""
    is_of_file: bool = False

    @property
    def delta_id(self) -> DeltaId:
        return DeltaId(bytes.fromhex(self.id))


class SourceHistory:
    """Which deltas each source has, according to the import history of some namespaces."""

    def __init__(self, home: Path, namespaces: Sequence[str]) -> None:
        self._locations: dict[str, dict[str, list[str]]] = defaultdict(dict)
        """For each source, its hashed location according to each agent."""
        self.paths: dict[str, set[tuple[str, str]]] = defaultdict(set)
        """For each source, its hashed paths as typed and as resolved, each with its agent."""
        self._stored: dict[str, dict[str, list[tuple[str, str, list[str]]]]] = defaultdict(dict)
        """By source and row identity: each id, the agent that says so, and the hashed names."""
        batches = {}
        log = ImportLog(home)
        blocks = (block.content for name in namespaces for block, _ in log.read(0, name))
        for entry in entries_in(blocks):
            agent = entry.stamp.agent
            with suppress(ValueError, TypeError, LookupError, RecursionError):  # untrusted content
                kind, *values = json.loads(entry.json_text)
                if kind == SOURCE:
                    self._locations[values[0]][agent] = str(values[3]).split("/")
                    own = {claim for claim in self.paths[values[0]] if claim[1] == agent}
                    self.paths[values[0]] -= own
                    self.paths[values[0]] |= {(str(path), agent) for path in values[3:5]}
                elif kind == PATH:
                    self.paths[values[0]].add((str(values[1]), agent))
                elif kind == EVENTS:
                    batches[entry.id] = (agent, *values)
                elif kind == IDS:
                    planner, source, names, events = batches[values[0]]
                    for event, id in zip(events, values[1], strict=True):
                        self._apply(source, str(event), id, agent or planner, list(names))

    def _apply(self, source: str, event: str, id: str, agent: str, names: list[str]) -> None:
        action, _record, identity = event.split(" ")[:3]
        stored = self._stored[source].setdefault(identity, [])
        if action in ("s", "a") and is_id(id):  # "stored" and "stored again"
            stored.append((id, agent, names))
        elif action == "r":  # "released": now only another source has it
            stored[:] = [claim for claim in stored if agent not in ("", claim[1])]

    def claims(self, name: str) -> Iterator[_Claim]:
        roots = {hash_name(named_location(form)) for form in (name, name.rstrip("/:"))}
        wanted = hash_name(name.rstrip("/:"))
        folder = hash_path(name.rstrip("/")) if name.startswith("/") else ""
        for source, locations in self._locations.items():
            namers = {agent for agent, location in locations.items() if location[0] in roots}
            paths = self.paths[source] if folder else ()
            namers.update(agent for path, agent in paths if f"{path}/".startswith(f"{folder}/"))
            depth = max(map(len, locations.values()))  # the source `crm/eu` is no folder of `crm`
            for stored in self._stored[source].values():
                for id, agent, names in stored:
                    yield from (_Claim(id, {agent, namer}, True) for namer in namers)
                    if wanted in names[-depth:]:
                        yield _Claim(id, {agent}, False, is_of_file=wanted == names[-1])

    def newest_ids(self) -> Iterator[str]:
        """One delta of each source."""
        for rows in self._stored.values():
            yield from islice((stored[-1][0] for stored in reversed(rows.values()) if stored), 1)


async def with_imported(call: Call, prefix: str, wanted: RecallFilter) -> RecallFilter:
    """The filter, with the versions that the import history assigns to its source."""
    return replace(wanted, imported=(await imported_from(call, prefix, wanted)).versions)


async def imported_from(call: Call, prefix: str, wanted: RecallFilter) -> Imported:
    """The entries at or below a prefix that were imported from the filter's source."""
    node = call.node
    cache = call.shared.imports
    log = ImportLog(node.home.path)
    if not (wanted.source and (with_history := await cache.namespaces(log))):
        return _NOTHING
    readable = ReadableNamespaces(call, prefix)
    by_project = {tuple(projects.names_in_project(call, name)) for name in with_history}
    histories = [
        tuple(filter(call.has_read_right, names))
        for names in sorted(by_project)
        if readable.among(names)
    ]
    if not histories:
        return _NOTHING
    sources = (wanted.source, *wanted.source_paths)
    key = sha256(ascii((sources, histories, cache.revision)).encode()).digest()
    cached = cache.get(key)
    if cached and cached.wanted == set(readable.among(cached.namespaces)):
        cached = await _with_new_rows(call, cached)
    else:
        cached = None
    cached = cached or await _from_history(call, histories, readable, sources)
    cache.put(key, cached)
    found = cached.imported
    queued = [
        write.id
        for write in list(call.memories.writes.values())
        if write.content and not found.versions.isdisjoint(await version_ids(call, write.held))
    ]
    return found._replace(versions=found.versions.union(queued)) if queued else found


async def _with_new_rows(call: Call, cached: Cached) -> Cached | None:
    """Adds the updates since a result was cached. None if it must be worked out again."""
    node = call.node
    last_row = node.store.last_row()
    if last_row == cached.last_row:
        return cached
    if not 0 < last_row - cached.last_row <= _BATCH_COUNT:
        return None
    read = partial(node.store.rows_after, Row(cached.last_row), _BATCH_COUNT, with_proof=False)
    versions = cached.imported.versions
    joining: dict[str, list[Held]] = defaultdict(list)
    for held in await trio.to_thread.run_sync(read):
        header = held.delta.header
        if held.delta.id in cached.absent or held.delta.id in versions or origins_of(header):
            return None
        if header.kind == Kind.FORGET:
            body = views.body_of(held.delta)
            if not isinstance(body, ForgetBody) or not versions.isdisjoint(body.targets):
                return None
        is_own = node.trust.org_of(RecordId(header.leaf)) == node.own.org
        if is_own and header.kind in VERSION_KINDS and header.namespace in cached.wanted:
            joining[header.namespace].append(held)
    for namespace, batch in joining.items():
        for life in await node.lives.of_all(namespace, node.own.org, batch, whole=True):
            if any(version.id in versions for version in life.versions):
                versions = versions.union(life.stored_ids)
    return cached._replace(imported=cached.imported._replace(versions=versions), last_row=last_row)


async def _with_versions(call: Call, entries: Sequence[Held]) -> Imported:
    """An update keeps a memory in its source, whatever it does to the field."""
    links: dict[bytes, str] = {}
    memories: dict[str, list[Held]] = defaultdict(list)
    for held in entries:
        header = held.delta.header
        if header.kind == Kind.LINK:
            links[held.delta.id] = header.namespace
        elif header.kind in (Kind.MEMORY, Kind.SUPERSEDE) and held.state is not State.FORGOTTEN:
            memories[header.namespace].append(held)
    versions: set[bytes] = set()
    for namespace, imported in memories.items():
        for batch in batched(imported, _BATCH_COUNT):
            versions.update(held.delta.id for held in batch)
            versions |= await call.node.lives.other_stored_ids(namespace, call.node.own.org, batch)
    return Imported(frozenset(versions), links)


async def _with_deltas(
    call: Call, claims: Sequence[_Claim]
) -> AsyncIterator[tuple[_Claim, Held | None]]:
    """Each claim with its stored delta. An import's deltas share blocks, which are decoded once."""
    start = 0
    while start < len(claims):
        await trio.lowlevel.checkpoint()
        batch = claims[start : start + BATCH_COUNT]
        ids = [claim.delta_id for claim in batch]
        loaded = call.node.store.deltas(ids, BATCH_BYTES, with_proof=False)
        for pair in zip(batch, loaded, strict=False):
            yield pair
        start += len(loaded)


async def _from_history(
    call: Call,
    histories: Sequence[Sequence[str]],
    readable: ReadableNamespaces,
    sources: Sequence[str],
) -> Cached:
    """For each name or path, the entries of its sources. If there are none, of such a file.

    Each of `histories` is a namespace, or the names that it has had in its project.
    """
    node = call.node
    last_row = node.store.last_row()
    has_reissues = bool(node.store.restored_pairs(1))
    absent: set[bytes] = set()
    is_wanted: dict[str, bool] = {}

    def read(names: Sequence[str]) -> dict[str, list[_Claim]]:
        history = SourceHistory(node.home.path, names)
        return {source: list(history.claims(source)) for source in sources}

    def is_own_entry(held: Held) -> bool:
        header = held.delta.header
        if header.namespace not in is_wanted:
            is_wanted[header.namespace] = header.namespace in readable
        is_own = node.trust.org_of(RecordId(header.leaf)) == node.own.org
        return is_own and is_wanted[header.namespace]

    def copies(claim: _Claim, original: Held | None) -> list[Held]:
        """An agent can assign only its own entries to a source."""
        id = claim.delta_id
        if original is None:
            absent.add(id)
        elif not claim.agents <= {"", original.delta.header.author.hex()}:
            return []
        reissues = map(node.store.delta_to_show, node.store.reissues_of(id) if has_reissues else ())
        return [
            held
            for held in (original or call.get(id), *reissues)
            if held and is_own_entry(held)
            if claim.is_named or claim.is_of_file or held.delta.header.kind == Kind.LINK
        ]

    found: dict[tuple[str, bool], list[Held]] = defaultdict(list)
    for names in histories:
        for source, claims in (await trio.to_thread.run_sync(read, names)).items():
            async for claim, original in _with_deltas(call, claims):
                found[source, claim.is_named] += copies(claim, original)
    entries = [held for source in sources for held in found[source, True] or found[source, False]]
    return Cached(
        await _with_versions(call, entries),
        last_row,
        frozenset(absent),
        frozenset(is_wanted),
        frozenset(filter(is_wanted.get, is_wanted)),
    )
