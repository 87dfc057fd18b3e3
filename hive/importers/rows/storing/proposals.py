"""Keeps an import from proposing rows that already wait for approval."""

from __future__ import annotations

from collections.abc import Sequence

from hive.errors import Refused
from hive.importers.model import Caller, Item
from hive.protocol.refusals import APPROVAL_REQUIRED


def require_no_proposal(client: Caller, namespace: str, items: Sequence[Item]) -> None:
    """If two actions had the same row and both were approved, it would be stored twice."""
    texts = {item.text for item in items}
    for action in client.call("policy_pending")["actions"]:
        if (action["namespace"], action["kind"]) != (namespace, "remember"):
            continue
        content = client.call("policy_action", id=action["id"])["content"] or ()
        if not texts.isdisjoint(body.get("text") for body in content):
            id = action["id"][:16]
            raise Refused(
                APPROVAL_REQUIRED.code,
                APPROVAL_REQUIRED.step,
                detail=f"rows of this import wait for approval in pending action {id}",
                hint="import again once it is decided; see `hive policy pending`",
            )
