"""Checks the invariants of `hive.memory.sharing` in the stores, after every step.

`Checks.check_read` has the one that hosts can see: each memory has one current value.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Final

from hive.memory.deltas.delta import Kind
from hive.node.presentation import views

from ..session import Session
from .hosts import Host
from .model import PRIVATE, SharingModel

_COUNT_MAX: Final = 1_000
DELAYED_REVIEW_S: Final = 15
"""Without a quorum, a review waits seconds for a lease. Later arrivals wait for the next review."""


class Invariants:
    def __init__(self, session: Session, model: SharingModel) -> None:
        self._session = session
        self._world = session.world
        self._model = model
        self._checked: dict[bytes, int] = defaultdict(int)
        """By log, the last sequence number."""
        self._open: dict[str, set[str]] = defaultdict(set)
        """By machine, the shared namespaces in which it could write since its last check."""

    def check_writes(self) -> None:
        """No machine has written in a shared namespace after it knew that its person had left."""
        model = self._model
        for name, replica in model.replicas.items():
            decisions = (model.possible_decisions(replica, project) for project in model.projects)
            now_open = set().union(*decisions) - {PRIVATE}
            self._open[name] |= now_open
            if name in self._world.running:
                closed = set(model.audiences) - self._open[name]
                found = [
                    f"{text} in {namespace}"
                    for namespace, audience in sorted(model.audiences.items())
                    for text in (self._new_texts(name, namespace) if audience else ())
                    if namespace in closed
                ]
                self._session.expect("P15", name, "implicit write in a left namespace", found, [])
                self._open[name] = now_open

    def _new_texts(self, name: str, namespace: str) -> list[str]:
        """What a machine has written there since the last call, apart from forgets."""
        node = self._world.node(name)
        texts: list[str] = []
        for head in node.store.heads(namespace):
            if head.writer == node.own.inception:
                new = node.store.chain_slice(head.chain, self._checked[head.chain] + 1, _COUNT_MAX)
                deltas = (held.delta for held in new if held.delta.header.kind != Kind.FORGET)
                texts += map(views.text_of, deltas)
                self._checked[head.chain] = head.sequence
        return texts

    async def check_homes(self, host: Host) -> None:
        """No text is only in a namespace that hosts no longer read, and no queued one is lost."""
        node = self._world.node(host.node)
        last_row = node.store.last_row()
        stranded, lost = await self._homeless(host)
        is_delayed = node.relocator.failure is not None
        if stranded and is_delayed:
            await self._world.advance(DELAYED_REVIEW_S)
        # The text may have arrived during the check, or during a delayed review.
        if stranded and (is_delayed or node.store.last_row() != last_row):
            stranded = sorted(set(stranded).intersection((await self._homeless(host))[0]))
        self._session.expect("P8", host.node, "text only in a left namespace", stranded, [])
        self._session.expect("P8", host.node, "text lost from the outbox", lost, [])

    async def _homeless(self, host: Host) -> tuple[list[str], list[str]]:
        """The texts that are only in left namespaces, and the queued ones that are nowhere."""
        model = self._model
        replica = model.replicas[host.node]
        project = await host.find_project()
        places = await self._places(host.node)
        unread = set(project["left"]) - set(project["uncopied"])
        texts = [
            value
            for memory in model.memories_of(replica.person, host.project)
            if not memory.may_be_gone(self._world.now_ms)
            for value in memory.values
        ]
        stranded = [text for text in texts if places[text] and places[text] <= unread]
        return stranded, [text for text in texts if text in replica.queued and not places[text]]

    async def _places(self, node: str) -> dict[str, set[str]]:
        """The namespaces that have each text. The outbox is read first, as writes move from it."""
        call = self._session.call
        places: dict[str, set[str]] = defaultdict(set)
        for entry in (await call(node, "outbox_list"))["entries"]:
            places[(entry["content"] or {}).get("text", "")].add("the outbox")
        page = await call(node, "list", prefix="", include_superseded=True, count=_COUNT_MAX)
        for row in page["memories"]:
            if not row["foreign"]:
                places[row["text"]].add(row["namespace"])
        return places
