"""Doctor findings about paged seals."""

from __future__ import annotations

from hive.node.assembly.parts import NodeParts
from hive.node.reporting.findings import Code, Finding

SHOWN_COUNT_MAX = 8


def findings(node: NodeParts) -> list[Finding]:
    """One finding for each of the first few seals of which pages are missing."""
    roots = node.trust.seal_pages.roots
    return [
        Code.SEAL_UNKNOWN.finding(
            cause="This node lacks pages of a seal. It neither accepts nor cuts their logs.",
            remedy="Start the node that made the revocation, or any node that has its pages, "
            "or load the revocation's file here with `hive org admit FILE`.",
            detail=f"revocation {id.hex()[:12]}: {count} of {roots[id].page_count} are missing",
        )
        for id, count in list(node.facades.seals.missing_counts().items())[:SHOWN_COUNT_MAX]
    ]
