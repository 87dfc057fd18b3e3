from __future__ import annotations

import pytest

from hive.protocol.dissemination.messages import Graft, IHave, ids_in
from hive.protocol.settings.dissemination import TreeConfig
from hive.wire.clock import SECOND_US
from tests.protocol.dissemination.helpers import ALICE, BOB, NAME, Bench


@pytest.mark.parametrize("is_mesh", [False, True])
def test_a_flood_of_announcements_does_not_displace_those_of_other_peers(is_mesh: bool) -> None:
    bench = Bench(ALICE, BOB, is_mesh=is_mesh, tree=TreeConfig(missing_max=64))
    invented = IHave(NAME, b"".join(bytes([number]) * 16 for number in range(100, 200)), bytes(100))
    bench.hear(ALICE, invented)
    bench.hear(BOB, IHave(NAME, bytes([1]) * 16, bytes(1)))
    bench.hear(ALICE, invented)
    assert len(bench.machine.tree.missing) == 64
    asked = {each.receiver: each.payload for each in bench.tick(SECOND_US)}
    assert ids_in(Graft.from_body_untrusted(asked[BOB]).ids) == [bytes([1]) * 16]
    for second in range(2, 9):
        bench.tick(second * SECOND_US)
    assert not bench.machine.tree.missing._told_by, "abandoned ids leave no state"
