"""Signs the renewals that fall between two active periods, with their true dates."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hive.trust.crypto.keys import Ed25519Key
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import renew_agent, renew_issuer, renew_node
from hive.trust.identity.rotation import renew_org
from hive.trust.records import RootKey, RootRecord
from hive.trust.roots import next_root

from ..world.federation import FOUNDED_MS, Federation, Org, root_key
from ..world.nodes import Identity
from .settings import STEP_MS, STEPS_PER_YEAR

STEPS_PER_ORG_RENEWAL: Final = 3


def renewed(federation: Federation, step: int) -> Federation:
    """The federation at the start of a step, with renewed issuers, and other records if due."""
    at_ms = FOUNDED_MS + step * STEP_MS
    if step % STEPS_PER_YEAR == 0:
        earlier = (*federation.earlier_roots, federation.root)
        federation = replace(federation, root=_next_root(federation, at_ms), earlier_roots=earlier)
    orgs = {}
    for name, org in federation.orgs.items():
        record = org.record
        if step % STEPS_PER_ORG_RENEWAL == 0:
            unsigned = renew_org(federation.root, record, not_before_ms=at_ms)
            record = sign_record(unsigned, *_holders(federation, federation.root.record.number))
        signer = org.key_of(f"{org.label}/{name}-org")
        issuer = renew_issuer(record, [signer], org.issuer, not_before_ms=at_ms)
        orgs[name] = replace(org, record=record, issuer=issuer)
    return replace(federation, orgs=orgs)


def _holders(federation: Federation, number: int) -> list[Ed25519Key]:
    return [root_key(org, number) for org in federation.holders]


def _next_root(federation: Federation, at_ms: int) -> Signed[RootRecord]:
    old = federation.root.record
    before, keys, following = (_holders(federation, old.number + n) for n in range(3))
    root = next_root(
        federation.root,
        keys=[RootKey(name, key.public) for name, key in zip(federation.orgs, keys, strict=True)],
        threshold=old.threshold,
        next_digests=[key.public.digest for key in following],
        next_threshold=old.next_threshold,
        not_before_ms=at_ms,
    )
    return sign_record(root, *before, *keys)


def renewed_identity(org: Org, identity: Identity, at_ms: int) -> Identity:
    """A node and its agents with records that start at this time."""
    issuer, key, old = org.issuer, org.issuer_key, identity.record
    return replace(
        identity,
        record=renew_node(
            issuer, key, old, datagram_key=old.record.datagram_key, not_before_ms=at_ms
        ),
        agents=tuple(renew_agent(issuer, key, x, not_before_ms=at_ms) for x in identity.agents),
    )
