"""The gate through which every answer of an operation leaves the node.

A handler reads bodies through `Retention`, which leaves out what is forgotten, hidden or expired,
and namespaces through its `Call`. It may then wait for a model, an index, a peer or the read log.
So `ReadGate.release` checks the finished answer, and nothing is awaited after it. Then:

- The caller's token and agent are valid. A write is still acknowledged without them, but with no
  stored text.
- The caller may still read each namespace that the handler was granted.
- No delta that the answer quotes is forgotten or hidden. An answer names what it quotes by `id` or
  `ids`, or through `Call.quote`.
- The answer has a warning for each doubt that the node is current.

An outdated read runs again, which also corrects its counts and suggestions. The last attempt
instead drops the outdated entries, so that a stream of forgets cannot starve a reader. A page of
the change feed is never read again, because the feed has moved on.

Most calls see no change of the node's state. The gate then looks at none of their entries.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping
from typing import Any, Final, cast

from hive.api.audit.recording import CONTENT_KEYS, OPAQUE_KEYS, UNATTRIBUTED_KEYS, objects_in
from hive.api.calls.call import Call
from hive.api.calls.operation import Operation
from hive.errors import NOT_CURRENT, HiveError, LocalError, NotFound, ResourceError
from hive.node.monitoring import currency
from hive.node.presentation.views import View
from hive.wire.ids import DIGEST_BYTES, DeltaId

ATTEMPT_COUNT: Final = 3
RIGHTS_LIFE_MS: Final = 10
"""Rights also end with time, so a call that has taken longer than this decides them again."""
_QUOTING_KEYS: Final = (*CONTENT_KEYS, "because", "aliases", "content")
_CHANGE_KEYS: Final = ("key", "metadata", "reason", "about", "subject", "relation", "object")
"""The optional keys of a change that hold stored text."""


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


def currency_warnings(call: Call) -> list[str]:
    doubts = currency.doubts(call.node, call.may_read)
    return [f"{NOT_CURRENT} {doubt['cause']}" for doubt in doubts]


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
        self._may_repeat = self._is_read and not (is_last_attempt or operation.is_feed)
        self._warns = operation.returns_data or bool(arguments.get("dry_run"))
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
        """Like `release`, because an error's message or hint can quote stored text."""
        if not self._call.stored:
            self.require_caller()
        if self._may_repeat and (self._has_lost_text() or self._lost_namespaces()):
            raise Outdated from None
        if isinstance(error, NotFound):
            error.hint = " ".join([*self._warnings(), error.hint]).strip()

    def _warnings(self) -> list[str]:
        return self._catch_up_warnings or (currency_warnings(self._call) if self._warns else [])

    def require_caller(self) -> None:
        self._call.authorise()

    def checked(self, result: View) -> View:
        """`release` without the warnings."""
        if not self._is_read:
            return self._acknowledgement(result) if self._operation.destructive else result
        self.require_caller()
        if not (lost := self._lost_ids(result)):
            return result
        if self._may_repeat or not lost.isdisjoint((*self._call.quoted, result.get("id"))):
            raise Outdated
        if self._operation.is_feed:
            return {**result, "changes": list(self._current_changes(result["changes"], lost))}
        return cast("View", _without(result, lost))

    def _acknowledgement(self, result: View) -> View:
        """A forget reports the text that it erased. Its caller must learn the outcome."""
        try:
            self.require_caller()
        except HiveError:
            shown = _without(result, {id for id, _ in _quotes(result)} - {result.get("id")})
            targets = [_blank(target) for target in result.get("targets", ())]
            return {**shown, "targets": targets} if targets else shown
        return result

    def _lost_ids(self, result: View) -> set[str]:
        """The quoted deltas that may no longer leave. Raises `Outdated` if only a repeat tells."""
        call = self._call
        namespaces = self._lost_namespaces()
        has_lost_text = self._has_lost_text()
        if not (namespaces or has_lost_text):
            return set()
        # The edits that repeat a hidden text are known only after the next read of the graph.
        is_hiding = self._hidden_mark != call.node.retention.hidden_mark()
        if self._may_repeat and (namespaces or is_hiding or self._has_unnamed_text(result)):
            raise Outdated
        is_forgotten = call.node.retention.is_forgotten
        return {
            id
            for id, namespace in (*_quotes(result), *call.quoted.items())
            if namespace in namespaces
            or (has_lost_text and is_forgotten(DeltaId(bytes.fromhex(id))))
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

    def _has_unnamed_text(self, result: View) -> bool:
        """Whether the answer has text from a whole namespace, such as suggestions or keys."""
        call = self._call
        if any(map(result.get, UNATTRIBUTED_KEYS)):
            return True
        return any(not ids and name not in call.copied for name, ids in call.disclosed.items())

    def _current_changes(self, changes: list[View], lost: set[str]) -> Iterator[View]:
        """A forgotten entry keeps its place in the feed, as if it had been read later."""
        unreadable = self._lost_namespaces()
        for change in changes:
            if change["namespace"] in unreadable:
                continue
            if change["id"] in lost:
                yield {**_blank(change), "state": "forgotten"}
            else:
                yield _without(change, lost)


def _quotes(result: View) -> Iterator[tuple[str, str]]:
    """The hex id of each delta that a result names, and its namespace if that is beside it."""
    for item in objects_in(result):
        if item.get("state") != "forgotten" and any(map(item.get, _QUOTING_KEYS)):
            for id in _ids_of(item):
                yield id, item.get("namespace", "")
        if item.get("state_reason") and (id := item.get("invalidated_by", "")):
            yield id, ""


def _ids_of(item: View) -> list[str]:
    named = (item.get("id"), *(item.get("ids", ()) if "aliases" in item else ()))
    return [id for id in named if isinstance(id, str) and len(id) == 2 * DIGEST_BYTES]


def _blank(entry: View) -> View:
    """A line of the log or of the feed without its text."""
    kept = {key: value for key, value in entry.items() if key not in _CHANGE_KEYS}
    return {**kept, "text": "", "is_cut": False}


def _without(value: Any, lost: Container[object]) -> Any:
    """A copy of a result without the objects that quote these deltas."""
    if isinstance(value, list):
        return [_without(item, lost) for item in value if not _is_lost(item, lost)]
    if not isinstance(value, dict):
        return value
    return {
        key: item if key in OPAQUE_KEYS else _without(item, lost)
        for key, item in value.items()
        if key in OPAQUE_KEYS or not _is_lost(item, lost)
    }


def _is_lost(item: object, lost: Container[object]) -> bool:
    """An object without an id, such as a path, is lost with any of its parts."""
    if not isinstance(item, dict):
        return False
    if ids := _ids_of(item):
        return any(id in lost for id in ids) and any(map(item.get, _QUOTING_KEYS))
    return any(id in lost for id, _ in _quotes(item))
