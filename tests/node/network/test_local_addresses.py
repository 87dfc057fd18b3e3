from hive.node.network.local_addresses import system_interfaces


def test_the_system_lists_its_interfaces():
    assert "127.0.0.1" in [host for _, host in system_interfaces()]
