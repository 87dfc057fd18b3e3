"""Verifies statement signatures, once per Merkle root however many statements share it."""

from __future__ import annotations

from typing import Final, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Check, Token, Verify
from hive.protocol.membership.cell import Cell
from hive.protocol.membership.messages import SIGNED_LABEL, Signed
from hive.wire.ids import Digest

ROOTS_KEPT: Final = 256
"""Verified roots that are cached, about 150 B each. Enough for one burst of gossip."""

_SignedRoot: TypeAlias = tuple[bytes, Digest]
"""A public key and a root that it signed."""


@dataclass(frozen=True, slots=True)
class _Batch:
    statements: tuple[tuple[Signed, _SignedRoot], ...]
    asked: tuple[_SignedRoot, ...]


class Verifier:
    """Requests signature checks for statements, and caches the verified roots."""

    def __init__(self, cell: Cell) -> None:
        self._cell = cell
        self._batches: dict[Token, _Batch] = {}
        self._waiting: dict[Signed, None] = {}
        self._verified_roots: BoundedMap[_SignedRoot, None] = BoundedMap(ROOTS_KEPT)

    def is_waiting(self, signed: Signed) -> bool:
        """Whether this statement is awaiting verification."""
        return signed in self._waiting

    def ask(self, fresh: tuple[Signed, ...]) -> tuple[Signed, ...]:
        """Returns the statements if all their roots are cached; otherwise requests verification."""
        cell = self._cell
        found = tuple(self._with_root(fresh))
        asked = {proven: signed for signed, proven in found if proven not in self._verified_roots}
        if not asked:
            return tuple(signed for signed, _ in found)
        if len(self._batches) >= cell.config.verifications_max:
            cell.tally.over_capacity += 1
            return ()
        token = cell.next_token()
        self._batches[token] = _Batch(found, tuple(asked))
        self._waiting.update((signed, None) for signed, _ in found)
        checks = (self._check(signed, proven) for proven, signed in asked.items())
        cell.emit(Verify(token, tuple(checks)))
        return ()

    def verified(self, token: Token, verdicts: tuple[bool, ...]) -> tuple[Signed, ...]:
        """Returns the batch's valid statements in order. A root with no verdict is not valid."""
        batch = self._batches.pop(token, None)
        if batch is None:
            return ()
        open_still = dict.fromkeys(batch.asked)
        for proven, holds in zip(batch.asked, verdicts, strict=False):
            if holds:
                self._verified_roots.put(proven, None)
                del open_still[proven]
            else:
                self._cell.tally.bad_signatures += 1
        for signed, _ in batch.statements:
            self._waiting.pop(signed, None)
        return tuple(signed for signed, proven in batch.statements if proven not in open_still)

    def _with_root(self, fresh: tuple[Signed, ...]) -> list[tuple[Signed, _SignedRoot]]:
        found: list[tuple[Signed, _SignedRoot]] = []
        for signed in fresh:
            author, root = self._cell.view.get(signed.author), signed.root(self._cell.scope)
            if author is None or root is None:
                self._cell.tally.bad_signatures += 1
            else:
                found.append((signed, (author.introduction.public_key, root)))
        return found

    def _check(self, signed: Signed, proven: _SignedRoot) -> Check:
        author = self._cell.view.get(signed.author)
        assert author is not None
        algorithm = author.introduction.algorithm
        return Check(algorithm, proven[0], SIGNED_LABEL, proven[1], signed.signature)
