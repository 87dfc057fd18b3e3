"""Exports deltas with their proofs as evidence bundles, in parts of bounded size."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import trio

from hive.api.calls.pacing import to_base64
from hive.errors import DAMAGED_HINT, ConfigError, StateError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.audit import is_read_log
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Head, Held, State
from hive.memory.erasure.subject_requests import has_only_requests
from hive.memory.projects import has_own_records
from hive.memory.proofs.bundle import (
    DELTA_COUNT_MAX,
    FILE_BYTES_MAX,
    cited_records,
    needed_pages,
    needed_records,
    parse_bundle_untrusted,
    write_bundle,
)
from hive.node.concurrency.answer_budget import note_loaded
from hive.node.concurrency.pacing import paced_map
from hive.node.node import Node
from hive.node.presentation.erased_scopes import has_content
from hive.node.presentation.views import View, is_damaged, log_of
from hive.protocol.ports import StoreReader, binding_forgets
from hive.store.lmdb.store import LmdbStore
from hive.wire.ids import DeltaId

PAGE_COUNT: Final = 128
"""Deltas of a log that are read at once, and stay together."""
BYTES_MAX: Final = FILE_BYTES_MAX // 2
"""Of the deltas in one part: the records that they rest on want room too."""


@dataclass(frozen=True, slots=True)
class Part:
    """Some of a namespace, log by log.

    `following` is where the next part begins, "" behind the last one. `damaged_count` is how many
    are left out because the disk changed them, `forgets` what took back some of them.
    """

    held: tuple[Held, ...]
    following: str
    damaged_count: int
    forgets: tuple[Held, ...] = ()


def part_of(reader: StoreReader, namespaces: Sequence[str], place: str = "") -> Part:
    """What fits into one bundle from a place on; "" is the beginning. `namespaces` are sorted.

    Raises `ConfigError` for what is no place.
    """
    start, first = _parsed(place)
    found: list[Held] = []
    forgets: list[Held] = []
    bytes_count = damaged_count = 0
    for head in (head for name in namespaces for head in reader.heads(name)):
        log = head.namespace, head.chain
        if log < start or is_read_log(head):  # `hive audit log` exports read logs
            continue
        for at in range(first if log == start else 1, head.sequence + 1, PAGE_COUNT):
            page, skipped_count = _intact_page(reader, head, at)
            beside = forgets_of(reader, page)
            bytes_count += sum(len(held.delta.to_bytes()) for held in (*page, *beside))
            count = sum(map(len, (found, forgets, page, beside)))
            if count > DELTA_COUNT_MAX or bytes_count > BYTES_MAX:
                place = f"{head.namespace}/{head.chain.hex()}:{at}"
                return Part(tuple(found), place, damaged_count, tuple(forgets))
            found += page
            forgets += beside
            damaged_count += skipped_count
    return Part(tuple(found), "", damaged_count, tuple(forgets))


def has_damage(reader: LmdbStore, namespaces: Sequence[str]) -> bool:
    """Whether the disk has changed an entry in these namespaces. It reads their whole logs."""
    heads = (head for name in namespaces for head in reader.heads(name) if not is_read_log(head))
    return not all(
        reader.is_slice_intact(head.chain, first, PAGE_COUNT)
        for head in heads
        for first in range(1, head.sequence + 1, PAGE_COUNT)
    )


def _intact_page(reader: StoreReader, head: Head, first: int) -> tuple[list[Held], int]:
    """A page of a log without its damaged entries, and their number."""
    page = reader.chain_slice(head.chain, first, PAGE_COUNT)
    intact = [held for held in page if not is_damaged(held.delta)]
    return intact, max(0, min(PAGE_COUNT, head.sequence + 1 - first) - len(intact))


def forgets_of(reader: StoreReader, named: Sequence[Held]) -> list[Held]:
    """What took these back, one forget for each that was forgotten: without it nobody who reads a
    bundle could tell an erased text from one that somebody left out."""
    found: dict[DeltaId, Held] = {}
    for target in (each.delta for each in named if each.state is State.FORGOTTEN):
        binding = binding_forgets(reader, target)
        kept = (reader.delta(each.forgetting) for each in binding)
        forget = next((each for each in kept if each is not None and each.delta.body), None)
        if forget is not None:
            found[forget.delta.id] = forget
    return list(found.values())


def _parsed(place: str) -> tuple[tuple[str, bytes], int]:
    """A namespace with one of its logs, and a position in that."""
    namespace, _, rest = place.rpartition("/")
    chain, _, first = rest.partition(":")
    try:
        return (namespace, bytes.fromhex(chain)), max(1, int(first or 1))
    except ValueError:
        raise ConfigError(
            f"{place!r} is not a valid cursor", hint="pass the `next` value from the previous part"
        ) from None


async def export(
    node: Node,
    named: Sequence[Held],
    namespaces: Sequence[str],
    place: str,
    quote: Callable[[Held], Delta] | None = None,
    below: Sequence[str] = (),
) -> View:
    """A bundle of the deltas named and of a part of some namespaces, and where the next begins.

    `below` are the child namespaces that the caller has chosen to leave out.
    What takes time is done beside the event loop. An operation passes its `call.quote`, so that the
    read gate checks the bundle's entries.
    """
    quote = quote or (lambda held: node.retention.as_of_now(held).delta)
    part = Part((), "", 0)
    if namespaces:
        read = partial(part_of, node.store, sorted(namespaces), place)
        part = await trio.to_thread.run_sync(read)
    note_loaded(sum(len(held.delta.body) for held in (*named, *part.held)))
    checked = zip(named, await paced_map(lambda held: is_damaged(held.delta), named), strict=True)
    damaged = {held.delta.id: held.delta.header.namespace for held, is_bad in checked if is_bad}
    damaged_count = part.damaged_count + sum(name not in namespaces for name in damaged.values())
    named = [held for held in named if held.delta.id not in damaged]
    once = {each.delta.id: each for each in (*named, *part.held)}
    if damaged_count and not once:
        raise StateError("nothing to export: the entries are damaged", hint=DAMAGED_HINT)
    if not once:
        holding = f", such as {below[0]}" if below else ""
        raise StateError(
            "nothing to export", hint=f"specify ids, or a namespace that contains memories{holding}"
        )
    forgets = await trio.to_thread.run_sync(forgets_of, node.store, named)
    await node.graph.await_hidden_edits()
    await node.graph.await_expired_versions()
    whole = (*once.values(), *part.forgets, *forgets)
    made = await _bundle(node, await paced_map(quote, whole))
    return {
        "bundle": await to_base64(made),
        "count": len(once),
        "damaged": damaged_count,
        "next": part.following,
        "below": list(below),
        "residency": {
            held.delta.header.namespace: list(held.delta.header.residency)
            for held in whole
            if held.delta.header.residency
        },
    }


def children_of(reader: StoreReader, namespace: str) -> list[str]:
    """The namespaces below one in which a forget would erase something."""

    def has_data(name: str) -> bool:
        if has_own_records(name) or has_only_requests(reader, name):
            return False
        heads = (head for head in reader.heads(name) if not is_read_log(head))
        return any(has_content(held) for head in heads for held in log_of(reader, head))

    return list(filter(has_data, reader.namespaces(namespace, namespace)))


async def _bundle(node: Node, deltas: Sequence[Delta]) -> bytes:
    """The evidence for some deltas: every record their chains rest on, and what concerns them."""
    chains = set(await paced_map(lambda delta: delta.header.chain, deltas))
    forks = [proof for proof in node.history.forks() if proof.chain in chains]
    cited = await trio.to_thread.run_sync(cited_records, deltas, forks)
    needed = needed_records(node.trust, cited, node.store.record)
    needed += tuple(await paced_map(bytes, needed_pages(node.trust, deltas)))
    return await trio.to_thread.run_sync(write_bundle, needed, deltas, forks)


def opened(untrusted: bytes) -> tuple[tuple[bytes, ...], dict[DeltaId, bytes]]:
    """The records and delta envelopes of a bundle, still to be judged."""
    found = parse_bundle_untrusted(untrusted)
    return (
        tuple(signed.to_bytes() for signed in found.records),
        {delta.id: delta.to_bytes() for delta in found.deltas},
    )
