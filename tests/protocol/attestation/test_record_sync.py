"""Records that were renewed while a node was offline reach it when it returns."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hive.protocol.commands import AdmitRecords
from hive.protocol.limits.rate_limits import FULL_HEALTH
from hive.protocol.messages import Records
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import renew_issuer
from hive.trust.identity.rotation import renew_org
from hive.trust.records import RootKey, RootRecord
from hive.trust.roots import next_root
from hive.wire.clock import MILLISECOND_US
from hive.wire.ids import Digest
from simulations.peers.world.federation import START_US, Federation
from tests.protocol.peer_history import PEERS, observer, tell
from tests.support.protocol.peer_federation import found, key
from tests.support.protocol.peer_world import three
from tests.support.trust.statements import state_freshness

NAMES = ("acme", "bell", "corp")
LATER_MS = START_US // MILLISECOND_US + 60_000


def successor(
    old: Signed[RootRecord], present: str, revealed: str, issuers: tuple[bytes, ...] = ()
) -> Signed[RootRecord]:
    """The next root, signed by all current and all committed keys. `issuers` replace the freshness
    issuers.
    """
    following = "next-" + revealed
    made = next_root(
        old,
        keys=[RootKey(name, key(f"{name}-{revealed}").public) for name in NAMES],
        threshold=2,
        next_digests=[key(f"{name}-{following}").public.digest for name in NAMES],
        next_threshold=2,
        not_before_ms=LATER_MS,
    )
    if issuers:
        made = replace(made, freshness_issuers=issuers, freshness_threshold=1)
    return sign_record(made, *(key(f"{n}-{kind}") for n in NAMES for kind in (present, revealed)))


def renewals(federation: Federation) -> tuple[Signed[Any], ...]:
    """Two successive new roots, with corp and its issuer renewed under the second."""
    first = successor(federation.root, "root", "root-next")
    second = successor(first, "root-next", "next-root-next")
    corp = federation.orgs["corp"]
    holders = [key(f"{name}-next-root-next") for name in NAMES]
    org = sign_record(renew_org(second, corp.record, not_before_ms=LATER_MS + 1), *holders)
    issuer = renew_issuer(org, (key("corp-org"),), corp.issuer, not_before_ms=LATER_MS + 1)
    return first, second, org, issuer


@pytest.mark.slow
@pytest.mark.parametrize("count", [1, 2, 3, 4])
def test_a_returning_node_is_sent_the_renewed_records_of_its_chain(
    count: int,
) -> None:
    world, federation, (acme, bell, corp), _ = three()
    made = renewals(federation)[:count]
    world.partition([acme, bell], [corp])
    world.run(60)
    world.ask(acme, AdmitRecords(tuple(each.to_bytes() for each in made)))
    world.run(10)
    assert all(bell.peer.core.trust.signed(each.id) for each in made)
    world.heal()
    world.run(90)
    assert corp.peer.core.connected
    assert all(corp.peer.core.trust.signed(each.id) for each in made)


def test_a_peer_that_missed_a_root_rotation_is_not_blamed_for_what_it_forwards() -> None:
    """An attacker who stalls a stream decides when each peer learns of the rotation."""
    federation = found(*NAMES)
    acme, bell, corp = federation.orgs.values()
    made = successor(federation.root, "root", "root-next", (acme.issuer.record.inception,))
    begins_ms = made.record.not_before_ms
    holders = [key(f"{name}-root") for name in NAMES]
    late = renew_org(federation.root, corp.record, not_before_ms=begins_ms + 1)
    passed_on: list[Signed[Any]] = [sign_record(late, *holders)]
    for index in range(1, 40):
        stated = state_freshness(
            bell.issuer,
            bell.issuer_key,
            index=index,
            at_ms=begins_ms + index,
            revocation_count=0,
            revocation_root=Digest(bytes(32)),
            epoch_root=Digest(bytes(32)),
        )
        passed_on.append(stated)
    world, node = observer(federation)
    tell(world, node, [Records((made.to_bytes(),))], sender=PEERS[1])
    assert node.peer.core.trust.signed(made.id)
    tell(world, node, [Records((each.to_bytes(),)) for each in passed_on])
    assert node.peer.core.budgets.health(PEERS[0]) == FULL_HEALTH
