"""Which PIN a device gets, and which keys a bad one affects. The token is a stand-in in memory."""

from contextlib import suppress
from pathlib import Path

import pytest
import trio
from nacl.signing import SigningKey

from cli.common.output import KEY, Failure
from hive import CustodyUnavailable
from hive.api.errors import from_plain, to_plain
from hive.custody import device
from hive.custody.signer import WrongPin
from hive.node.home import Home, initialise
from hive.node.monitoring.prometheus import exposition
from tests.custody.custody_rings import make_file_ring
from tests.support.custody.key_stores import secret_file
from tests.support.node.node_world import living

URI = "pkcs11:token=t?module-name=none"


class Token:
    def __init__(self):
        self.pin, self.keys, self.logins, self.is_present = "right", {}, [], True

    def open(self):
        if not self.is_present:
            raise CustodyUnavailable("the token is not present")
        return ["ed25519"]

    def login(self, secret):
        self.logins.append(secret)
        if secret != self.pin:
            raise WrongPin("wrong PIN")

    def generate(self, label, algorithm):
        return bytes(self.keys.setdefault(label, SigningKey.generate()).verify_key)

    def sign(self, label, algorithm, message):
        self.open()
        return self.keys[label].sign(message).signature

    def close(self):
        pass


@pytest.fixture
def token(monkeypatch):
    token = Token()
    monkeypatch.setattr(device, "_connection_to", lambda location: token)
    return token


def with_file(path: Path, pin: str) -> str:
    return f"{URI}&pin-source={secret_file(path, pin)}"


def test_new_keys_need_a_correct_pin_file_although_the_device_is_unlocked(token, tmp_path):
    ring, uri = make_file_ring(tmp_path / "keys"), with_file(tmp_path / "pin", "wrong")
    ring.generate("old")
    device.unlock(URI, "right")
    for make in (lambda: ring.generate("new", uri), lambda: ring.prepare("old", uri, 2)):
        with pytest.raises(WrongPin):
            make()
    assert (token.logins, token.keys) == (["right", "wrong"], {})


def test_an_accepted_unlock_clears_the_rejection_of_the_same_pin_in_a_file(token, tmp_path):
    ring = make_file_ring(tmp_path / "keys")
    ring.generate("root", with_file(tmp_path / "pin", "right"))
    uri = with_file(tmp_path / "pin", "changed")  # before the token's own PIN is changed
    with pytest.raises(WrongPin):
        ring.signer("root").check()
    token.pin = "changed"
    device.unlock(uri, "changed")
    ring.signer("root").check()
    device.close_all()
    ring.signer("root").check()
    assert token.logins == ["right", "changed", "changed", "changed"]


def test_a_bad_pin_file_affects_only_its_own_keys_and_an_outage_all(token, tmp_path):
    initialise(tmp_path / "home", custody=with_file(tmp_path / "one", "right"))

    async def states_after_signing(home, *names):
        for name in names:
            with suppress(CustodyUnavailable):
                await trio.to_thread.run_sync(home.node.signers.in_devices[name].check)
        found = (await home.call("keys"))["devices"]
        return {each["keys"][0]: each["state"] for each in found}

    async def run():
        async with living(Home(tmp_path / "home"), is_online=False) as home:
            await home.call("agent_issue", name="a", custody=with_file(tmp_path / "two", "right"))
            secret_file(tmp_path / "two", "wrong")
            for order in (("issuer", "agent-a"), ("agent-a", "issuer")):
                found = await states_after_signing(home, *order)
                assert found == {"agent-a": "locked", "agent-me": "ready"}
                assert f'hive_custody_up{{device="{URI}"}} 0' in exposition(home.node)
            secret_file(tmp_path / "two", "right")
            token.is_present = False
            assert set((await states_after_signing(home, "agent-a")).values()) == {"unavailable"}
            token.is_present = True
            assert set((await states_after_signing(home, "issuer")).values()) == {"ready"}

    trio.run(run)
    assert token.logins.count("wrong") == 1


def test_a_running_node_reports_a_device_error_as_one():
    sent = to_plain(WrongPin("wrong PIN"))
    assert sent["type"] == "ResourceError"  # what older clients read
    assert type(from_plain(sent)) is CustodyUnavailable
    assert Failure(from_plain(sent)).exit_code == KEY
