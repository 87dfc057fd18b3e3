from __future__ import annotations

from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from hive.addresses import format_address
from hive.node.identity.records import agent_renewal
from hive.node.issuer.client import ask_for_renewal
from hive.trust.crypto.keys import Ed25519Key
from hive.trust.envelope import parse_untrusted, sign_record
from tests.node.network.helpers import laptop
from tests.node.node_impostor import living_impostor
from tests.support.node.node_world import HOUR_MS, Living, Skew, living, run


@pytest.mark.parametrize("junk", [(), (b"junk",), None])
def test_an_impostor_that_answers_with_junk_does_not_block_the_issuer(
    tmp_path: Path, junk: tuple[bytes, ...] | None
) -> None:
    """If `junk` is None, the impostor sends the requested record with an unauthorised signature."""
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home) as one, AsyncExitStack() as stack:
            said = forged_renewal(one) if junk is None else junk
            impostor = await stack.enter_async_context(living_impostor(said))
            assert one.node.tls_address is not None
            places = [impostor, format_address(one.node.tls_address)]
            letter = agent_renewal(
                one.node.signers.named("agent-me"), one.node.identity.renewal.agents()["me"].id
            )
            reply, heard = await ask_for_renewal(places, letter, one.node.admits)
            assert reply is not None
            assert said[-1:] != reply.records[-1:]
            assert len(heard) == 1

    run(main)


def test_an_impostor_that_answers_with_an_old_record_does_not_block_the_issuer(
    tmp_path: Path, skew: Skew
) -> None:
    """The record is genuine and has the right key, so any peer that saw it can replay it.

    Threat (network attacker): Impersonating the issuer.
    Defence: A renewal must verify and be newer, or the next address is tried.
    """
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home) as one, AsyncExitStack() as stack:
            node, agents = one.node, one.node.identity.renewal.agents
            former = agents()["me"]
            skew.ms += 13 * HOUR_MS
            await node.renewer.renew_what_is_due()
            current = agents()["me"]
            assert current.id != former.id
            skew.ms += 13 * HOUR_MS
            said = node.identity.issuer_service.path_to(former.id)
            assert node.tls_address is not None
            places = [
                await stack.enter_async_context(living_impostor(said)),
                format_address(node.tls_address),
            ]
            letter = agent_renewal(node.signers.named("agent-me"), current.id)
            reply, _ = await ask_for_renewal(
                places, letter, partial(node.renewer.admits_successor, letter)
            )
            assert reply is not None
            assert parse_untrusted(reply.records[-1]).id not in (former.id, current.id)

    run(main)


def forged_renewal(one: Living) -> tuple[bytes, ...]:
    record = one.node.identity.renewal.agents()["me"].record
    later = replace(record, not_before_ms=record.not_before_ms + 1)
    return (sign_record(later, Ed25519Key(b"i" * 32)).to_bytes(),)
