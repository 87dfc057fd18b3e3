"""A group's members, their states, and the digest used to compare views.

Members are immutable values, so simulated nodes can share one copy-on-write view. Everything is
ordered by peer id, never by insertion.
"""

from __future__ import annotations

import hashlib
from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterable, Iterator
from dataclasses import replace

from hive.lazy_dataclass import dataclass
from hive.protocol.membership.events import Introduction
from hive.protocol.membership.messages import BUCKET_DIGEST_BYTES, BUCKETS, Entry, Signed, Standing
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PEER_ID_BYTES, Digest, Inception, PeerId
from hive.wire.randomness import Stream

_LIVE = (Standing.ALIVE, Standing.SUSPECT)
_UNREACHABLE = (Standing.DEAD, Standing.INTRODUCED)
_EMPTY = hashlib.sha256().digest()[:BUCKET_DIGEST_BYTES]
"""The digest of an empty bucket, which is the common case."""


@dataclass(frozen=True, slots=True)
class Member:
    """A peer as this node sees it. `proof` is the peer's latest statement about itself."""

    introduction: Introduction
    standing: Standing
    incarnation: int
    proof: Signed | None
    accusations: tuple[Signed, ...]
    changed_at: MonotonicUs

    @classmethod
    def introduced(cls, introduction: Introduction, now: MonotonicUs) -> Member:
        """A member from which no statement has arrived yet."""
        return cls(introduction, Standing.INTRODUCED, 0, None, (), now)

    @property
    def peer(self) -> PeerId:
        return self.introduction.peer

    @property
    def is_live(self) -> bool:
        """Whether the member is alive or suspected."""
        return self.standing in _LIVE

    @property
    def evidence(self) -> tuple[Signed, ...]:
        """The statements that prove this state to another node: `proof` and the last accusation."""
        proof = () if self.proof is None else (self.proof,)
        return proof + self.accusations[-1:]


def bucket_of(peer: PeerId) -> int:
    """The bucket of a peer: the first five bits of its id."""
    return peer[0] * BUCKETS >> 8


def bucket_range(first: int, last: int) -> tuple[PeerId, PeerId]:
    """The lowest and highest peer ids in the buckets `first` to `last`."""
    width = 256 // BUCKETS
    low = bytes([first * width]) + bytes(PEER_ID_BYTES - 1)
    high = bytes([last * width + width - 1]) + b"\xff" * (PEER_ID_BYTES - 1)
    return PeerId(low), PeerId(high)


class View:
    """The members of one group, including this node."""

    def __init__(self, own: PeerId) -> None:
        self._own = own
        self._members: dict[PeerId, Member] = {}
        self._known: list[PeerId] = []
        self._live: list[PeerId] = []
        self._unreachable: list[PeerId] = []
        self._orgs: dict[Inception, int] = {}
        self._digests: list[bytes | None] = [None] * BUCKETS
        self._root: Digest | None = None
        self._is_shared = False
        self.live_version = 0
        """Increases whenever a member becomes live, stops being live or changes its record."""

    @classmethod
    def of(cls, members: Iterable[Member]) -> View:
        """A view with no owner, from which `copy_for` makes the views of many nodes."""
        base = cls(PeerId(b""))
        for member in members:
            base.put(member)
        return base

    def copy_for(self, own: PeerId) -> View:
        """A copy-on-write copy of this view for the node `own`."""
        view = View(own)
        view._members, view._known, view._live = self._members, self._known, self._live
        view._unreachable = [peer for peer in self._unreachable if peer != own]
        view._orgs, view._digests, view._root = self._orgs, self._digests, self._root
        view._is_shared = True
        return view

    def _unshare(self) -> None:
        """Copies the shared containers before the first write."""
        self._is_shared = False
        self._members, self._orgs = dict(self._members), dict(self._orgs)
        self._known, self._live = list(self._known), list(self._live)
        self._digests = list(self._digests)

    def __len__(self) -> int:
        return len(self._members)

    def __contains__(self, peer: PeerId) -> bool:
        return peer in self._members

    def __iter__(self) -> Iterator[Member]:
        return (self._members[peer] for peer in self._known)

    @property
    def live_count(self) -> int:
        """The number of alive and suspected members, including this node: SWIM's n."""
        return len(self._live)

    @property
    def org_count(self) -> int:
        """The number of organisations with a live member."""
        return len(self._orgs)

    def get(self, peer: PeerId) -> Member | None:
        """The member, or None if the peer was never introduced."""
        return self._members.get(peer)

    def live(self) -> Iterator[Member]:
        """The alive and suspected members, sorted by peer id."""
        return (self._members[peer] for peer in self._live)

    def put(self, member: Member) -> None:
        """Adds or replaces a member."""
        peer, before = member.peer, self._members.get(member.peer)
        if self._is_shared:
            if before is not None and _is_equivalent(before, member):
                return
            self._unshare()
        self._members[peer] = member
        self._count_org(before, -1)
        self._count_org(member, 1)
        if before is None:
            insort(self._known, peer)
        was_live = before is not None and before.is_live
        if was_live != member.is_live or _has_moved(before, member):
            self.live_version += 1
        if before is None or before.standing != member.standing:
            self._set_presence(self._live, peer, member.is_live)
            self._set_presence(
                self._unreachable, peer, member.standing in _UNREACHABLE and peer != self._own
            )
        if _digest_input(before) != _digest_input(member):
            self._digests[bucket_of(peer)] = self._root = None

    def remove(self, peer: PeerId) -> None:
        if peer not in self._members:
            return
        if self._is_shared:
            self._unshare()
        before = self._members.pop(peer)
        self.live_version += before.is_live
        self._count_org(before, -1)
        for order in (self._known, self._live, self._unreachable):
            self._set_presence(order, peer, False)
        self._digests[bucket_of(peer)] = self._root = None

    def following(self, peer: PeerId, turn: int) -> PeerId | None:
        """The live member `turn / 2^32` of the way around the id order, starting after `peer`."""
        live, at = self._live, bisect_left(self._live, peer)
        is_in = at < len(live) and live[at] == peer
        count = len(live) - is_in
        return live[(at + is_in + (turn * count >> 32)) % len(live)] if count else None

    def pick_live(
        self, stream: Stream, count: int, excluded: tuple[PeerId, ...] = ()
    ) -> list[PeerId]:
        """Up to `count` distinct random live members, other than this node and `excluded`."""
        outside = (self._own, *excluded)
        if len(self._live) <= 2 * (count + len(outside)):
            return stream.sample([peer for peer in self._live if peer not in outside], count)
        picked: list[PeerId] = []
        while len(picked) < count:
            peer = self._live[stream.below(len(self._live))]
            if peer not in outside and peer not in picked:
                picked.append(peer)
        return picked

    def pick_unreachable(self, stream: Stream) -> PeerId | None:
        """A random dead or newly introduced member, or None."""
        return (
            self._unreachable[stream.below(len(self._unreachable))] if self._unreachable else None
        )

    def root(self) -> Digest:
        """The view's digest: equal on nodes with the same live members at the same incarnations."""
        if self._root is None:
            self._root = Digest(hashlib.sha256(self.bucket_digests()).digest())
        return self._root

    def bucket_digests(self) -> bytes:
        """The `BUCKETS` short digests, concatenated."""
        return b"".join(self._bucket_digest(bucket) for bucket in range(BUCKETS))

    def between(self, low: PeerId, high: PeerId) -> list[Member]:
        """The members with ids from `low` to `high` inclusive, sorted by peer id."""
        first, end = bisect_left(self._known, low), bisect_right(self._known, high)
        return [self._members[peer] for peer in self._known[first:end]]

    def entries_between(self, low: PeerId, high: PeerId) -> list[Entry]:
        """Summary entries for the members in the range that signed a statement, live or not."""
        return [
            Entry(member.peer, member.incarnation, int(member.standing))
            for member in self.between(low, high)
            if member.proof is not None
        ]

    def _bucket_digest(self, bucket: int) -> bytes:
        found = self._digests[bucket]
        if found is None:
            lines = b"".join(map(_digest_input, self.between(*bucket_range(bucket, bucket))))
            found = hashlib.sha256(lines).digest()[:BUCKET_DIGEST_BYTES] if lines else _EMPTY
            self._digests[bucket] = found
        return found

    def _count_org(self, member: Member | None, by: int) -> None:
        if member is None or not member.is_live:
            return
        org = member.introduction.org
        count = self._orgs.pop(org, 0) + by
        if count:
            self._orgs[org] = count

    @staticmethod
    def _set_presence(order: list[PeerId], peer: PeerId, belongs: bool) -> None:
        at = bisect_left(order, peer)
        is_there = at < len(order) and order[at] == peer
        if belongs and not is_there:
            order.insert(at, peer)
        elif is_there and not belongs:
            del order[at]


def _is_equivalent(before: Member, member: Member) -> bool:
    """Whether the two entries differ only in `changed_at`."""
    return before == replace(member, changed_at=before.changed_at)


def _has_moved(before: Member | None, member: Member) -> bool:
    return before is not None and before.introduction != member.introduction


def _digest_input(member: Member | None) -> bytes:
    """The member's contribution to the digest.

    Suspicions are left out because they are transient, and members that are not live because nodes
    reap them at different times.
    """
    if member is None or not member.is_live:
        return b""
    return member.peer + member.incarnation.to_bytes(8, "big")
