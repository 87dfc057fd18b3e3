"""Who stayed behind with copies when this home moved. No erasure here reaches them."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Final

from hive.memory.moved import Tombstone
from hive.node.home import Home
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.wire.ids import DeltaId

FORMER_HOLDERS_META: Final = "former-holders"
NAMED_COUNT_MAX: Final = 10
PARTNER_PREFIX: Final = "what was shared with "


def is_named_by_org(store: StoreReader, org: bytes, target: DeltaId) -> bool:
    """Whether one of the organisation's forgets names an old id or a tombstone."""
    return any(each.org == org for each in store.forgets_of(target))


def record_former_holders(nodes: Mapping[bytes, str], others: Sequence[str]) -> PutMeta:
    """`nodes` may still follow, and are given by inception. The `others` never will."""
    fields = {"nodes": {id.hex(): name for id, name in nodes.items()}, "others": others}
    return PutMeta(FORMER_HOLDERS_META, json.dumps(fields).encode())


def former_holders(home: Home, store: StoreReader, org: bytes) -> list[str]:
    """The names of the nodes that have not followed, and of the former partners."""
    if (found := noted(store, FORMER_HOLDERS_META, json.loads)) is None:
        return ["any node that has not followed"] if home.originals else []  # a move without a list
    waiting = [
        name
        for id, name in found["nodes"].items()
        if not is_named_by_org(store, org, Tombstone.MOVED_NODE.of(bytes.fromhex(id)))
    ]
    return [*sorted(waiting), *found["others"]]


def former_holder_labels(home: Home, store: StoreReader, org: bytes) -> set[str]:
    """For a certificate's `former_members`: an auditor gets the file without the warning."""
    names = former_holders(home, store, org)
    return {f"{name.removeprefix(PARTNER_PREFIX)} (former federation)" for name in names}


def former_holder_warnings(home: Home, store: StoreReader, org: bytes) -> list[str]:
    if not (names := former_holders(home, store, org)):
        return []
    more = f" and {len(names) - NAMED_COUNT_MAX:,} more" if names[NAMED_COUNT_MAX:] else ""
    return [
        "this home has moved, and no erasure or certificate covers the copies in its former "
        f"federation: {', '.join(names[:NAMED_COUNT_MAX])}{more}. Move those nodes and repeat the "
        "erasure, or have the copies erased there"
    ]
