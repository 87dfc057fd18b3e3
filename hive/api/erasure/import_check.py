"""Tells an import which of its entries have something that was erased. It is not an MCP tool.

The node compares, so that the digests and their key stay on it, and so that an import looks up only
its own entries. `hive.importers.rows.withholding.erasures` decides what a match means for a file.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import chain, islice
from os.path import splitext
from typing import Annotated, Final, Literal, NamedTuple, NotRequired, TypedDict

import trio

from hive.api import projects
from hive.api.calls.arguments import Id, Namespace
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.erasure.similar import TextSearch, Version
from hive.api.memories.import_history import readable_namespace
from hive.api.memories.import_lookups import VersionIds, parse_ids
from hive.errors import NotFound
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Header
from hive.memory.erasure.passages import CELL, PASSAGE, RECORD, Passages, sought_by, source_name
from hive.memory.reissue import first_signed_ms, origins_of
from hive.node.concurrency.pacing import paced_map
from hive.node.runtime.followers.backlog import Need
from hive.store.backups.import_gap import Gap, has_lost_digests
from hive.store.erased_passages import (
    ID_PREFIX_BYTES,
    ErasedIndex,
    ErasedVersion,
    Hit,
    are_other_cells,
)
from hive.store.import_log import ImportLog
from hive.trust.capability import RECALL
from hive.wire.ids import DeltaId

ENTRY_COUNT_MAX: Final = 256
HOLDER_COUNT_MAX: Final = 8
NAMESPACE_COUNT_MAX: Final = 256


class ImportEntry(TypedDict, total=False):
    """A memory, or with only `names` a link or an entity."""

    text: str
    title: str
    metadata: Annotated[str, "As JSON."]
    source: str
    names: Annotated[list[str], "Its other strings, such as tags. Only terms are sought in them."]
    is_row: Annotated[bool, "Its metadata are the cells of a table's row."]
    stored_as: Annotated[Id, "An entry that has this content. Only later erasures count."]


class ErasedMatch(TypedDict):
    """Something erased that an entry has."""

    position: Annotated[int, "Of the entry."]
    kind: Literal["record", "text", "term"]
    digest: Annotated[str, "Equal for two entries that have the same erased thing."]
    erased: NotRequired[Annotated[list[str], "For a record: the starts of its erased ids."]]
    holders: NotRequired[Annotated[list[str], "For a text: some current memories that have it."]]
    erased_ms: NotRequired[Annotated[int, "For a term: when it was last erased, if that is known."]]


class ErasedMatches(TypedDict):
    """What the entries have."""

    matches: list[ErasedMatch]
    has_erasures: Annotated[bool, "False if no entry can match in this namespace."]
    unrecorded: Annotated[list[str], "Those of `versions` whose forget left no digests."]
    restored_ms: NotRequired[
        Annotated[int, "For a call without entries or versions: when a restore lost digests here."]
    ]
    has_project_terms: NotRequired[
        Annotated[bool, "For such a call: whether `project_terms` can find anything."]
    ]
    projects: NotRequired[
        Annotated[
            list[str],
            "For such a call in the home's namespace: the projects whose erasures apply too.",
        ]
    ]


class _TextHit(NamedTuple):
    match: ErasedMatch
    entry: Passages
    erased: ErasedIndex
    hit: Hit
    cells: str
    """Set if the entry also has all other cells of an erased row."""


@operation(agents=True, read_only=True, needs=RECALL, is_tool=False, cost=Cost.ANSWER)
async def import_erased(
    call: Call,
    namespace: Namespace = None,
    entries: Annotated[Sequence[ImportEntry], Range(0, ENTRY_COUNT_MAX)] = (),
    versions: VersionIds = (),
    project_terms: Annotated[
        bool,
        "Also look for the terms that were erased in the home's namespace or in any project. "
        "This applies only if `namespace` is one of those.",
    ] = False,
    also_in: Annotated[
        Sequence[str], Range(0, NAMESPACE_COUNT_MAX), "Further namespaces whose erasures count."
    ] = (),
) -> ErasedMatches:
    """Report which entries contain a whole erased text, or a term of `hive subject erase`."""
    name = readable_namespace(call, namespace)
    names: list[str] = []
    for asked in (name, *(readable_namespace(call, other) for other in also_in)):
        call.disclose(asked)
        names += projects.names_in_project(call, asked)
    if not call.caller.is_operator:  # the operator also imports for agents that may not read
        names = list(filter(call.may_read, names))
    indexes = await call.node.kinds.erasures.indexes(names)
    is_summary = not (entries or versions)
    others = await _project_terms(call, name, names) if project_terms or is_summary else []
    text_hits: list[_TextHit] = []

    def matches_at(position: int) -> list[ErasedMatch]:
        entry = entries[position]
        since = _stored_header(call, entry["stored_as"]) if "stored_as" in entry else None
        if "stored_as" in entry and since is None:
            return []
        terms = _term_matches([*indexes, *others], position, entry, since)
        return [*terms, *_text_matches(call, indexes, position, entry, since, text_hits)]

    found = await paced_map(matches_at, range(len(entries) if indexes or others else 0))
    if text_hits:
        need = Need(names, lambda lane: lane.org == call.node.own.org)
        await call.node.graph.read_always(partial(_add_holders, call, names, text_hits), need=need)
    unrecorded = [
        id.hex()
        for id in parse_ids(versions)
        if not any(id[:ID_PREFIX_BYTES] in index.id_prefixes for index in indexes)
    ]
    matches = list(chain.from_iterable(found))
    result = ErasedMatches(matches=matches, has_erasures=bool(indexes), unrecorded=unrecorded)
    if is_summary and (gap := await _gap_in(call, names, indexes)):
        result["restored_ms"] = gap.restored_ms
    if is_summary and others:
        result["has_project_terms"] = True
    if is_summary and name == call.node.settings.namespace:
        result["projects"] = await _projects_with_history(call)
    return result


async def _project_terms(call: Call, name: str, known: Sequence[str]) -> list[ErasedIndex]:
    """The erased subjects of the home and of its projects, if `name` is one of those."""
    home = call.node.settings.namespace
    if not (name == home or projects.is_in_project(call, name)):
        return []
    erasures = call.node.kinds.erasures
    others = [
        other
        for other in sorted((await erasures.namespaces()).difference(known))
        if (other == home or projects.is_in_project(call, other)) and call.may_read(other)
    ]
    return [index for index in await erasures.indexes(others) if index.has_terms]


async def _projects_with_history(call: Call) -> list[str]:
    """The readable namespaces of projects that have erasures or imports.

    An erased link leaves no digests, so only the history of its import knows it. The operator gets
    one name for each set of counterparts, because its calls cover them all.
    """
    node = call.node
    imported = await call.shared.imports.namespaces(ImportLog(node.home.path))
    found = {}
    for name in sorted(imported | await node.kinds.erasures.namespaces()):
        if projects.is_in_project(call, name) and call.may_read(name):
            present = projects.names_in_project(call, name)[0]
            found[present if call.caller.is_operator else name] = name
    return list(found.values())


async def _gap_in(call: Call, names: Sequence[str], indexes: Sequence[ErasedIndex]) -> Gap | None:
    """The gap of a restore, if it has lost the digests of a forget in these namespaces."""
    node = call.node
    if (gap := Gap.of(node.store)) is None:
        return None

    def has_digests(id: DeltaId) -> bool:
        return any(id[:ID_PREFIX_BYTES] in index.id_prefixes for index in indexes)

    terms = node.store, gap, names, has_digests, node.own.org, node.trust.org_of
    return gap if await trio.to_thread.run_sync(has_lost_digests, *terms) else None


def _content_of(entry: ImportEntry) -> Content:
    return Content(
        entry.get("text", ""),
        entry.get("source", ""),
        title=entry.get("title", ""),
        metadata=entry.get("metadata", ""),
    )


def _term_matches(
    indexes: Sequence[ErasedIndex], position: int, entry: ImportEntry, since: Header | None
) -> Iterator[ErasedMatch]:
    content = _content_of(entry)
    source = source_name(content) or content.source
    stem = splitext(source_name(content))[0]  # ".md" is no part of an email address
    names = (source, stem, *entry.get("names", ()))
    strings = (content.text, content.title, content.metadata, *names)
    for index in indexes:
        for digest in index.terms_in("\0".join(strings)):
            if since and index.term_dates_ms.get(digest, 0) <= first_signed_ms(since):
                continue
            match = ErasedMatch(position=position, kind="term", digest=digest)
            if digest in index.term_dates_ms:
                match["erased_ms"] = index.term_dates_ms[digest]
            yield match


def _text_matches(
    call: Call,
    indexes: Sequence[ErasedIndex],
    position: int,
    entry: ImportEntry,
    since: Header | None,
    text_hits: list[_TextHit],
) -> Iterator[ErasedMatch]:
    """Appends the matches of texts to `text_hits` too, which still lack their holders."""
    content = _content_of(entry)
    if not (content.text and any(index.has_clues for index in indexes)):
        return
    passages = Passages(content)
    is_erased = partial(_is_erased, call, since)
    hits = [(index, hit) for index in indexes for hit in index.hits(passages)]
    for index, hit in hits:
        match = ErasedMatch(position=position, kind="text", digest=index.digests.of(hit.clue))
        if hit.marks[0].startswith(RECORD):
            ids = [version.id_prefix.hex() for version in filter(is_erased, hit.versions)]
            if ids:
                yield {**match, "kind": "record", "erased": ids}
            continue
        cells = index.digests.of_cells(passages) if entry.get("is_row") else ""
        if any(map(is_erased, hit.versions.agreeing_with(cells))):
            has_cells = cells in hit.versions.cells
            text_hits.append(_TextHit(match, passages, index, hit, cells if has_cells else ""))
            yield match


def _stored_header(call: Call, id: str) -> Header | None:
    try:
        return call.find(id, with_proof=False).delta.header
    except NotFound:
        return None


def _is_erased(call: Call, since: Header | None, version: ErasedVersion) -> bool:
    """With `since`, whether it was erased after that entry was first written.

    A version that is still readable may be waiting for the approval of its forget.
    """
    node = call.node
    ids = node.store.ids_with_prefix(version.id_prefix, 1)
    if any(node.retention.as_of_now(x).delta.body for x in map(node.store.delta, ids) if x):
        return False
    if since is None:
        return True
    named = (forget.forgetting for id in ids for forget in node.store.forgets_of(id))
    if forgets := [held.delta.header for held in map(node.store.delta, named) if held]:
        return min(map(_signed_at, forgets)) > _signed_at(since)
    # Its forget has yet to arrive, unless a move has left it behind and has reissued the entry.
    return not origins_of(since)


def _signed_at(header: Header) -> tuple[int, int]:
    return first_signed_ms(header), header.hlc


def _add_holders(
    call: Call, namespaces: Sequence[str], text_hits: Sequence[_TextHit], graph: GraphIndex
) -> None:
    search = TextSearch(call, graph)
    known: dict[tuple[str, str], list[str]] = {}
    for text_hit in text_hits:
        key = text_hit.hit.clue, text_hit.cells
        if key not in known:
            holders = islice(_holders(search, namespaces, text_hit), HOLDER_COUNT_MAX)
            known[key] = list(dict.fromkeys(version.held.delta.id.hex() for version in holders))
        text_hit.match["holders"] = known[key]


def _holders(
    search: TextSearch, namespaces: Sequence[str], text_hit: _TextHit
) -> Iterator[Version]:
    """Another person's row with the same text does not hold all of an erased row."""
    _, entry, index, hit, cells = text_hit

    def is_holder(version: Version) -> bool:
        is_other_row = are_other_cells(cells, index.digests.of_cells(version.passages))
        return not is_other_row and version.passages.marks.issuperset(hit.marks)

    passages = {mark[1:] for mark in hit.marks if mark[0] in (PASSAGE, CELL)}
    indexed = sorted(entry.index_terms().intersection(sought_by(passages)))
    lookups = [*([mark] for mark in entry.whole_marks), indexed or sought_by(passages)]
    for namespace in namespaces:
        for terms in lookups:
            yield from search.find(namespace, terms, is_holder, only_current=True)
