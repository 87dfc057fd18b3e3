import pytest

from hive.node.network.reachability import isolation


@pytest.mark.parametrize(
    ("listen", "peers", "reason"),
    [
        (["127.0.0.1"], ["127.0.0.2"], ""),
        (["127.0.0.1"], ["localhost"], ""),
        (["127.0.0.1"], [], ""),
        (["0.0.0.0"], ["2001:db8::1", "192.0.2.1"], ""),
        (["::"], ["hive.test"], ""),
        (["127.0.0.1", "::"], ["2001:db8::1"], ""),
        (["127.0.0.1"], ["192.0.2.1"], "it listens only on loopback"),
        (["127.0.0.1"], ["hive.test"], "it listens only on loopback"),
        (["::"], ["192.0.2.1"], "it listens only on IPv6"),
        (["0.0.0.0"], ["::1"], "it listens only on IPv4"),
    ],
)
def test_which_listen_addresses_reach_which_peers(listen, peers, reason):
    assert isolation(listen, peers) == reason
