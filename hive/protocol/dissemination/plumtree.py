"""Broadcast trees (Plumtree: Leitao, Pereira and Rodrigues, Epidemic Broadcast Trees, 2007).

Each delta should reach every interested peer that may hold it quickly and about once. For each
namespace, a link is *eager* or *lazy*. A verified delta is pushed in full on eager links, and
announced by id on lazy links, batched into a *digest* (`IHave`). A duplicate payload makes its link
lazy (`Prune`), which leaves a tree. If an announced id does not arrive within `graft_first_us`, its
announcers are asked in turn (`Graft`), which makes that link eager and repairs the tree. The
paper's hop-count optimisation is omitted: all authors share a tree, and a shorter path from one is
a longer path from others.

A graft can close a cycle. Concurrent deltas would each prune it at a different edge, causing more
grafts and an ever deeper tree. So one delta in 32, selected by id, is a *shaping* delta, and the
edges on its route become *settled*. An ordinary duplicate prunes the unsettled one of two edges,
unless it is very late. A cycle of settled edges remains until the next shaping delta.

A node has several lazy links for each eager one, so under steady writes most frames would be
digests of one id each. After a short burst, a namespace therefore gets one digest a second on each
link. A graft shows that its tree needs repair, and allows another burst.

In a mesh (a small cell), the node that wrote a delta or received it from the ring pushes it to all
members, and the others only announce it. With partial views, an author also pushes its deltas off
the tree (*aside*) to its *outlooks*, a few peers of other organisations. An outlook announces such
a delta but forwards it only when the tree delivers it too. The tree and its cost thus stay the
same, but a delta that the tree withholds is recovered from the outlooks.

Links to other regions start lazy, and their announcements wait an extra time that each node draws
once. The same node therefore always grafts first, and only one copy crosses. That node is the
region's *gateway*. If a region has several, the one with the smallest id keeps its link eager and
the others prune theirs.

Nothing is sent, announced or requested for a peer that may not hold it (invariant P7): every
outgoing envelope and id passes `_may`. A peer that names a namespace which this node may not hold
is blamed. A link over its byte budget gets digests instead of payloads. A message holds the deltas
of one organisation, and each organisation has a reserve on every link.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from hive.protocol.dissemination.config import TreeConfig
from hive.protocol.dissemination.edges import Link, Trees, Views, is_shaping
from hive.protocol.dissemination.events import (
    Admissible,
    Blamed,
    DeltasStored,
    Place,
    Pushed,
    StoredDelta,
)
from hive.protocol.dissemination.messages import (
    DIGEST_COUNT_MAX,
    GATEWAY_BYTES,
    HOPS_MAX,
    Graft,
    IHave,
    Prune,
    ids_in,
)
from hive.protocol.dissemination.missing import Missing
from hive.protocol.dissemination.parcels import Counts, parcels
from hive.protocol.dissemination.payloads import ANNOUNCED, Arriving, Origin, Payload, Payloads
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Send, earliest
from hive.protocol.messages import PREFIX_COUNT_MAX, bulk_wait_us
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream

Out = Send | Blamed
RecordFrames = Callable[[PeerId, Sequence[bytes]], Sequence[bytes]]
"""Given a peer and the ids of authors' records, returns the frames to send before their deltas.
Only the writer node sends them: on relays, every duplicate push would carry one too."""
PENDING_MAX = 16_384
"""Pushed ids awaiting the result of ingress. The oldest is evicted, as if it had never arrived."""
PUSHED_MAX = 1_024
"""Local writes whose receivers are remembered, so that a receipt request need not repeat them."""
DIGEST_SPACING_US = SECOND_US
"""The time between a busy namespace's digests. It bounds the extra delay when its tree breaks."""
DIGEST_BURST_US = 8 * DIGEST_SPACING_US
"""How far a namespace's digests may be ahead of that pace."""
LATE_WAITS = 4
"""A duplicate that is later than this many times `graft_first_us` prunes even a settled edge,
because every delta on so slow an edge would need a graft. Lower values prune edges after one lost
frame, and double the grafts."""


class PlumTree:
    """One node's broadcast trees, for all namespaces."""

    def __init__(
        self,
        config: TreeConfig,
        own: PeerId,
        region: str,
        views: Views,
        may: Admissible,
        wants: Callable[[str], bool],
        stream: Stream,
        is_durable: Callable[[Payload], bool] = lambda payload: True,
        record_frames: RecordFrames = lambda peer, records: (),
    ) -> None:
        self._config = config
        self._own = own
        self._region = region
        self._views = views
        self._may = may
        self._wants = wants
        self._crossing_wait_us = stream.below(config.crossing_wait_us + 1)
        self.links: dict[PeerId, Link] = {}
        self.payloads = Payloads(config)
        self.is_durable = is_durable
        self._record_frames = record_frames
        self.missing = Missing(config)
        self.trees = Trees(config, views)
        self.counts = Counts()
        self.failed: list[PeerId] = []
        self.fresh_count = 0
        self.late_count = 0
        self._arriving: BoundedMap[bytes, Arriving] = BoundedMap(PENDING_MAX)
        self._pushed_on: BoundedMap[bytes, tuple[Link, ...]] = BoundedMap(PUSHED_MAX)
        self._digests_at: MonotonicUs | None = None
        self._paced_until: BoundedMap[str, int] = BoundedMap(config.tree_max)
        """For each namespace, when its digests so far would have ended at the steady pace."""
        self._out: list[Out] = []

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the next digest or graft is due."""
        return earliest(self._digests_at, self.missing.deadline)

    def take(self) -> Sequence[Out]:
        """Returns and clears the effects produced since the last call."""
        out, self._out = self._out, []
        return out

    # Links.

    def linked(self, peer: PeerId, place: Place, now: Now) -> None:
        """Adds a link for a stream that has opened."""
        if peer in self.links or len(self.links) >= self._config.link_max:
            return
        is_far = place.region != self._region
        burst = self._config.link_burst_bytes
        self.links[peer] = Link(peer, place, is_far, burst, now.monotonic_us)

    def unlinked(self, peer: PeerId) -> None:
        """Removes a link whose stream has closed."""
        self.links.pop(peer, None)
        self.trees.forget(peer)
        self.missing.forget(peer)

    def set_interest(self, peer: PeerId, prefixes: tuple[str, ...]) -> None:
        """Sets the prefixes that a neighbour wants."""
        link = self.links.get(peer)
        if link is not None:
            link.prefixes = prefixes[:PREFIX_COUNT_MAX]

    def _make_eager(self, peer: PeerId, namespace: str) -> None:
        if peer in self.links:
            self.trees.make_eager(namespace, self.links[peer])

    # Incoming payloads.

    def pushed(self, event: Pushed, now: Now) -> None:
        """Records which peer pushed which ids. Nothing is forwarded until ingress accepts it."""
        origin = Origin(event.hops, event.is_aside, event.gateway, event.sender)
        link = self.links.get(event.sender)
        if link is not None and link.is_far:
            origin = replace(origin, gateway=self._own[:GATEWAY_BYTES])
        for id in event.ids:
            known = self.payloads.seen(id)
            if known is not None:
                self._on_second_copy(id, known, origin, now.monotonic_us)
                continue
            arriving = self._arriving.get(id)
            if arriving is None:
                arriving = Arriving()
                self._arriving.put(id, arriving)
            if len(arriving.ways) < PREFIX_COUNT_MAX:
                arriving.ways.setdefault(event.sender, origin)

    def _on_second_copy(
        self, id: bytes, known: tuple[str, Origin], second_copy: Origin, now_us: MonotonicUs
    ) -> None:
        """Handles a second copy: a duplicate, or the tree's copy after an off-tree one."""
        self.counts.duplicates += 1
        if second_copy.is_aside or second_copy.source is None or known[1].hops >= HOPS_MAX:
            return
        payload = self.payloads.get(id)
        if not known[1].is_aside:
            self._on_duplicate(id, known, second_copy, now_us)
        elif payload is not None:
            self.payloads.set_origin(id, second_copy)
            late = replace(payload, origin=second_copy)
            self._forward([(late, Arriving({second_copy.source: second_copy}))], now_us)

    def _on_duplicate(
        self, id: bytes, known: tuple[str, Origin], second_copy: Origin, now_us: MonotonicUs
    ) -> None:
        """Handles a duplicate on the tree by pruning one of the two edges."""
        namespace, first = known
        if second_copy.source is None or second_copy.source == first.source:
            return
        loser = second_copy.source
        if first.source is not None and self._is_better(second_copy, first):
            loser = first.source
            self.payloads.set_origin(id, second_copy)
            self._make_eager(second_copy.source, namespace)
        elif self._is_protected(id, namespace, first, second_copy.source, now_us):
            if first.source is None or self.trees.is_settled(namespace, first.source):
                return  # the next shaping delta breaks this cycle
            loser = first.source
            self.payloads.set_origin(id, replace(first, source=second_copy.source))
        self._prune(loser, namespace, now_us)

    def _is_protected(
        self, id: bytes, namespace: str, first: Origin, second: PeerId, now_us: MonotonicUs
    ) -> bool:
        """Whether the duplicate came on a settled edge that this delta may not prune."""
        link = self.links.get(first.source) if first.source is not None else None
        payload = self.payloads.get(id)
        late_us = LATE_WAITS * self._config.graft_first_us
        is_late = payload is None or now_us > payload.kept_at + late_us
        if is_late or is_shaping(id) or (link is not None and link.is_far):
            return False
        return self.trees.is_settled(namespace, second)

    def _is_better(self, second_copy: Origin, first: Origin) -> bool:
        """Whether the second copy's route is better: in a mesh, it comes directly from the author;
        between regions, its gateway has the smaller id."""
        if second_copy.source not in self.links or first.source not in self.links:
            return False
        if self._views.is_in_mesh(second_copy.source):
            is_twice_in = not self._views.is_in_mesh(first.source)
            is_smaller = (second_copy.gateway, second_copy.source) < (first.gateway, self._own)
            return first.hops > 1 if second_copy.hops == 1 else is_twice_in and is_smaller
        is_from_within = (
            not self.links[second_copy.source].is_far and self.links[first.source].is_far
        )
        return is_from_within and second_copy.gateway < first.gateway

    def _prune(self, peer: PeerId, namespace: str, now_us: MonotonicUs) -> None:
        link = self.links.get(peer)
        if link is None or not self.trees.prune(namespace, link, now_us):
            return
        self.counts.prunes += 1
        self._send_allowed(link, namespace, Prune(namespace).to_body())

    def is_arriving(self, id: bytes) -> bool:
        """Whether the id was pushed to this node, and `stored` has not seen it yet."""
        return id in self._arriving

    def not_taken(self, id: bytes) -> None:
        """Records that ingress refused a pushed copy, so the id may be grafted from others."""
        if (arriving := self._arriving.get(id)) is not None:
            arriving.is_in_vain = True

    # Payloads that passed ingress.

    def stored(self, event: DeltasStored, now: Now) -> None:
        """Forwards stored deltas: payloads on eager links, and ids on lazy ones."""
        groups: dict[tuple[str, int, bool, bytes, bytes], list[tuple[Payload, Arriving]]] = {}
        self.payloads.expire(now.monotonic_us)
        for delta in event.deltas:
            if delta.id in self.payloads:
                continue
            arriving = self._arriving.pop(delta.id) or Arriving()
            origin = self._origin(event.source, arriving, delta, now)
            payload = Payload(
                delta.id,
                delta.namespace,
                delta.residency,
                delta.envelope,
                origin,
                now.monotonic_us,
                delta.last_delta,
                delta.org,
                delta.author_record,
            )
            self.payloads.put(payload)
            self._update_edges(payload, arriving, now)
            key = (delta.namespace, origin.hops, origin.is_aside, origin.gateway, delta.org)
            groups.setdefault(key, []).append((payload, arriving))
        for group in groups.values():
            self._forward(group, now.monotonic_us)

    def _origin(
        self, source: PeerId | None, arriving: Arriving, delta: StoredDelta, now: Now
    ) -> Origin:
        if source is None:
            return Origin(0, False, b"", None)
        way = arriving.ways.get(source)
        if way is not None:
            self.fresh_count += 1
            tree = (other for other in arriving.ways.values() if not other.is_aside)
            return next(tree, way) if way.is_aside else way
        is_recent = now.wall_us - delta.made_at_us < self._config.cache_us
        self.late_count += is_recent
        return Origin(HOPS_MAX if is_recent else HOPS_MAX + 1, False, b"", source)

    def _update_edges(self, payload: Payload, arriving: Arriving, now: Now) -> None:
        """Updates the edges for a new payload: the sender's becomes eager, duplicates are pruned.

        Peers that announced the id are recorded as having it, so that it is not sent to them.
        """
        lack = self.missing.remove(payload.id)
        if lack is not None:
            for announcer, hops in (lack.announcers | lack.asked).items():
                if hops < HOPS_MAX:
                    arriving.ways.setdefault(announcer, ANNOUNCED)
            if payload.origin.source not in lack.asked:
                told = self.links.get(lack.told_by)
                has_crossed = bool(payload.origin.gateway) or (told is not None and told.is_far)
                self.missing.adapt_wait(now.monotonic_us - lack.announced_at, has_crossed)
        origin = payload.origin
        if origin.source is not None and (wait_us := bulk_wait_us(len(payload.envelope))):
            is_late = lack is not None and origin.source not in lack.asked
            self.missing.bulk_arrived(payload.namespace, now.monotonic_us, wait_us, is_late=is_late)
        if origin.source in arriving.ways and origin.source in self.links:
            self.links[origin.source].unanswered = 0
            if not origin.is_aside:
                self._make_eager(origin.source, payload.namespace)
                self.trees.settle(payload.namespace, self.links[origin.source], (payload.id,))
            for second_copy in list(arriving.ways.values()):
                known = self.payloads.seen(payload.id)
                if known is not None and second_copy.source not in (None, origin.source):
                    self._on_second_copy(payload.id, known, second_copy, now.monotonic_us)

    def _forward(self, group: list[tuple[Payload, Arriving]], now_us: MonotonicUs) -> None:
        """Forwards a group of payloads. Links that lack the same ones share one encoding."""
        namespace, origin = group[0][0].namespace, group[0][0].origin
        if origin.hops > HOPS_MAX:
            return
        is_own = origin.source is None
        bodies: dict[tuple[bool, tuple[int, ...]], list[tuple[int, int, bytes]]] = {}
        outlooks = self._views.outlooks if is_own else ()
        for link in list(self.links.values()):
            if not link.wants(namespace) or not self._views.carries(link.peer, namespace):
                continue
            lacks = tuple(
                at for at, (_, arriving) in enumerate(group) if link.peer not in arriving.ways
            )
            lacks = self._admissible(link, group, lacks)
            if not lacks or link.peer == origin.source:
                continue
            is_aside = link.peer in outlooks and not self.trees.is_eager(namespace, link)
            if not is_aside and not self._gets_payload(link, namespace, origin):
                self._announce(link, [group[at][0] for at in lacks], now_us)
                continue
            key = (is_aside, lacks)
            if key not in bodies:
                bodies[key] = parcels([group[at][0] for at in lacks], is_aside, self._config)
            self._send_payloads(link, bodies[key], [group[at][0] for at in lacks], now_us)

    def _gets_payload(self, link: Link, namespace: str, origin: Origin) -> bool:
        """Whether the link gets the payload, rather than only its id."""
        if origin.hops >= HOPS_MAX or origin.is_aside:
            return False
        if self._views.is_in_mesh(link.peer):
            return origin.source is None or not self._views.is_in_mesh(origin.source)
        return self.trees.is_eager(namespace, link)

    def _admissible(
        self, link: Link, group: list[tuple[Payload, Arriving]], lacks: tuple[int, ...]
    ) -> tuple[int, ...]:
        allowed = tuple(
            at
            for at in lacks
            if self._may(link.peer, group[at][0].namespace, group[at][0].residency)
        )
        self.counts.withheld += len(lacks) - len(allowed)
        return allowed

    def _send_payloads(
        self,
        link: Link,
        bodies: list[tuple[int, int, bytes]],
        payloads: list[Payload],
        now_us: MonotonicUs,
    ) -> None:
        """Sends the messages that fit the link's budget, and announces the remaining payloads."""
        self.trees.settle(payloads[0].namespace, link, (payload.id for payload in payloads))
        sent = 0
        for count, size, body in bodies:
            if not link.try_spend(size, self._config, now_us, payloads[0].org):
                self.counts.deferred += len(payloads) - sent
                self._announce(link, payloads[sent:], now_us)
                return
            for each in payloads[sent : sent + count]:
                if each.origin.source is None:
                    earlier = self._pushed_on.get(each.last_delta) or ()
                    others = [x for x in earlier if x.peer != link.peer]
                    self._pushed_on.put(each.last_delta, (*others, link))
            own = (x for x in payloads[sent : sent + count] if x.origin.source is None)
            if records := [x.author_record for x in own if x.author_record]:
                self._out += [Send(link.peer, x) for x in self._record_frames(link.peer, records)]
            sent += count
            self.counts.pushed += count
            self._out.append(Send(link.peer, body))

    def has_pushed(self, peer: PeerId, last_delta: bytes) -> bool:
        """Whether the local write that ends with this delta was sent on the peer's current link."""
        link = self.links.get(peer)
        return any(each is link for each in self._pushed_on.get(last_delta) or ())

    # Digests.

    def _announce(self, link: Link, payloads: Sequence[Payload], now_us: MonotonicUs) -> None:
        """Queues ids of one namespace for the link's next digest."""
        for payload in payloads:
            if not link.may_announce(payload.org, self._config):
                self.counts.digests_dropped += 1
                continue
            ids = link.digests.setdefault(payload.namespace, {})
            if payload.id not in ids:
                origin = payload.origin
                # An off-tree id is marked with HOPS_MAX: this node still needs the tree's copy.
                ids[payload.id] = HOPS_MAX if origin.is_aside else min(origin.hops, HOPS_MAX)
                link.digest_count += 1
                link.digests_of[payload.org] = link.digests_of.get(payload.org, 0) + 1
        gather_us = self._config.gather_us(self._views.is_in_mesh(link.peer))
        paced_us = (self._paced_until.get(payloads[0].namespace) or 0) - DIGEST_BURST_US
        due_us = MonotonicUs(max(now_us + gather_us, paced_us))
        self._digests_at = earliest(self._digests_at, due_us)

    def ticked(self, now: Now) -> None:
        """Sends the digests and grafts that are due."""
        now_us = now.monotonic_us
        if self._digests_at is not None and now_us >= self._digests_at:
            self._digests_at = None
            self._pace_digests(now_us)
            for link in self.links.values():
                self._flush(link)
        self._graft_due(now_us)

    def _pace_digests(self, now_us: int) -> None:
        """Counts one digest for each namespace with queued ids, up to the size of a burst."""
        for namespace in dict.fromkeys(x for link in self.links.values() for x in link.digests):
            from_us = min(
                max(self._paced_until.get(namespace) or 0, now_us), now_us + DIGEST_BURST_US
            )
            self._paced_until.put(namespace, from_us + DIGEST_SPACING_US)

    def _flush(self, link: Link) -> None:
        waiting, link.digests, link.digest_count = link.digests, {}, 0
        link.digests_of.clear()
        for namespace, ids in waiting.items():
            entries = list(ids.items())
            for first in range(0, len(entries), DIGEST_COUNT_MAX):
                page = entries[first : first + DIGEST_COUNT_MAX]
                run = b"".join(id for id, _ in page)
                hops = bytes(hops for _, hops in page)
                self.counts.announced += len(page)
                self._send_allowed(link, namespace, IHave(namespace, run, hops).to_body())

    def _send_allowed(self, link: Link, namespace: str, body: bytes) -> None:
        """Sends a message that names a namespace only if the peer may currently hold it."""
        if self._may(link.peer, namespace, ()):
            self._out.append(Send(link.peer, body))
        else:
            self.counts.withheld += 1

    def _may_hold_here(self, sender: PeerId, namespace: str) -> bool:
        """Whether this node may hold the namespace. If not, blames the sender for naming it."""
        if self._may(self._own, namespace, ()):
            return True
        self.counts.blamed += 1
        self._out.append(
            Blamed(sender, "the message refers to a namespace that this node may not hold")
        )
        return False

    def announced(self, sender: PeerId, digest: IHave, now: Now) -> None:
        """Handles a digest by starting a graft timer for each unknown id."""
        link = self.links.get(sender)
        if link is None or not self._may_hold_here(sender, digest.namespace):
            return
        if not self._wants(digest.namespace) or not self._may(sender, digest.namespace, ()):
            return
        now_us = now.monotonic_us
        wait_us = max(
            self.missing.patience_us, self._config.wait_us(self._views.is_in_mesh(sender))
        )
        if link.is_far:
            wait_us += self._crossing_wait_us
        for id, hops in zip(ids_in(digest.ids), digest.hops, strict=False):
            if id not in self.payloads:
                self.missing.announced(id, digest.namespace, sender, hops, now_us, wait_us)

    # Grafts and prunes.

    def _graft_due(self, now_us: MonotonicUs) -> None:
        wanted: dict[tuple[PeerId, str], list[bytes]] = {}
        silent: dict[PeerId, None] = {}
        for ask in self.missing.due(now_us, self._patience_us):
            arriving = self._arriving.get(ask.id)
            if ask.id in self.payloads or (arriving is not None and not arriving.is_in_vain):
                continue  # it has arrived, and slow ingress is not the peer's fault
            if ask.failed is not None:
                silent[ask.failed] = None
            if ask.announcer is not None:
                wanted.setdefault((ask.announcer, ask.namespace), []).append(ask.id)
        for peer in silent:
            self._unanswered(peer)
        for (peer, namespace), ids in wanted.items():
            link = self.links.get(peer)
            if link is None:
                continue
            self._make_eager(peer, namespace)
            for first in range(0, len(ids), DIGEST_COUNT_MAX):
                page = ids[first : first + DIGEST_COUNT_MAX]
                self.counts.grafts += len(page)
                self._send_allowed(link, namespace, Graft(namespace, b"".join(page)).to_body())

    def _patience_us(self, peer: PeerId) -> int:
        """How long an announcer has to answer a graft before the next one is asked."""
        link = self.links.get(peer)
        return self._config.next_us(link is not None and link.is_far)

    def _unanswered(self, peer: PeerId) -> None:
        link = self.links.get(peer)
        if link is None:
            return
        link.unanswered += 1
        if link.unanswered == self._config.failure_max:
            self.failed.append(peer)

    def on_graft(self, sender: PeerId, graft: Graft, now: Now) -> None:
        """Handles a graft: makes the edge eager and sends the requested payloads."""
        link = self.links.get(sender)
        if link is None or not self._may_hold_here(sender, graft.namespace):
            return
        if not self._may(sender, graft.namespace, ()):
            self.counts.withheld += 1
            return
        self._make_eager(sender, graft.namespace)
        self._paced_until.pop(graft.namespace)
        self.payloads.expire(now.monotonic_us)
        groups: dict[tuple[int, bytes, bytes], list[Payload]] = {}
        for id in ids_in(graft.ids):
            payload = self.payloads.get(id)
            if payload is None or payload.namespace != graft.namespace:
                continue
            # Payloads are cached before they are durable. If a local write is lost in a crash, its
            # log position is signed again, and a copy elsewhere would then look like a fork by an
            # honest author.
            if payload.origin.source is None and not self.is_durable(payload):
                continue
            if not self._may(sender, payload.namespace, payload.residency):
                self.counts.withheld += 1
                continue
            key = (payload.origin.hops, payload.origin.gateway, payload.org)
            groups.setdefault(key, []).append(payload)
        for payloads in groups.values():
            bodies = parcels(payloads, False, self._config)
            self._send_payloads(link, bodies, payloads, now.monotonic_us)

    def on_prune(self, sender: PeerId, prune: Prune) -> None:
        """Handles a prune by making the edge lazy."""
        if sender in self.links and self._may_hold_here(sender, prune.namespace):
            self.trees.make_lazy(prune.namespace, self.links[sender])
