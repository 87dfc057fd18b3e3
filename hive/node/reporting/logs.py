"""The node's log: one JSON object per line on stderr, without secrets."""

from __future__ import annotations

import contextlib
import json
import sys
from typing import TYPE_CHECKING, Final, TextIO

from hive.addresses import Address, format_address
from hive.node import clocks
from hive.protocol import events
from hive.protocol.limits.bounded import BoundedMap
from hive.wire.clock import HOUR_US, iso_time
from hive.wire.version import UPGRADE_HINT, Versions

if TYPE_CHECKING:
    from hive.transport.datagrams.events import VersionsApart

APART_COUNT_MAX: Final = 1_024
"""The most addresses with an incompatible protocol version that are remembered."""
_LEVELS = {"debug": 10, "info": 20, "warning": 30, "error": 40}
_REPEAT_FIELDS = ("reason", "peer", "state", "operation", "agent")
"""Lines with the same event and the same values for these fields count as repeats."""


class Log:
    """Writes log lines. A repeat within the same second is only counted."""

    def __init__(self, stream: TextIO | None = None, level: str = "info") -> None:
        self.node = ""
        """The name of the node that writes to this log, once one runs."""
        self._stream = stream or sys.stderr
        self._level = _LEVELS[level]
        self._second = 0
        self._written: dict[str, None] = {}
        self._repeated = 0
        self._mismatch_hours: BoundedMap[tuple[Address, bool], int] = BoundedMap(APART_COUNT_MAX)

    def write(self, level: str, event: str, **fields: object) -> None:
        """Writes one line, unless it is below the level or a repeat."""
        if _LEVELS[level] < self._level:
            return
        now_ms = clocks.read().wall_us // 1_000
        second = now_ms // 1_000
        key = ":".join([event, *(str(fields.get(name, "")) for name in _REPEAT_FIELDS)])
        if second != self._second:
            self._second, self._written = second, {}
        if key in self._written:
            self._repeated += 1
            return
        self._written[key] = None
        time = iso_time(now_ms, "milliseconds")
        line = {"time": time, "node": self.node, "level": level, "event": event, **fields}
        line.setdefault("at", second)
        if self._repeated:
            line["repeated_before"] = self._repeated
        self._repeated = 0
        with contextlib.suppress(OSError):  # a full disk must not stop the node
            print(json.dumps(line, default=str), file=self._stream, flush=True)

    def version_mismatch(self, apart: VersionsApart) -> None:
        """Logs a node with no protocol version in common with this one.

        An upgrade may take weeks, so each address is logged once an hour. Incoming handshakes from
        any number of addresses give at most one line a second.
        """
        who, hour = (apart.address, apart.is_our_call), clocks.read().wall_us // HOUR_US
        if self._mismatch_hours.get(who) == hour:
            return
        self._mismatch_hours.put(who, hour)
        self.write(
            "warning",
            "versions_apart",
            reason="our call" if apart.is_our_call else "their call",
            address=format_address(apart.address),
            detail=described(apart),
            hint=UPGRADE_HINT,
        )

    def note(self, news: events.News) -> None:
        """Logs a `News` effect of the peer, if it is of a kind that operators need."""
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
    """The protocol versions of both sides, as a sentence."""
    theirs, ours = _span(apart.theirs), _span(apart.ours)
    return f"{format_address(apart.address)} supports protocol {theirs}, this node supports {ours}"


def _span(versions: Versions) -> str:
    if versions.floor == versions.newest:
        return f"version {versions.newest}"
    return f"versions {versions.floor} to {versions.newest}"
