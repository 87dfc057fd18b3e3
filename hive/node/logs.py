"""Structured log lines on stderr: one JSON object a line, nothing secret in it."""

from __future__ import annotations

import contextlib
import json
import sys
from datetime import UTC, datetime
from typing import Final, TextIO

from hive.node import clocks
from hive.protocol import events
from hive.protocol.limits.bounded import BoundedMap
from hive.transport.addresses import Address, format_address
from hive.transport.events import VersionsApart
from hive.wire.clock import HOUR_US
from hive.wire.version import Versions

UPGRADE_HINT: Final = (
    "upgrade the older of the two nodes; upgrade a federation one node at a time, oldest first"
)
APART_COUNT_MAX: Final = 1_024
"""Addresses remembered whose versions do not meet ours."""
_LEVELS = {"debug": 10, "info": 20, "warning": 30, "error": 40}
_TOLD_APART = ("reason", "peer", "state")
"""Lines of one event that differ in none of these are repeats."""


class Log:
    """Writes what an operator wants to read; repeats within a second are counted, not written."""

    def __init__(self, stream: TextIO | None = None, level: str = "info") -> None:
        self.node = ""
        """The name of the node that writes to this log, once one runs."""
        self._stream = stream or sys.stderr
        self._level = _LEVELS[level]
        self._second = 0
        self._told: dict[str, None] = {}
        self._repeated = 0
        self._apart_in: BoundedMap[tuple[Address, bool], int] = BoundedMap(APART_COUNT_MAX)

    def write(self, level: str, event: str, **fields: object) -> None:
        """One line."""
        if _LEVELS[level] < self._level:
            return
        second, microsecond = divmod(clocks.read().wall_us, 1_000_000)
        key = ":".join([event, *(str(fields.get(name, "")) for name in _TOLD_APART)])
        if second != self._second:
            self._second, self._told = second, {}
        if key in self._told:
            self._repeated += 1
            return
        self._told[key] = None
        time = f"{datetime.fromtimestamp(second, UTC):%Y-%m-%dT%H:%M:%S}.{microsecond // 1_000:03}Z"
        line = {"time": time, "node": self.node, "level": level, "event": event, **fields}
        line.setdefault("at", second)
        if self._repeated:
            line["repeated_before"] = self._repeated
        self._repeated = 0
        with contextlib.suppress(OSError):  # a full disk must not end the node that logs to it
            print(json.dumps(line, default=str), file=self._stream, flush=True)

    def apart(self, apart: VersionsApart) -> None:
        """A node whose versions do not meet ours: one line an hour, as it may take weeks until all
        are upgraded; and of strangers' calls, whatever their addresses, one a second."""
        who, hour = (apart.address, apart.is_our_call), clocks.read().wall_us // HOUR_US
        if self._apart_in.get(who) == hour:
            return
        self._apart_in.put(who, hour)
        self.write(
            "warning",
            "versions_apart",
            reason="our call" if apart.is_our_call else "their call",
            address=format_address(apart.address),
            detail=described(apart),
            hint=UPGRADE_HINT,
        )

    def note(self, news: events.News) -> None:
        """The line that a piece of news deserves, if any."""
        match news:
            case events.RefusedNews(refusal, sender, delta):
                level = "info" if refusal.reason.fault.value != "nobody" else "debug"
                self.write(
                    level,
                    "refused",
                    step=refusal.reason.step,
                    reason=refusal.reason.code,
                    fault=refusal.reason.fault.value,
                    detail=refusal.detail,
                    sender=sender.hex() if sender else "",
                    delta=delta.hex()[:16],
                )
            case events.MemberNews(peer, state, _):
                self.write("info", "member", peer=peer.hex(), state=state)
            case events.ForkNews(author, namespace, sequence):
                self.write(
                    "warning", "fork", author=author.hex(), namespace=namespace, sequence=sequence
                )
            case events.ForkHealed(author, namespace, sequence):
                place = {"author": author.hex(), "namespace": namespace, "sequence": sequence}
                self.write("warning", "fork_healed", reason="its writer was reverted", **place)
            case events.TrustNews(label, outcome, _) if outcome != "admitted":
                self.write("info", "record_refused", label=label, reason=outcome)
            case _:
                pass


def described(apart: VersionsApart) -> str:
    """Who speaks which protocol versions."""
    theirs, ours = _span(apart.theirs), _span(apart.ours)
    return f"{format_address(apart.address)} supports protocol {theirs}, this node supports {ours}"


def _span(versions: Versions) -> str:
    if versions.floor == versions.newest:
        return f"version {versions.newest}"
    return f"versions {versions.floor} to {versions.newest}"
