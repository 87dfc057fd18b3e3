import pytest

from cli.start.reachability import require_route_to
from hive.errors import ConfigError
from hive.node.config import NodeConfig


def test_a_server_must_have_an_address_family_on_which_the_inviter_listens(monkeypatch):
    monkeypatch.setattr(NodeConfig, "outbound_proxy", None)
    with pytest.raises(ConfigError, match="only on IPv4"):
        require_route_to(NodeConfig(), "0.0.0.0:7440", "[fd00::5]:7440")
    require_route_to(NodeConfig(also_listen=("::",)), "0.0.0.0:7440", "[fd00::5]:7440")
    require_route_to(NodeConfig(), "0.0.0.0:7440", "hub.test:7440")
