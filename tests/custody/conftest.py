"""Fixtures for key stores. Tests that use one are slow."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from hive.custody import device
from hive.custody.file import FileKeyring
from hive.custody.pkcs11 import TokenConnection
from simulations.benchmarks.fixtures.softhsm import temporary_token
from tests.custody.custody_rings import make_file_ring
from tests.custody.helpers import NEXT, SEED
from tests.support.custody import key_stores


@pytest.fixture(autouse=True)
def never_on_the_event_loop(monkeypatch):
    blocked, request = [], device.Device.request

    def checked(*arguments, **options):
        try:
            blocked.append(trio.lowlevel.current_task().name)
        except RuntimeError:
            return request(*arguments, **options)
        raise AssertionError("a device was called on the event loop")

    monkeypatch.setattr(device.Device, "request", checked)
    yield
    device.close_all()
    assert not blocked


@pytest.fixture
def softhsm(pytestconfig, tmp_path):
    key_stores.require(pytestconfig, "softhsm2-util")
    with temporary_token(tmp_path) as uri:
        yield uri


@pytest.fixture(scope="module")
def swtpm(pytestconfig, tmp_path_factory):
    key_stores.require(pytestconfig, "swtpm", "tpm2-abrmd", "tpm2_ptool", "dbus-daemon")
    with key_stores.tpm(tmp_path_factory.mktemp("tpm")) as uri:
        yield uri + "&timeout=60"


@pytest.fixture(scope="session")
def vault_server(pytestconfig, tmp_path_factory):
    key_stores.require(pytestconfig, "vault", "unshare")
    if not key_stores.succeeds(f"{key_stores.ISOLATED} true"):
        key_stores.unavailable(pytestconfig, "Vault runs only in a network namespace")
    with key_stores.vault(tmp_path_factory.mktemp("vault")) as server:
        yield server


@pytest.fixture
def vault(vault_server):
    return vault_server.uri


@pytest.fixture
def logins(monkeypatch):
    sent, login = [], TokenConnection.login
    monkeypatch.setattr(TokenConnection, "login", lambda c, pin: sent.append(pin) or login(c, pin))
    return sent


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return tmp_path / "keys"


@pytest.fixture
def ring(directory: Path) -> FileKeyring:
    made = make_file_ring(directory)
    made.create("node", SEED, NEXT)
    return made
