"""The nodes and revocations that the governance log lists. Without a log, both are empty."""

from __future__ import annotations

from typing import Annotated, Final

from hive.protocol.core import Core
from hive.protocol.fields import Id, Identity, Name, Number
from hive.trust.records import DAY_MS, ORG_LIFE_MS
from hive.trust.verification.chain import Chain
from hive.wire.clock import SECOND_US, Now
from hive.wire.codec import Flag
from hive.wire.ids import Inception, RecordId
from hive.wire.schema import Part, part

EXPIRED_KEPT_MS: Final = 30 * DAY_MS
ADMISSION_US_MAX: Final = 600 * SECOND_US
"""A node record that this node signed counts as refused if it is not admitted within this time."""


@part
class Member(Part):
    """A node with its newest reported record."""

    node: Identity
    org: Identity
    name: Name
    region: Name
    record: Id
    generation: Number
    not_after_ms: Number
    may_issue: Annotated[bool, Flag()] = True
    """False once the node itself has reported that it holds no issuer key."""

    @property
    def fenced_after_ms(self) -> int:
        """The time after which this node can no longer hold a valid record. A node with an issuer
        key can renew itself and others until its organisation's record expires."""
        return self.not_after_ms + (ORG_LIFE_MS if self.may_issue else 0)

    @classmethod
    def of(cls, chain: Chain) -> Member:
        """The member that a node's chain describes."""
        life = chain.leaf, chain.generation, chain.not_after_ms
        return cls(chain.identity, chain.org, chain.name, chain.region, *life)

    def replaces(self, other: Member | None) -> bool:
        """Whether this record is newer than the listed one."""
        rank = self.generation, self.not_after_ms
        return other is None or rank > (other.generation, other.not_after_ms)


class ListedNodes:
    """The state that local checks read. Only `certified_log.members` adds nodes to it."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self.nodes: dict[Inception, Member] = {}
        self.revocations: dict[RecordId, int] = {}
        """When the log recorded each; 0 if it came in a snapshot, which has no times."""
        self._expected: dict[RecordId, int] = {}

    def expect(self, record: RecordId, now: Now) -> None:
        """Notes a node record that this node has signed. The list is incomplete without it."""
        self._expected = {**self.still_expected(now), record: now.monotonic_us + ADMISSION_US_MAX}

    def still_expected(self, now: Now) -> dict[RecordId, int]:
        return {
            id: until_us
            for id, until_us in self._expected.items()
            if now.monotonic_us < until_us and self._core.trust.recalled(id) is None
        }

    def is_listed_issuer(self, at_ms: int) -> bool:
        """Whether the roster lists this node as an issuer until a record signed at `at_ms` expires.

        A namespace's first policy waits for every node that is listed as an issuer.
        """
        own = self.nodes.get(self._core.own.inception)
        return own is not None and own.may_issue and at_ms + DAY_MS <= own.fenced_after_ms
