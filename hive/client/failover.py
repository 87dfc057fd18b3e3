"""Spreads a client over several nodes: it stays with one until that one fails.

A call is repeated on the next node only if it was never sent or only reads. Nodes do not share
idempotency keys, so repeating a write whose response was lost could store it twice.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, Generic, TypeVar

from hive.client.http import AsyncHttpLink, HttpLink, NotSent, http_options
from hive.client.operations import READS
from hive.client.requests import Token
from hive.errors import ConfigError, HiveError, Refused, TransportError

CUT_OFF: Final = ("no_lease", "not_fresh", "replication_lag")
"""Refusals by a node that has lost contact with the others."""

L = TypeVar("L")


def failover_options(
    tokens: Mapping[str, Token], patience_s: float | None, ca_file: Path | str | None
) -> list[dict[str, Any]]:
    """The validated settings for each URL."""
    if not tokens:
        raise ConfigError("no URL was given", hint="map each node's URL to its token")
    return [http_options(url, token, patience_s, ca_file) for url, token in tokens.items()]


class _Rotation(Generic[L]):
    def __init__(self, links: Sequence[L]) -> None:
        self._links: Sequence[L] = links
        self._current = 0

    def _in_turn(self) -> Iterator[L]:
        first = self._current
        return iter((*self._links[first:], *self._links[:first]))

    def _fail_over(self, link: L, verb: str, error: HiveError) -> None:
        """Moves on from a failed node. Raises the error unless the call can be repeated."""
        if isinstance(error, Refused) and error.reason not in CUT_OFF:
            raise error
        self._current = (self._links.index(link) + 1) % len(self._links)
        if isinstance(error, NotSent) or verb in READS:
            return
        if isinstance(error, TransportError):
            error.hint = "the write may have been stored; the next call goes to another node"
        raise error


def _all_failed(errors: list[HiveError]) -> TransportError:
    return TransportError(f"no node answered: {'; '.join(map(str, errors))}", hint=errors[0].hint)


class FailoverLink(_Rotation[HttpLink]):
    """For the synchronous client."""

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        errors: list[HiveError] = []
        for link in self._in_turn():
            try:
                return link.call(verb, arguments)
            except (TransportError, Refused) as error:
                self._fail_over(link, verb, error)
                errors.append(error)
        raise _all_failed(errors)

    def close(self) -> None:
        """Closes the connections."""
        for link in self._links:
            link.close()


class AsyncFailoverLink(_Rotation[AsyncHttpLink]):
    """For asyncio and trio."""

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        errors: list[HiveError] = []
        for link in self._in_turn():
            try:
                return await link.call(verb, arguments)
            except (TransportError, Refused) as error:
                self._fail_over(link, verb, error)
                errors.append(error)
        raise _all_failed(errors)

    async def aclose(self) -> None:
        """Closes the connections."""
        for link in self._links:
            await link.aclose()
