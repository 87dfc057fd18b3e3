"""The gate through which every answer of an operation leaves the node.

A handler reads bodies through `Retention`, which leaves out what is forgotten, hidden or expired,
and namespaces through its `Call`. It may then wait for a model, an index, a peer or the read log.
So `ReadGate.release` checks the finished answer, and nothing is awaited after it. Then:

- The caller's token and agent are valid. A write is still acknowledged without them, but with no
  stored text.
- The caller may still read each namespace that the handler was granted.
- No delta that the answer quotes is forgotten or hidden. The gate finds stored text by its type
  (`hive.memory.stored_text`), and the deltas of a bundle through `Call.quote`.
- The answer has a warning for each obstacle that `currency.obstacles` finds for the read.
- An answer that needs other nodes has a warning if this node has no network.

An outdated read runs again, which also corrects its counts and suggestions. The last attempt
instead drops the outdated entries, so that a stream of forgets cannot starve a reader. It also
drops the names that have no single delta, with a warning. A page of the change feed is never read
again, because the feed has moved on.

Most calls see no change of the node's state. The gate then looks at none of their entries.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any, Final

from hive.api.calls.call import Call
from hive.api.calls.operation import Operation
from hive.errors import NOT_CURRENT, HiveError, LocalError, NotFound, ResourceError
from hive.memory.stored_text import INDEX, Stored, TextSource, emptied, sources_in, without_text
from hive.node.monitoring import currency
from hive.node.presentation.views import View
from hive.node.reporting.findings import READS
from hive.trust.capability import RECALL, covers_namespace
from hive.wire.ids import DeltaId

ATTEMPT_COUNT: Final = 3
RIGHTS_LIFE_MS: Final = 10
"""Rights also end with time, so a call that has taken longer than this decides them again."""
NAMES_LEFT_OUT: Final = (
    "Suggestions and counted names are left out, because entries were forgotten or became "
    "unreadable while this answer was prepared. Ask again."
)
NOT_RUNNING: Final = (
    "This node is not running, so it cannot know what other nodes have or whether they are "
    "reachable. `hive up` starts it."
)


class Outdated(ResourceError):
    """An answer has text that the caller may no longer get."""

    def __init__(self) -> None:
        super().__init__(
            "memories in this answer were forgotten, or became unreadable, while it was prepared",
            hint="try again",
            is_retryable=True,
        )


def changes_nothing(operation: Operation, arguments: Mapping[str, Any]) -> bool:
    return operation.read_only or bool(arguments.get("dry_run"))


def currency_warnings(call: Call, *, is_local: bool = True) -> list[str]:
    """A read that asks other nodes does not depend on whether this one holds its namespace."""
    namespace = call.scope.name if is_local else ""
    obstacles = currency.obstacles(call.node, READS, namespace, partial(_may_read_under, call))
    return list(dict.fromkeys(f"{NOT_CURRENT} {obstacle['cause']}" for obstacle in obstacles))


def _may_read_under(call: Call, prefix: str) -> bool:
    """Whether the request and the caller's rights cover anything at or below a prefix.

    Unlike `Call.may_read`, it is also true of a namespace that this node cannot serve.
    """

    def overlaps(other: str) -> bool:
        return covers_namespace(other, prefix) or covers_namespace(prefix, other)

    if not overlaps(call.scope.name) or call.scope.hides(prefix):
        return False
    if call.sees_everything:
        return True
    rights = (right for right in call.chain.capabilities if right.actions & RECALL)
    return any(overlaps(right.prefix) for right in rights) or call.has_read_right(prefix)


class ReadGate:
    """For one attempt at a call, or one page of a stream. Create it before the handler reads."""

    def __init__(
        self,
        call: Call,
        operation: Operation,
        arguments: Mapping[str, Any],
        *,
        is_last_attempt: bool = True,
    ) -> None:
        node = call.node
        self._call = call
        self._operation = operation
        self._is_read = changes_nothing(operation, arguments)
        call.may_repeat = self._is_read and not (is_last_attempt or operation.is_feed)
        self._warns = operation.returns_data or bool(arguments.get("dry_run"))
        self._is_local = arguments.get("reach", "local") == "local"
        self._began_ms = call.now_ms
        self._chain = None if call.sees_everything else call.agent_chain
        self._policy_revision = node.access.policies.revision
        self._erasure_count = node.indexer.erasure_count
        self._hidden_mark = node.retention.hidden_mark()
        # A catch-up can end during the call, after the handler has read too little.
        is_catching_up = self._warns and node.networking.first_catch_up.is_pending()
        self._catch_up_warnings = currency_warnings(call) if is_catching_up else []
        call.granted.clear()

    def release(self, result: View) -> View:
        """The answer that may leave now. Raises `Outdated`, or the caller's refusal."""
        result = self.checked(result)
        if self._catch_up_warnings and "exact" in result:
            result = {**result, "exact": False}
        if warnings := self._warnings():
            result = {**result, "warnings": [*result.get("warnings", ()), *warnings]}
        return result

    def release_error(self, error: LocalError) -> None:
        """Like `release`, because an error can reveal stored text, or have it as its message."""
        if not self._call.stored:
            self.require_caller()
            if sources_in(error.args) and self._lost_sources(error.args):
                raise Outdated from None
        if self._call.may_repeat and (self._has_lost_text() or self._lost_namespaces()):
            raise Outdated from None
        if isinstance(error, NotFound):
            error.hint = " ".join([*self._warnings(), error.hint]).strip()

    def _warnings(self) -> list[str]:
        node = self._call.node
        needs_peers = self._operation.reports_on_other_nodes or not self._is_local
        is_uninformed = needs_peers and node.address is None and node.governance.has_other_nodes()
        return [*self._currency_warnings(), *([NOT_RUNNING] if is_uninformed else [])]

    def _currency_warnings(self) -> list[str]:
        if self._catch_up_warnings or not self._warns:
            return self._catch_up_warnings
        return currency_warnings(self._call, is_local=self._is_local)

    def require_caller(self) -> None:
        self._call.authorise()

    def checked(self, result: View) -> View:
        """`release` without the warnings about the node's state."""
        if not self._is_read:
            return self._acknowledgement(result) if self._operation.destructive else result
        self.require_caller()
        if not (lost := self._lost_sources(result)):
            return result
        lost_ids = {source.id.hex() for source in lost}
        if self._call.may_repeat or not lost_ids.isdisjoint((*self._call.quoted, result.get("id"))):
            raise Outdated
        if self._operation.is_feed:
            return {**result, "changes": list(self._current_changes(result["changes"], lost))}
        kept: View = _without(result, lost)
        if INDEX in lost:
            kept["warnings"] = [*kept.get("warnings", ()), NAMES_LEFT_OUT]
        return kept

    def _acknowledgement(self, result: View) -> View:
        """A forget reports the text that it erased. Its caller must learn the outcome."""
        try:
            self.require_caller()
        except HiveError:
            return without_text(result)
        return result

    def _lost_sources(self, answer: object) -> set[TextSource]:
        """Those whose text may no longer leave. Raises `Outdated` if only a repeat can tell."""
        call = self._call
        namespaces = self._lost_namespaces()
        has_lost_text = self._has_lost_text()
        if not (namespaces or has_lost_text):
            return set()
        # The edits that repeat a hidden text are known only after the next read of the graph.
        is_hiding = self._hidden_mark != call.node.retention.hidden_mark()
        if call.may_repeat and (namespaces or is_hiding or self._describes_namespaces()):
            raise Outdated
        encoded = (
            TextSource(bytes.fromhex(id), namespace) for id, namespace in call.quoted.items()
        )
        is_forgotten = call.node.retention.is_forgotten
        return {
            source
            for source in (*sources_in(answer), *encoded)
            if not source.id  # a name from an index can come from any of the lost entries
            or source.namespace in namespaces
            or (has_lost_text and is_forgotten(DeltaId(source.id)))
        }

    def _has_lost_text(self) -> bool:
        """Whether the node has erased or hidden anything since the call began."""
        node = self._call.node
        return (
            self._erasure_count != node.indexer.erasure_count
            or self._hidden_mark != node.retention.hidden_mark()
        )

    def _lost_namespaces(self) -> set[str]:
        call = self._call
        is_unchanged = (
            call.now_ms - self._began_ms <= RIGHTS_LIFE_MS
            and self._policy_revision == call.node.access.policies.revision
        )
        if self._chain is None or (is_unchanged and self._chain == call.agent_chain):
            return set()
        return call.no_longer_granted()

    def _describes_namespaces(self) -> bool:
        """Whether the answer has counts or digests of whole namespaces."""
        call = self._call
        unlisted = (name for name, ids in call.disclosed.items() if not ids)
        return call.summarises_scope or not call.copied.issuperset(unlisted)

    def _current_changes(self, changes: list[View], lost: set[TextSource]) -> Iterator[View]:
        """A forgotten entry keeps its place in the feed, as if it had been read later."""
        unreadable = self._lost_namespaces()
        for change in changes:
            if change["namespace"] in unreadable:
                continue
            if _is_lost(change, lost):
                yield {**without_text(change), "text": "", "is_cut": False, "state": "forgotten"}
            else:
                yield _without(change, lost)


def _without(value: Any, lost: set[TextSource]) -> Any:
    """A copy of a result without the lost entries. Lost text within another entry is emptied."""
    if isinstance(value, Stored):
        return emptied(value) if value.source in lost else value
    if isinstance(value, list):
        return [_without(item, lost) for item in value if not _is_lost(item, lost)]
    if not isinstance(value, dict):
        return value
    return {
        name: _without(item, lost)
        for name, item in value.items()
        if not (_is_entry(item) and _is_lost(item, lost))
    }


def _is_entry(item: object) -> bool:
    return isinstance(item, dict) and not isinstance(item, Stored) and "id" in item


def _is_lost(item: Any, lost: set[TextSource]) -> bool:
    """An entry is lost with its own delta. Anything else, such as a path, is with any part."""
    sources = lost.intersection(sources_in(item))
    return any(x.id.hex() == item["id"] for x in sources) if _is_entry(item) else bool(sources)
