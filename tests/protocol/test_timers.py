"""Only the components whose timers are due are ticked. `conftest` checks that none is missed."""

from types import SimpleNamespace

from hive.protocol.component import Component
from hive.protocol.timers import Timers
from hive.wire.clock import SECOND_US
from tests.protocol.test_peer import three_orgs


class Alarm(Component):
    def __init__(self, core):
        super().__init__(core)
        self.due_us = None
        self.read_count = 0
        self.ticks_us = []

    @property
    def deadline(self):
        self.read_count += 1
        return self.due_us

    def ticked(self, now):
        self.ticks_us.append(now.monotonic_us)
        self.due_us = None
        return []


class Chore(Alarm):
    has_upkeep = True


def test_a_deadline_is_read_only_after_it_was_rescheduled():
    timers = Timers()
    early, late = (Alarm(SimpleNamespace(timers=timers)) for _ in range(2))
    early.due_us, late.due_us = 5, 9
    timers.add(early)
    timers.add(late)
    assert (timers.earliest(), list(timers.due(8))) == (5, [early])
    early.due_us = None
    early.reschedule()
    assert (timers.earliest(), list(timers.due(8))) == (9, [])
    assert (early.read_count, late.read_count) == (2, 1)


def test_a_component_is_ticked_when_it_is_due_and_for_its_upkeep():
    world, (node, *_), _ = three_orgs()
    alarm, chore = Alarm(node.peer.core), Chore(node.peer.core)
    alarm.due_us = due_us = node.peer.core.now.monotonic_us + 3 * SECOND_US
    node.peer.add(alarm)
    node.peer.add(chore)
    world.run(10)
    assert len(alarm.ticks_us) == 1
    assert due_us <= alarm.ticks_us[0] < due_us + SECOND_US // 100
    assert len(chore.ticks_us) >= 5
