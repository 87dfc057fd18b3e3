"""The steps that concern a node's outbox, and the two promises about queued writes.

What an author reads while a write waits is what they read once it is sent. And a queued write that
is never sent stays in the outbox as refused, unless something erased it on purpose.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

from hive.errors import HiveError, NotFound

from ..deployments.faults import LEASE_S
from ..reference.model import Holdings, Model, Write
from ..script import Step, agent_name
from ..session import Session
from .reads import PAGE_COUNT, is_unavailable

COMPARED_FIELDS: Final = ("text", "tags", "key", "namespace", "author_name", "expires_at_ms")
ERASING_VERBS: Final = ("forget", "erase-subject", "answer-requests", "outbox-discard")


@dataclass(frozen=True, slots=True)
class AuthorReads:
    """What one agent read while it had queued writes."""

    node: str
    agent: str
    model: Model
    histories: dict[Write, list[Any]]
    """For a version of each memory that the writes change: the history, without ids and marks."""


class Outboxes:
    def __init__(self, session: Session) -> None:
        self._session, self._world, self._observer = session, session.world, session.observer
        self._erased: set[Write] = set()
        """The queued writes that a client or an operator has erased."""

    async def go_offline(self, step: Step) -> None:
        """Disconnects a node until it cannot admit writes. After a start, that is at once."""
        self._world.partition(step.node)
        if "at" in step.options:
            await self._world.stop(step.node)
            await self._world.restart(step.node)
        else:
            await self._world.advance(LEASE_S)

    async def operate(self, step: Step) -> None:
        """Retries all refused writes, or discards the newest write."""
        call, node = self._session.call, step.node
        if step.verb == "outbox-retry":
            await call(node, "outbox_retry", overwrite="mode" in step.options)
        elif entries := (await call(node, "outbox_list"))["entries"]:
            await call(node, "outbox_discard", ids=[entries[-1]["id"]])

    async def discard_refused(self) -> None:
        for node in self._session.deployment.nodes:
            if entries := (await self._session.call(node, "outbox_list"))["entries"]:
                self._erased |= self._observer.holdings(node).outbox
                await self._session.call(node, "outbox_discard", ids=[x["id"] for x in entries])
                await self._session.call(node, "compact")

    @contextmanager
    def following(self, step: Step) -> Iterator[None]:
        """Notes the queued writes that a step erases."""
        if not (step.verb.startswith(ERASING_VERBS) and step.node in self._world.running):
            yield
            return
        before = self._observer.holdings(step.node).outbox
        yield
        self._erased |= before - self._observer.holdings(step.node).outbox

    async def unsent(self) -> list[tuple[str, str, str]]:
        """The writes that connected nodes must still send, or find approved or rejected."""
        found = []
        for node in filter(
            lambda each: self._observer.holdings(each).queued, self._session.deployment.nodes
        ):
            entries = (await self._session.call(node, "outbox_list"))["entries"]
            actions = (await self._session.call(node, "policy_pending"))["actions"]
            pending = {f"action {x['id'][:16]}" for x in actions if x["state"] == "pending"}
            if not any(each["reason"] in pending for each in entries):  # others may build on it
                found += [(node, x["id"], x["reason"]) for x in entries if x["state"] != "refused"]
        return found

    async def read_as_authors(self) -> list[AuthorReads]:
        """Call it before the nodes reconnect, and pass the result to `compare_with_sent`."""
        found = []
        for node in self._world.running:
            for agent in ("", agent_name("temp", node), agent_name("weak", node)):
                author, stored = self._observer.author(node, agent), self._observer.model(node)
                if own := [each for each in stored.holdings.queued if each.author == author]:
                    model = stored.seen_by(author)
                    ids = [id for each in own for id in (each.id, *each.targets)]
                    memories = filter(None, map(model.memory_of, ids))
                    firsts = sorted({each.versions[0] for each in memories})
                    histories = await self._histories(node, agent, firsts)
                    if self._observer.holdings(node) == stored.holdings:
                        found.append(AuthorReads(node, agent, model, histories))
        return found

    async def _histories(
        self, node: str, agent: str, firsts: list[Write]
    ) -> dict[Write, list[Any]]:
        """Empty if the agent cannot read, as after its revocation."""
        found = {}
        for first in firsts:
            arguments = {"agent": agent, "id": first.id, "count": PAGE_COUNT}
            try:
                versions = (await self._session.call(node, "history", **arguments))["memories"]
            except NotFound:
                versions = []
            except HiveError as error:
                if not (is_unavailable(error) or getattr(error, "reason", "") == "revoked"):
                    raise
                return {}
            found[first] = [[each.get(name) for name in COMPARED_FIELDS] for each in versions]
        return found

    async def compare_with_sent(self, earlier: list[AuthorReads]) -> None:
        """Compares the memories that nothing changed meanwhile, apart from the sending."""
        for reads in earlier:
            node, stored = reads.node, self._observer.model(reads.node)
            histories = await self._histories(node, reads.agent, list(reads.histories))
            if self._observer.model(node).expired != stored.expired:
                continue
            for first, history in histories.items():
                if _statements(stored, first) == _statements(reads.model, first):
                    check = f"history once it is sent: {first.id}"
                    self._session.expect("L1", node, check, history, reads.histories[first])
                    self._session.report.counts["queued reads compared"] += 1

    def _is_action_forgotten(self, write: Write) -> bool:
        """Whether a forget names the pending action of this write, or of one that it builds on."""
        writes, action = self._observer.writes, self._observer.actions.get(write.id)
        if any(each.kind == "forget" and action in each.targets for each in writes.values()):
            return True
        bases = filter(None, map(writes.get, write.targets))
        return any(self._is_action_forgotten(each) for each in bases if each.is_provisional)

    def check_reported(self, step: Step, write: Write) -> None:
        """Call it at the end, for an acknowledged write that was never sent."""
        model, writes = self._observer.model(step.node), self._observer.writes.values()
        provisional = frozenset(
            each for each in writes if each.is_provisional and each.kind != "forget"
        )
        as_if_sent = Model(Holdings(model.holdings.logged | provisional), self._world.now_ms)
        targets = (as_if_sent.find(id) for id in write.targets)
        # A statement about a memory is erased with it. A new text is not.
        is_moot = write.kind != "version" and all(x in as_if_sent.erased for x in targets if x)
        is_kept = write in model.holdings.outbox | self._erased | as_if_sent.erased
        is_kept |= self._is_action_forgotten(write)
        check = f"queued write is sent or reported: {step}"
        self._session.expect(
            "P8", step.node, check, is_kept or (is_moot and bool(write.targets)), True
        )


def _statements(model: Model, first: Write) -> object:
    """All that decides a memory's history, in terms that do not change when a write is sent."""
    if (memory := model.memory_of(first.id)) is None:
        return None
    held = model.holdings
    waiting = (held.outbox - held.logged) & {*memory.versions}
    return [
        (each.original, each in held.logged, each in model.expired, each in model.forgotten)
        for each in (*memory.versions, *waiting)
    ], [each.original for each in memory.heads]
