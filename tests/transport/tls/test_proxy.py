"""Proxy settings, and CONNECT against a scripted server on loopback."""

from functools import partial

import pytest
import trio

from hive.errors import ConfigError, TransportError
from hive.node import config
from hive.node.config import NodeConfig
from hive.testbed.loopback import free_addresses
from hive.transport.tls.proxy import RESPONSE_BYTES_MAX, Proxy, ProxyError

TARGET = ("127.0.0.1", 7_440)
"""Only named in requests: the scripted proxy connects to nothing."""


def connect(response, login=""):
    """The request that the proxy got, and the error of the attempt or None."""
    requests = []

    async def answer(stream):
        requests.append(await stream.receive_some())
        await stream.send_all(response)

    async def main():
        async with trio.open_nursery() as nursery:
            (listener,) = await nursery.start(partial(trio.serve_tcp, answer, 0, host="127.0.0.1"))
            proxy = Proxy.parse(f"http://{login}127.0.0.1:{listener.socket.getsockname()[1]}")
            try:
                await (await proxy.connect(TARGET, 60)).aclose()
            except TransportError as error:
                return error
            finally:
                nursery.cancel_scope.cancel()

    error = trio.run(main)
    return requests[0], error


def test_the_request_names_the_target_and_carries_decoded_credentials():
    request, error = connect(b"HTTP/1.0 200 Connection established\r\n\r\n", "me:p%40ss@")
    assert error is None
    assert request == (
        b"CONNECT 127.0.0.1:7440 HTTP/1.1\r\nHost: 127.0.0.1:7440\r\n"
        b"Proxy-Authorization: Basic bWU6cEBzcw==\r\n\r\n"
    )


@pytest.mark.parametrize(
    ("response", "login", "said", "hint"),
    [
        (b"HTTP/1.1 407 No\r\n\r\n", "", "requires credentials (HTTP 407)", "USER:PASSWORD"),
        (b"HTTP/1.1 407 No\r\n\r\n", "me:sesame@", "rejected the credentials", "Basic"),
        (b"HTTP/1.1 403 No\r\n\r\n", "me:sesame@", "does not allow connections", "port 7440"),
        (b"SSH-2.0-OpenSSH\r\n", "", "no valid HTTP response", "an HTTP proxy"),
        (b"", "", "no valid HTTP response", "an HTTP proxy"),
        (b"HTTP/1.1 200 " + b"x" * RESPONSE_BYTES_MAX + b"\r\n\r\n", "", "no valid", "proxy"),
    ],
    ids=["no password", "wrong password", "forbidden", "not HTTP", "closed", "too long"],
)
def test_a_refusal_names_its_cause_and_never_the_password(response, login, said, hint):
    _, error = connect(response, login)
    assert isinstance(error, ProxyError)
    assert said in str(error)
    assert hint in error.hint
    assert "sesame" not in str(error) + error.hint


def test_a_peer_that_is_down_is_not_the_proxys_fault():
    _, error = connect(b"HTTP/1.1 503 Unavailable\r\n\r\n")
    assert type(error) is TransportError


def test_an_unreachable_proxy_is_named():
    (address,) = free_addresses(1)
    with pytest.raises(ProxyError, match=f"the proxy at {address} is unreachable"):
        trio.run(Proxy.parse(address).connect, TARGET, 60)


def test_a_host_name_cannot_inject_text_into_the_request():
    with pytest.raises(TransportError, match="cannot be reached through a proxy"):
        trio.run(Proxy.parse(free_addresses(1)[0]).connect, ("::1%x HTTP/1.1", 1), 60)


@pytest.mark.parametrize(
    "url",
    ["socks5://me:sesame@p:1", "https://p:1", "http://me:sesame@p:x", "me:1/sesame@p", "http://"],
)
def test_a_bad_url_is_refused_without_being_quoted(url):
    with pytest.raises(ConfigError, match="proxy") as caught:
        NodeConfig(proxy=url)
    assert "sesame" not in str(caught.value) + caught.value.hint


def test_loopback_and_listed_destinations_are_dialled_directly():
    proxy = Proxy.parse("p:3128", ["10.0.0.0/8", " .corp.example", "2001:db8::1", ""])
    direct = "127.0.0.9", "::1", "localhost", "10.1.2.3", "a.corp.example", "2001:db8::1"
    assert not any(map(proxy.is_used_for, direct))
    assert all(map(proxy.is_used_for, ("192.0.2.1", "notcorp.example", "2001:db8::2")))
    assert not Proxy.parse("p:3128", ["*"]).is_used_for("192.0.2.1")


def test_proxy_environment_variables_are_opt_in(monkeypatch):
    for name in ("https_proxy", "no_proxy", "HIVE_PROXY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HTTPS_PROXY", "http://p:3128")
    monkeypatch.setenv("NO_PROXY", "192.0.2.1,example.org")
    assert NodeConfig().outbound_proxy is None
    assert config.proxy_before_home() is None
    proxy = NodeConfig(proxy="environment").outbound_proxy
    assert proxy.address == ("p", 3_128)
    assert [proxy.is_used_for(host) for host in ("192.0.2.1", "192.0.2.2")] == [False, True]


def test_settings_with_a_password_are_private(tmp_path):
    settings = NodeConfig(proxy="http://me:sesame@p:3128", no_proxy=("10.0.0.0/8",))
    config.write(path := tmp_path / "config.toml", settings)
    assert config.load(path, {}) == settings
    assert path.stat().st_mode & 0o077 == 0
    assert "sesame" not in repr(settings) + repr(settings.outbound_proxy)


def test_interim_responses_are_skipped():
    interim = b"HTTP/1.1 100 Continue\r\n\r\n"
    assert connect(interim * 2 + b"HTTP/1.1 200 OK\r\n\r\n")[1] is None
    assert "HTTP 403" in str(connect(interim + b"HTTP/1.1 403 No\r\n\r\n")[1])


@pytest.mark.parametrize("host", ["n.a.example", "192.0.2.5", "2001:db8::1"])
def test_a_no_proxy_entry_with_a_port_applies_only_to_that_port(host):
    proxy = Proxy.parse("127.0.0.1:1", ["a.example:7440", "192.0.2.5:7440", "[2001:db8::1]:7440"])
    assert not proxy.is_used_for(host, 7440)
    assert proxy.is_used_for(host, 443)
