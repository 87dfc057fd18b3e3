"""Recovery subscribes to the namespaces of a node's own logs, before its driver is built."""

from hive.node import config


def test_a_node_starts_with_an_own_log_outside_its_interest(in_world):
    async def scenario(world):
        await world.call("acme-1", "remember", text="Pump seven leaks", namespace="commons")
        await world.stop("acme-1")
        config.amend(world.machines["acme-1"].home.config_file, interest=("acme",))
        await world.restart("acme-1")
        assert world.node("acme-1").peer.replication.disseminator.wants("commons")

    in_world(scenario, names=("acme-1",), is_governed=False)
