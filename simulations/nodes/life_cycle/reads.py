"""Compares what a node's read operations return with the model, and replicas with each other."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Final

from hive.api.calls.results import UNCONFIRMED_KEYS
from hive.errors import HiveError, NotFound, NotYetReplicated, QuorumNotMet, Refused
from hive.node.pool.service import PoolUnavailable

from ..reference.model import Memory, Model, Write
from ..reference.observer import REQUESTS
from ..reference.ordered_keys import ABSENT, Key
from ..script import CHOICES, COMMON, GRANTED, REGIONAL
from ..session import Mismatch, Session

PAGE_COUNT: Final = 1_000
REMOTE_READER: Final = "cora-1"
"""It may read `GRANTED`, and holds none of it."""

Row = tuple[object, ...]


def row_of(found: Mapping[str, Any]) -> Row:
    orgs = [] if found.get("queued") else sorted({x["org_name"] for x in found["disputed_by"]})
    return found["id"], found["text"], found["tags"], found["state"], orgs


def is_modelled(namespace: str) -> bool:
    """The application's namespaces and hive's own have other checks."""
    is_drawn = namespace.startswith(CHOICES["in"]) and not namespace.endswith(REQUESTS)
    return is_drawn or namespace.endswith("/own")


def rows_of(found: Iterable[Mapping[str, Any]]) -> list[Row]:
    return [row_of(each) for each in found if is_modelled(each["namespace"])]


def is_unconfirmed(result: Mapping[str, Any]) -> bool:
    """Whether a read could not ask the orderer which versions are current."""
    return any(each.startswith(UNCONFIRMED_KEYS) for each in result.get("warnings", ()))


def is_unavailable(error: HiveError) -> bool:
    """Whether a fault can explain that a read fails: the reader's record is outdated, the node
    cannot sign its read log, or its pool has no primary."""
    if isinstance(error, Refused):
        return error.reason == "leaf_not_valid"
    return isinstance(error, PoolUnavailable) or "this one cannot be recorded" in str(error)


async def when_stable(session: Session, node: str, check: Callable[[], Awaitable[None]]) -> None:
    """Repeats a failed check only if the node's writes changed or expired while it ran."""
    while session.is_serving(node):
        before = session.observer.model(node)
        try:
            await check()
            return
        except Mismatch:
            after = session.observer.model(node)
            if (after.holdings, after.expired) == (before.holdings, before.expired):
                raise
        except HiveError as error:
            if session.is_calm or not is_unavailable(error):
                raise
            return


class Reader:
    """Reads from one node, and expects the model of `holder`: by default, that node's own.

    It reads as `agent`, or else as the operator, who sees the queued writes of all agents.
    """

    def __init__(
        self, session: Session, node: str, holder: str | None = None, agent: str | None = None
    ) -> None:
        self._session, self._keys = session, session.keys
        self._node, self._holder, self._agent = node, holder or node, agent

    async def _stable(self, check: Callable[[Model], Awaitable[None]]) -> None:
        observer, agent = self._session.observer, self._agent
        author = None if agent is None else observer.author(self._node, agent)

        async def run() -> None:
            model = observer.model(self._holder)
            await check(model.seen_by(author) if self._holder == self._node else model)

        await when_stable(self._session, self._holder, run)

    async def _call(self, operation: str, **arguments: Any) -> dict[str, Any]:
        """The result, which is empty for `NotFound`."""
        try:
            return await self._session.call(self._node, operation, agent=self._agent, **arguments)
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
            if self._agent is not None or not model.holdings.queued:
                await self._recall(model, "recall")
                await self._recall(model, "search")
            for memory in model.memories:
                await self._memory(model, memory)

        await self._stable(check)
        if self._agent is None and self._session.observer.holdings(self._node).queued:
            await Reader(self._session, self._node, agent="").check_all()  # a recall needs an agent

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

    async def check_key(self, key: Key) -> None:
        """Reads a coordinated key through its orderer, which also decides an unknown one."""

        async def check(model: Model) -> None:
            model = model.stored  # the orderer knows nothing of queued writes
            versions = [model.find(each) for each in self._keys.candidates(key)]
            allowed = [each.id if each and each in model.readable else None for each in versions]
            found = await self._call("get", namespace=key[0], key=key[1])
            value = self._session.observer.writes.get(found.get("id", ""))
            if model.holdings.queued and not value:
                return  # a queued forget may hide it
            id = value and value.id
            expected = id if id in allowed else allowed
            self._session.expect("C1", self._node, f"coordinated key: {key}", id, expected)
            if self._session.is_calm and not self._keys.is_known(key):
                self._keys.decide(key, value.original if value else ABSENT)

        await self._stable(check)

    def _undecided(self, versions: Iterable[Write]) -> set[str]:
        """The ids of versions of a key on which a put timed out, and may or may not have won."""
        keyed = ((each.id, self._keys.key_of(each)) for each in versions)
        return {id for id, key in keyed if key and self._keys.has_undecided_versions(key)}

    def _compare(
        self, check: str, model: Model, found: list[Row], versions: list[Write], is_ordered: bool
    ) -> None:
        """Without `is_ordered`, the read could not know which coordinated versions are current.

        Only `get` returns a displaced version.
        """
        is_listing, shown = not check.startswith("get"), {row[0] for row in found}
        writes, expected, unsure = self._session.observer.writes, list[Row](), dict[object, str]()
        for each in versions:
            state, orgs = model.state(each), list[str]()
            if each.is_provisional:
                state = "queued"
            else:
                orgs = model.stored.disputing_orgs(each)  # a dispute counts only once it is sent
            if (key := self._keys.key_of(each)) and not each.is_provisional:
                knows = self._session.observer.knows_coordination(self._node, each.namespace)
                if not (is_ordered and knows and self._keys.has_arrived(key, model)):
                    unsure[each.id] = state
                    may_be_displaced = self._keys.candidates(key) != {each.original}
                    if is_listing and may_be_displaced and each.id not in shown:
                        continue
                elif self._keys.value(key, model) != each:
                    if is_listing:
                        continue
                    state = "superseded"
            expected.append((each.id, each.text, list(each.tags), state, orgs))
        found = [
            (*x[:3], unsure[x[0]], *x[4:]) if x[0] in unsure and x[3] == "superseded" else x
            for x in found
        ]
        ignored = self._undecided(writes.values())
        if not is_ordered:
            uncommitted = self._session.observer.uncommitted
            keys = {self._keys.key_of(writes[id]) for id in uncommitted}
            ignored |= {id for id, each in writes.items() if self._keys.key_of(each) in keys}
        found, expected = ([x for x in rows if x[0] not in ignored] for rows in (found, expected))
        self._expect(check, found, expected)

    async def _listing(self, model: Model) -> None:
        page = await self._call("list", count=PAGE_COUNT)
        rows, listed = rows_of(page["memories"]), model.listed()[::-1]
        # A queued version moves to the top once it is sent, so its place is not checked.
        rows.sort(key=lambda row: str(row[0]) if row[3] == "queued" else "")
        listed.sort(key=lambda each: each.id if each.is_provisional else "")
        self._compare("list", model, rows, listed, not is_unconfirmed(page))
        links = (await self._call("kg_links", relation="likes", count=PAGE_COUNT))["links"]
        self._expect("links", [x["id"] for x in links], [x.id for x in model.stored.links()])
        await self._links_for_imports(model)

    async def _links_for_imports(self, model: Model) -> None:
        """An import sees the readable links, also the invalidated ones, and no others."""
        readable = model.stored.statements("link")
        for namespace in sorted({link.namespace for link in readable}):
            ids = sorted(link.id for link in readable if link.namespace == namespace)
            named = await self._call("import_links", namespace=namespace, versions=ids)
            own = await self._call("import_links", namespace=namespace)
            found = {link["id"] for link in named["links"]}
            found |= {link["id"] for link in own["links"] if link["relation"] == "likes"}
            self._expect("links for an import", sorted(found), ids)

    async def _recall(
        self, model: Model, operation: str, prefix: str = "", reach: str = "local"
    ) -> None:
        """Every text has the word `note`, so all listed memories are hits."""
        listed = [each for each in model.listed() if each.is_under(prefix)]
        found = await self._call(
            operation, text="note", prefix=prefix, count=len(listed) + 10, fold=False, reach=reach
        )
        name = operation if reach == "local" else f"{operation} with reach"
        hits = sorted(rows_of(each for each in found["hits"] if "note" in each["text"]))
        listed = sorted((x for x in listed if "note" in x.text), key=lambda each: each.id)
        self._compare(name, model, hits, listed, not is_unconfirmed(found))
        links = {each["id"] for each in found["links"] if each["relation"] == "likes"}
        self._expect(f"links of {name}", sorted(links - {x.id for x in model.stored.links()}), [])

    async def _get(self, model: Model, memory: Memory | None, check: str, **named: Any) -> None:
        found, current = await self._call("get", **named), memory.current if memory else None
        rows, versions = [row_of(found)] if found else [], [current] if current else []
        self._compare(f"{check}: {named}", model, rows, versions, not is_unconfirmed(found))

    async def _memory(self, model: Model, memory: Memory) -> None:
        if not (logged := [each for each in memory.versions if each in model.holdings.logged]):
            return
        first, world = logged[0], self._session.world
        if (key := self._keys.key_of(first)) and not world.is_connected:
            await self._get(model, memory, "get", id=first.id)  # each read may wait 2 s
            return
        for each in dict.fromkeys((first, logged[self._session.report.call_count % len(logged)])):
            await self._get(model, memory, "get", id=each.id)
        if first.key is not None:
            keyed = model.memory_at(first.org, first.namespace, first.key)
            place = {"org": first.org, "namespace": first.namespace, "key": first.key}
            await self._get(model, keyed, "get by key", **place)
        if key:
            await self.check_key_if_available(key)
        if not self._undecided([first]):
            page = await self._call("history", id=first.id, count=PAGE_COUNT)
            earlier = [each for each in memory.history if each not in memory.heads]
            expected = [each.id for each in reversed(earlier + memory.heads) if memory.current]
            found = [each["id"] for each in page.get("memories", ())]
            self._expect(f"history: {first.id}", found, expected)

    async def check_key_if_available(self, key: Key) -> None:
        """Skips a read that would only wait for an absent replica or version."""
        session, node = self._session, self._node
        is_ready = session.world.is_connected and session.observer.knows_coordination(node, key[0])
        if is_ready and self._keys.has_arrived(key, session.observer.model(node)):
            try:
                await self.check_key(key)
            except QuorumNotMet, NotYetReplicated:
                if session.is_calm:
                    raise


async def compare_replicas(session: Session) -> None:
    """Settled holders must list the same, unless they keep different cut-off versions."""
    for prefix in (COMMON, GRANTED, REGIONAL) if session.has_residency else (COMMON, GRANTED):
        first: dict[frozenset[Write], tuple[str, list[Row]]] = {}
        holders = [x for x in session.world.members if session.deployment.may_hold(x, prefix)]
        for node in holders:
            page = await session.call(node, "list", prefix=prefix, count=PAGE_COUNT)
            rows, model = rows_of(page["memories"]), session.observer.model(node)
            if any(each.is_under(prefix) for each in model.holdings.queued):
                continue  # they wait for an approval
            cut_off = frozenset(each for each in model.unrestored if each.is_under(prefix))
            other, expected = first.setdefault(cut_off, (node, rows))
            if other != node:
                session.expect("P9", node, f"replicas: compared with {other}", rows, expected)
        if prefix == REGIONAL or not session.deployment.has_partners:
            continue
        if len(first) == 1 and not session.observer.holdings(REMOTE_READER).queued:
            await Reader(session, REMOTE_READER, holders[0]).check_reach(prefix)
