"""The simulator's federation, with keys that a test can derive from names."""

from __future__ import annotations

from hive.trust.crypto.keys import Ed25519Key
from hive.trust.identity.issuing import NODE_QUOTA, NodePlace
from hive.trust.records import KEY_COUNT_MAX
from simulations.peers.world import federation
from simulations.peers.world.federation import Federation

EU, US = (NodePlace(region, "zone-a", "cell-1") for region in ("eu", "us"))


def key(name: str) -> Ed25519Key:
    """A fixed key for a name. Only the part after the last `/` counts."""
    return Ed25519Key(name.rpartition("/")[2].encode().ljust(32, b".")[:32])


def found(*names: str, threshold: int = 0, node_quota: int = NODE_QUOTA) -> Federation:
    """A federation of these organisations.

    `threshold` applies to the root and to freshness statements. It is a majority by default.
    """
    needed = threshold or min(len(names), KEY_COUNT_MAX) // 2 + 1
    return federation.found(
        names, "test", node_quota, needed, key_of=key, freshness_threshold=needed
    )
