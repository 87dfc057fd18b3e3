"""What an issuer signs once a policy exists."""

import pytest

from hive.errors import NotPermitted
from hive.node.home import Home
from hive.node.identity.records import node_renewal
from hive.protocol.policy.vouching import vouched_epoch
from tests.node.issuer.test_issuer import enrol
from tests.support.cli.shell import done
from tests.support.node.node_world import HOUR_MS, address, living, run, settled

pytestmark = pytest.mark.virtual_time


def epoch_of(node):
    core = node.peer.core
    return vouched_epoch(core.trust.signed(core.own.record).record)


def test_renewed_records_carry_the_policy_epoch(tmp_path, skew):
    done(f"init --org acme --home {tmp_path}/one --listen {address()}")

    async def enact(node, name):
        action = await node.call("policy_propose", source=f'namespace = "{name}"', approve=True)
        assert action["state"] == "active"
        return action["epoch"]

    async def main():
        async with living(Home(tmp_path / "one")) as one:
            first = await enact(one, "acme/x")
            async with living(await enrol(one, "two")) as two:
                node = two.node
                assert epoch_of(node) == first
                await settled([one, two])
                second = await enact(one, "acme/y")

                letter = node_renewal(node.keyring, node.peer.core.own.record)
                reply, _ = await node.renewer.request(letter)
                await node.renewer.accept(reply)
                assert epoch_of(node) == second

                skew.ms = 25 * HOUR_MS
                with pytest.raises(NotPermitted, match="renew it first"):
                    await two.call("rotate", name="node")

    run(main)
