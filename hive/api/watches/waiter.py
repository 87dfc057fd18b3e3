"""A watch that waits for a change, and the rights under which it waits."""

from __future__ import annotations

import math
from collections.abc import Hashable
from copy import copy
from typing import TYPE_CHECKING, NamedTuple

import trio

from hive.api.calls.call import Call
from hive.api.calls.results import Change
from hive.api.watches.feed_filter import FeedFilter
from hive.api.watches.topic import Topic
from hive.errors import HiveError
from hive.node.concurrency import turns
from hive.trust.capability import RECALL, covers_namespace

if TYPE_CHECKING:
    from hive.search.ranking.question import Matcher

Verdicts = dict[str, dict["Matcher", None]]
"""For each text, the queries for which it is a strong hit."""


class Examined(NamedTuple):
    """What was found out about one batch. It is dropped once the woken watches have read it."""

    last_row: int
    verdicts: dict[str, Verdicts]
    """By the prefix of the group whose queries were compared."""
    rendered: dict[int, tuple[object, Change]]
    """By row, the change that a stream has sent, after what it was rendered from."""


def rights_version(call: Call) -> Hashable:
    """Changes with each revocation, policy or workload rule. It is the same for every call."""
    node = call.node
    return (
        node.trust.version,
        node.trust.revocation_index,
        node.access.policies.revision,
        node.workloads.rules.version,
        len(node.workloads.rules.active),  # a removal applies before its version is stored
        call.shared.tokens.removed_count,
    )


class Waiter:
    """One wait of one watch. Creating it raises if the caller is no longer authorised."""

    def __init__(
        self, call: Call, prefix: str, topic: Topic | None, only: FeedFilter | None, row: int
    ) -> None:
        self.call = call
        self.topic = topic
        self.matcher = topic.matcher if topic else None
        self.only = only
        self.row = row
        """No delta up to this row is news to the watch. The dispatcher may know a later one."""
        self.examined: Examined | None = None
        """The batch of deltas that woke it."""
        self.woken = trio.Event()
        self._prefix = prefix
        self._version: Hashable = None
        self._authorise()
        self._agents = call.node.records.local_agents
        self.agent = None if call.sees_everything else call.agent
        self.record = self._agents.get(self.agent) if self.agent else None
        self.prefixes = self._readable_prefixes()
        """They cover every watched namespace that the caller may read."""

    def renewed(self, row: int) -> Waiter | None:
        """The same watch's next wait, unless its rights may have changed."""
        if not self.is_checked(rights_version(self.call), self.call.now_ms):
            return None
        waiter = copy(self)
        waiter.matcher = self.topic.matcher if self.topic else None
        waiter.row = row
        waiter.woken = trio.Event()
        return waiter

    async def wait(self, deadline: float) -> bool:
        """Returns whether it was woken before the deadline."""
        with turns.waiting(), trio.move_on_at(deadline):
            await self.woken.wait()
        return self.woken.is_set()

    def is_checked(self, version: Hashable, now_ms: int) -> bool:
        """Whether nothing has happened that could change its rights."""
        is_expired = self.expires_at_ms <= now_ms
        return version == self._version and not is_expired and self._has_same_record()

    def seems_revoked(self) -> bool:
        """A quick guess at whether `recheck` will fail."""
        token_hash = self.call.caller.token_hash
        if token_hash and not self.call.shared.tokens.is_cached(token_hash):
            return True
        return self.record is not None and self.call.node.records.is_revoked(self.record)

    def recheck(self) -> bool:
        """Whether the caller is still authorised, and `prefixes` is still right."""
        try:
            self._authorise()
            is_same = self._has_same_record() and self.prefixes == self._readable_prefixes()
        except HiveError:  # the watch raises it again when it wakes
            is_same = False
        if not is_same:
            self._version = None
        return is_same

    def may_read(self, namespace: str) -> bool:
        """True in case of doubt, since a watch that wakes makes the check itself."""
        try:
            return (
                self.call.may_read(namespace) or not self.recheck() or self.call.may_read(namespace)
            )
        except HiveError:
            return True

    def _has_same_record(self) -> bool:
        return self.agent is None or self._agents.get(self.agent) == self.record

    def _authorise(self) -> None:
        call = self.call
        call.authorise()
        ends_ms = [call.caller.expires_at_ms]
        if call.caller.token_hash:
            ends_ms.append(call.shared.tokens.require(call.caller.token_hash)["expires_at_ms"])
        if not call.sees_everything:
            ends_ms.append(call.node.trust.accepted_until_ms(call.chain) + 1)
        self.expires_at_ms = min(filter(None, ends_ms), default=math.inf)
        self._version = rights_version(call)

    def _readable_prefixes(self) -> tuple[str, ...]:
        trees = self.call.scope.trees(self._prefix)
        return tuple(prefix for tree in trees for prefix in self._readable_in(tree))

    def _readable_in(self, watched: str) -> tuple[str, ...]:
        call = self.call
        if call.sees_everything:
            return (watched,)
        chain = call.agent_chain
        held = [right.prefix for right in chain.capabilities if right.actions & RECALL]
        is_covered = any(covers_namespace(prefix, watched) for prefix in held)
        if is_covered or call.node.access.may_use_grants(chain):
            return (watched,)
        return tuple(dict.fromkeys(prefix for prefix in held if covers_namespace(watched, prefix)))
