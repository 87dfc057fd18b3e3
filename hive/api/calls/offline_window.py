"""Keeps an organisation's own memories readable after the offline window has ended.

An agent then loses every namespace in which other organisations have written. The reads here are
the exception: they run on those namespaces too, but return only the organisation's own entries.
"""

from __future__ import annotations

from typing import Any, Final

from hive.api.calls.call import Call
from hive.errors import NotFound
from hive.node.presentation.views import View

_OWN_READS: Final = ("recall", "search", "list", "get")


def confine_to_own(call: Call, verb: str, arguments: dict[str, Any]) -> None:
    """Limits a local read to the organisation's own memories, if the window has ended."""
    if verb not in _OWN_READS or not call.node.identity.last_contact.has_window_ended(call.now_ms):
        return
    if call.sees_everything and verb in ("list", "get"):  # the others run as the default agent
        return
    own = call.chain.org_name
    if arguments.get("reach", "local") == "local" and arguments.get("org") in (None, own):
        call.reads_own_only = True
        if verb != "get":
            arguments["org"] = own


def own_part(result: View, own: str) -> View:
    """The result without others' links and remarks. Raises `NotFound` for another's memory."""
    if _is_foreign(result, own):
        raise NotFound(
            "this node has been out of contact for too long to read other organisations' memories",
            hint="see `hive doctor`",
        )
    return {name: each if name == "metadata" else _own(each, own) for name, each in result.items()}


def _own(value: object, own: str) -> object:
    if isinstance(value, list):
        return [_own(each, own) for each in value if not _is_foreign(each, own)]
    return own_part(value, own) if isinstance(value, dict) else value


def _is_foreign(value: object, own: str) -> bool:
    return isinstance(value, dict) and bool(
        value.get("foreign") or value.get("org_name", own) != own
    )
