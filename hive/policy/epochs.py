"""The epoch of namespaces without a policy, and how issuers announce later epochs."""

from __future__ import annotations

from typing import Final

from hive.wire.codec import encode
from hive.wire.ids import Digest, digest

FIRST_EPOCH: Final = 1
NO_LEASE: Final = 0
UNKNOWN_EPOCH: Final = 0
"""Announced by an issuer that is still fetching the governance log."""
_ROOT_TAG: Final = digest("hive/epochs", b"newest")[:24]


def epoch_root(newest: int) -> Digest:
    """The `epoch_root` of a freshness statement once the governance log is enabled."""
    return Digest(_ROOT_TAG + newest.to_bytes(8))


def announces_log(root: bytes) -> bool:
    """Whether the issuer of a freshness statement knew of the governance log."""
    return root.startswith(_ROOT_TAG)


def epoch_in(root: bytes) -> int:
    """The newest epoch that a freshness statement announces."""
    return int.from_bytes(root[len(_ROOT_TAG) :]) if announces_log(root) else FIRST_EPOCH


class OneEpoch:
    """Epoch 1 is in force everywhere; a delta that names another epoch or a lease is void."""

    name = "one epoch, no governance log, no leases"

    def epochs(self) -> tuple[int, ...]:
        """Always epoch 1."""
        return (FIRST_EPOCH,)

    def root(self) -> Digest:
        """The digest of the epoch table."""
        return digest("hive/epochs", encode(self.epochs()))

    def permits(self, epochs: tuple[int, ...], lease: int) -> bool:
        """Whether a delta was judged under epoch 1 and no lease."""
        return epochs == self.epochs() and lease == NO_LEASE
