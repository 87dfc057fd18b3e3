"""Invites and rotations wait for the disk without stopping the event loop."""

import pytest
import trio

from hive.api.admin import identities
from hive.node.node import running
from tests.support.node.node_operator import founded


@pytest.mark.integration
def test_an_invite_and_a_rotation_never_block_the_loop_on_a_commit(tmp_path, monkeypatch):
    home, answered = founded(tmp_path), []

    async def invite(node):
        answered.append(await identities.invite(node, "node", "b", "", "", "", (), 1))

    async def main():
        async with running(home, home.settings(), None, is_online=True) as node:
            apply = node.store.apply

            def checked(writes):
                with pytest.raises(RuntimeError):  # only a worker thread has no task
                    trio.lowlevel.current_task()
                apply(writes)

            with monkeypatch.context() as patch:
                patch.setattr(node.store, "apply", checked)
                async with trio.open_nursery() as nursery:
                    with node.store.commit_lock:
                        nursery.start_soon(invite, node)
                        for _ in range(10):
                            await trio.lowlevel.checkpoint()
                        assert not answered
                assert answered
                assert (await identities.rotate(node, "me"))["is_old_key_ended"]

    trio.run(main)
