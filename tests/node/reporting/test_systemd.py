import io
import json
import os
import socket

from hive.node.reporting.logs import Log
from hive.node.reporting.systemd import notify
from tests.support.deploy.deploy_world import PATIENCE_S


def test_an_abstract_socket_is_notified_and_a_closed_one_is_logged():
    lines, name = io.StringIO(), f"hive-test-{os.getpid()}"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"\0{name}")
        manager.settimeout(PATIENCE_S)
        notify(f"@{name}", Log(lines), "READY=1")
        assert manager.recv(64) == b"READY=1"
    notify(f"@{name}", Log(lines), "STOPPING=1")
    assert json.loads(lines.getvalue())["event"] == "notify_failed"
