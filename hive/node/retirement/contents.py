"""Applies the inventory to a retiring node: what moves, who may hold it, and what stays."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import trio

from hive.node.inventory.declarations import INVITES
from hive.node.inventory.items import Item, Retire
from hive.node.inventory.stored import items_that, left_in_retirement
from hive.node.retirement.holdings import REPLY_S
from hive.node.retirement.host import Host
from hive.node.retirement.messages import DIGEST_COUNT_MAX, Contents
from hive.node.standbys.channel import Session
from hive.node.standbys.index import ROWS_PER_TURN
from hive.node.standbys.kind import Kind

HISTORY_KINDS: Final = tuple(kind for item in items_that(Retire.HISTORY) for kind in item.kinds)


def own_contents(node: Host) -> Contents:
    left = left_in_retirement(node.home.path, node.store, Retire.NAMED)
    kinds = node.standbys.kinds
    if not node.standbys.is_member and any(any(kinds[name].rows()) for name in INVITES.kinds):
        left.append(INVITES.contents)
    revocations = node.trust.revocation_ids()
    is_in_doubt = node.access.confirmation.is_in_doubt(node.own.org)
    return Contents(
        histories=HISTORY_KINDS,
        left_behind=tuple(left),
        revocations=revocations[:DIGEST_COUNT_MAX],
        lists_all_revocations=len(revocations) <= DIGEST_COUNT_MAX and not is_in_doubt,
    )


async def ask_contents(node: Host, session: Session) -> Contents:
    untrusted = await node.standbys.channel.ask(session, Contents(), REPLY_S)
    return Contents.from_body_untrusted(untrusted)


async def stranded_histories(node: Host, regions: Collection[str]) -> dict[Item, set[str]]:
    """The items with a row that none of these regions may hold, and the namespaces at fault.

    A row that this node's own region may no longer hold is sent nowhere, so it does not count.
    """
    access = node.access

    def refused(region: str, names: Collection[str]) -> set[str]:
        return {name for name in names if not access.may_be_in((region,), name)}

    found: dict[Item, set[str]] = {}
    for item in items_that(Retire.HISTORY):
        for kind in item.kinds:
            for names in await _namespaces_of(node.standbys.kinds[kind]):
                refusals = [refused(region, names) for region in regions]
                is_needed = not all(map(access.policies.is_retired, names))
                if is_needed and all(refusals) and not refused(node.own.region, names):
                    found.setdefault(item, set()).update(*refusals)
    return found


async def _namespaces_of(kind: Kind) -> set[tuple[str, ...]]:
    await kind.revision()
    found = set()
    for count, row in enumerate(kind.rows(), 1):
        found.add(row.namespaces)
        if count % ROWS_PER_TURN == 0:
            await trio.lowlevel.checkpoint()
    return found
