"""Builds proposals and votes from a node's trust state."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from hive.errors import NotPermitted
from hive.policy.actions import OrgBinding, Party, Proposal, Vote, approver_of
from hive.policy.model import Policy, PolicyError
from hive.policy.table import overlaps
from hive.protocol.core import Core
from hive.trust.capability import covers_namespace
from hive.trust.crypto.keys import SigningKey
from hive.trust.identity.departures import Departure
from hive.trust.records import OrgRecord
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import Inception


def newest_orgs(chains: Iterable[Chain | None]) -> dict[Inception, Chain]:
    """The newest of the given records of each organisation."""
    ranked = sorted(filter(None, chains), key=lambda c: (c.generation, c.not_before_ms, c.leaf))
    return {each.org: each for each in ranked}


def live_orgs(trust: TrustState, at_ms: int) -> dict[Inception, Chain]:
    """Every known organisation that is neither expired nor revoked."""
    chains = (trust.chain_of(each.id) for each in trust.records_of(OrgRecord))
    return newest_orgs(c for c in chains if c and c.is_valid_at(at_ms) and not trust.is_revoked(c))


def binding(org: Chain, namespace: str) -> OrgBinding:
    """An organisation's entry in a proposal. It is an owner if its prefixes overlap `namespace`."""
    is_owner = any(overlaps(each.prefix, namespace) for each in org.capabilities)
    return OrgBinding(Party(org.org, org.org_name), org.leaf, is_owner)


def require_authority(policy: Policy, proposer: Inception, orgs: dict[Inception, Chain]) -> None:
    """Checks that the proposer owns the namespace and that each name matches one organisation.

    Raises `PolicyError` otherwise.
    """
    owned = [each.prefix for each in orgs[proposer].capabilities] if proposer in orgs else []
    if not any(covers_namespace(prefix, policy.namespace) for prefix in owned):
        raise PolicyError(
            f"your organisation does not own {policy.namespace}",
            policy.line_of("namespace"),
            hint=f"it can set policy under: {', '.join(owned) or 'nothing'}",
        )
    names = sorted(each.org_name for each in orgs.values())
    for name in policy.named_orgs:
        if names.count(name) != 1:
            lines = enumerate(policy.source.replace("'", '"').replace("/", '"').split("\n"), 1)
            raise PolicyError(
                f"{'ambiguous' if name in names else 'unknown'} organisation {name!r}",
                next((number for number, line in lines if f'"{name}"' in line), 1),
                hint=f"this node knows: {', '.join(names)}",
            )


def policy_proposal(core: Core, source: str, now: Now) -> Proposal:
    """This node's proposal of a policy file; raises `PolicyError`."""
    from hive.policy import document

    at_ms = now.wall_us // MILLISECOND_US
    policy = document.check_new(document.normalise(source))
    orgs = live_orgs(core.trust, at_ms)
    require_authority(policy, core.own.org, orgs)
    bound = sorted(
        (binding(o, policy.namespace) for o in orgs.values()), key=lambda b: str(b.party)
    )
    return Proposal(
        node=core.own.inception,
        proposer=Party(core.own.org, orgs[core.own.org].org_name),
        record=core.own.record,
        at_ms=at_ms,
        namespace=policy.namespace,
        source=policy.source,
        orgs=tuple(b for b in bound if b.is_owner or b.party.org_name in policy.named_orgs),
    )


def departed_forget_orgs(
    trust: TrustState, departure: Departure, namespace: str, at_ms: int
) -> tuple[OrgBinding, ...]:
    """The `orgs` of a proposal to forget a departed organisation's deltas in a namespace."""
    bound = (binding(each, namespace) for each in live_orgs(trust, at_ms).values())
    owners = sorted((each for each in bound if each.is_owner), key=lambda each: str(each.party))
    return *owners, OrgBinding(Party(departure.org, departure.name), departure.org_record, False)


def signed_vote(
    action: bytes, approver: Chain, key: SigningKey, *, approves: bool = True, comment: str = ""
) -> Vote:
    """A vote by an issuer or an agent. It blocks for as long as the key takes to sign."""
    party = approver_of(approver)
    if party is None:
        raise NotPermitted(
            f"agent {approver.name!r} was issued by a node, so it cannot be an approver",
            hint="enrol it through the issuer: `hive invite NAME --kind agent`",
        )
    vote = Vote(action, party, approver.leaf, approves, comment)
    return replace(vote, signature=key.sign(Vote.LABEL, vote.subject))
