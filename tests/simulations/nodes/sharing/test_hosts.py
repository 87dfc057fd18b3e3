from hive.store.import_log import ImportLog
from simulations.nodes.session import Report, Session
from simulations.nodes.sharing.hosts import Host, install_host


def test_one_seed_gives_one_import_history_in_worlds_with_different_folders(in_world):
    async def scenario(world):
        await install_host(world, "acme-1")
        host = Host(Session(world, Report(), None), "acme-1", "shop")
        await host.import_notes(["The door is green."])
        home = world.machines["acme-1"].home.path
        return home, [block for block, _ in ImportLog(home).read()]

    first_home, first = in_world(scenario, names=("acme-1",), is_governed=False)
    second_home, second = in_world(scenario, names=("acme-1",), is_governed=False)
    assert first_home != second_home
    assert first
    assert first == second
