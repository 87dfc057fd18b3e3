from __future__ import annotations

from pathlib import Path

import pytest

from hive.node.identity.records import agent_renewal
from hive.trust.envelope import parse_untrusted
from hive.trust.verification.state import TrustConfig
from tests.node.identity.helpers import DAY_MS
from tests.support.node.node_world import Skew, found, living, run

pytestmark = pytest.mark.virtual_time


def test_a_client_with_an_evicted_record_is_given_the_newest_one(
    tmp_path: Path, skew: Skew
) -> None:
    """The answer to its last request was lost, and it has been offline since."""
    home = found(tmp_path, ("acme",)).member("acme")

    async def main() -> None:
        async with living(home, is_online=False) as node:
            trust, renewal = node.node.peer.core.trust, node.node.identity.renewal
            trust._config = TrustConfig(leaf_count_max=4)
            first = renewal.agents()["me"].id
            for day in range(1, 5):
                skew.ms = day * DAY_MS
                await node.node.renewer.renew_what_is_due()
            assert trust.signed(first) is None
            letter = agent_renewal(node.node.signers.named("agent-me"), first)
            reply, _ = node.node.identity.issuer_service.renew(letter)
            assert parse_untrusted(reply.records[-1]).id == renewal.agents()["me"].id

    run(main)
