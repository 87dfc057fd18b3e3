"""The heads of each branch: stored on the holders of its prefix, and fetched from any of them.

A node asks a branch's reporter first. In a large federation only the voters have a stream to every
reporter, and an entry adds many branches. There, another node waits a random time, asks one
neighbour for all of them, and asks a voter for those that the neighbour lacked.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.protocol import labels
from hive.protocol.certified_log.anchors.index import Anchor, overlaps
from hive.protocol.certified_log.anchors.table import BRANCH_HEAD_COUNT_MAX, Branch
from hive.protocol.certified_log.storage import Storage
from hive.protocol.core import Core
from hive.protocol.fields import Number
from hive.protocol.limits.backoff import Delays
from hive.protocol.limits.requests import Fetch
from hive.trust.records import SealEntry
from hive.trust.seals.head_tree import HeadRoot, build_tree
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.codec import Array, Integer, encode
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import PeerId, digest, peer_id
from hive.wire.schema import Many, Record, record

WANTED_COUNT_MAX: Final = 64
DELAYS: Final = Delays(100 * MILLISECOND_US, 10 * SECOND_US)
BATCH_WAIT_US: Final = 400 * MILLISECOND_US
"""The least wait before each request of a batch. The first wait is up to four times as long."""
LATE_WAIT_US: Final = SECOND_US


@record(labels.WANT_BRANCHES, 1, bytes_max=1_024)
class WantBranches(Record):
    """Asks for the heads of some branches. The peer sends those that it has."""

    numbers: Annotated[tuple[int, ...], Array(Integer(), WANTED_COUNT_MAX)]


@record(labels.BRANCH_HEADS, 1, bytes_max=FRAME_BYTES_MAX)
class BranchHeads(Record):
    """The anchors of one branch, as sent and as stored. The receiver recomputes the root."""

    number: Number
    root: HeadRoot
    anchors: Annotated[tuple[Anchor, ...], Many(BRANCH_HEAD_COUNT_MAX)]


def root_of(anchors: Iterable[Anchor]) -> HeadRoot:
    """The root over one anchor for each log. Raises `ValueError` if a log is repeated."""
    return build_tree(
        SealEntry(x.log.chain, x.head.sequence, digest("hive/anchor-leaf", encode(x.to_plain())))
        for x in anchors
    )[0]


@dataclass(slots=True)
class _Wanted:
    branch: Branch
    fetch: Fetch


def _retry_at_us(fetch: Fetch, now_us: int) -> int:
    """When to repeat a request of a batch.

    The first goes to a neighbour, which often lacks the branch. The second goes to a voter, which
    is more likely to be late. Further requests then wait longer, and are sent together.
    """
    if fetch.attempt_count == 1:
        return now_us + BATCH_WAIT_US
    return (now_us // LATE_WAIT_US + 2) * LATE_WAIT_US


class Branches:
    """Stores, fetches and serves the anchors of branches."""

    def __init__(self, core: Core, storage: Storage) -> None:
        self._core, self._storage = core, storage
        self.wanted: dict[int, _Wanted] = {}
        self.pins: list[Callable[[], Iterable[Branch]]] = []
        """Each returns branches that another application needs, even after they were dropped."""

    @property
    def deadline(self) -> int | None:
        """The next request."""
        return min((each.fetch.due_us for each in self.wanted.values()), default=None)

    def anchors(self, branch: Branch) -> tuple[Anchor, ...] | None:
        """A branch's anchors; None if this node lacks them."""
        if branch.number in self.wanted and self.wanted[branch.number].branch == branch:
            return None
        stored = self._storage.get(f"branch/{branch.number}", BranchHeads)
        if stored is None or stored.root != branch.root:  # a reset reuses numbers
            return None
        return tuple(x for x in stored.anchors if x.log.scope == branch.scope and x.head.sequence)

    def pinned(self) -> dict[int, Branch]:
        """The branches of all `pins`, by number."""
        return {each.number: each for pin in self.pins for each in pin()}

    def put(self, branch: Branch, anchors: tuple[Anchor, ...]) -> None:
        """Stores anchors that match the branch's root."""
        self.wanted.pop(branch.number, None)
        heads = BranchHeads(branch.number, branch.root, anchors)
        self._storage.put(f"branch/{branch.number}", heads)

    def delete(self, number: int) -> None:
        """Deletes a branch's anchors."""
        self._storage.drop(f"branch/{number}")

    def want(self, branch: Branch) -> None:
        """Fetches a branch until it arrives or is removed from `wanted`."""
        if branch.number not in self.wanted or self.wanted[branch.number].branch != branch:
            fetch = Fetch(DELAYS, self._reporter(branch), branch.number)
            self.wanted[branch.number] = _Wanted(branch, fetch)

    def _reporter(self, branch: Branch) -> PeerId | None:
        chain = self._core.trust.node_chain(branch.node)
        return peer_id(chain.identity, chain.org) if chain else None

    def attempts(self, branch: Branch) -> int:
        """How often a missing branch has been asked for."""
        return self.wanted[branch.number].fetch.attempt_count if branch.number in self.wanted else 0

    def advance(self, now_us: int, voters: Sequence[PeerId] = ()) -> None:
        """Sends the requests that are due, with exponential backoff. With `voters`, in batches."""
        if voters:
            self._start_batch(now_us)
        requests: dict[PeerId, list[int]] = {}
        holders: dict[str, list[PeerId]] = {}
        for number, wanted in self.wanted.items():
            if not wanted.fetch.is_due(now_us):
                continue
            scope = wanted.branch.scope
            if scope not in holders:
                holders[scope] = self._holders(scope)
            wanted.fetch.due_us = now_us + DELAYS.first_us
            if peer := wanted.fetch.next_peer(holders[scope]):
                if len(requests.setdefault(peer, [])) == WANTED_COUNT_MAX:
                    continue
                requests[peer].append(number)
            wanted.fetch.attempted(now_us)
            if voters:
                wanted.fetch.due_us = max(wanted.fetch.due_us, _retry_at_us(wanted.fetch, now_us))
            if voters and wanted.fetch.attempt_count == 1:
                sources = (*voters, self._reporter(wanted.branch))
                wanted.fetch.source = next((x for x in sources if x in holders[scope]), None)
        for peer, numbers in requests.items():
            self._storage.send(peer, WantBranches(tuple(numbers)))

    def _start_batch(self, now_us: int) -> None:
        """Gives the newly wanted branches one time and one order of peers."""
        if new := [each for each in self.wanted.values() if not each.fetch.due_us]:
            stream = self._core.stream
            due_us, offset = (
                now_us + BATCH_WAIT_US + stream.below(3 * BATCH_WAIT_US),
                stream.bits(16),
            )
            for each in new:
                each.fetch = Fetch(DELAYS, offset=offset)
                each.fetch.due_us = due_us

    def _holders(self, scope: str) -> list[PeerId]:
        held = self._core.access.prefixes_for
        return [p for p in self._core.connected if any(overlaps(x, scope) for x in held(p))]

    def receive(self, sender: PeerId, message: WantBranches | BranchHeads) -> None:
        """Serves a request, or stores a wanted branch if it matches its root."""
        if isinstance(message, WantBranches):
            room = BRANCH_HEAD_COUNT_MAX
            for number in message.numbers:
                if room > 0 and (stored := self._storage.get(f"branch/{number}", BranchHeads)):
                    self._storage.send(sender, stored)
                    room -= len(stored.anchors)
            return
        wanted, anchors = self.wanted.get(message.number), message.anchors
        if wanted is None or len({each.log.chain for each in anchors}) < len(anchors):
            return
        if root_of(anchors) == wanted.branch.root:
            self.put(wanted.branch, anchors)
