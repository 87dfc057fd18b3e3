"""What a proposed policy would change, for its author and its approvers."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from difflib import unified_diff
from typing import Annotated, Any, TypedDict

from hive.api.calls.call import Call
from hive.api.erasure.cases import cases_under
from hive.api.governance import can_enable_solo
from hive.federation.file import newest, orgs_of
from hive.memory.durability import copies_needed
from hive.node import clocks
from hive.node.captures.privacy import exposure_warnings
from hive.node.runtime.queries.aggregator import INSTALL_HINT, has_opendp
from hive.policy import dead_rules
from hive.policy.actions import Proposal, approver_of
from hive.policy.approvals import policy_of
from hive.policy.grants import RHO_UNITS
from hive.policy.model import Policy
from hive.policy.regions import admits
from hive.policy.table import overlaps
from hive.privacy.accounting import REPORTED_DELTA, epsilon_of
from hive.trust.capability import covers_namespace
from hive.trust.records import DAY_MS, AgentRecord


class Change(TypedDict):
    """One setting; null where it is not set."""

    setting: str
    before: Any
    after: Any


class Changes(TypedDict):
    """The changed settings, a unified diff of the file, and the consequences known to this node."""

    namespace: str
    settings: list[Change]
    diff: str
    warnings: list[str]
    starts_log: Annotated[bool, "Whether proposing it here starts the governance log."]


def changes(call: Call, proposal: Proposal) -> Changes:
    """Compares a proposal with the active policy of the same namespace."""
    new, name = policy_of(proposal), proposal.namespace
    active = call.node.access.policies.of(name).active.policies
    old = next((each for each in active if each.namespace == name), Policy(namespace=name))
    before, after = old.settings(), new.settings()
    lines = old.source.splitlines(), new.source.splitlines()
    return {
        "namespace": name,
        "settings": [
            {"setting": key, "before": before.get(key), "after": after.get(key)}
            for key in before | after
            if before.get(key) != after.get(key)
        ],
        "diff": "\n".join(unified_diff(*lines, "active", "proposed", lineterm="")),
        "starts_log": can_enable_solo(call.node),
        "warnings": _all_warnings(call, proposal, old, new),
    }


def _all_warnings(call: Call, proposal: Proposal, old: Policy, new: Policy) -> list[str]:
    if new.unreadable:
        return [f"this node cannot read the policy, so review it on another: {new.unreadable}"]
    return [
        *(f"{each}; {each.hint}" for each in dead_rules.mistakes(new)),
        *(_retirement if new.retired else _warnings)(call, new),
        *exposed_conversations(call, proposal),
        *_dropped_safeguards(old, new),
        *_dependence_on_voters(call, new),
        *_unobtainable(call, new, proposal),
        *_asserted(call, new),
        *_grants(call, new),
        *_unknown_approvers(call, new),
    ]


def exposed_conversations(call: Call, proposal: Proposal) -> list[str]:
    """Warns if the policy gives captured conversations to a further organisation."""
    new, access = policy_of(proposal), call.node.access
    active = access.policies.of(new.namespace).active
    known = {call.node.own.org, *access.holders.owners(new.namespace), *active.holders}
    added = {name for name in new.holders if new.org_ids[name] not in known}
    added |= {name for name in new.readers if new.org_ids[name] not in (*known, *active.readers)}
    prefixes = [new.namespace] if added else []
    return exposure_warnings(call.node, prefixes, " and ".join(sorted(added)), call.may_read)


def _dropped_safeguards(old: Policy, new: Policy) -> Iterator[str]:
    """No later call fails when one of these is left out by accident."""
    for name in ("refuse_credentials", "coordinated"):
        if getattr(old, name) and not (getattr(new, name) or new.retired):
            yield f"this replaces the policy of {new.namespace}, and drops its `{name} = true`"


def _retirement(call: Call, new: Policy) -> Iterator[str]:
    name, policies = new.namespace, call.node.access.policies
    yield f"every node will delete {name} and all below it, and refuse writes there, for ever"
    if any(v.policy.audit_reads and overlaps(v.policy.namespace, name) for v in policies.versions):
        yield f"its read log is deleted too: to keep it, run `hive audit log {name} -o FILE` first"
    if call.caller.is_operator and (cases := cases_under(call.node.store, name)):
        yield (
            "no holder can sign erasure receipts for it afterwards: first run `hive subject "
            f"certificate CASE -o FILE` for these cases: {', '.join(x[:12] for x in cases)}"
        )


def _warnings(call: Call, new: Policy) -> Iterator[str]:
    node, name = call.node, new.namespace
    table = node.access.policies.with_policy(new)
    before, after = node.access.policies.of(name), table.of(name)
    nodes = [(m.name, m.org, m.region) for m in node.roster.members()]
    nodes.append((node.own.name, node.own.org, node.own.region))
    holding, remaining = (
        {
            label
            for label, org, region in nodes
            if org in (*node.access.holders.owners(name), *each.holders)
            and admits(each.regions, region)
        }
        for each in (before, after)
    )
    if not remaining:
        yield f"no current node may hold {name}: it will be kept, but cannot be read or written"
    elif leaving := sorted(holding - remaining):
        yield f"these nodes will hand over and erase {name}: {', '.join(leaving)}"
    for durability in after.active.durability:
        if 0 < len(remaining) < (needed := copies_needed(durability)):
            yield f"{durability} needs {needed} nodes, but only {len(remaining)} may hold {name}"
    signed = (each for each in node.access.rules.signed_regions if covers_namespace(name, each))
    for each in dict.fromkeys((name, *filter(call.may_read, signed))):
        if table.of(each).sets_residency and not node.access.may_be_in(
            table.of(each).regions, each
        ):
            regions = ", ".join(node.access.rules.regions(each))
            yield f"existing memories of {each} may leave {regions}"
    life_ms, former_ms = after.active.retention_ms, node.access.rules.retention_ms(name)
    if life_ms and (not former_ms or life_ms < former_ms):
        yield f"memories older than {life_ms // DAY_MS} days will be erased permanently"


def _dependence_on_voters(call: Call, new: Policy) -> Iterator[str]:
    node, name = call.node, new.namespace
    after, org = node.access.policies.with_policy(new).of(name).active, node.own.org
    is_private = node.access.holders.is_sole_owner(org, name) and after.is_private_to(org)
    voters = node.governance.status().voters
    stops = f"writes and forgets in {name} will stop while a quorum of voters is unreachable"
    if is_private and not after.needs_lease:
        yield f"later changes to this policy will wait for every node that may write to {name}"
    elif new.keep_without_voters and not is_private:
        yield f"{stops}: keep_without_voters applies only to private namespaces"
    elif new.keep_without_voters or (any(each.org != org for each in voters) and not new.retired):
        others = ", ".join(
            each.namespace for each in after.policies if not each.keep_without_voters
        )
        advice = f"; to avoid that, set `keep_without_voters = true` in the policy of {others}"
        yield stops + (advice if is_private else "")


def _grants(call: Call, new: Policy) -> Iterator[str]:
    node, name = call.node, new.namespace
    after = node.access.policies.with_policy(new).of(name).active
    for grant in new.aggregates:
        org, loss = (
            new.org_ids[grant.org],
            f"epsilon {epsilon_of(grant.rho):g} at delta {REPORTED_DELTA + grant.delta:g}",
        )
        yield f"{grant.org} gets aggregates in any region, up to {loss} for each {grant.unit!r}"
        if spent := node.budgets.spent(org, name).rho / RHO_UNITS:
            yield f"{grant.org} has already spent rho {spent}, under the unit of its earlier grant"
        if org in (*node.access.holders.owners(name), *after.holders, *after.readers):
            yield f"{grant.org} may read or hold {name}, so noise hides nothing from it"
    if new.aggregates and node.governance.status().generation > 1:
        yield "the log was reset: if that dropped a grant or a raise, subtract it from this budget"
    if new.aggregates and not has_opendp():
        yield f"this node cannot answer aggregate queries without OpenDP: {INSTALL_HINT}"


def _unobtainable(call: Call, new: Policy, proposal: Proposal) -> Iterator[str]:
    """An agent gets an assertion only from an organisation whose record has it."""
    trust = call.node.trust
    known = newest(orgs_of(trust), call.now_ms)
    orgs = [each.record for each in known if not trust.is_signer_revoked(each.id)]
    owners = {each.party.org for each in proposal.orgs if each.is_owner}
    for assertion, rule in dead_rules.needed_assertions(new).items():
        able = [each for each in orgs if assertion in each.assertions]
        if any(each.inception in owners for each in able):
            continue
        who = f"no owner (only {', '.join(e.name for e in able)})" if able else "no organisation"
        option = f"--assertion {shlex.quote(assertion)}"
        yield (
            f"rule {rule} needs the assertion {assertion}, which {who} can give to its agents; "
            f"check the spelling, or run `hive org grant {proposal.proposer.org_name} {option}` "
            f"and then `hive agent issue NAME --allow {new.namespace}=recall {option}`"
        )


def _asserted(call: Call, new: Policy) -> Iterator[str]:
    """An agent may have inherited all its issuer's assertions, and pass a rule by accident."""
    holders: dict[str, set[str]] = {}
    for name, signed in (
        call.node.identity.renewal.agents().items() if call.caller.is_operator else ()
    ):
        if call.node.records.is_revoked(signed.id):
            continue
        for capability in signed.record.capabilities:
            for assertion in capability.assertions:
                if f'"{assertion}"' in new.rules and overlaps(capability.prefix, new.namespace):
                    holders.setdefault(assertion, set()).add(name)
    for assertion, names in sorted(holders.items()):
        yield f"these agents of this node already have {assertion}: {', '.join(sorted(names))}"


def _unknown_approvers(call: Call, new: Policy) -> Iterator[str]:
    """A misspelt approver can block every later change, including its own correction."""
    if new.approval is None or not call.caller.is_operator:
        return
    trust = call.node.trust
    now_ms = clocks.read().wall_us // 1_000
    names = (name.partition("/")[2] for name in new.approval.approvers)
    named = (each for name in names for each in trust.named(name, now_ms))
    chains = (trust.chain_of(each.id) for each in named if isinstance(each.record, AgentRecord))
    known = {str(approver_of(each)) for each in chains if each and not trust.is_revoked(each)}
    for name in new.approval.approvers:
        if "/" in name and name not in known:
            yield f"this node knows no agent {name} that can approve: check the name"
