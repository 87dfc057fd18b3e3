"""Computes vectors in the background, for every model but the default.

The indexer adds a row with its words and a zero vector, so no write or search depends on the model.
This follower then fills the vectors in. The zero vectors are its only saved state: after a start it
goes through the index again, and so also finds the rows that new settings allow it to send.

After a failure, questions are answered by words at once, until the background loop has found the
model working again. A rate limit is no failure while waiting for it fits in the request's timeout.

Each kind of fault has its own response:

- No connection, an HTTP error, a failed download, or a wrong number or size of vectors: Retries
  with smaller batches, after a pause that grows to 30 s.
- A rate limit: Waits, obeying `Retry-After` up to 300 s, and repeats the same request. It tries a
  smaller batch only after two minutes.
- No vector for a question within 5 s: Answers by words. Later recalls do not wait until the
  endpoint works again.
- The model rejects one text, or returns nulls or zeros for it: Shortens it. If that does not help,
  the memory has no vector until the next start.
- One text makes the endpoint fail or hang: Skips it after three attempts, until the next start. The
  log event `embedding_skipped` has its id.
- Another model answers under the same name: Notices after a start or a failure, and refuses its
  vectors. The next start re-indexes.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Final, TypeVar, cast
from weakref import WeakValueDictionary

import trio

from hive.errors import HiveError
from hive.memory.deltas.authority import org_in
from hive.memory.deltas.log import Held
from hive.node.concurrency import turns
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.reporting.logs import Log
from hive.node.runtime.embedding import Embedding
from hive.node.runtime.followers.backlog import WAIT_BUDGET
from hive.node.runtime.followers.follower import StoreFollower
from hive.node.runtime.followers.indexer import GATHER_S, RETRIES, Indexer
from hive.protocol.limits.backoff import Delays
from hive.protocol.ports import StoreReader
from hive.search.backend import Entry, Query, SearchBackend
from hive.search.embedders.errors import ModelUnavailable, RateLimited
from hive.search.entries import entry_of
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.search.deferred import Deferred
    from hive.search.ranking.question import Matcher

BATCH_COUNT: Final = 32
"""Texts in one request. A failure halves the number, and each success adds one."""
ATTEMPT_COUNT: Final = 3
"""A text is skipped after failing alone so often, although the model worked before each attempt."""
SCANNED_ROWS: Final = 2_048
THREAD_COUNT: Final = 8
QUESTION_S: Final = 5.0
"""How long a recall waits for an endpoint to embed its question."""
POLL_S: Final = 0.02
PEER_S: Final = 1.0
BATCH_S: Final = 120
CATCH_UP_S: Final = 2.0
CATCH_UP_ROWS: Final = 256
"""A daemon's recall waits `CATCH_UP_S` for the vectors of at most so many new rows."""
COMMAND_S: Final = 30.0
"""The wait without a daemon, where the background work ends with the process."""
PAUSE_S_MIN: Final = 0.5
PAUSE_S_MAX: Final = 30
WORDS_ONLY: Final = "Ranked by words only"
WITHHELD: Final = "Some memories are ranked by words only: their text may not go to the endpoint."

Result = TypeVar("Result")


class Vectoriser(StoreFollower):
    """Runs the model for the index and for questions."""

    gather_s = GATHER_S
    idle_s = PAUSE_S_MAX

    def __init__(
        self, reader: StoreReader, indexer: Indexer, embedding: Embedding, log: Log
    ) -> None:
        super().__init__(reader, is_local=False)  # it has no files to scrub
        self._indexer, self._embedding, self._log = indexer, embedding, log
        self._org_of = lru_cache(maxsize=1_024)(partial(org_in, reader.record))
        self._threads = trio.CapacityLimiter(THREAD_COUNT)
        self._is_daemon = self._is_used = False
        self._reopen_count = 0
        self._batch_count, self._model_failures, self._retry_at = BATCH_COUNT, Failures(), -math.inf
        self._matchers: WeakValueDictionary[str, Matcher] = WeakValueDictionary()
        self._attempts: Counter[bytes] = Counter()
        self.failure: ModelUnavailable | None = None
        self.withheld_count = 0
        """Rows up to `row` that the endpoint may not read."""
        self._withheld_namespaces: set[str] = set()

    def start(self) -> None:
        """Starts a daemon's background work, without waiting for the first recall."""
        self._is_daemon = True
        self._changed.set()

    @property
    def percent(self) -> int | None:
        """How much of the store has been gone through; None before the work has started."""
        last = self._reader.last_row()
        return (100 * self.row // last if self.row < last else 100) if self._is_needed() else None

    # Questions.

    async def prepare(
        self, query: Query, asker: bytes | None = None, catch_up_s: float = CATCH_UP_S
    ) -> tuple[Query, str]:
        """The query with its vector, and a warning if that or the vectors of memories are missing.

        `asker` is the organisation that wrote the question, if it may be another.
        """
        if not self._embedding.is_deferred or query.is_keyword:
            return query, ""
        if not self._embedding.may_read_question(query.namespaces, asker):
            return query, f"{WORDS_ONLY}: text of these namespaces may not go to the endpoint."
        last, self._is_used = self._reader.last_row(), True
        self._changed.set()
        try:
            self._require_working()
            with turns.waiting() if self._embedding.is_remote else nullcontext():
                vector = await self._embed_question(query.text)
            if not vector:
                return query, f"{WORDS_ONLY}: the embedding model cannot read this question."
            is_complete = await self._await_vectors(query.namespaces, last, catch_up_s)
        except ModelUnavailable as error:
            return query, f"{WORDS_ONLY}: {error}."
        warning = "" if self._withheld_namespaces.isdisjoint(query.namespaces) else WITHHELD
        if not is_complete:
            warning = (
                f"Embedding is {self.percent}% done; the other memories are ranked by words only."
            )
        return replace(query, vector=vector), warning

    async def _await_vectors(self, namespaces: Sequence[str], last: int, wait_s: float) -> bool:
        """Waits for a few new rows. Returns whether the namespaces have all their vectors."""
        budget = None
        if not self._is_daemon:
            wait_s = COMMAND_S
        elif last - self.row > CATCH_UP_ROWS:
            return False
        elif self.is_open:
            spans = self._indexer.lanes_of(self.row, last)
            lanes = [lane for lane, _ in spans if lane.namespace in namespaces]
            if not lanes:
                return True
            if not any(lane.is_required for lane in lanes):
                budget = WAIT_BUDGET.get()
        if budget:  # a step of a local model cannot be cancelled, so the background loop does it
            while self.row < last and budget.left_s > 0:
                await turns.sleep(POLL_S)
                budget.left_s -= POLL_S
        else:
            with trio.move_on_after(wait_s), turns.waiting():
                await self.catch_up()
        return self.row >= last

    async def prepare_for_peer(self, query: Query, asker: bytes) -> Query:
        """`prepare`, but it goes on by words before the asking node would give up."""
        with trio.move_on_after(PEER_S):
            query, _ = await self.prepare(query, asker, PEER_S / 2)
        return query

    async def embed_hits(
        self, entries: Sequence[Entry], held: Mapping[bytes, Held]
    ) -> tuple[dict[bytes, bytes], str]:
        """The vectors by id of entries from other nodes, and a warning if some are missing."""
        allowed = {x.delta_id: x.text for x in entries if self._may_read(x, held[x.delta_id])}
        ids, found = list(allowed), dict[bytes, bytes]()
        with trio.move_on_after(QUESTION_S if self._embedding.is_remote else math.inf):
            try:
                while batch := ids[len(found) :][: self._batch_count]:
                    vectors = await self._embed_texts([allowed[id] for id in batch])
                    found.update(zip(batch, vectors, strict=True))
            except ModelUnavailable as error:
                return found, f"Some hits are ranked by words only: {error}."
            return found, ""
        return found, "Some hits are ranked by words only: the endpoint is slow."

    async def matcher(self, query: str) -> Matcher:
        """Prepares a query, which `compare` then runs. Watches of one query share the result.

        An endpoint gets no text, because the authors of the texts are unknown here.
        """
        if known := self._matchers.get(query):
            return known
        if not self._embedding.is_deferred or self._embedding.is_remote:
            made = await trio.to_thread.run_sync(lambda: self._indexer.projection.matcher(query))
        else:
            made = await self._run(lambda model: model.matcher(query), BATCH_S)
        return self._matchers.setdefault(query, cast("Matcher", made))

    async def compare(self, work: Callable[[], Result]) -> Result:
        """Runs work that uses matchers in a worker thread. Raises `ModelUnavailable`."""
        if not self._embedding.is_deferred or self._embedding.is_remote:
            return await trio.to_thread.run_sync(work)
        return await self._run(lambda _: work(), BATCH_S)

    async def check(self) -> None:
        """Embeds a fixed question, and clears `failure`. Raises `ModelUnavailable`."""
        await self._embed_question("Is the model working?")
        if self.failure:
            self.failure = None
            self._log.write("info", "embedder_recovered")

    # Following the index.

    @property
    def is_open(self) -> bool:
        return self._reopen_count == self._indexer.reopen_count

    async def _open(self) -> None:
        """A database that was reopened may have lost vectors."""
        self._reopen_count, self.row, self.withheld_count = self._indexer.reopen_count, 0, 0
        self._withheld_namespaces.clear()

    def _is_needed(self) -> bool:
        return self._is_daemon or self._is_used

    async def _erase(self, rows: Sequence[int]) -> None:
        """The indexer removes a vector with its row."""

    def _failed(self, error: Exception) -> Delays:
        """`_run` logs the model's failures and sets their pause. The indexer logs its own."""
        return Delays(0, 0) if isinstance(error, ModelUnavailable) else RETRIES

    async def _background_pass(self) -> None:
        if self.failure:
            await trio.sleep_until(self._retry_at)
            await self.check()
        await self.catch_up()
        if not self.failure:
            self._model_failures.reset()

    async def _add(self) -> None:
        end, count = min(self._reader.last_row(), self.row + SCANNED_ROWS), self._batch_count

        def load(index: SearchBackend) -> tuple[int, list[tuple[Entry, Held]]]:
            rows = index.unembedded(self.row, end, count)
            stored = filter(None, (self._reader.delta(DeltaId(id)) for _, id in rows))
            found = [(x, held) for held in stored if (x := entry_of(held, self._org_of)) and x.text]
            return rows[-1][0] if len(rows) == count else end, found

        reached, found = await self._indexer.read(load, drops_erased=True)
        if allowed := [entry for entry, held in found if self._may_read(entry, held)]:
            vectors = await self._embed_entries(allowed)
            by_row = {
                x.row_id: vector for x, vector in zip(allowed, vectors, strict=True) if vector
            }
            await self._indexer.read(lambda index: index.set_vectors(by_row), drops_erased=True)
            self._batch_count = min(BATCH_COUNT, count + 1)
            self._model_failures.reset()
            self._indexer.store_changed(())  # it saves the index and extends the HNSW graphs
        self.row = reached
        self.withheld_count += len(found) - len(allowed)
        self._withheld_namespaces.update(x.namespace for x, _ in found if x not in allowed)

    async def _embed_entries(self, entries: Sequence[Entry]) -> list[bytes]:
        """Failures halve the batch, so a text that crashes or hangs the server ends up alone."""
        self._require_working()
        try:
            vectors = await self._embed_texts([entry.text for entry in entries])
        except ModelUnavailable as error:
            if len(entries) > 1:
                raise
            self._attempts[id := entries[0].delta_id] += 1
            if self._attempts[id] < ATTEMPT_COUNT:
                raise
            self._log.write("warning", "embedding_skipped", id=id.hex(), reason=str(error))
            vectors = [b""]
        self._attempts.clear()
        return vectors

    # Running the model.

    def _may_read(self, entry: Entry, held: Held) -> bool:
        regions = held.delta.header.residency
        return self._embedding.may_read(entry.namespace, entry.attributes.org, regions)

    def _require_working(self) -> None:
        if self.failure:
            raise ModelUnavailable(str(self.failure))

    async def _embed_question(self, text: str) -> bytes:
        timeout_s = QUESTION_S
        if not (self._is_daemon or await self._run(lambda model: bool(model.languages), BATCH_S)):
            timeout_s = COMMAND_S  # calibration comes first, and has no daemon to finish it
        return await self._run(lambda model: model.question_vector(text), timeout_s)

    async def _embed_texts(self, texts: Sequence[str]) -> list[bytes]:
        self._require_working()
        try:
            return await self._run(lambda model: model.text_vectors(texts), BATCH_S)
        except ModelUnavailable:  # also a rate limit that lasts, which may be one on tokens
            self._batch_count = max(1, self._batch_count // 2)
            raise

    async def _run(self, work: Callable[[Deferred], Result], timeout_s: float) -> Result:
        """Only an endpoint has a timeout. A local model may first have to be downloaded."""
        is_remote = self._embedding.is_remote
        try:
            with trio.fail_after(timeout_s if is_remote else math.inf):
                return await self._within_rate_limit(work, trio.current_time() + timeout_s)
        except trio.TooSlowError:
            failure = ModelUnavailable(f"the endpoint did not answer in {timeout_s:g} s")
        except ModelUnavailable as error:
            failure = error
        except HiveError as error:
            failure = ModelUnavailable(str(error), hint=error.hint)
        except OSError as error:
            failure = ModelUnavailable(f"cannot use the model's files: {error.strerror}")
        if str(failure) != str(self.failure):
            self._log.write("warning", "embedder_failed", reason=str(failure))
        self.failure = failure
        pause_s = self._model_failures.next_pause_s(delays_s(PAUSE_S_MIN, PAUSE_S_MAX))
        self._retry_at = trio.current_time() + max(pause_s, failure.retry_after_s)
        self._changed.set()
        raise failure

    async def _within_rate_limit(self, work: Callable[[Deferred], Result], end_s: float) -> Result:
        """Repeats the work after each pause that the endpoint asks for, if that ends in time."""
        failures, delays = Failures(), delays_s(PAUSE_S_MIN, PAUSE_S_MAX)
        while True:
            try:
                return await trio.to_thread.run_sync(
                    lambda: work(self._embedding.deferred),
                    abandon_on_cancel=self._embedding.is_remote,
                    limiter=self._threads,
                )
            except RateLimited as error:
                retry_at = trio.current_time() + (
                    error.retry_after_s or failures.next_pause_s(delays)
                )
                if retry_at + PAUSE_S_MIN >= end_s:
                    raise
            await trio.sleep_until(retry_at)
