from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.machine import Token, Verified, Verify
from hive.protocol.messages import Interest, Records
from tests.compatibility.helpers import STRANGER, alone


def test_metering_charges_through_its_released_methods():
    world, node, _ = alone()
    tolls, now, too_large = node.peer.tolls, world.now(node), 2**40
    datagram = ev.DatagramOpened(STRANGER, ev.SMALL_TALK, b"x")
    assert tolls.linked(datagram, now)[0].refusal.reason == refusals.NO_SESSION
    assert tolls.datagram(datagram, now) == tolls.message(Records(()), STRANGER, 1, now) == []
    assert tolls.pledge(STRANGER, Verify(Token(1), ()), now, is_spared=False)
    tolls.redeem(Verified(Token(1), ()), now)
    sent = (ev.SendFrame(STRANGER, b"x"),)
    assert tolls.answered(STRANGER, sent, now, is_told_on=True) == list(sent)
    refused = [
        *tolls.ask(STRANGER, too_large, now),
        *tolls.frame("own", STRANGER, too_large, (1, 0), now),
        *tolls.message(Interest(()), STRANGER, too_large, now),
    ]
    assert [each.refusal.detail for each in refused] == ["asks", "own", Interest.LABEL]
