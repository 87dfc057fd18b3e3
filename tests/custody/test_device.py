"""Secrets of devices, and devices that fail."""

import ssl
import subprocess

import pytest

from hive.custody import device, pins
from hive.custody.keyfile import DeviceKey, Keys, KeySeries, pack
from hive.custody.location import parse
from hive.custody.signer import WrongPin
from hive.errors import ConfigError, CustodyUnavailable
from simulations.benchmarks.fixtures.softhsm import PIN, URI
from tests.custody.custody_rings import make_file_ring
from tests.custody.helpers import signer_at, slow, works
from tests.support.custody.key_stores import relay, require, secret_file


def test_software_keys_keep_the_released_file_format():
    assert isinstance(pack([KeySeries.of("root", 1, [bytes(32)] * 3)]), Keys)


def test_a_pin_file_is_private_and_holds_one_line(tmp_path):
    path = secret_file(tmp_path / "pin", "\ufeff1234\r")
    assert pins.from_file(path)[0] == "1234"
    path.write_bytes("1234\r\n".encode("utf-16"))
    assert pins.from_file(path)[0] == "1234"
    too_long = ("1" * 5_000).encode("utf-16")
    for content in (b"", b"12\n34", b"\xff", b"1" * 5_000, "1234".encode("utf-16-le"), too_long):
        path.write_bytes(content)
        with pytest.raises(ConfigError, match="does not contain"):
            pins.from_file(path)
    path.chmod(0o644)
    with pytest.raises(ConfigError, match="every user"):
        pins.from_file(path)


def test_a_descriptor_serves_one_device_and_the_prompt_the_next(tmp_path, monkeypatch):
    one, other = parse(URI), parse("pkcs11:token=other?module-name=a")
    monkeypatch.setattr(pins, "prompt", lambda question: "typed")
    with secret_file(tmp_path / "pin").open() as file:
        monkeypatch.setattr(pins, "descriptor", str(file.fileno()))
        with pytest.raises(ConfigError, match="one secret"):
            device.read_secrets([one, other])
        assert [device.read_secrets([each])[0][1] for each in (one, other)] == [PIN, "typed"]


@slow
def test_a_wrong_pin_is_sent_once_even_across_restarts(softhsm, tmp_path, logins):
    signer = signer_at(softhsm, tmp_path)
    secret_file(tmp_path / "pin", "wrong")
    for _ in range(3):
        with pytest.raises(WrongPin):
            signer.check()
        device.close_all()
    device.device_at(signer.location).secret = "mistyped"
    assert [works(signer), works(signer)] == [False, False]
    secret_file(tmp_path / "pin")
    assert works(signer)
    assert logins == [PIN, "wrong", "mistyped", PIN]


@slow
def test_a_mistyped_unlock_does_not_lock_a_working_device(softhsm):
    device.unlock(URI, PIN)
    signer = signer_at(URI)
    with pytest.raises(WrongPin):
        device.unlock(URI, "wrong")
    assert works(signer)


@slow
def test_a_signature_by_another_key_is_refused(softhsm):
    one, other = (device.generate(softhsm, label) for label in ("hive-a", "hive-b"))
    with pytest.raises(CustodyUnavailable, match="does not verify"):
        device.DeviceSigner(DeviceKey(softhsm, one.label, other.public)).check()


@slow
def test_keys_are_relocated_only_to_where_they_are(softhsm, tmp_path):
    ring = make_file_ring(tmp_path / "keys")
    ring.generate("root", softhsm)
    with pytest.raises(CustodyUnavailable, match="not present"):
        ring.relocate(softhsm, softhsm.replace("token=hive", "token=other"))
    moved = f"{URI}&pin-source={(tmp_path / 'pin').rename(tmp_path / 'moved')}"
    assert ring.relocate(softhsm, moved) == ["root"]
    assert works(ring.next_signer("root"))


@slow
def test_vault_keys_cannot_be_exported_and_survive_a_rotation_in_vault(vault_server):
    signer, admin = signer_at(vault_server.uri), vault_server.admin
    label = signer.reference.label
    assert "not exportable" in admin.get(f"transit/export/signing-key/{label}").text
    admin.post(f"transit/keys/{label}/rotate").raise_for_status()
    assert works(signer)
    with pytest.raises(WrongPin):
        device.unlock(vault_server.uri, "wrong")


@slow
def test_vault_over_tls_needs_a_trusted_certificate(vault_server, tmp_path, pytestconfig):
    require(pytestconfig, "openssl")
    line = "openssl req -x509 -newkey ed25519 -nodes -keyout key -out crt -subj /CN=vault -addext"
    subprocess.run([*line.split(), "subjectAltName=IP:127.0.0.1"], cwd=tmp_path, check=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "crt", tmp_path / "key")
    with relay(vault_server.socket, tls) as port:
        uri = f"vault://127.0.0.1:{port}/transit?{vault_server.uri.partition('?')[2]}"
        with pytest.raises(CustodyUnavailable, match="CERTIFICATE_VERIFY_FAILED"):
            signer_at(uri)
        assert works(signer_at(f"{uri}&ca-file={tmp_path}/crt"))
