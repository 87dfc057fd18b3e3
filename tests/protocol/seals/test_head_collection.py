"""The streams that a node opens to collect log heads."""

from hive.protocol.pins import StreamPins
from hive.protocol.seals.head_collection import LINGER_US, CollectHeads
from hive.wire.clock import SECOND_US
from tests.support.protocol.peer_world import three


def test_revoking_agents_in_a_row_pins_each_stream_once_and_then_releases_it(monkeypatch):
    world, _, nodes, agents = three()
    holder = nodes[1].peer.core
    requested = []
    received = StreamPins.received

    def recording(pins, message, sender, now):
        if pins.core is holder:
            requested.append(message.is_pinned)
        return received(pins, message, sender, now)

    monkeypatch.setattr(StreamPins, "received", recording)
    command = CollectHeads(agents[0].record.inception, is_agent=True, timeout_us=SECOND_US)
    for _ in range(3):
        request = world.ask(nodes[0], command)
        world.run(1)
        assert len(nodes[0].answers[request].answered) == 2
    assert requested == [True]
    world.run(LINGER_US / SECOND_US)
    assert requested == [True, False]
