from __future__ import annotations

from hive.trust.capability import REMEMBER
from hive.trust.crypto.keys import P256Key
from hive.trust.identity.issuing import NodePlace, Pair, renew_issuer
from hive.trust.identity.laptop import LaptopPlan, laptop_federation
from hive.trust.records import DAY_MS
from hive.trust.verdicts import Admitted
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import FederationId
from tests.support.trust.trust_federation import NOW_MS, key
from tests.trust.verification.helpers import chain_at


def pair(name: str) -> Pair:
    return Pair(key(name), key(f"{name}-next").public.digest)


def test_laptop_federation_is_admitted_with_p256_keys_too() -> None:
    p256 = P256Key(b"p" * 32)
    plan = LaptopPlan(
        name="home",
        org_name="me",
        node_name="laptop",
        agent_name="ada",
        namespaces=("me",),
        place=NodePlace("home", "desk", "cell"),
        custody_class="file-unlock",
        root=pair("r"),
        org=pair("o"),
        issuer=pair("i"),
        node=pair("n"),
        agent=Pair(p256, P256Key(b"q" * 32).public.digest),
        datagram_key=bytes(32),
        now_ms=NOW_MS,
    )
    made = laptop_federation(plan)
    state = TrustState(FederationId(made.root.id), TrustConfig())
    for untrusted in made.records:
        assert isinstance(state.admit(untrusted, NOW_MS), Admitted)
    assert chain_at(state, made.agent.id).allows(REMEMBER, "me/x", "home", NOW_MS)
    renewed = renew_issuer(made.org, (key("o"),), made.issuer, not_before_ms=NOW_MS + DAY_MS)
    assert isinstance(state.admit(renewed.to_bytes(), NOW_MS + DAY_MS), Admitted)
