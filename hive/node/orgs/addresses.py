"""Where other organisations' nodes can be asked when there is no link to them."""

from __future__ import annotations

from typing import Final

from hive.addresses import format_address
from hive.node.concurrency.committing import commit_in_order
from hive.node.facades.all import Facades
from hive.node.peer_cache import PeerCache
from hive.protocol.limits.bounded import in_turn
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore

META: Final = "other-orgs"
SAVED_COUNT_MAX: Final = 32


class MemberAddresses:
    """TLS addresses. They are saved in the store, because the file of peers has only UDP ports."""

    def __init__(self, facades: Facades, store: LmdbStore, peers: PeerCache) -> None:
        self._facades, self._store, self._peers = facades, store, peers
        self._asked_count = 0

    def live(self) -> list[str]:
        """Those of other organisations' live contacts, the root holders' first."""
        network, root = self._facades.network, self._facades.trust.root
        holders = [each.holder for each in root.record.keys] if root else []
        contacts = in_turn(network.contacts(), lambda each: each.chain.org)
        return [
            format_address((each.endpoint.host, each.record.addresses[0].tls_port))
            for each in sorted(contacts, key=lambda each: each.chain.org_name not in holders)
            if each.record and each.is_reached and not each.is_dead
            if not network.is_of_own_org(each)
        ]

    def saved(self) -> list[str]:
        return (self._store.meta(META) or b"").decode("utf-8", "replace").split()

    async def save(self) -> None:
        """Adds live contacts. At least half of the places are left to earlier ones."""
        live, saved = self.live()[: SAVED_COUNT_MAX // 2], self.saved()
        if not set(live).issubset(saved):
            kept = list(dict.fromkeys((*live, *saved)))[:SAVED_COUNT_MAX]
            await commit_in_order(self._store, [PutMeta(META, "\n".join(kept).encode())])

    def all(self) -> list[str]:
        """The live and saved addresses, then those of the last inviter, seeds and cached peers."""
        peers = self._peers
        guesses = map(format_address, (*peers.inviter, *peers.seeds, *peers.remembered()))
        return list(dict.fromkeys((*self.live(), *self.saved(), *guesses)))

    def next(self, count: int) -> list[str]:
        """Up to `count` addresses. Successive calls go through all of them."""
        known = self.all()
        first = self._asked_count % max(1, len(known))
        self._asked_count += count
        return (known[first:] + known[:first])[:count]
