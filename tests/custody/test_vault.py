"""A real Vault that expires tokens, retires key versions, limits rates or lags."""

import json
import time

import httpx2
import pytest

from hive.custody import device
from hive.custody.location import parse
from hive.custody.vault import VaultConnection
from hive.errors import CustodyUnavailable
from tests.support.cli.shell import Laptop
from tests.support.custody.key_stores import secret_file
from tests.support.node.node_world import eventually

pytestmark = pytest.mark.slow


def with_token(server, path, **options):
    """A URI with a new token, and a function that looks the token up."""
    made = server.admin.post("auth/token/create", json={"policies": ["hive"], **options})
    token = made.json()["auth"]["client_token"]
    uri = f"{server.uri.partition('?')[0]}?token-source={secret_file(path, token)}"
    return uri, lambda: server.admin.post("auth/token/lookup", json={"token": token}).json()["data"]


def test_a_node_renews_its_token_and_warns_of_one_that_ends(vault_server, tmp_path):
    def warnings():
        found = json.loads(hive.type("doctor", "--json").stdout)["findings"]
        return [each for each in found if each["code"] == "custody_token_expiring"]

    hive = Laptop(tmp_path / "home")
    periodic, look_up = with_token(vault_server, tmp_path / "periodic", period="1h")
    hive.ask("init", "--listen", "127.0.0.1:0", "--custody", periodic, "--up")
    try:
        eventually(lambda: look_up().get("last_renewal"), "a renewal")
        eventually(lambda: hive.ask("status")["custody"][0]["token_expires_in_s"], "its report")
        assert not warnings()
        capped, _ = with_token(vault_server, tmp_path / "capped", ttl="2h", explicit_max_ttl="2h")
        hive.ask("agent", "issue", "scribe", "--custody", capped)
        eventually(warnings, "a warning")
        assert [each["detail"][:17] for each in warnings()] == ["it expires in 1:5"]
    finally:
        hive.ask("down")


@pytest.mark.parametrize(
    ("options", "is_known"), [({"renewable": False}, True), ({"no_default_policy": True}, False)]
)
def test_a_token_that_may_not_be_renewed_still_signs(vault_server, tmp_path, options, is_known):
    uri, _ = with_token(vault_server, tmp_path / "token", ttl="1h", **options)
    signer, held = device.DeviceSigner(device.generate(uri, "hive-a")), device.device_at(parse(uri))
    held.renew(signer.location)
    signer.check()
    assert (held.lifetime_at(signer.location) is not None) == is_known
    assert not held.is_renewal_due(signer.location)


@pytest.mark.parametrize("settings", [["encryption"], ["encryption", "decryption"]])
def test_the_hint_for_a_retired_key_version_works(vault_server, settings):
    key = device.generate(vault_server.uri, f"hive-retired-{len(settings)}")
    admin, path = vault_server.admin, f"transit/keys/{key.label}"
    admin.post(f"{path}/rotate").raise_for_status()
    retired = {f"min_{each}_version": 2 for each in settings}
    admin.post(f"{path}/config", json=retired).raise_for_status()
    with pytest.raises(CustodyUnavailable) as raised:
        device.DeviceSigner(key).check()
    advised = dict(word.split("=") for word in raised.value.hint.split() if "=" in word)
    admin.post(f"{path}/config", json=advised).raise_for_status()
    device.DeviceSigner(key).check()


def test_a_rate_limit_keeps_the_connection_and_is_waited_out(vault, monkeypatch):
    """Quotas do not work on the dev server's Unix socket, so the 429s are injected."""
    signer = device.DeviceSigner(device.generate(vault, "hive-limited"))
    send, sent, waits = httpx2.Client.send, [], ["1", "", "200"]

    def limited(client, request, **options):
        sent.append((client, request.url.path))
        if not (wait := waits.pop(0)):
            return send(client, request, **options)
        errors = {"errors": ["rate limit quota exceeded"]}
        return httpx2.Response(429, headers={"Retry-After": wait}, json=errors)

    monkeypatch.setattr(httpx2.Client, "send", limited)
    signer.check()
    for _ in range(3):
        with pytest.raises(CustodyUnavailable, match="429") as raised:
            signer.check()
        assert "quota" in raised.value.hint
    assert sent == [(sent[0][0], "/v1/transit/sign/hive-limited")] * 3
    assert device.device_at(signer.location)._retry_at > time.perf_counter() + 60


def test_a_new_key_is_awaited_on_a_lagging_standby(vault, monkeypatch):
    """The dev server has no standby, so its answers are replaced by those of one that lags."""
    exchange = VaultConnection._exchange
    lagging = {
        ("keys/hive-late", False): [(404, {"errors": []}, 0), (412, {"errors": ["index"]}, 0)],
        ("sign/hive-late", True): [(400, {"errors": ["signing key not found"]}, 0)],
    }

    def lag(connection, path, body):
        stale = lagging.get((path, body is not None))
        return stale.pop() if stale else exchange(connection, path, body)

    monkeypatch.setattr(VaultConnection, "_exchange", lag)
    device.generate(vault, "hive-late")
    assert not any(lagging.values())
