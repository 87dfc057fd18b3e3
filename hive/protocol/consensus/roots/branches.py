"""The heads of each branch: stored on the holders of its prefix, and fetched from any of them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.protocol.consensus.anchors import Anchor, overlaps
from hive.protocol.consensus.entries import Number
from hive.protocol.consensus.roots.table import BRANCH_HEAD_COUNT_MAX, Branch
from hive.protocol.consensus.storage import Storage
from hive.protocol.core import Core
from hive.trust.head_tree import HeadRoot, build_tree
from hive.trust.records import SealEntry
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.codec import Array, Integer, encode
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import PeerId, digest, peer_id
from hive.wire.schema import Many, Record, record

WANTED_COUNT_MAX: Final = 64
FIRST_RETRY_US: Final = 100 * MILLISECOND_US
RETRY_US_MAX: Final = 10 * SECOND_US


@record("gov-want-branches", 1, bytes_max=1_024)
@dataclass(frozen=True, slots=True)
class WantBranches(Record):
    """Asks for the heads of some branches. The peer sends those that it has."""

    numbers: Annotated[tuple[int, ...], Array(Integer(), WANTED_COUNT_MAX)]


@record("gov-branch", 1, bytes_max=FRAME_BYTES_MAX)
@dataclass(frozen=True, slots=True)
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
    attempts: int = 0
    ask_at_us: int = 0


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
        return min((each.ask_at_us for each in self.wanted.values()), default=None)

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
            self.wanted[branch.number] = _Wanted(branch)

    def attempts(self, branch: Branch) -> int:
        """How often a missing branch has been asked for."""
        return self.wanted[branch.number].attempts if branch.number in self.wanted else 0

    def advance(self, now_us: int) -> None:
        """Sends the requests that are due, with exponential backoff."""
        requests: dict[PeerId, list[int]] = {}
        holders: dict[str, list[PeerId]] = {}
        for number, wanted in self.wanted.items():
            if now_us < wanted.ask_at_us:
                continue
            scope = wanted.branch.scope
            if scope not in holders:
                holders[scope] = self._holders(scope)
            wanted.ask_at_us = now_us + FIRST_RETRY_US
            if peer := self._source(wanted, holders[scope]):
                if len(requests.setdefault(peer, [])) == WANTED_COUNT_MAX:
                    continue
                requests[peer].append(number)
            wanted.ask_at_us = now_us + min(FIRST_RETRY_US << min(wanted.attempts, 8), RETRY_US_MAX)
            wanted.attempts += 1
        for peer, numbers in requests.items():
            self._storage.send(peer, WantBranches(tuple(numbers)))

    def _holders(self, scope: str) -> list[PeerId]:
        held = self._core.access.prefixes_for
        return [p for p in self._core.connected if any(overlaps(x, scope) for x in held(p))]

    def _source(self, wanted: _Wanted, holders: list[PeerId]) -> PeerId | None:
        """The reporter at the first attempt, then each holder in turn."""
        chain = None if wanted.attempts else self._core.trust.node_chain(wanted.branch.node)
        if chain and (reporter := peer_id(chain.identity, chain.org)) in holders:
            return reporter
        return holders[(wanted.branch.number + wanted.attempts) % len(holders)] if holders else None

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
