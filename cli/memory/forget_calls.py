"""The calls of `hive forget`, and what its report needs to know beside their results.

A result has no text for a link or an entity, and afterwards that text is erased. So it is looked up
before the forget. With `--json` nothing is looked up.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from hive.client.previews import preview
from hive.errors import HiveError, Refused

from ..common.session import Session
from .show import content_of

if TYPE_CHECKING:
    from hive.client.client import Client

SHOWN_COUNT: Final = 10
"""How many entries of each list the report shows."""


@dataclass(slots=True)
class ForgetCalls:
    """Calls `forget` or `forget_matching` with the options that one command gives to each call."""

    session: Session
    options: Mapping[str, Any]
    texts: dict[str, str] = field(default_factory=dict)
    """By id, the content of the entries that were looked up."""
    knows_other_nodes: bool = False
    blocked: Refused | None = None
    """What a dry run has found that the real call would fail with."""
    _is_prepared: bool = False

    def __call__(self, verb: str, **arguments: Any) -> dict[str, Any]:
        arguments |= self.options
        with self.session.client() as client:
            if self.session.is_json:
                return self.session.note_warnings(verb, self._send(client, verb, arguments))
            if not (arguments.get("dry_run") or self._is_prepared):
                self._prepare(client, arguments)
            done = self.session.note_warnings(verb, self._send(client, verb, arguments))
            for name in ("targets", "left") if done["dry_run"] else ("left",):
                self._look_up(client, _without_text(done.get(name, [])))
            return done

    def _send(self, client: Client, verb: str, arguments: dict[str, Any]) -> dict[str, Any]:
        if not arguments.get("dry_run"):
            return client.call(verb, **arguments)
        plan, blocked = preview(client.call, verb, **arguments)
        self.blocked = self.blocked or blocked
        return plan

    def _prepare(self, client: Client, arguments: Mapping[str, Any]) -> None:
        """Runs before the first call that erases. The report lists only the first targets."""
        self._is_prepared = True
        self.knows_other_nodes = client.call("peers")["may_have_other_nodes"]
        self._look_up(client, arguments.get("ids", ()))
        may_take_links = arguments.get("links") or arguments.get("scope_id")
        if may_take_links and "key" not in arguments and not self.texts:
            plan, _ = preview(client.call, "forget_matching", **arguments)
            self._look_up(client, _without_text(plan["targets"]))

    def _look_up(self, client: Client, ids: Iterable[str]) -> None:
        for id in islice(ids, SHOWN_COUNT):
            # An agent may forget what it may not read, and the forget itself reports a bad id.
            with suppress(HiveError):
                entry = client.call("show", id=id, agent=self.options["agent"])
                is_erased = entry["state"] in ("forgotten", "expired")
                text = f"(already {entry['state']})" if is_erased else content_of(entry["body"])
                self.texts[entry["id"]] = text


def _without_text(entries: list[dict[str, Any]]) -> list[str]:
    return [entry["id"] for entry in entries[:SHOWN_COUNT] if not entry.get("text")]
