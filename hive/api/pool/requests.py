"""A call on its way to the primary, and its response. Both travel as JSON."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, NamedTuple

from hive.api.calls.call import Caller
from hive.api.calls.pacing import encode_json, encode_result
from hive.api.errors import from_plain, to_plain
from hive.api.idempotency_keys import Saved
from hive.errors import HiveError
from hive.node.concurrency.turns import Overloaded, Patience
from hive.node.credentials.task_scope import TaskScope
from hive.node.presentation.views import View
from hive.wire.ids import Inception


class Request(NamedTuple):
    operation: str
    arguments: Mapping[str, Any]
    caller: Caller
    patience: Patience
    idempotency_key: str = ""

    def to_json(self) -> bytes:
        caller = self.caller
        task = caller.task
        fields = {
            "operation": self.operation,
            "arguments": self.arguments,
            "agent": caller.agent.hex() if caller.agent else None,
            "token_hash": caller.token_hash,
            "expires_at_ms": caller.expires_at_ms,
            "rule": caller.rule,
            "task": [task.name, task.prefix, task.actions] if task else None,
            "wait_s_max": self.patience.wait_s_max,
            "idempotency_key": self.idempotency_key,
        }
        return json.dumps(fields).encode()

    @classmethod
    def from_json(cls, body: bytes) -> Request:
        fields = json.loads(body)
        caller = Caller(
            agent=None if fields["agent"] is None else Inception(bytes.fromhex(fields["agent"])),
            token_hash=fields["token_hash"],
            expires_at_ms=fields["expires_at_ms"],
            rule=fields["rule"],
            task=TaskScope(*fields["task"]) if fields["task"] else None,
        )
        patience = Patience(fields["wait_s_max"])
        key = fields["idempotency_key"]
        return cls(fields["operation"], fields["arguments"], caller, patience, key)


async def encode_response(response: View | Saved | HiveError) -> bytes:
    if isinstance(response, Overloaded):
        return encode_json({"overloaded": str(response), "is_over_share": response.is_over_share})
    if isinstance(response, HiveError):
        return encode_json({"error": to_plain(response)})
    if isinstance(response, Saved):
        return encode_json({"saved": [response.is_same, response.status, response.body.decode()]})
    return await encode_result(response, b'{"ok":', b"}")


def decode_response(body: bytes) -> View | Saved:
    """Raises the call's error."""
    fields = json.loads(body)
    if "overloaded" in fields:
        raise Overloaded(fields["overloaded"], is_over_share=fields["is_over_share"])
    if "error" in fields:
        raise from_plain(fields["error"])
    if "saved" in fields:
        is_same, status, saved = fields["saved"]
        return Saved(is_same, status, saved.encode())
    result: View = fields["ok"]
    return result
