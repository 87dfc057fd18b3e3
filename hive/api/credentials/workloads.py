"""Operator operations that add, list and remove an organisation's workload rules."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Annotated, Any

from hive.api.admin.agents import capabilities_of
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.calls.schema import ECHO_MAX, Range
from hive.api.standby_delivery import deliver_to_standbys, not_stored
from hive.errors import ConfigError, NotFound, StoreError
from hive.node.standbys.kinds.workloads import WorkloadRules
from hive.node.workloads.rules import (
    AGENT_COUNT_MAX,
    AGENT_PLACEHOLDER,
    ALGORITHMS,
    AUDIENCE_COUNT_MAX,
    Rule,
    require_valid,
    with_options,
    with_rule,
)
from hive.node.workloads.shared_issuers import open_rule_warnings
from hive.trust.capability import CAPABILITY_COUNT_MAX
from hive.trust.identity.issuing import names_of, narrowed
from hive.trust.links import issuable_of


class RuleInfo(Warned):
    """A rule, and its state on this node."""

    name: str
    issuer: str
    audiences: list[str]
    subject: str
    subject_claim: str
    claims: list[str]
    scopes: list[str]
    agent: str
    capabilities: list[dict[str, Any]]
    max_agents: int
    keys: str
    algorithms: list[str]
    agents: Annotated[int, "Created under it, including revoked ones. The issuer has the total."]
    key_count: Annotated[int, "The issuer's keys that this node has."]
    key_error: Annotated[str, "Why they could not be read last time."]


class RuleList(Warned):
    """Oldest first."""

    rules: list[RuleInfo]


@operation(cost=Cost.ANSWER)
async def workload_add(
    call: Call,
    name: str,
    issuer: Annotated[str, "An OIDC issuer's URL, or spiffe://TRUST_DOMAIN."],
    audiences: Annotated[Sequence[str], Range(1, AUDIENCE_COUNT_MAX)],
    subject: Annotated[str, "The `sub` claim, with at most one *."],
    capabilities: Annotated[
        Sequence[Mapping[str, Any]],
        Range(1, CAPABILITY_COUNT_MAX),
        "Each with prefix, actions, regions, assertions. {agent} in a prefix is the agent's name.",
    ],
    agent: Annotated[str, "The agents' names, with the subject's *. Default: NAME-* or NAME."] = "",
    max_agents: Annotated[int, Range(1, AGENT_COUNT_MAX)] = 1_000,
    keys: Annotated[str, "A JWKS URL, or a file on every node. Default: by discovery."] = "",
    ca_file: Annotated[str, "A PEM file on every node, for a private certificate authority."] = "",
    algorithms: Sequence[str] = (),
    claims: Annotated[Sequence[str], "Required, as NAME=VALUE. A repeated name accepts any."] = (),
    subject_claim: Annotated[str, "The claim that `subject` is matched against."] = "sub",
    scopes: Annotated[Sequence[str], "OAuth clients sign in at this issuer with these."] = (),
) -> RuleInfo:
    """Trust the JWTs of an OIDC issuer or SPIFFE trust domain on all the organisation's nodes."""
    workloads = call.node.workloads
    prefixes = [str(each.get("prefix", "")) for each in capabilities]
    plain = [{**each, "prefix": ""} for each in capabilities]
    rights = zip(capabilities_of(plain), prefixes, strict=True)
    rule = Rule(
        name=name,
        issuer=issuer,
        audiences=tuple(audiences),
        subject=subject,
        agent=agent or (f"{name}-*" if "*" in subject else name),
        capabilities=tuple(replace(each, prefix=prefix) for each, prefix in rights),
        agent_count_max=max_agents,
        keys=keys,
        ca_file=ca_file,
        algorithms=tuple(dict.fromkeys(algorithms)) or ALGORITHMS,
        is_removed=False,
    )
    require_valid(rule)
    rule = with_options(rule, claims, subject_claim, scopes)
    call.warnings += open_rule_warnings(rule)
    parent, _ = workloads.rules.require_issuer()
    narrowed(issuable_of(parent.record), rule.capabilities_of(AGENT_PLACEHOLDER))
    await workloads.sync()  # another node with the issuer's key may have newer rules
    with_rule(workloads.rules.all, rule)
    rule = workloads.rules.numbered(rule)
    key_set = workloads.key_set(rule)
    await key_set.refresh()
    if not key_set.keys:
        workloads.forget_keys(rule)
        raise ConfigError(
            f"the keys of {issuer} cannot be read: {key_set.failure or 'it has no usable key'}",
            hint="check the issuer, `keys` and `ca_file`; a relative file is in the node's home",
        )
    earlier = [each for each in workloads.rules.all if each.agent == rule.agent]
    await workloads.rules.change(lambda rules: with_rule(rules, rule))
    await deliver_to_standbys(call, WorkloadRules.name)
    if count := sum(map(workloads.enrolment.count, earlier)):
        call.warnings.append(
            f"{count} agents named {rule.agent} exist and keep their earlier rights; to apply "
            "these rights to their subjects, add the rule with other agent names instead"
        )
    return _info(call, rule)


@operation(read_only=True, cost=Cost.ANSWER)
async def workload_list(call: Call) -> RuleList:
    """List the organisation's workload rules, after asking its other nodes for newer ones."""
    workloads, rules = call.node.workloads, call.node.workloads.rules
    if not call.node.store.is_read_only:
        await workloads.sync()
    listed = [each for each in rules.all if not each.is_removed]
    call.warnings += [text for each in listed for text in open_rule_warnings(each)]
    if workloads.sync_failure and not call.node.identity.issuer_service.is_open:
        call.warnings.append(f"the rules may be out of date: {workloads.sync_failure}")
    if listed and not rules.active:
        call.warnings.append(
            "no rule is in force, because the key that signed them was revoked or their seed is "
            "missing; check them, then add or remove one to sign them again"
        )
    return {"rules": [_info(call, each) for each in listed]}


@operation(destructive=True, cost=Cost.ANSWER)
async def workload_remove(call: Call, name: str) -> RuleInfo:
    """Stop accepting a rule's JWTs. Its agents and their memories stay."""
    workloads = call.node.workloads
    await workloads.sync()
    found = next((x for x in workloads.rules.all if x.name == name and not x.is_removed), None)
    if found is None:
        raise NotFound(f"no workload rule {name[:ECHO_MAX]!r}", hint="see `hive workload list`")
    info = _info(call, found)
    # Two standbys can have added rules of one name during a partition.
    try:
        await workloads.rules.change(
            lambda rules: tuple(
                replace(rule, is_removed=True) if rule.name == name else rule for rule in rules
            )
        )
    except StoreError as error:
        unreached = await deliver_to_standbys(call, WorkloadRules.name)
        raise not_stored(call, "removal", error, unreached, "hive workload list") from None
    workloads.forget_keys(found)
    await deliver_to_standbys(call, WorkloadRules.name, "the rule may still apply there")
    return info


def _info(call: Call, rule: Rule) -> RuleInfo:
    key_set = call.node.workloads.key_set(rule)
    return {
        "name": rule.name,
        "issuer": rule.issuer,
        "audiences": rule.accepted_audiences,
        "subject": rule.subject,
        "subject_claim": rule.subject_claim,
        "claims": rule.claims,
        "scopes": rule.scopes,
        "agent": rule.agent,
        "capabilities": [
            {
                "prefix": each.prefix,
                "actions": list(names_of(each.actions)),
                "regions": list(each.regions),
                "assertions": list(each.assertions),
            }
            for each in rule.capabilities
        ],
        "max_agents": rule.agent_count_max,
        "keys": rule.keys,
        "algorithms": rule.accepted_algorithms,
        "agents": call.node.workloads.enrolment.count(rule),
        "key_count": len(key_set.keys),
        "key_error": key_set.failure,
    }
