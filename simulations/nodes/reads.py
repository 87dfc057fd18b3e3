"""Compares what a node's read operations return with the model, and replicas with each other."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Final

from hive.errors import NotFound, Refused

from .model import Memory, Model, Write
from .observer import REQUESTS
from .script import COMMON, GRANTED
from .session import Mismatch, Session

PAGE_COUNT: Final = 1_000
REMOTE_READER: Final = "cora-1"
"""It may read `GRANTED`, and holds none of it."""

Row = tuple[object, ...]


def _row(found: Mapping[str, Any]) -> Row:
    orgs = sorted({each["org_name"] for each in found["disputed_by"]})
    return found["id"], found["text"], found["tags"], found["state"], orgs


def _rows(found: Iterable[Mapping[str, Any]]) -> list[Row]:
    return [_row(each) for each in found if not each["namespace"].endswith(REQUESTS)]


def _expected(model: Model, version: Write) -> Row:
    state, orgs = model.state(version), model.disputing_orgs(version)
    return version.id, version.text, list(version.tags), state, orgs


class Reader:
    """Reads from one node, and expects the model of `holder`: by default, that node's own."""

    def __init__(self, session: Session, node: str, holder: str | None = None) -> None:
        self._session, self._node, self._holder = session, node, holder or node

    async def _stable(self, check: Callable[[Model], Awaitable[None]]) -> None:
        """Repeats a failed check only if a delta arrived or expired while it ran."""
        while True:
            model = self._session.observer.model(self._holder)
            try:
                return await check(model)
            except Mismatch:
                after = self._session.observer.model(self._holder)
                if (after.holdings, after.expired) == (model.holdings, model.expired):
                    raise

    async def _call(self, operation: str, **arguments: Any) -> dict[str, Any]:
        """The result, which is empty for `NotFound`."""
        try:
            return await self._session.call(self._node, operation, **arguments)
        except NotFound:
            return {}

    def _expect(self, check: str, found: object, expected: object) -> None:
        self._session.expect("L1", self._node, check, found, expected)

    async def check_memory(self, id: str) -> None:
        async def check(model: Model) -> None:
            if memory := model.memory_of(id):
                await self._memory(model, memory)

        await self._stable(check)

    async def check_listing(self) -> None:
        await self._stable(self._listing)

    async def check_all(self) -> None:
        async def check(model: Model) -> None:
            await self._listing(model)
            try:
                await self._recall(model, "recall")
                await self._recall(model, "search")
            except Refused as error:  # these run as the agent, whose record a revert can outdate
                if self._session.is_calm or error.reason != "leaf_not_valid":
                    raise
            for memory in model.memories:
                await self._memory(model, memory)

        await self._stable(check)

    async def check_reach(self, prefix: str) -> None:
        """The nodes must be settled, so that any holder may answer."""

        async def check(model: Model) -> None:
            await self._recall(model, "recall", prefix, "federation")
            for memory in model.memories:
                ids = [x.id for x in memory.versions if x in model.holdings.logged]
                if ids and memory.versions[0].is_under(prefix):
                    self._session.touch(memory.versions, "reach")
                    await self._get(model, memory, "get with reach", id=ids[0], reach="federation")

        await self._stable(check)

    async def _listing(self, model: Model) -> None:
        found = _rows((await self._call("list", count=PAGE_COUNT))["memories"])
        self._expect("list", found, [_expected(model, x) for x in reversed(model.listed())])
        links = (await self._call("kg_links", relation="likes", count=PAGE_COUNT))["links"]
        self._expect("links", [x["id"] for x in links], [x.id for x in model.links()])

    async def _recall(
        self, model: Model, operation: str, prefix: str = "", reach: str = "local"
    ) -> None:
        """Every text has the word `note`, so all listed memories are hits."""
        listed = [each for each in model.listed() if each.is_under(prefix)]
        found = await self._call(
            operation, text="note", prefix=prefix, count=len(listed) + 10, fold=False, reach=reach
        )
        name = operation if reach == "local" else f"{operation} with reach"
        hits = _rows(each for each in found["hits"] if "note" in each["text"])
        self._expect(
            name, sorted(hits), sorted(_expected(model, x) for x in listed if "note" in x.text)
        )
        links = {each["id"] for each in found["links"] if each["relation"] == "likes"}
        self._expect(f"links of {name}", sorted(links - {x.id for x in model.links()}), [])

    async def _get(self, model: Model, memory: Memory | None, check: str, **named: Any) -> None:
        found, current = await self._call("get", **named), memory.current if memory else None
        expected = _expected(model, current) if current else None
        self._expect(f"{check}: {named}", _row(found) if found else None, expected)

    async def _memory(self, model: Model, memory: Memory) -> None:
        if not (logged := [each for each in memory.versions if each in model.holdings.logged]):
            return
        first = logged[0]
        for each in dict.fromkeys((first, logged[self._session.report.call_count % len(logged)])):
            await self._get(model, memory, "get", id=each.id)
        if first.key is not None:
            keyed = model.memory_at(first.org, first.namespace, first.key)
            place = {"org": first.org, "namespace": first.namespace, "key": first.key}
            await self._get(model, keyed, "get by key", **place)
        page = await self._call("history", id=first.id, count=PAGE_COUNT)
        earlier = [each for each in memory.history if each not in memory.heads]
        expected = [each.id for each in reversed(earlier + memory.heads) if memory.current]
        self._expect(f"history: {first.id}", [x["id"] for x in page.get("memories", ())], expected)


async def compare_replicas(session: Session) -> None:
    """Settled holders must list the same, unless they keep different cut-off versions."""
    for prefix in (COMMON, GRANTED):
        first: dict[frozenset[Write], tuple[str, list[Row]]] = {}
        holders = [x for x in session.world.members if (x, prefix) != (REMOTE_READER, GRANTED)]
        for node in holders:
            page = await session.call(node, "list", prefix=prefix, count=PAGE_COUNT)
            rows, model = _rows(page["memories"]), session.observer.model(node)
            cut_off = frozenset(each for each in model.unrestored if each.is_under(prefix))
            other, expected = first.setdefault(cut_off, (node, rows))
            if other != node:
                session.expect("P9", node, f"replicas: compared with {other}", rows, expected)
        if len(first) == 1:
            await Reader(session, REMOTE_READER, holders[0]).check_reach(prefix)
