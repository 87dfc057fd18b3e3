"""URIs, secrets, and devices that fail."""

import os
import signal
import ssl
import subprocess

import pkcs11
import pytest

from hive.custody import device, pins
from hive.custody.keyfile import DeviceKey, Keys, KeySeries, pack
from hive.custody.location import parse
from hive.custody.pkcs11 import TokenConnection, find_module
from hive.custody.signer import CustodyUnavailable, WrongPin
from hive.errors import ConfigError
from simulations.benchmarks.fixtures.softhsm import PIN, URI
from tests.custody.custody_rings import make_file_ring
from tests.support.cli.shell import typed
from tests.support.custody.key_stores import relay, require, secret_file
from tests.support.node.node_world import eventually

slow = pytest.mark.slow


def signer_at(uri, directory=None):
    return device.DeviceSigner(device.generate(uri, f"hive-{os.getpid()}-test"), directory)


def works(signer):
    try:
        signer.check()
    except CustodyUnavailable:
        return False
    return True


@pytest.fixture
def logins(monkeypatch):
    sent, login = [], TokenConnection.login
    monkeypatch.setattr(TokenConnection, "login", lambda c, pin: sent.append(pin) or login(c, pin))
    return sent


@pytest.mark.parametrize(
    ("uri", "problem"),
    [
        (f"{URI}&pin-value=hunter2", "secret"),
        ("pkcs11:token=a;pin-value=hunter2?module-name=a", "secret"),
        ("pkcs11:token=a?module-path=/a;pin-value=hunter2", "secret"),
        ("vault://hunter2@vault.invalid/transit", "secret"),
        ("vault://vault.invalid/transit?token=hunter2", "secret"),
        (f"{URI}&pin-source=hunter2", "relative"),
        (f"{URI}&hunter2", "unsupported"),
        (f"{URI}&algorithm=rsa", "algorithm"),
        (f"{URI}&timeout=0", "timeout"),
        ("pkcs11:token=a;token=b?module-name=a", "exactly one"),
        ("pkcs11:token=a", "module"),
        ("pkcs11:?module-name=a", "name the token"),
        ("vault+http://vault.invalid/transit", "loopback"),
        ("vault://vault.invalid/../sys", "mount"),
        ("vault://vault.invalid:x/transit", "port"),
        ("hunter2", "scheme"),
    ],
)
def test_a_bad_uri_is_refused_without_echoing_it(uri, problem):
    with pytest.raises(ConfigError, match=problem) as caught:
        parse(uri)
    assert "hunter2" not in f"{caught.value}{caught.value.hint}"


def test_a_bad_uri_leaves_no_home(tmp_path):
    assert typed(f"init --home {tmp_path}/home --custody {URI}&pin-value=1").exit_code == 2
    assert not list(tmp_path.iterdir())


def test_percent_encoding_and_order_do_not_make_another_device():
    one = parse("pkcs11:token=My%20HSM;serial=7?module-path=/a.so&pin-source=file:///run/pin")
    assert (one.selector["token"], one.secret_file) == ("My HSM", "/run/pin")
    assert one.name == parse("pkcs11:serial=%37;token=My HSM?module-path=/a.so").name


def test_software_keys_keep_the_released_file_format():
    assert isinstance(pack([KeySeries.of("root", 1, [bytes(32)] * 3)]), Keys)


def test_a_pin_file_is_private_and_holds_one_line(tmp_path):
    path = secret_file(tmp_path / "pin", "\ufeff1234\r")
    assert pins.from_file(path)[0] == "1234"
    for content in (b"", b"12\n34", b"\xff", b"1" * 5_000, "1234".encode("utf-16")):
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
def test_a_token_does_not_give_up_its_keys(softhsm):
    signer_at(softhsm)
    module = str(find_module("softhsm2"))
    try:
        with pkcs11.lib(module).get_token(token_label="hive").open(user_pin=PIN) as session:
            key = session.get_key(pkcs11.ObjectClass.PRIVATE_KEY)
            assert key[pkcs11.Attribute.NEVER_EXTRACTABLE]
            assert key[pkcs11.Attribute.LOCAL]
            with pytest.raises(pkcs11.AttributeSensitive):
                key[pkcs11.Attribute.VALUE]
    finally:
        pkcs11.unload(module)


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
def test_a_module_that_crashes_or_hangs_is_replaced(softhsm):
    signer = signer_at(softhsm + "&timeout=5")
    token = device.device_at(signer.location)
    token._connection._process.kill()
    signer.check()
    hanging = token._connection._process
    hanging.send_signal(signal.SIGSTOP)
    with pytest.raises(CustodyUnavailable, match="no response within 5 s"):
        signer.check()
    assert hanging.poll() is not None
    eventually(lambda: works(signer), "recovery")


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


@slow
def test_labels_fit_a_yubihsm_and_longer_ones_are_still_found(softhsm, tmp_path):
    ring, name = make_file_ring(tmp_path / "ring"), "agent-" + "n" * 57
    ring.generate(name, softhsm)
    assert [len(each["label"]) for each in ring.describe()] == [40, 40]
    released = [device.generate(softhsm, f"hive-{name}-{digit * 16}") for digit in "01"]
    ring.create("old", *released)
    assert all(works(ring.signer(each)) for each in (name, "old"))


@slow
def test_a_piv_card_is_refused_before_its_pin_is_tried(softhsm, logins):
    command = f"softhsm2-util --init-token --free --pin {PIN} --so-pin {PIN} --label".split()
    subprocess.run([*command, "YubiKey PIV #1"], check=True, capture_output=True)
    with pytest.raises(CustodyUnavailable, match="PIV cards are not supported"):
        signer_at(softhsm.replace("token=hive", "token=YubiKey%20PIV%20%231"))
    assert not logins
