"""Repeats an import's calls while the node refuses them for a temporary reason."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from hive.api.calls.arguments import DURABILITY_TIMEOUT_S
from hive.errors import NotYetDurable, Refused
from hive.importers.model import Caller
from hive.node.clocks import read_system
from hive.wire.clock import SECOND_US

if TYPE_CHECKING:
    from hive.client.client import Client

PATIENCE_S: Final = 60
PAUSE_S: Final = 0.5
TEMPORARY_REASONS: Final = (
    "durability_not_met",
    "no_lease",
    "not_fresh",
    "policy_unknown",
    "replication_lag",
    "wrong_epoch",
)
"""Refusals that end when the node reaches its peers again."""
OUTAGE_REASONS: Final = ("clock_ahead", "log_ahead", *TEMPORARY_REASONS)
"""Refusals that stop the import, so that the next run repeats the edit."""
_WRITING_ITEMS: Final = ("remember_many", "import_updates", "import_invalidations")


def with_patience(client: Client, say: Callable[[str], object]) -> Caller:
    """A store that the command opened itself has no peers, so waiting would not help there."""
    return client if client.is_embedded else PatientCaller(client, say)


class PatientCaller:
    """Waits up to `PATIENCE_S` for each call, and never sends a stored memory again.

    `say` is told when a wait begins.
    """

    def __init__(self, client: Caller, say: Callable[[str], object]) -> None:
        self._client = client
        self._say = say
        self._deadline_us: int | None = None
        """Of the present call; None until it is refused."""

    def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        self._deadline_us = None
        stored: list[str] = []
        while True:
            try:
                result = self._client.call(verb, **arguments)
                if arguments.get("once") is False:
                    result["ids"] = stored + result["ids"]
                return _with_earlier(stored, result)
            except Refused as error:
                self._pause(error)
                stored += error.ids
                if verb in _WRITING_ITEMS:  # the node itself skips stored links and entities
                    arguments["items"] = arguments["items"][len(error.ids) :]
                elif verb == "link_many" and arguments.get("once") is False:
                    arguments["links"] = arguments["links"][len(error.ids) :]
            except NotYetDurable as error:
                stored += error.ids
                self._wait_until_durable(error, arguments.get("agent"))
                return {"id": stored[-1], "ids": stored, "written": len(stored)}

    def _wait_until_durable(self, error: NotYetDurable | Refused, agent: str | None) -> None:
        ids = error.ids
        while True:
            timeout_s = min(self._pause(error), DURABILITY_TIMEOUT_S)
            try:
                self._client.call("wait_durable", ids=ids, agent=agent, timeout_s=timeout_s)
                return
            except (NotYetDurable, Refused) as later:
                error = later

    def _pause(self, error: NotYetDurable | Refused) -> float:
        """Returns the seconds that remain. Raises `error` if it is permanent or the time is up."""
        if isinstance(error, Refused) and error.reason not in TEMPORARY_REASONS:
            raise error
        now_us = read_system().monotonic_us
        if self._deadline_us is None:
            self._deadline_us = now_us + PATIENCE_S * SECOND_US
            self._say(f"Waiting up to {PATIENCE_S} s for the node: {error}")
        remaining_s = (self._deadline_us - now_us) / SECOND_US - PAUSE_S
        if remaining_s < PAUSE_S:
            raise error
        time.sleep(PAUSE_S)
        return remaining_s


def _with_earlier(stored: list[str], result: dict[str, Any]) -> dict[str, Any]:
    """Adds the writes that refused attempts had stored."""
    if "written" in result:
        return result | {"written": len(stored) + result["written"]}
    if "ids" in result:
        return result | {"ids": stored + result["ids"]}
    return result
