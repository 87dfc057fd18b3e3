"""Twenty node processes keep writing under a policy."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.network.network_many import NODE_COUNT, many_nodes
from tests.support.node.node_world import seconds

POLICY = 'namespace = "commons"\nrefuse_credentials = true\n'
TURN_COUNT, TURN_S = 12, 5


@pytest.mark.release
def test_twenty_nodes_accept_four_writes_a_second_under_a_policy(namespaces, launcher, tmp_path):
    with many_nodes(tmp_path, launcher, org_count=5) as made:
        voter = made["acme-1"]
        action = voter.call("policy_propose", source=POLICY, approve=True, wait_s=0)["id"]
        proposed = voter.call("governance_status")["index"]
        made.everywhere(lambda x: x.call("governance_status")["index"] >= proposed, "proposed")
        for host in made.running[1:5]:
            if host.call("policy_action", id=action)["state"] == "pending":
                host.call("policy_approve", id=action, wait_s=0)
        made.everywhere(lambda x: x.call("policy_action", id=action)["state"] == "active", "active")
        first, began_s = voter.call("governance_status")["index"], seconds()

        def write_steadily(host):
            for turn in range(TURN_COUNT):
                due_s = began_s + TURN_S * (turn + host.place.number / NODE_COUNT)
                made.let_pass(max(0, due_s - seconds()))
                made.write(host)

        with ThreadPoolExecutor(NODE_COUNT) as pool:
            list(pool.map(write_steadily, made.running))
        written = set(made.acknowledged)
        assert len(written) == NODE_COUNT * TURN_COUNT

        def has_all(host):
            listed = host.call("list", prefix="commons", count=1_000)["memories"]
            return written <= {each["id"] for each in listed}

        made.everywhere(has_all, "every write has arrived")
        assert voter.call("governance_status")["index"] - first < len(written) / 4
