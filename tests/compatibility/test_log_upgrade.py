"""A newer policy setting in a federation where nodes still run protocol 5."""

import pytest

from hive import HiveError, StateError, connect
from simulations.benchmarks.fixtures.homes import found_homes
from tests.compatibility.release import Federation, eventually
from tests.support.cli.shell import done
from tests.support.privacy.privacy_world import grant

pytestmark = pytest.mark.slow
GRANT = 'namespace = "acme/x"\n' + grant()


def test_older_nodes_block_the_upgrade_or_are_fenced_by_it(
    previous_release, tmp_path, monkeypatch, request
):
    def call(org, operation, **arguments):
        with connect(org, opens_store=False) as client:
            return client.call(operation, **arguments)

    def enact(org, source):
        assert call(org, "policy_propose", source=source, approve=True)["state"] == "active"

    def status(org):
        return call(org, "governance_status")

    monkeypatch.chdir(tmp_path)
    found_homes(tmp_path, ("acme", "bell"))
    nodes = Federation(tmp_path, {})
    request.addfinalizer(lambda: [nodes.stop(name) for name in list(nodes.running)])
    nodes.start("acme")
    nodes.start("bell", previous_release)
    eventually(lambda: call("acme", "status")["peers"]["connected"])
    done("governance enable --voter bell --dir acme-founder --home acme")
    eventually(lambda: status("acme")["nodes"] == 2)
    enact("bell", 'namespace = "bell/ruled"')
    enact("acme", 'namespace = "acme/shared"\nholders = ["bell"]')
    with pytest.raises(StateError, match="older: bell"):  # as the leader
        enact("acme", GRANT)
    done("governance voters --voter acme --dir acme-founder --home acme")
    eventually(
        lambda: (
            [each["role"] for each in status("acme")["voters"]] == ["leader"]
            and status("acme")["role"] == "leader"
        )
    )
    with pytest.raises(StateError, match="older: bell"):  # as a replica
        enact("acme", GRANT)
    call("bell", "remember", text="with a lease", namespace="bell/ruled")
    call("bell", "remember", text="a badger", namespace="commons")
    eventually(lambda: "badger" in str(call("acme", "log")))  # acme now stores bell's records

    # After a restart the leader does not know the version of a stopped node.
    nodes.stop("bell")
    nodes.stop("acme")
    nodes.start("acme")
    eventually(lambda: status("acme")["available"])
    before = status("acme")["index"]
    enact("acme", GRANT)
    nodes.start("bell", previous_release)
    call("acme", "remember", text="an otter", namespace="acme/shared")
    call("acme", "remember", text="a heron", namespace="commons")
    eventually(lambda: "heron" in str(call("bell", "log")))
    with pytest.raises(HiveError, match="no_lease"):
        call("bell", "remember", text="without a lease", namespace="bell/ruled")
    assert "otter" not in str(call("bell", "log"))
    assert status("bell")["index"] <= before
    assert "until upgraded: bell" in str(status("acme")["warnings"])

    nodes.stop("bell")
    nodes.start("bell")
    eventually(lambda: "otter" in str(call("bell", "log")) and status("bell")["available"])
    assert call("bell", "aggregate", namespace="acme/x", rho=1)["budget"]["remaining"]["rho"] == 2
    nodes.stop("bell")
    with pytest.raises(AssertionError, match="governance/position"):
        previous_release.hive("remember otter --home bell", cwd=tmp_path)
    done("log --home bell")
