import json
import os
import signal
import socket
import subprocess
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from hive import ConfigError, TransportError, connect, initialise
from hive.node import config
from hive.node.home import Home
from hive.server.http import listener
from tests.server.http.helpers import write_certificate
from tests.support.node.node_world import eventually
from tests.support.node.server_world import HIVE, serving


def test_plain_http_off_loopback_needs_the_proxy_setting(tmp_path, monkeypatch):
    """The socket is bound to loopback whatever the server asks for."""
    create = socket.create_server
    monkeypatch.setattr(socket, "create_server", lambda *_, **__: create(("127.0.0.1", 0)))
    refused = pytest.RaisesExc(ConfigError, match="needs TLS")
    with pytest.RaisesGroup(refused, flatten_subgroups=True), serving(tmp_path, "0.0.0.0:0"):
        pass
    with serving(tmp_path, "0.0.0.0:0", http_behind_proxy=True) as served:
        assert served.http.get("/healthz").is_success


def test_settings_are_checked(tmp_path):
    file = tmp_path / "config.toml"
    config.write(file, config.NodeConfig(http_behind_proxy=True))
    assert config.load(file, {}).http_behind_proxy is True
    assert config.load(file, {"HIVE_HTTP_BEHIND_PROXY": "false"}).http_behind_proxy is False
    for name, value in {
        "": "80",
        "_HOSTS": "a:1",
        "_BEHIND_PROXY": "x",
        "_REQUESTS_PER_S": "0",
    }.items():
        with pytest.raises(ConfigError):
            config.load(file, {f"HIVE_HTTP{name}": value})
    with pytest.raises(ConfigError, match="connections_max"):
        config.load(file, {"HIVE_CONNECTIONS_MAX": "3"})
    settings = config.NodeConfig(http_cert_file=file.name)
    with pytest.raises(ConfigError, match="cannot load"):
        listener._tls_context(SimpleNamespace(settings=settings, home=Home(tmp_path)))


def test_hive_up_serves_https_reloads_and_stops_with_a_connection_open(tmp_path, monkeypatch):
    def hang_up():
        """Rotates the log, sends SIGHUP and returns the new log."""
        log = tmp_path / "node.log"
        assert "Traceback" not in log.read_text()
        log.replace(tmp_path / "node.log.1")
        os.kill(json.loads(started)["pid"], signal.SIGHUP)
        eventually(lambda: log.exists() and "http_certificate" in log.read_text(), "a reload")
        return log.read_text()

    def is_served(certificate):
        with connect(url, token=token, ca_file=certificate) as client:
            return client.capabilities()["agent"] == "me"

    initialise(tmp_path, listen="127.0.0.1:0")
    write_certificate(tmp_path / "http.pem")
    monkeypatch.setenv("HIVE_HTTP_CERT_FILE", "http.pem")
    monkeypatch.setenv("HIVE_HOME", str(tmp_path))
    started = subprocess.check_output([*HIVE, "up", "--detach", "--json", "--http", "localhost:0"])
    url = json.loads(started)["http"]
    with ExitStack() as clients:
        try:
            token = clients.enter_context(connect(tmp_path)).token_create()["token"]
            with pytest.raises(TransportError, match=r"(?i)certificate"):
                clients.enter_context(connect(url, token=token)).capabilities()
            hive = clients.enter_context(connect(url, token=token, ca_file=tmp_path / "http.pem"))
            assert hive.capabilities()["agent"] == "me"

            write_certificate(renewed := tmp_path / "renewed.pem")
            (tmp_path / "http.pem").write_bytes(renewed.read_bytes())
            assert "http_certificate_reloaded" in hang_up()
            assert is_served(renewed)
            write_certificate(tmp_path / "http.pem", until=2021)
            assert "is not valid now" in hang_up()
            (tmp_path / "http.pem").write_bytes(renewed.read_bytes()[:-100])
            assert "cannot load" in hang_up()
            clients.enter_context(connect(url, token=token, ca_file=renewed)).capabilities()
        finally:
            subprocess.run([*HIVE, "down"], check=True)
    assert "Traceback" not in (tmp_path / "node.log").read_text()
