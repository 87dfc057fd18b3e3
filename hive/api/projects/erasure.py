"""Lets forgets, subject requests and moves find every copy of a memory."""

from __future__ import annotations

from collections.abc import Sequence

from hive.api.calls.call import Call
from hive.memory.deltas.log import Held
from hive.node.concurrency.pacing import paced_map
from hive.node.projects.copies import Copies
from hive.wire.ids import DeltaId, RecordId


async def all_copies(call: Call, entries: Sequence[Held]) -> list[Copies]:
    """The memories among the entries that are in several namespaces.

    It also works on a node that lacks the project, as an erasure must.
    """
    node = call.node
    if not (node.relocator.layouts or node.store.restored_pairs(1)):
        return []
    finder = node.relocator.finder()
    found: list[Copies] = []
    seen: set[bytes] = set()
    for held, is_candidate in zip(
        entries, await paced_map(finder.may_have_copies, entries), strict=True
    ):
        if is_candidate and held.delta.id not in seen:
            copies = await finder.of(held)
            seen.update(copies.deltas)
            found += [copies] if copies.is_spread else []
    return found


async def follow_sharing(call: Call) -> None:
    """Takes in a start or a stop of sharing that another machine has just made."""
    await call.node.relocator.follow_bindings()


async def write_due_copies(call: Call) -> None:
    """Writes the copies that are due, as far as it can. A withdrawal must not take the only one."""
    await call.node.relocator.try_catch_up()


async def with_key_elsewhere(call: Call, namespace: str, key: str) -> list[DeltaId]:
    """A key's current versions in the other namespaces of its project."""
    relocator = call.node.relocator
    if not relocator.covers(namespace):
        return []
    return await relocator.finder().with_key_elsewhere(namespace, key)


def own_successor(call: Call, held: Held) -> Held:
    """This organisation's copy of an entry from its former membership, or else the entry."""
    return call.node.relocator.returns.own_successor(held)


def former_copies(call: Call, id: DeltaId) -> list[Held]:
    """The entries that an entry replaces, which its author wrote in a former membership."""
    return call.node.relocator.returns.replaced_by(id)


def has_former_copy(call: Call, held: Held) -> bool:
    """Whether its author's former organisation still has a copy.

    The caller is warned unless this node can prove the succession, and so forgets the copy next.
    """
    node = call.node
    copies = [old.delta for old in former_copies(call, held.delta.id)]
    stored = [delta for delta in copies if delta.body and call.may_read(delta.header.namespace)]
    for delta in stored[-1:]:
        author = node.trust.chain_of(RecordId(delta.header.leaf))
        if author and author.org in node.relocator.former_copies.proofs():
            continue
        name = author.org_name if author else "NAME"
        warning = (
            f"a copy stays from the membership of {name}, although hosts do not get it. "
            f"`hive org forget {name} {delta.id.hex()[:12]}` asks the team to erase it"
        )
        if warning not in call.warnings:
            call.warnings.append(warning)
    return bool(stored)
