"""Applies the inventory to a retiring node: what moves, who may hold it, and what stays."""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import trio

from hive.errors import MalformedFrame, TransportError
from hive.node.inventory.declarations import INVITES
from hive.node.inventory.items import Item, Retire
from hive.node.inventory.stored import items_that, left_in_retirement
from hive.node.retirement.holdings import REPLY_S
from hive.node.retirement.host import Host
from hive.node.retirement.messages import DIGEST_COUNT_MAX, Contents, LogLengths
from hive.node.standbys.channel import Session
from hive.node.standbys.index import ROWS_PER_TURN
from hive.node.standbys.kind import Kind

HISTORY_KINDS: Final = tuple(kind for item in items_that(Retire.HISTORY) for kind in item.kinds)
_OF_RELEASE_0_9: Final = Contents(
    histories=("subject-cases", "erasure-receipts", "captures", "imports"),
    left_behind=("Settings (config.toml), and other files that release 0.9 does not list",),
)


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
    """Release 0.9 refuses the request, which looks like a lost reply.

    So a node counts as such only if it twice fails to answer this, but answers an older request.
    """
    channel = node.standbys.channel
    for _ in range(2):
        try:
            return Contents.from_body_untrusted(await channel.ask(session, Contents(), REPLY_S))
        except (MalformedFrame, TransportError):
            await channel.ask(session, LogLengths(), REPLY_S)
    return _OF_RELEASE_0_9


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
