from importlib import import_module
from types import SimpleNamespace

from hive.store.memory_store import MemoryStore
from tests.compatibility.helpers import alone


def test_the_simulators_checks_take_the_arguments_of_the_first_release():
    convergence = import_module("hive.simulations.convergence").Convergence
    residency = import_module("hive.simulations.residency").Residency({"commons/eu": ("eu",)})
    names = ["commons/eu/a", "commons", "commons/eu"]
    assert residency.groups(names) == [(None, ["commons"]), (("eu",), names[::2])]

    world, node, agent = alone()
    world.remember(node, agent, "otters", namespace="acme/notes")
    world.run(1)

    def agreement(org):
        """Compares the writer's store with an empty one of `org`."""
        nodes = [
            SimpleNamespace(number=n, store=store, identity=SimpleNamespace(**who, region="eu"))
            for n, store, who in (
                (0, node.store, {"name": "one", "org": "acme"}),
                (1, MemoryStore(), {"name": "two", "org": org}),
            )
        ]
        both = SimpleNamespace(nodes=nodes, federation=world.federation)
        return [each.holds for each in convergence(both, nodes, None, residency).replicas()]

    assert (agreement("acme"), agreement("bell")) == ([False], [])
