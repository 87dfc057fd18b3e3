"""Labels that tell apart identities with the same name, such as `web#1f0c9a2e`."""

from __future__ import annotations

from typing import Final

from hive.trust.chain import Chain
from hive.trust.records import NodeRecord
from hive.trust.state import TrustState

DIGITS: Final = 8


def full_label(name: str, inception: bytes) -> str:
    """The name with the start of the inception id. `hive revoke` accepts it."""
    return f"{name}#{inception.hex()[:DIGITS]}"


class NodeLabels:
    """Labels for one list. Reads every known node record once."""

    def __init__(self, trust: TrustState) -> None:
        self._bearers: dict[tuple[bytes, str], set[bytes]] = {}
        for signed in trust.records_of(NodeRecord):
            node = signed.record
            assert isinstance(node, NodeRecord)
            self._bearers.setdefault((node.org, node.name), set()).add(node.inception)

    def label(self, org: bytes, name: str, inception: bytes) -> str:
        """The plain name, unless another node of the organisation has it too."""
        is_shared = self._bearers.get((org, name), set()) - {inception}
        return full_label(name, inception) if is_shared else name

    def of(self, chain: Chain) -> str:
        return self.label(chain.org, chain.name, chain.identity)
