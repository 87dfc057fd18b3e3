"""A governance log that has not switched its formats, as earlier releases kept it.

With the fixture `old_log`, no node proposes the switch by itself, and nodes anchor with the
commands `anchor` and `close` until a test proposes it. Stored logs have such entries.
"""

from functools import partial

import pytest

from hive.protocol.certified_log.anchors import index
from hive.protocol.certified_log.upgrades import Upgrades
from hive.protocol.consensus import service
from hive.protocol.consensus.final_past import anchoring
from hive.protocol.consensus.final_past.anchoring import Anchoring
from hive.protocol.consensus.final_past.finality import Finality
from hive.wire.clock import MILLISECOND_US
from hive.wire.codec import INTEGER_MAX


class OldFinality(Finality):
    def covered(self, head):
        return super().covered(head) if self._roots.is_enabled else self.anchored(head, INTEGER_MAX)


class OldAnchoring(Anchoring):
    @property
    def _first_reports(self):
        if self.roots.is_enabled:
            return super()._first_reports
        return None if self.closed_ms else self._reported

    def poll(self, now):
        is_due = now.monotonic_us >= self._due_us
        super().poll(now)
        if self.roots.is_enabled or self._is_proposing or self._log.is_catching_up:
            return
        if is_due and self.index.cursor.index == self._log.index:
            self._list_anchors(now)

    def awaited(self, now):
        if self.roots.is_enabled or self.closed_ms:
            return super().awaited(now)
        return [x for x in self._log.members.nodes.values() if x.node not in self._reported]

    def _list_anchors(self, now):
        logs = self._unanchored_logs()
        is_first = not self.closed_ms and self._core.own.inception not in self._reported
        self._schedule.is_turn |= is_first
        due, is_complete = logs.due(
            now.monotonic_us,
            self._schedule.round_us,
            is_first=is_first,
            count_max=index.ANCHOR_COUNT_MAX,
            is_awaited=lambda writer: False,
        )
        self._schedule.is_turn &= not is_complete
        described = (self.finality.describe(x, logs.scope_of(x.namespace) or "") for x in due)
        anchors = tuple(filter(None, described))
        if not due and not is_complete:
            self.deadline = self._due_us = now.monotonic_us + MILLISECOND_US
        elif not anchors and not is_first:
            self._close(now)
        else:
            self._is_proposing = True
            payload = index.Anchors(anchors, is_complete).to_body()
            self._log.propose(index.ANCHOR, payload, now, partial(self._anchored, now, is_complete))

    def _close(self, now):
        if self.roots.is_enabled:
            super()._close(now)
        elif self._should_close(now):
            self._is_proposing = True
            at_ms = (now.wall_us - self._schedule.grace_us) // MILLISECOND_US
            self._log.propose(index.CLOSE, index.Close(at_ms).to_body(), now, self._closed)


def keep_old_formats(monkeypatch):
    monkeypatch.setattr(Upgrades, "poll", lambda self, now: None)
    monkeypatch.setattr(anchoring, "Finality", OldFinality)
    monkeypatch.setattr(service, "Anchoring", OldAnchoring)


@pytest.fixture
def old_log(monkeypatch):
    keep_old_formats(monkeypatch)
