"""Reports what exists although the file does not have it. None of it is changed."""

from __future__ import annotations

from collections.abc import Iterator

from hive.apply.desired import Member
from hive.apply.observed import REMOVED, Row, has_left, root_of
from hive.apply.planning.context import Context
from hive.apply.planning.members import grant_requests, join_requests
from hive.apply.planning.root import root_requests
from hive.apply.planning.voters import voter_requests
from hive.apply.steps import Step, unlisted
from hive.federation.requests import PENDING, ROOT, VOTERS
from hive.trust.capability import any_covers_namespace


def unlisted_steps(context: Context) -> Iterator[Step]:
    yield from _members(context)
    yield from _requests(context)
    yield from _policies(context)
    yield from _nodes_and_agents(context)


def _members(context: Context) -> Iterator[Step]:
    for org in context.observed.orgs:
        member = context.desired.members.get(org["name"])
        if has_left(org):
            continue
        if member is None:
            yield unlisted(f"member {org['name']}", command=f"hive org expel {org['name']}")
        elif extra := _extra_rights(member, org):
            yield unlisted(f"rights of {member.name}", ", ".join(extra))


def _extra_rights(member: Member, org: Row) -> list[str]:
    extra = [x for x in org["namespaces"] if not any_covers_namespace(member.namespaces, x)]
    extra += [name for name in org["assertions"] if name not in member.assertions]
    if member.regions:
        extra += [name for name in org["regions"] or ["all regions"] if name not in member.regions]
    return extra + ([f"{org['nodes']} nodes"] if org["nodes"] > member.node_quota else [])


def _requests(context: Context) -> Iterator[Step]:
    desired, observed = context.desired, context.observed
    listed = [*root_requests(context), *(voter_requests(context) if desired.voters else ())]
    for member in desired.members.values():
        org = observed.org(member)
        listed += grant_requests(context, member, org) if org else join_requests(context, member)
    for request in observed.requests:
        name, kind = request["name"], request["kind"]
        if request["state"] == "invited" and name not in desired.members:
            yield unlisted(f"invite for {name}", command=f"hive invite {name} --cancel")
        is_void = kind == VOTERS and not request.get("is_current", True)
        if request["state"] == PENDING and request not in listed and not is_void:
            terms = str(root_of(request)) if kind == ROOT else kind
            subject = f"request {name}"
            yield unlisted(subject, f"{terms}, from {request['sponsor']}", "hive org requests")


def _policies(context: Context) -> Iterator[Step]:
    sources = {each.policy.namespace: each.policy.source for each in context.desired.policies}
    for policy in context.observed.policies:
        if policy["namespace"] not in sources and policy["state"] == "active":
            yield unlisted(f"policy {policy['namespace']}")
    for action in context.observed.policy_actions:
        is_listed = action.get("source", "") == sources.get(action["namespace"])
        if action["state"] == "pending" and not is_listed:
            text = f"from {action['proposer']}"
            command = f"hive policy pending {action['id'][:12]}"
            yield unlisted(f"proposal for {action['namespace']}", text, command)


def _nodes_and_agents(context: Context) -> Iterator[Step]:
    """The node that runs the command and its default agent are implied."""
    own, observed = context.own, context.observed
    nodes = {node.name for node in own.nodes}
    for node in observed.nodes:
        is_other = node["id"] != observed.own["id"] and node["state"] not in REMOVED
        if node["org"] == own.name and is_other and node["name"] not in nodes:
            yield unlisted(f"node {node['name']}", command=f"hive retire {node['name']}")
    for invite in observed.invites:
        if invite["kind"] == "node" and (name := invite["name"]) not in nodes:
            yield unlisted(f"invite for {name}", command=f"hive invite {name} --cancel")
    agents = {observed.default_agent, *(agent.name for agent in own.agents)}
    for agent in observed.agents:
        if not agent["revoked"] and agent["name"] not in agents:
            yield unlisted(f"agent {agent['name']}", command=f"hive revoke {agent['name']}")
    if observed.has_more_agents:
        yield unlisted("further agents", command="hive agent list")
