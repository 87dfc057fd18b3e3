"""Shares what an erasure certificate says about holders: their answers, and who has left."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from typing import Any, Final

from hive.node.erasure.former_holders import FORMER_HOLDERS_META
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.base import MetaKind, SharingNode, canonical_json
from hive.node.standbys.kinds.residency import Residency
from hive.protocol.erasure.receipts import NOT_A_HOLDER
from hive.protocol.roster.nodes import FORMER_META, FormerNode
from hive.wire.ids import RecordId

UNANSWERED: Final = ("no_answer", "not_asked", "revoked")


class ErasureReceipts(MetaKind):
    """For each holder of a delta, the latest receipt wins, and otherwise any answer over none."""

    name = "erasure-receipts"
    prefix = "erasure-receipts/"

    def __init__(self, node: SharingNode) -> None:
        super().__init__(node)
        self._residency = Residency(node)

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        answers = json.loads(ours)
        for holder, answer in json.loads(theirs).items():
            answers[holder] = max(answer, answers.get(holder, answer), key=_rank)
        return canonical_json(answers)

    def _namespaces(self, name: str) -> tuple[str, ...]:
        return self._residency.namespaces([name.removeprefix(self.prefix)])

    def records(self, key: bytes) -> Iterable[RecordId]:
        for answer in json.loads(self._node.store.meta(key.decode()) or b"{}").values():
            if "receipt" in answer:
                yield RecordId(bytes.fromhex(answer["receipt"]["node_record"]))

    async def merge(self, rows: Sequence[Row]) -> None:
        async with self._node.editing:
            await super().merge(rows)

    async def revision(self) -> object:
        return self._residency.revision()


def _rank(answer: dict[str, Any]) -> tuple[int, bool, bool, bytes]:
    signed_ms = answer["receipt"]["at_ms"] if "receipt" in answer else -1
    state = answer["state"]
    return signed_ms, state not in UNANSWERED, state != NOT_A_HOLDER, canonical_json(answer)


class FormerNodes(MetaKind):
    """The later removal wins, so that a certificate names every node that may have had a copy."""

    name = "former-nodes"
    prefix = FORMER_META

    def read(self, key: bytes) -> Row | None:
        return super().read(key) if self._note(key) else None

    def _note(self, key: bytes) -> FormerNode | None:
        return FormerNode.parse(self._node.store.meta(key.decode(errors="replace")))

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        def rank(body: bytes) -> tuple[int, bytes]:
            note = FormerNode.parse(body)
            return note.published_ms if note else -1, body

        return max(ours, theirs, key=rank)

    def records(self, key: bytes) -> Iterable[RecordId]:
        note = self._note(key)
        return [RecordId(note.revocation)] if note else []

    async def revision(self) -> object:
        return tuple(self.rows())


class FormerHolders(MetaKind):
    """Who kept copies before a move. The lists merge by union."""

    name = "former-holders"
    prefix = FORMER_HOLDERS_META

    def _merged(self, ours: bytes, theirs: bytes) -> bytes:
        lists = json.loads(ours), json.loads(theirs)
        nodes = sorted(pair for holders in lists for pair in holders["nodes"].items())
        others = sorted({name for holders in lists for name in holders["others"]})
        return canonical_json({"nodes": dict(nodes), "others": others})
