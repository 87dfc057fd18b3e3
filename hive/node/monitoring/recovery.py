"""Doctor findings about steps that wait for more knowledge or for the operator."""

from __future__ import annotations

from hive.memory.deltas.delta import Kind
from hive.node import clocks
from hive.node.node import Node
from hive.node.views import View
from hive.protocol.ports import all_cut_offs
from hive.wire.clock import iso_time


def clock_findings(node: Node) -> list[View]:
    """A warning while a jump of the clock postpones erasures."""
    jump_ms, remaining_ms = node.retention.clock_jump()
    if jump_ms <= 0:
        return []
    now_ms = clocks.read().wall_us // 1_000
    return [
        {
            "code": "clock_unconfirmed",
            "step": 6,
            "severity": "warning",
            "cause": "The clock has jumped ahead, or the machine was off. What expired in the gap "
            "is hidden, but not erased.",
            "remedy": "If the clock is wrong, correct it before you write. If it is right, run "
            "`hive confirm-clock`. A peer with the same time also confirms it, as do "
            f"{-(-remaining_ms // 3_600_000)} more hours of running time.",
            "detail": f"it shows {iso_time(now_ms)}; confirmed up to {iso_time(now_ms - jump_ms)}",
        }
    ]


def cut_off_findings(node: Node) -> list[View]:
    """A warning while acknowledged writes or forgets are beyond a seal."""
    history = node.history
    kept = list(filter(history.awaits_restore, all_cut_offs(node.store)))
    writes = [each for each in kept if each.delta.header.kind != Kind.FORGET]
    forgets = [each for each in kept if history.open_targets(each.delta)]
    if not (writes or forgets):
        return []
    until = iso_time(min(map(history.kept_until_ms, writes + forgets)))
    return [
        {
            "code": "writes_cut_off",
            "step": 8,
            "severity": "warning",
            "cause": "A revocation cut off entries of this organisation. Such writes are hidden, "
            "and such forgets hold only on some nodes.",
            "remedy": "Read them with `hive cut-off list`. If no thief wrote them, run `hive "
            "cut-off restore --all`; otherwise `hive cut-off drop ID`.",
            "detail": f"writes: {len(writes)}, forgets: {len(forgets)}; kept until {until}",
        }
    ]
