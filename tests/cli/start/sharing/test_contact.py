"""A joiner tries every address that its invite lists."""

from functools import partial
from types import SimpleNamespace

import pytest
import trio
from trio.testing import MockClock

from cli.start.sharing.contact import reconnect
from cli.start.sharing.steps import Sharing
from hive.errors import TransportError
from hive.federation.project_invites import ProjectInvite
from hive.node.issuer import inviter
from hive.node.issuer.messages import EnrolmentLetter, EnrolmentReply

ask_directly = partial(inviter.ask_inviter, proxy=None, decrypt=lambda sealed: None)


def test_a_joiner_passes_over_silent_addresses_and_other_nodes(monkeypatch):
    replies = {"stranger": EnrolmentReply(b"", b""), "inviter": EnrolmentReply(b"sealed", b"")}

    async def exchange(address, payload, proxy):
        if address not in replies:
            raise TransportError(f"{address}: timed out")
        return replies[address].to_body()

    def ask(*addresses):
        return trio.run(ask_directly, addresses, EnrolmentLetter(bytes(200)))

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
        await ask_directly(["wifi", "dock", "vpn"], letter, on_answer=answered.append)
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
