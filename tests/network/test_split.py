"""Twenty node processes of one organisation heal after a long partition."""

import pytest

from tests.network.network_many import NODE_COUNT, many_nodes

CUT_S, HEAL_S = 70, 90


def can_write(host):
    return host.call("capabilities")["can_write"]


@pytest.mark.release
def test_two_halves_converge_and_write_after_a_long_partition(namespaces, launcher, tmp_path):
    # With a log, every node would keep a stream to the voter, which would hide a split overlay.
    with many_nodes(tmp_path, launcher, org_count=1, has_log=False) as made:
        made.write(made["acme-1"])
        made.healed()
        near, far = made.running[: NODE_COUNT // 2], made.running[NODE_COUNT // 2 :]
        made.network.part([host.place for host in near], [host.place for host in far])
        made.let_pass(CUT_S)
        assert not any(map(can_write, far))
        made.network.heal()
        made.write(made["acme-1"])
        made.everywhere(
            lambda host: made.holds_everything(host) and can_write(host),
            "has the new memory and can write",
            within_s=HEAL_S,
        )
        made.write(*made.running)
        made.healed()
