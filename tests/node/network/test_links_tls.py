"""Frames that a link writes to its socket without its sending task, on real sockets."""

from functools import partial
from types import SimpleNamespace

import trio
import trio.testing

from hive.node.network.links import Links
from hive.node.network.outbox import WRITE_BYTES
from hive.protocol import events as ev
from hive.transport.stream_config import StreamConfig
from hive.wire.ids import peer_id
from tests.support.node.node_world import run, until
from tests.support.transport.stream_nodes import tls_pair


def with_link(scene):
    """Runs `scene` with a sender's link. Its peer reads only one frame until `may_read` is set."""
    pair = tls_pair(StreamConfig())
    may_read, heard = trio.Event(), []

    def post(event):
        if isinstance(event, ev.FrameReceived):
            heard.append(event.untrusted_payload)

    async def has_room(sender):
        await may_read.wait()

    async def answer(stream, untrusted):
        return False

    async def main():
        here, there = (
            Links(each, post, has_room, answer, post_last=post)
            for each in (pair.client, pair.server)
        )
        async with trio.open_nursery() as nursery:
            await nursery.start(here.run, [])
            (port,) = await nursery.start(there.run, [pair.listen_at])
            node = pair.server_member
            peer = peer_id(node.inception, node.record.org)
            here.open(ev.OpenStream(peer, node.inception, pair.listen_at[0], port))
            await until(lambda: here.peers and there.peers, "a stream")
            await trio.testing.wait_all_tasks_blocked()
            ends = SimpleNamespace(link=here.link_to(peer), may_read=may_read, heard=heard)
            await scene(partial(here.send, peer), ends)
            nursery.cancel_scope.cancel()

    run(main)


def test_the_rest_of_a_partial_write_is_sent_without_a_further_frame():
    async def scene(send, ends):
        sent = []
        while not ends.link.stream.has_unsent:
            sent.append(len(sent).to_bytes(4) * (WRITE_BYTES // 4))
            send(sent[-1])
        assert ends.link.is_empty
        ends.may_read.set()
        await until(lambda: len(ends.heard) == len(sent), "all frames", within_s=30)
        assert ends.heard == sent

    with_link(scene)


def test_a_frame_is_kept_for_the_next_stream_once_the_link_is_closing():
    """The peer reads nothing after the frame that asks it to close."""

    async def scene(send, ends):
        ends.link.start_closing()
        send(b"late")
        assert ends.link.take_some() == [b"late"]

    with_link(scene)
