"""An invite lists every usable address, and the joiner tries them all."""

from contextvars import copy_context
from types import SimpleNamespace

import pytest
import trio
from trio.testing import MockClock

from cli.start.reachability import require_route_to
from cli.start.sharing.contact import reconnect
from cli.start.sharing.steps import Sharing
from hive.errors import ConfigError, TransportError
from hive.federation.project_invites import ProjectInvite
from hive.node.config import NodeConfig
from hive.node.home import first_settings
from hive.node.identity.addresses import AdvertisedAddresses
from hive.node.issuer import inviter
from hive.node.issuer.messages import EnrolmentLetter, EnrolmentReply
from hive.node.network.local_addresses import system_interfaces
from hive.node.network.sockets import SOCKETS
from hive.protocol.discovery.contact import Address

INTERFACES = [
    ("lo", "127.0.0.1"),
    ("tailscale0", "100.64.0.11"),
    ("tailscale0", "fd7a::11"),
    ("wlan0", "192.168.1.20"),
    ("wlan0", "fe80::1%wlan0"),
    ("eth0", "169.254.3.4"),
    ("docker0", "172.17.0.1"),
]


@pytest.mark.parametrize(
    ("listen", "advertise", "others"),
    [
        ("0.0.0.0:7440", "", ["100.64.0.11:7440"]),
        ("[::]:7440", "", ["[fd7a::11]:7440"]),
        ("0.0.0.0:7440", "192.168.1.20", []),
        ("192.168.1.20:7440", "", []),
    ],
)
def test_an_invite_lists_other_interfaces_unless_an_address_was_chosen(listen, advertise, others):
    settings = first_settings("laptop", "me", listen, advertise, ())
    addresses = AdvertisedAddresses(settings, SimpleNamespace(boot=1), None, list, None)
    addresses.serve([(settings.listen, 7440)], [7440])
    addresses.announced = (Address("192.168.1.20", 7440, 7440),)
    context = copy_context()
    context.run(SOCKETS.set, SOCKETS.get()._replace(interfaces=lambda: INTERFACES))
    assert context.run(lambda: addresses.invite_addresses) == ("192.168.1.20:7440", *others)


def test_a_server_must_have_an_address_family_on_which_the_inviter_listens(monkeypatch):
    monkeypatch.setattr(NodeConfig, "outbound_proxy", None)
    with pytest.raises(ConfigError, match="only on IPv4"):
        require_route_to(NodeConfig(), "0.0.0.0:7440", "[fd00::5]:7440")
    require_route_to(NodeConfig(also_listen=("::",)), "0.0.0.0:7440", "[fd00::5]:7440")
    require_route_to(NodeConfig(), "0.0.0.0:7440", "hub.test:7440")


def test_the_system_lists_its_interfaces():
    assert "127.0.0.1" in [host for _, host in system_interfaces()]


def test_a_joiner_passes_over_silent_addresses_and_other_nodes(monkeypatch):
    replies = {"stranger": EnrolmentReply(b"", b""), "inviter": EnrolmentReply(b"sealed", b"")}

    async def exchange(address, payload, proxy):
        if address not in replies:
            raise TransportError(f"{address}: timed out")
        return replies[address].to_body()

    def ask(*addresses):
        return trio.run(inviter.ask_inviter, addresses, EnrolmentLetter(bytes(200)))

    monkeypatch.setattr(inviter, "exchange", exchange)
    assert ask("home", "stranger", "inviter") == replies["inviter"]
    assert ask("stranger", "vpn") == replies["stranger"]
    with pytest.raises(TransportError, match="home: timed out; vpn: timed out") as failure:
        ask("home", "vpn")
    assert "--advertise" in failure.value.hint


def test_an_address_that_loses_packets_delays_a_joiner_by_a_quarter_second(monkeypatch):
    async def exchange(address, payload, proxy):
        if address != "vpn":
            await trio.sleep(5)
            raise TransportError(f"{address}: timed out")
        return EnrolmentReply(b"sealed", b"").to_body()

    async def ask():
        letter = EnrolmentLetter(bytes(200))
        await inviter.ask_inviter(["wifi", "dock", "vpn"], letter, on_answer=answered.append)
        return trio.current_time()

    answered = []
    monkeypatch.setattr(inviter, "exchange", exchange)
    assert trio.run(ask, clock=MockClock(autojump_threshold=0)) == 0.5
    assert answered == ["vpn"]


def test_a_failed_repair_names_the_addresses_and_does_not_block_a_new_project():
    said = []
    session = SimpleNamespace(call=lambda *_, **__: {"reached": False}, say=said.append)
    run = Sharing(session, None, is_dry_run=False, is_confirmed=True)
    released = ProjectInvite(
        federation=bytes(32),
        namespace="home/shop",
        repository="shop",
        origin="",
        invitee="bob",
        partners=("home",),
        founder="ann",
        org_invite="",
    )
    bound = {"founder": "ann", "namespace": "home/shop"}
    reconnect(run, released, bound)
    assert not said
    invite = released.for_member(("lan:7440", "vpn:7440"))
    problem = "ann's node did not answer at lan:7440, vpn:7440"
    with pytest.raises(TransportError, match=problem):
        reconnect(run, invite, bound)
    reconnect(run, invite, bound | {"namespace": "bob/home/shop"})
    assert problem in said[0]
