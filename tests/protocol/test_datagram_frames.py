from __future__ import annotations

import pytest

from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.dissemination.messages import Prune
from hive.protocol.messages import Push, Records, StatementsWanted, WantRevocations
from hive.trust.records import FreshnessRecord
from tests.protocol.helpers import is_frame, mesh


def test_a_frame_by_datagram_without_a_link_is_refused() -> None:
    world, (here, there, _) = mesh(3)
    sender = there.peer.core.own.peer
    records = there.peer.core.trust.records_of(FreshnessRecord)
    said = Records(tuple(each.to_bytes() for each in records)).to_body()
    talk = ev.DatagramOpened(sender, ev.SMALL_TALK, said)
    wanted = ev.DatagramOpened(sender, ev.SMALL_TALK, StatementsWanted(1).to_body())
    assert any(is_frame(each) for each in here.peer.handle(wanted, world.now(here)))
    here.peer.handle(ev.StreamClosed(sender), world.now(here))
    for each in (talk, wanted):
        (refused,) = here.peer.handle(each, world.now(here))
        assert isinstance(refused, ev.RefusedNews)
        assert refused.refusal.reason == refusals.NO_SESSION


def test_a_large_push_that_crosses_the_end_of_its_stream_does_not_ban_the_sender():
    world, (here, there, _) = mesh(3)
    sender = there.peer.core.own.peer
    now = world.now(here)
    here.peer.handle(ev.StreamClosed(sender), now)
    push = Push(1, 0, b"", tuple(b"delta %d" % number for number in range(50)))
    effects = here.peer.handle(ev.FrameReceived(sender, push.to_body()), now)
    refused = [effect for effect in effects if isinstance(effect, ev.RefusedNews)]
    assert {news.refusal.reason for news in refused} == {refusals.NO_SESSION}
    assert sum(news.count for news in refused) == 50
    assert not here.peer.metering.is_shunned(sender, now)


@pytest.mark.parametrize("kind", [ev.SMALL_TALK, ev.DISSEMINATION])
def test_a_frame_that_no_release_sends_by_datagram_is_refused_there(kind: int) -> None:
    """Threat (key thief): Posing as a peer towards the node whose datagram key was stolen.
    Defence: Only the frames of idle links and of the overlay are accepted in a datagram.
    """
    world, (here, there, _) = mesh(3)
    sender, now = there.peer.core.own.peer, world.now(here)
    request = WantRevocations(bytes(32)).to_body()
    assert any(map(is_frame, here.peer.handle(ev.FrameReceived(sender, request), now)))
    for frame in (request, Prune("commons").to_body()):
        (refused,) = here.peer.handle(ev.DatagramOpened(sender, kind, frame), now)
        assert isinstance(refused, ev.RefusedNews)
        assert refused.refusal.reason == refusals.MALFORMED
