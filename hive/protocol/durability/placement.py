"""Where copies of a namespace can be: the known holder nodes and their backends."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from hive.memory.durability import LMDB, LOCAL, Copy
from hive.policy.regions import admits
from hive.protocol.core import Core
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.roster.members import ListedNodes, Member
from hive.protocol.roster.nodes import NodeRoster
from hive.trust.capability import ISSUE_AGENT, any_covers_namespace
from hive.trust.identity.standbys import has_standby_mark
from hive.trust.records import NodeRecord, OrgRecord
from hive.trust.verification.state import TrustState
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import Inception, PeerId, RecordId, peer_id

if TYPE_CHECKING:
    from hive.protocol.connections.handshake import KnownPeer

CACHE_US: Final = SECOND_US
DECLINED_US: Final = 10 * SECOND_US
"""How long a node that does not subscribe to a namespace is left out."""
REMEMBERED_COUNT_MAX: Final = 4_096


def required_classes(core: Core, namespace: str, requested: str) -> tuple[str, ...]:
    """The classes above `local` that apply. A request can only add to the policy's."""
    names = [name for each in core.policies.of(namespace).in_force for name in each.durability]
    return tuple(name for name in dict.fromkeys((*names, requested)) if name not in ("", LOCAL))


def lag_bound_s(core: Core, namespace: str) -> int:
    """The tightest `max_lag_seconds` in force; 0 if there is none."""
    in_force = core.policies.of(namespace).in_force
    return int(min((s for each in in_force for s in each.values("max_lag_seconds")), default=0))


def narrow_prefixes(trust: TrustState, member: Member) -> tuple[str, ...]:
    """The prefixes of a writer with limited rights, which stores nothing else.

    Empty for a node that can store all that its organisation holds, or whose record is unknown. A
    node that issues no agents stores everything, whatever its rights.
    """
    chain = trust.chain_of(RecordId(member.record)) or trust.node_chain(member.node)
    if chain is None or has_standby_mark(chain.capabilities):
        return ()
    if not any(right.actions & ISSUE_AGENT for right in chain.capabilities):
        return ()
    prefixes = tuple(right.prefix for right in chain.capabilities)
    org = trust.signed(chain.record_ids[1])
    owned = org.record.namespaces if org and isinstance(org.record, OrgRecord) else ()
    return () if all(any_covers_namespace(prefixes, each) for each in owned) else prefixes


class Placement:
    """The holders of each namespace. A node that is down stays a holder until it is revoked, so an
    outage never weakens a durability class.
    """

    def __init__(
        self, core: Core, members: ListedNodes, *, known: SharedMap[PeerId, KnownPeer]
    ) -> None:
        self._core = core
        self._known = known
        self._roster = NodeRoster(core, members)
        self.backends: BoundedMap[PeerId, tuple[tuple[str, str], ...]]
        self.backends = BoundedMap(REMEMBERED_COUNT_MAX)
        """The name and zone of each node's backends other than LMDB."""
        self._declined: BoundedMap[tuple[PeerId, str], int] = BoundedMap(REMEMBERED_COUNT_MAX)
        self._nodes: dict[PeerId, tuple[Inception, Copy]] = {}
        self._narrow: dict[PeerId, tuple[str, ...]] = {}
        """The prefixes of each writer that was invited to a part of its organisation's data."""
        self._cached_until_us = 0
        self._revision = 0

    def invalidate(self) -> None:
        """Makes the next call read the roster again."""
        self._cached_until_us = 0

    def note_declined(self, peer: PeerId, namespace: str, now: Now) -> None:
        """A node said that it does not store the namespace."""
        self._declined.put((peer, namespace), now.monotonic_us + DECLINED_US)

    def has_declined(self, peer: PeerId, namespace: str, now: Now) -> bool:
        """Whether the node recently said that it does not store the namespace."""
        return now.monotonic_us < (self._declined.get((peer, namespace)) or 0)

    def zone_of(self, record: RecordId) -> str:
        """The zone in a node record; "" if the record is unknown."""
        signed = self._core.trust.recalled(record)
        return signed.record.zone if signed and isinstance(signed.record, NodeRecord) else ""

    def holders(self, namespace: str, now: Now) -> dict[PeerId, Copy]:
        """The known nodes that may hold the namespace, without those whose rights exclude it.

        A node whose own rights exclude it leaves out nobody. So of two nodes, at least one counts
        the other, and they never both order claims alone.
        """
        found = self._permitted(namespace, now)
        if not self._narrow:
            return found
        excluded = [
            peer
            for peer, prefixes in self._narrow.items()
            if not any_covers_namespace(prefixes, namespace)
        ]
        if self._core.own.peer not in excluded:
            for peer in excluded:
                found.pop(peer, None)
        return found

    def _permitted(self, namespace: str, now: Now) -> dict[PeerId, Copy]:
        """The known nodes whose organisation and region may hold the namespace."""
        core = self._core
        self.revision(now)
        orgs, regions = core.access.holders.of(namespace), core.access.rules.regions(namespace)
        return {
            peer: copy
            for peer, (org, copy) in self._nodes.items()
            if org in orgs and admits(regions, copy.region)
        }

    def revision(self, now: Now) -> int:
        """Grows when the roster's nodes or their rights change. Reads them if the cache is old."""
        if now.monotonic_us >= self._cached_until_us:
            before = self._nodes.keys(), self._narrow
            members = {peer_id(each.node, each.org): each for each in self._roster.local_members()}
            self._nodes = {peer: (each.org, self._copy_on(each)) for peer, each in members.items()}
            self._narrow = {
                peer: prefixes
                for peer, member in members.items()
                if (prefixes := narrow_prefixes(self._core.trust, member))
            }
            self._cached_until_us = now.monotonic_us + CACHE_US
            self._revision += before != (self._nodes.keys(), self._narrow)
        return self._revision

    def inputs(self) -> object:
        """The nodes and rules from which `holders` is computed, as of the last `revision`.

        Rights are left out: a restart may drop the records that have them, and copies stay copies.
        """
        access = self._core.access
        regions = [(x, access.rules.declared_regions(x)) for x in access.rules.region_prefixes()]
        return sorted(self._nodes.items()), access.holders.table(), sorted(regions)

    def _copy_on(self, member: Member) -> Copy:
        return Copy(member.node, LMDB, member.region, self.zone_of(RecordId(member.record)))

    def signers(self, namespace: str, now: Now) -> dict[PeerId, Copy]:
        """The holders, without those known to be unsubscribed."""
        return {
            peer: copy
            for peer, copy in self.holders(namespace, now).items()
            if not self.has_declined(peer, namespace, now)
        }

    def possible_copies(self, namespace: str, now: Now) -> Iterator[Copy]:
        """Every copy that could be confirmed by a receipt if all nodes were up."""
        for peer, copy in self.signers(namespace, now).items():
            yield copy
            for backend, zone in self.backends.get(peer) or ():
                yield copy._replace(backend=backend, zone=zone)

    def is_reachable(self, peer: PeerId) -> bool:
        """Whether the node is this one, or a contact that has not been declared dead."""
        known = self._known.get(peer)
        return peer == self._core.own.peer or bool(known and known.is_reached and not known.is_dead)

    def ranked(self, namespace: str, now: Now) -> list[PeerId]:
        """The other signers in order of preference: live, in new zones and regions, connected.

        This node's own region is included in the spread, because the nearest holder may be there.
        """
        return self._in_order(self.signers(namespace, now))

    def sources(self, namespace: str, now: Now) -> list[PeerId]:
        """`ranked` with the nodes whose rights exclude the namespace, which may still have it."""
        permitted = self._permitted(namespace, now).items()
        return self._in_order(
            {peer: copy for peer, copy in permitted if not self.has_declined(peer, namespace, now)}
        )

    def _in_order(self, signers: dict[PeerId, Copy]) -> list[PeerId]:
        core = self._core
        own = signers.pop(core.own.peer, None)
        taken: dict[object, int] = {(False, own.region, own.zone): 1} if own else {}
        ranks: dict[PeerId, tuple[int, ...]] = {}
        for peer in sorted(signers, key=lambda p: (p not in core.connected, p < core.own.peer, p)):
            is_down, copy = not self.is_reachable(peer), signers[peer]
            domains = (is_down, copy.region, copy.zone), (is_down, copy.region)
            ranks[peer] = (is_down, *(taken.get(each, 0) for each in domains))
            taken |= {each: taken.get(each, 0) + 1 for each in domains}
        return sorted(ranks, key=ranks.__getitem__)
