"""The federation of the simulations, under keys that a test can name."""

from __future__ import annotations

from hive.trust.issuing import NODE_QUOTA, NodePlace
from hive.trust.keys import Ed25519Key
from simulations.world import federation
from simulations.world.federation import Federation

EU, US = (NodePlace(region, "zone-a", "cell-1") for region in ("eu", "us"))


def key(name: str) -> Ed25519Key:
    """The key of a name, the same in every run; what stands before its last `/` does not count."""
    return Ed25519Key(name.rpartition("/")[2].encode().ljust(32, b".")[:32])


def found(*names: str, threshold: int = 0, node_quota: int = NODE_QUOTA) -> Federation:
    """A federation of these organisations, of which a majority signs where nothing else is said."""
    return federation.found(names, "test", node_quota, threshold, key_of=key)
