"""The names that were claimed through this node, so that their claims can be listed.

The orderer's table has only hashes of names, and it alone says which claims are live. A lost line
of this file therefore hides a claim from the listing, and changes nothing else.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Final, NamedTuple

from hive.files import open_private, replace_file
from hive.node.reporting.logs import Log
from hive.protocol.limits.bounded import BoundedMap

FILE: Final = "claims.jsonl"
COUNT_MAX: Final = 200_000
SLACK_MS: Final = 600_000
"""The file gives a name this much longer than its claim, so that most renewals write nothing."""
_SPARE_LINES: Final = 1_000


class _End(NamedTuple):
    known_ms: int
    saved_ms: int


class ClaimNames:
    """Each line of the file is a namespace, a name and when to drop them."""

    def __init__(
        self,
        home: Path,
        log: Log,
        is_retired: Callable[[str], bool],
        confirmed_ms: Callable[[], int],
    ) -> None:
        self._path = home / FILE
        self._log = log
        self._is_retired = is_retired
        self._confirmed_ms = confirmed_ms
        """Decides which names are dropped, so that a clock that has jumped ahead loses none."""
        self._line_count = self._kept_count = 0
        """The lines in the file now, and after its last rewrite."""

    @cached_property
    def _ends(self) -> BoundedMap[tuple[str, str], _End]:
        ends: BoundedMap[tuple[str, str], _End] = BoundedMap(COUNT_MAX)
        for line in self._path.read_bytes().splitlines() if self._path.exists() else ():
            self._line_count += bool(line)
            with suppress(ValueError, TypeError):  # a crash can leave half a line
                namespace, name, end_ms = json.loads(line)
                ends.put((str(namespace), str(name)), _End(int(end_ms), int(end_ms)))
        return ends

    def live(self, now_ms: int) -> list[tuple[str, str]]:
        """The namespaces and names whose claims may be live, sorted."""
        ends = self._ends.items()
        return sorted(x for x, end in ends if end.known_ms > now_ms and not self._is_retired(x[0]))

    def add(self, namespace: str, name: str, now_ms: int, ttl_ms: int) -> None:
        """Call it before the claim, whose outcome may stay unknown."""
        saved_ms = (self._ends.get((namespace, name)) or _End(0, 0)).saved_ms
        is_saved = saved_ms > now_ms + ttl_ms + SLACK_MS // 2
        end_ms = saved_ms if is_saved else now_ms + ttl_ms + SLACK_MS
        self._ends.put((namespace, name), _End(end_ms, end_ms))
        if is_saved:
            return
        self._line_count += 1
        try:
            if self._line_count > 2 * self._kept_count + _SPARE_LINES:
                self._rewrite(min(now_ms, self._confirmed_ms()))
            else:
                with open(self._path, "a", encoding="ascii", opener=open_private) as file:
                    file.write(f"\n{json.dumps([namespace, name, end_ms])}")
        except OSError as error:
            self._log.write("warning", "claim_name_not_saved", reason=str(error))

    def ends_at(self, namespace: str, name: str, end_ms: int) -> None:
        """Takes the orderer's answer. Only this process knows it."""
        if end := self._ends.get((namespace, name)):
            self._ends.put((namespace, name), end._replace(known_ms=end_ms))

    def end_ms(self, namespace: str, name: str) -> int:
        end = self._ends.get((namespace, name))
        return end.known_ms if end else 0

    def learn(self, namespace: str, name: str, now_ms: int, end_ms: int) -> None:
        """Notes a claim that another node of the pool has seen."""
        if end_ms > now_ms:
            self.add(namespace, name, now_ms, end_ms - now_ms)
        self.ends_at(namespace, name, end_ms)

    def drop_ended(self, now_ms: int) -> None:
        """Removes the names of ended claims and of retired namespaces. Raises `OSError`."""
        if len(self.live(now_ms)) < len(self._ends):
            self._rewrite(now_ms)

    def _rewrite(self, now_ms: int) -> None:
        kept = {place: end for place in self.live(now_ms) if (end := self._ends.get(place))}
        partial = self._path.with_suffix(".partial")
        lines = (json.dumps([*place, end.saved_ms]) for place, end in kept.items())
        replace_file(self._path, "\n".join(lines).encode("ascii"), temporary=partial, mode=0o600)
        self._line_count = self._kept_count = len(kept)
        for place in [place for place, _ in self._ends.items() if place not in kept]:
            self._ends.pop(place)
