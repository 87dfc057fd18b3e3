"""Tells reads which entries are copies: those to leave out, and those whose evidence counts."""

from __future__ import annotations

from collections.abc import Container, Sequence
from functools import partial
from itertools import chain
from typing import NamedTuple

from hive.api.calls.call import Call
from hive.memory.deltas.log import Held
from hive.node.concurrency.pacing import paced_map
from hive.node.runtime.followers.backlog import Need
from hive.trust.capability import covers_namespace
from hive.wire.ids import DeltaId


class OtherCopies(NamedTuple):
    stored: list[Held]
    absent_ids: list[str]
    """The originals that this node lacks, such as a partner's private ones."""
    earlier_text_ids: set[str]
    """The versions whose text has changed since."""

    @property
    def ids(self) -> list[str]:
        """All that a mark can name."""
        deltas = (held.delta for held in self.stored)
        stored = [id.hex() for delta in deltas for id in (delta.id, delta.blinded_id)]
        return [*stored, *self.absent_ids]


def has_copies(call: Call, namespace: str | None = None) -> bool:
    """Whether a project has several namespaces: the project of `namespace`, or else any."""
    relocator = call.node.relocator
    return bool(relocator.layouts) if namespace is None else relocator.covers(namespace)


def hidden_copies(
    call: Call, namespaces: Container[str], *, of_links: bool = False
) -> frozenset[bytes]:
    """The ids that a read of these namespaces leaves out, so that it shows each memory once."""
    return call.node.relocator.hidden_in(namespaces, memories=not of_links)


def is_hidden_copy(call: Call, id: bytes) -> bool:
    """Whether the caller may read another copy of this entry, which is shown in its place."""
    beside = call.node.relocator.hidden_beside(id)
    return bool(beside) and call.may_read(beside)


async def after_write(call: Call) -> None:
    """Lets the next read leave out the copies that the call's writes have replaced."""
    if has_copies(call) and (call.stored or call.queued):
        await call.node.relocator.after_write([*call.stored, *call.queued])


async def other_copies(call: Call, entries: Sequence[Held], need: Need) -> dict[bytes, OtherCopies]:
    """The copies of each entry that may have disputes, confirmations or citations, by its id.

    The handler checks who may read those.
    """
    node = call.node
    relocator = node.relocator
    found: dict[bytes, OtherCopies] = {}
    for held in await _possibly_marked(call, _in_projects(call, entries), need):
        copies = await relocator.finder().for_author_of(held).of(held)
        origins = {id for _, version in copies.memory.versions for id in version.origins}
        if origins or copies.is_spread:
            found[held.delta.id] = OtherCopies(
                list(copies.deltas.values()),
                [id.hex() for id in sorted(origins) if not node.store.has(DeltaId(id))],
                {id.hex() for id in copies.memory.with_earlier_text(held.delta.id)},
            )
    for held in entries if relocator.returns.replaced else ():
        others = found.get(held.delta.id) or OtherCopies([], [], set())
        for version in list(others.stored or [held]):
            if earlier := await relocator.returns.earlier_versions(version):
                found.setdefault(held.delta.id, others).stored.extend(earlier)
    return found


def _in_projects(call: Call, entries: Sequence[Held]) -> list[Held]:
    """A partner can have relocated its memories although this person's project never moved."""
    node = call.node
    records = (entry.sharing for entry in node.projects.entries)
    roots = [sharing.chosen(node.settings.namespace) for sharing in records if sharing.was_bound]
    roots += [root for layout in node.relocator.layouts for root in layout.roots]
    if not (node.relocator.layouts or (roots and node.store.restored_pairs(1))):
        return []
    namespaces = {held.delta.header.namespace for held in entries}
    inside = {name for name in namespaces if any(covers_namespace(root, name) for root in roots)}
    return [held for held in entries if held.delta.header.namespace in inside]


async def _possibly_marked(call: Call, entries: Sequence[Held], need: Need) -> list[Held]:
    """Those whose copies may have marks. Most were only copied, which needs no life cycle."""
    if not entries:
        return []
    node = call.node
    found = []
    plain: list[tuple[Held, list[str]]] = []
    for held, ids in zip(
        entries, await paced_map(node.relocator.plain_copies, entries), strict=True
    ):
        if ids is None:
            found.append(held)
        elif ids:
            copies = filter(None, (node.store.delta_to_show(DeltaId(id)) for id in ids))
            names = (*ids, *(copy.delta.blinded_id for copy in copies))
            plain.append((held, [name.hex() for name in names]))
    is_unmarked = partial(node.graph.has_no_entries_for, terms=(), need=need)
    if plain and not await is_unmarked(chain(*(names for _, names in plain))):
        found += [held for held, names in plain if not await is_unmarked(names)]
    return found
