"""Counts the embedded index's memory by organisation, and decides whose rows still fit.

Ingress normally holds an organisation back well before the limit. The rules here apply to rows
that are stored already, for example after the limit was lowered:

- Every row fits while the index is within its limit.
- Beyond that, another organisation may use only its guaranteed share.
- The node's own organisation may use the whole limit by itself, so that no partner can make its
  searches fail. The index may then exceed the limit by what the others hold.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping


class IndexShares:
    """The index replaces the attributes under its lock, so any thread may read them."""

    def __init__(
        self, own_org: bytes | None = None, guaranteed_bytes: Callable[[], int] = lambda: 0
    ) -> None:
        self._own_org = own_org
        self._guaranteed_bytes = guaranteed_bytes
        self.org_bytes: Counter[bytes] = Counter()
        self.refused: frozenset[bytes] = frozenset()
        """The organisations whose latest rows did not fit."""

    def reserve(self, needed: Mapping[bytes, int], bytes_max: int) -> bool:
        """Charges all of these bytes and returns True, or charges none."""
        after = self.org_bytes + Counter(needed)
        if after.total() > bytes_max:
            refused = {org for org in needed if after[org] > self._share_of(org, bytes_max)}
            if refused:
                self.refused |= refused
                return False
        self.org_bytes = after
        self.refused = self.refused.difference(needed)
        return True

    def _share_of(self, org: bytes, bytes_max: int) -> int:
        return bytes_max if org == self._own_org else self._guaranteed_bytes()
