"""Recall as a command, a `Search` effect and a `Searched` event of a peer and its driver."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from importlib import import_module
from typing import Any, Final, cast

from hive.errors import HiveError
from hive.lazy_dataclass import dataclass
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.memory.queries.ranking import Candidate
from hive.protocol import recall
from hive.protocol.commands import Declined, Recall, Recalled, Subscribe
from hive.protocol.component import Component
from hive.protocol.core import Core
from hive.protocol.erasure.expiry import Expiry
from hive.protocol.events import Reply, RequestId
from hive.protocol.ports import StoreReader
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import DeltaId, Inception, RecordId

PENDING_COUNT_MAX: Final = 1_024
HITS_PER_EVENT: Final = 16


@dataclass(frozen=True, slots=True)
class Search:
    request: RequestId
    text: str
    namespaces: tuple[str, ...]
    count: int
    is_exact: bool
    filter: RecallFilter = NO_FILTER
    is_keyword: bool = False
    folds: bool = False
    now_ms: int = 0


@dataclass(frozen=True, slots=True)
class Searched:
    request: RequestId
    hits: tuple[tuple[DeltaId, int], ...]
    is_exact: bool
    is_partial: bool = False
    details: tuple[Candidate, ...] = ()


class RecallHandler:
    def __init__(self, core: Core, agents: dict[Inception, RecordId], expiry: Expiry) -> None:
        self._core, self._agents, self._expiry = core, agents, expiry
        self._asked: dict[RequestId, tuple[Search, int, list[Candidate]]] = {}

    def sought(self, command: Recall, now: Now) -> str:
        record = self._agents.get(command.agent)
        return (
            command.prefix if recall.may_subscribe(self._core, record, command.prefix, now) else ""
        )

    def ask(self, request: RequestId, command: Recall, now: Now) -> list[Any]:
        core, record = self._core, self._agents.get(command.agent)
        chain = recall.reading_chain(core, record, now) if record else None
        if chain is None:
            return [Reply(request, Declined(core.lack_of_leaf([record] if record else [])))]
        now_ms = now.wall_us // MILLISECOND_US
        names = recall.readable_namespaces(core, chain, command.prefix, now_ms)
        if not names or not command.text.strip():
            return [Reply(request, Recalled((), names, command.is_exact))]
        options = command.filter, command.is_keyword, command.folds, command.now_ms
        search = Search(request, command.text, names, command.count, command.is_exact, *options)
        self._asked[request] = search, command.count, []
        return [search]

    def searched(self, event: Searched) -> list[Any]:
        if event.request not in self._asked:
            return []
        search, count, candidates = self._asked[event.request]
        candidates += event.details or [Candidate(*hit, b"", False) for hit in event.hits]
        if event.is_partial:
            return []
        del self._asked[event.request]
        core, names = self._core, search.namespaces
        stored = (core.reader.delta(DeltaId(id)) for each in candidates for id in each.ids)
        found = [x for x in stored if x and recall.is_recallable(core, self._expiry, x, names)]
        intact = {bytes(held.delta.id): held for held in found if recall.is_intact(held)}
        hits = recall.select_hits(candidates, intact, count)
        if len(hits) < count and len(candidates) == search.count < recall.SOUGHT_COUNT_MAX:
            wider = replace(search, count=min(4 * search.count, recall.SOUGHT_COUNT_MAX))
            self._asked[event.request] = wider, count, []
            return [wider]
        answer = Recalled(hits, names, event.is_exact)
        reports = [recall.damage_report(held) for held in found if held.delta.id not in intact]
        return [*reports, Reply(event.request, answer)]


class RecallCommands(Component):
    """Takes `Recall` for a peer. Only a peer that has received one looks for `Searched` events."""

    def __init__(self, peer: Any) -> None:
        super().__init__(peer.core)
        self._peer = peer
        self.driver: Any = None

    def asked(self, request: RequestId, command: Any, now: Now) -> list[Any]:
        peer = self._peer
        peer._route = self._route
        peer.write_queue.expiry.set_time(now)
        *wanted, _ = peer.replication.asked(request, Subscribe(command.agent, command.prefix), now)
        return [*wanted, *self._start_searches(_handler_of(peer).ask(request, command, now))]

    def _route(self, event: Any, now: Now) -> Any:
        peer = self._peer
        if not isinstance(event, Searched):
            return type(peer)._route(peer, event, now)
        peer.write_queue.expiry.set_time(now)
        return self._start_searches(_handler_of(peer).searched(event))

    def _start_searches(self, effects: list[Any]) -> list[Any]:
        """`Driver` does not know the effect, so under a driver the search is started here."""
        if self.driver is None or not effects or not isinstance(effects[0], Search):
            return effects
        self.driver._start(_search, self.driver, effects[0])
        return []


async def _search(driver: Any, search: Search) -> None:
    options = search.count, search.is_exact, search.filter, search.is_keyword
    try:
        hits, is_exact = await driver.indexer.search(search.text, search.namespaces, *options)
    except HiveError as error:
        if waiting := driver._requests.get(search.request):
            waiting.fail(error)
        hits, is_exact = (), False
    driver.post(Searched(search.request, hits, is_exact))


def init_driver(init: Callable[..., None], self: Any, *arguments: Any, **keywords: Any) -> None:
    """Lets the driver's index answer the peer's searches."""
    init(self, *arguments, **keywords)
    if commands := getattr(self.peer, "_by_type", {}).get(Recall):
        commands.driver = self


def matches(store: StoreReader, search: Search) -> tuple[tuple[DeltaId, int], ...]:
    ranked = import_module("hive.simulations.peers.world.recall").ranked
    found = ranked(store, search.text, search.namespaces)[: search.count]
    return tuple((held.delta.id, score) for held, score in found)


def _handler_of(peer: Any) -> RecallHandler:
    made = RecallHandler(peer.core, peer.record_sync.agents, peer.write_queue.expiry)
    return cast("RecallHandler", vars(peer).setdefault("_recall_handler", made))


def _set_handler(peer: Any, handler: RecallHandler) -> None:
    peer._recall_handler = handler


handler_of: Final = property(_handler_of, _set_handler)
