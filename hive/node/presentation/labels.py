"""Labels that tell apart identities with the same name, such as `web#1f0c9a2e`.

In JSON a label has the key `label`. Memories have `writer_label`, and the holders of a reach report
`label`, only where the name is shared. Graph links give the writer's id instead.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState

DIGITS: Final = 8


def full_label(name: str, inception: bytes) -> str:
    """The name with the start of the inception id. `hive revoke` accepts it."""
    return f"{name}#{inception.hex()[:DIGITS]}"


NAME_COUNT_MAX: Final = 5


def listed_names(names: Iterable[str]) -> str:
    """The first few distinct names, for a message."""
    unique = list(dict.fromkeys(names))
    more = f" and {len(unique) - NAME_COUNT_MAX} more" if unique[NAME_COUNT_MAX:] else ""
    return ", ".join(unique[:NAME_COUNT_MAX]) + more or "none known"


class NodeLabels:
    """Labels nodes, using the node records that are known now to detect shared names."""

    def __init__(self, trust: TrustState) -> None:
        self._trust = trust

    def label(self, org: bytes, name: str, inception: bytes) -> str:
        """The plain name, unless another node of the organisation has it too."""
        is_shared = any(
            node.org == org and node.inception != inception
            for node in self._trust.nodes_named(name)
        )
        return full_label(name, inception) if is_shared else name

    def of(self, chain: Chain) -> str:
        return self.label(chain.org, chain.name, chain.identity)
