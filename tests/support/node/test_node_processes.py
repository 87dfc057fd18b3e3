import psutil
import pytest

from tests.support.node.node_processes import Launcher
from tests.support.node.node_world import found


@pytest.mark.integration
def test_closing_the_launcher_ends_a_node_that_a_test_left_running(tmp_path):
    home = found(tmp_path).member("acme")
    launcher = Launcher()
    node = psutil.Process(launcher.start(home).pid)
    launcher.close()
    assert not psutil.wait_procs([node], 60)[1]
