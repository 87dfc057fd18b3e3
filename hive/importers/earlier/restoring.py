"""Corrects the import history after a restore, so that a lost memory does not count as erased."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from functools import partial

from hive.graph.model import fact_of
from hive.importers.digests import link_mark
from hive.importers.earlier.marks import Marks, marks_of, taken_in, undated_key_of
from hive.importers.local_history import local_histories
from hive.importers.model import Item, destination, parse_destination
from hive.memory.deltas.bodies import Body, EntityBody, LinkBody, LinkBodyV2, content_of
from hive.memory.deltas.delta import Delta
from hive.memory.reissue import origins_of
from hive.node.presentation.views import body_of, log_of
from hive.protocol.ports import StoreReader
from hive.store.import_digests import entity_mark
from hive.store.import_log import MARKS, ImportLog


def allow_reimport(
    marks: Marks,
    replaced: StoreReader | None,
    restored: StoreReader,
    backed_up: bytes,
    log: ImportLog,
) -> None:
    """Lets what the backup lacks be imported again, unless it is known to be erased.

    `backed_up` is the backup's own history. What it lists and the backup lacks was erased earlier.
    """
    histories = local_histories(log)
    for history in histories:
        marks.absorb(history.marks)
    if replaced is None:
        unerased = marks.taken - taken_in(backed_up)
    else:
        unerased = marks.taken.intersection(_marks_in(replaced, marks))
    lost = unerased.difference(_marks_in(restored, marks))
    marks.doubt(lost)
    marks.note_restore(backed_up)
    for history in histories:
        shared = Marks(None)
        shared.absorb(history.marks)
        shared.doubt(lost)
        shared.note_restore(backed_up)
        shared.share(partial(history.add, MARKS))
        if replaced:
            history.keep_erasures(replaced)


def marks_of_body(where: str, body: Body | None) -> tuple[str, ...]:
    """The marks that importing this body leaves."""
    if content := content_of(body):
        return marks_of(where, Item.of(content))
    if isinstance(body, LinkBody | LinkBodyV2) and (fact := fact_of(body)):
        return (link_mark(where, fact),)
    return (entity_mark(where, body.name),) if isinstance(body, EntityBody) else ()


def _marks_in(reader: StoreReader, marks: Marks) -> Iterator[str]:
    """The marks that an import of each stored memory may have left."""
    by_namespace: dict[str, list[str]] = defaultdict(list)
    for where in marks.destinations():
        by_namespace[parse_destination(where)[0]].append(where)
    for head in (head for name in reader.namespaces() for head in reader.heads(name)):
        for held in log_of(reader, head):
            places = [destination(head.namespace, head.author.hex())]
            for namespace in _reissued_through(reader, held.delta):
                places += by_namespace[namespace]
            body = body_of(held.delta)
            content = content_of(body)
            for where in marks.with_former_names(places):
                yield from marks_of_body(where, body)
                if content and content.created_at_ms:
                    yield undated_key_of(where, Item.of(content))


def _reissued_through(reader: StoreReader, delta: Delta) -> set[str]:
    """The namespaces of a re-issue and of its originals. Any agent may have signed it."""
    if not (origins := origins_of(delta.header)):
        return set()
    originals = filter(None, (reader.delta(origin.id) for origin in origins))
    return {delta.header.namespace, *(held.delta.header.namespace for held in originals)}
