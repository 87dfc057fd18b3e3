"""Spreads a client over several nodes: it stays with one until that one fails.

A node has failed if it does not answer, if a call fails with a retryable error, or if
`/readyz?for=reads` says so. The probe finds a node whose answers succeed but are incomplete, as in
its first catch-up or after it was retired. If no other node is ready, the client stays.

A call is repeated on the next node only if it was never sent or only reads. The client sends no
idempotency keys, so repeating a write whose response was lost could store it twice.

The client reads its own writes: before it uses another node, it waits until that node has the
writes that the others acknowledged. If no node receives them in time, one call raises
`NotYetReplicated`. Later calls go on without them, because they may be lost with their node.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import Any, Final

from hive.api.calls.arguments import ITEM_COUNT_MAX, MUST_SEE_TIMEOUT_S
from hive.client.http import AsyncHttpLink, HttpLink, NotSent, http_options
from hive.client.operations import READS, WRITES
from hive.client.requests import Token
from hive.errors import (
    ConfigError,
    HiveError,
    NotPermitted,
    NotYetDurable,
    NotYetReplicated,
    Refused,
    TransportError,
)
from hive.node import clocks
from hive.wire.clock import SECOND_US

CUT_OFF: Final = ("no_lease", "not_fresh", "replication_lag")
"""Refusals by a node that has lost contact with the others."""
PROBE_INTERVAL_US: Final = 5 * SECOND_US


def failover_options(
    tokens: Mapping[str, Token], patience_s: float | None, ca_file: Path | str | None
) -> list[dict[str, Any]]:
    """The validated settings for each URL."""
    if not tokens:
        raise ConfigError("no URL was given", hint="map each node's URL to its token")
    return [http_options(url, token, patience_s, ca_file) for url, token in tokens.items()]


class _Rotation[L]:
    def __init__(self, links: Sequence[L], patience_s: float | None = None) -> None:
        self._links: Sequence[L] = links
        self._current = 0
        self._probe_at_us = 0
        self._last_write_passed = True
        """While False, probes also ask about writes: an error may not show whose fault it is."""
        self._wait_s = min(MUST_SEE_TIMEOUT_S, patience_s / 2) if patience_s else MUST_SEE_TIMEOUT_S
        self._unseen: dict[L, dict[str, None]] = {link: {} for link in links}
        """For each node, the ids of the latest writes through the others, oldest first."""
        self._lock = threading.RLock()  # a signal handler may make a call while it is held

    @property
    def direct(self) -> L:
        """The link to the node that is in use."""
        return self._links[self._current]

    def in_turn(self) -> Iterator[L]:
        """Every link, beginning with the one in use."""
        first = self._current
        return iter((*self._links[first:], *self._links[:first]))

    def _due_for_probe(self, arguments: Mapping[str, Any]) -> list[L]:
        """The links to probe before a call, the current one first. Usually there are none."""
        now_us = clocks.read().monotonic_us
        is_bound = len(self._links) == 1 or arguments.get("cursor")  # another node may refuse it
        if is_bound or now_us < self._probe_at_us:
            return []
        self._probe_at_us = now_us + PROBE_INTERVAL_US
        return list(self.in_turn())

    def _settle_on(self, link: L, is_ready: bool | None) -> bool:
        """Takes a probe's answer. Returns False if the next link must be probed."""
        if link is self.direct:
            return is_ready is not False  # a proxy may hide the route, so the call itself decides
        if is_ready:
            self._current = self._links.index(link)
        return bool(is_ready)

    def _barrier(self, link: L, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """The arguments of a `changes` call that waits for unseen writes; empty if none is due."""
        with self._lock:
            ids = list(self._unseen[link]) if _depends_on_memories(verb, arguments) else []
        if not ids:
            return {}
        place = arguments.get("prefix") or arguments.get("namespace") or ""
        return {"must_see": ids, "must_see_timeout_s": self._wait_s, "prefix": place, "count": 1}

    @contextmanager
    def _catching_up(self, link: L, barrier: Mapping[str, Any]) -> Iterator[None]:
        """A token that cannot read refuses the barrier. The call goes on."""
        try:
            with suppress(NotPermitted):
                yield
                with self._lock:
                    for id in barrier["must_see"]:
                        self._unseen[link].pop(id, None)
        except TransportError as error:
            raise NotSent(str(error), hint=error.hint) from None

    @contextmanager
    def _attempt(self, link: L, verb: str, errors: dict[L, HiveError]) -> Iterator[None]:
        """Moves on from a failed node. Raises the error unless the call can be repeated."""
        try:
            yield
        except NotYetDurable as error:
            self._acknowledged(link, verb, {"ids": error.ids})
            raise
        except HiveError as error:
            if not error.is_retryable:
                self._last_write_passed &= verb not in WRITES
                raise
            self._current = (self._links.index(link) + 1) % len(self._links)
            errors[link] = error
            if isinstance(error, NotSent | NotYetReplicated) or verb in READS:
                return
            if isinstance(error, TransportError):
                error.hint = "the write may have been stored; the next call goes to another node"
            raise

    def _acknowledged(self, link: L, verb: str, result: dict[str, Any]) -> dict[str, Any]:
        """Records a result's writes as unseen by the other nodes, and returns the result."""
        if verb not in WRITES:
            return result
        self._last_write_passed = True
        written = [each["id"] for each in (result, *result.get("forgets", ())) if each.get("id")]
        ids = dict.fromkeys((*written, *result.get("ids", ())))
        with self._lock:
            for unseen in (each for other, each in self._unseen.items() if other is not link):
                unseen.update(ids)
                for id in list(islice(unseen, max(0, len(unseen) - ITEM_COUNT_MAX))):
                    unseen.pop(id, None)
        return result

    def _all_failed(self, errors: Mapping[L, HiveError]) -> HiveError:
        """The error of a call that no node served. It gives up on the writes that it reports."""
        for link, error in errors.items():
            if isinstance(error, NotYetReplicated):
                with self._lock:
                    if self._unseen[link]:
                        error.hint = "later calls do not wait for it; write it again if it is lost"
                    self._unseen[link].clear()
                self._current = self._links.index(link)
                return error
        for link, error in errors.items():
            is_cut_off = isinstance(error, Refused) and error.reason in CUT_OFF
            if not (isinstance(error, TransportError) or is_cut_off):
                self._current = self._links.index(link)  # it answers, so it may serve other calls
                return error
        failures = list(errors.values())
        causes = "; ".join(map(str, failures))
        return TransportError(f"no node answered: {causes}", hint=failures[0].hint)


def _depends_on_memories(verb: str, arguments: Mapping[str, Any]) -> bool:
    """False for a call that a stale node serves just as well, such as a write without a key."""
    if verb not in ("remember", "remember_many"):
        return verb not in ("capabilities", "destination")
    items = arguments.get("items")
    return any(
        isinstance(each, Mapping) and (each.get("key") is not None or each.get("parents"))
        for each in (items if isinstance(items, list | tuple) else [arguments])
    )


class FailoverLink(_Rotation[HttpLink]):
    """For the synchronous client."""

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        for link in self._due_for_probe(arguments):
            if self._settle_on(link, link.is_ready(for_reads=self._last_write_passed)):
                break
        errors: dict[HttpLink, HiveError] = {}
        for link in self.in_turn():
            with self._attempt(link, verb, errors):
                if barrier := self._barrier(link, verb, arguments):
                    with self._catching_up(link, barrier):
                        link.call("changes", barrier)
                return self._acknowledged(link, verb, link.call(verb, arguments))
        raise self._all_failed(errors)

    def close(self) -> None:
        """Closes the connections."""
        for link in self._links:
            link.close()


class AsyncFailoverLink(_Rotation[AsyncHttpLink]):
    """For asyncio and trio."""

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        for link in self._due_for_probe(arguments):
            if self._settle_on(link, await link.is_ready(for_reads=self._last_write_passed)):
                break
        errors: dict[AsyncHttpLink, HiveError] = {}
        for link in self.in_turn():
            with self._attempt(link, verb, errors):
                if barrier := self._barrier(link, verb, arguments):
                    with self._catching_up(link, barrier):
                        await link.call("changes", barrier)
                return self._acknowledged(link, verb, await link.call(verb, arguments))
        raise self._all_failed(errors)

    def close(self) -> None:
        for link in self._links:
            link.close()

    async def aclose(self) -> None:
        """Closes the connections."""
        for link in self._links:
            await link.aclose()
