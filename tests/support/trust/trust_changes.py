"""Valid rotations, revocations and freshness statements for the test federation."""

from __future__ import annotations

import dataclasses
from typing import Any

from hive.trust.crypto.keys import Ed25519Key
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import make_issuer, org_inception
from hive.trust.records import AgentRecord, IssuerRecord, RootKey, SealEntry
from hive.trust.revocation import make_revocation
from hive.trust.roots import next_root
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import FederationId, Inception
from tests.support.trust.rotations import Rotation, rotate_agent
from tests.support.trust.statements import state_freshness
from tests.support.trust.trust_federation import (
    HOLDERS,
    NOW_MS,
    build,
    capability,
    key,
    make_test_org,
    root_signers,
)

FED = build()


def changed(signed: Signed[Any], *signers: Ed25519Key, **changes: Any) -> Signed[Any]:
    """The record with changed fields, signed by these keys."""
    return sign_record(dataclasses.replace(signed.record, **changes), *signers)


def next_root_signers() -> tuple[Ed25519Key, ...]:
    """The precommitted keys that sign the second root together with the current keys."""
    return tuple(key(f"root-next-{holder}") for holder in HOLDERS[:2])


def second_root(**changes: Any) -> Signed[Any]:
    """A valid second root, R(1)."""
    record = next_root(
        FED.root,
        keys=[RootKey(holder, key(f"root-next-{holder}").public) for holder in HOLDERS],
        threshold=2,
        next_digests=[key(f"root-later-{holder}").public.digest for holder in HOLDERS],
        next_threshold=2,
        not_before_ms=NOW_MS + 100,
    )
    record = dataclasses.replace(record, **changes)
    return sign_record(record, *root_signers(), *next_root_signers())


def rotated(*seal: SealEntry, revealed: str = "agent-next") -> Rotation[AgentRecord]:
    """The agent's generation 1 and the revocation of generation 0."""
    return rotate_agent(
        FED.node,
        key("node"),
        FED.agent,
        revealed=key(revealed),
        next_digest=key("agent-later").public.digest,
        seal=seal,
        now_ms=NOW_MS,
    )


def bell() -> tuple[Signed[Any], Signed[IssuerRecord]]:
    """Another organisation of the federation, and its issuer."""
    org = make_test_org(
        FED.root,
        name="bell",
        inception=org_inception([key("bell").public], [key("bell-next").public.digest]),
        keys=(key("bell").public,),
        threshold=1,
        next_digests=(key("bell-next").public.digest,),
    )
    signed = sign_record(org, *root_signers())
    issuer = make_issuer(
        signed,
        (key("bell"),),
        key=key("bell-issuer").public,
        next_key_digest=key("bell-issuer-next").public.digest,
        capabilities=(capability(),),
        not_before_ms=NOW_MS,
    )
    return signed, issuer


def revocation(
    *signers: Ed25519Key,
    signer: Signed[Any] = FED.issuer,
    subject: Inception | None = None,
    generation: int = 0,
    at_ms: int = NOW_MS,
    seal: tuple[SealEntry, ...] = (),
) -> Signed[Any]:
    """A revocation, by default of the agent by the issuer."""
    record = make_revocation(
        federation=FederationId(FED.root.id),
        org=Inception(FED.org.record.inception),
        signer_record=signer.id,
        subject=Inception(FED.agent.record.inception) if subject is None else subject,
        generation=generation,
        reason="compromised",
        at_ms=at_ms,
        seal=seal,
    )
    return sign_record(record, *signers)


def freshness(issuer: Signed[Any], signer: Ed25519Key, index: int = 1) -> Signed[Any]:
    """An issuer's statement that it knows of no revocation."""
    empty = TrustState(FederationId(FED.root.id), TrustConfig()).revocation_root()
    return state_freshness(
        issuer,
        signer,
        index=index,
        at_ms=NOW_MS,
        revocation_count=0,
        revocation_root=empty,
        epoch_root=empty,
    )
