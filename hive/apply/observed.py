"""The federation as one node sees it: the results of the operator's read-only operations."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

from hive.apply.desired import Desired, Member, Right, Root
from hive.lazy_dataclass import dataclass
from hive.policy import document

type Row = Mapping[str, Any]
type Caller = Callable[..., dict[str, Any]]
"""Calls an operation as the operator: `call("org_list")`."""

TOKEN_LABEL: Final = "hive apply"
REMOVED: Final = ("revoked", "retired")


@dataclass(frozen=True, slots=True, kw_only=True)
class Observed:
    """Each field is named after its operation, and has the fields of that operation's result."""

    org_list: Row
    own: Row
    nodes: Sequence[Row]
    governance: Row
    requests: Sequence[Row] = ()
    invites: Sequence[Row] = ()
    expired_invites: Sequence[Row] = ()
    policies: Sequence[Row] = ()
    policy_actions: Sequence[Row] = ()
    """With their `source`, if they concern a policy of the file that is not in force."""
    residencies: Sequence[tuple[str, tuple[str, ...]]] = ()
    """The namespaces whose regions come from this node's settings, and from no policy."""
    agents: Sequence[Row] = ()
    other_agents: Sequence[Row] = ()
    has_more_agents: bool = False
    tokens: Sequence[Row] = ()
    """The valid ones that have `TOKEN_LABEL`."""
    default_agent: str = ""

    @property
    def root(self) -> Root:
        return root_of(self.org_list)

    @property
    def orgs(self) -> Sequence[Row]:
        orgs: Sequence[Row] = self.org_list["organisations"]
        return orgs

    @property
    def own_org(self) -> Row:
        return next(org for org in self.orgs if org["id"] == self.own["org_id"])

    def org(self, member: Member) -> Row | None:
        """A member's record, even if it has left."""
        return next((org for org in self.orgs if org["id"] == member.id), None)

    def is_member(self, member: Member) -> bool:
        org = self.org(member)
        return org is not None and not has_left(org)

    def nodes_named(self, org: str, name: str) -> list[Row]:
        return [node for node in self.nodes if (node["org"], node["name"]) == (org, name)]

    def active_policy(self, namespace: str) -> Row | None:
        active = (policy for policy in self.policies if policy["state"] == "active")
        return next((policy for policy in active if policy["namespace"] == namespace), None)


def root_of(view: Row) -> Root:
    return Root(tuple(sorted(view["holders"])), view["threshold"])


def has_left(org: Row) -> bool:
    return bool(org["departure"] or org["is_revoked"])


def is_unreadable(policy: Row) -> bool:
    """Whether this node cannot read a policy that the voters have accepted."""
    return "unreadable" in policy.get("settings", ())


def was_refused(action: Row) -> bool:
    """Whether a proposal was withdrawn, or has ended without effect after a vote against it."""
    if action["state"] in ("expired", "stale"):
        return not all(vote["approves"] for vote in action["votes"])
    return action["state"] in ("rejected", "withdrawn")


def rights_of(holder: Row) -> tuple[Right, ...]:
    """The capabilities of a node or an agent."""
    return tuple(
        Right(each["prefix"], tuple(sorted(each["actions"])), tuple(sorted(each["assertions"])))
        for each in holder["capabilities"]
    )


def observe(call: Caller, desired: Desired | None, default_agent: str) -> Observed:
    """Asks the node. Without `desired`, it leaves out requests and proposals."""
    requests = call("org_requests", closed=True)["requests"] if desired else ()
    governance = call("governance_status")
    # Proposals are read before policies. The log makes a proposal stale when a policy changes, so
    # one that is still pending at its approval replaces exactly the policy that the plan showed.
    actions = _policy_actions(call, desired) if desired and governance["enabled"] else ()
    policies = call("policy_show")["policies"] if governance["enabled"] else ()
    converted = map(document.parse, call("policy_from_settings")["sources"])
    invites = call("invite_list")["invites"]  # first, or a joining node could be in neither list
    listed = call("node_list")
    members = desired.members.values() if desired else ()
    own = [member for member in members if member.id == listed["own"]["org_id"]]
    agents = _agents(call, [agent.name for member in own for agent in member.agents])
    with_token = [agent.name for member in own for agent in member.agents if agent.has_token]
    valid = [agent["name"] for agent in agents["agents"] if not agent["revoked"]]
    return Observed(
        org_list=call("org_list"),
        own=listed["own"],
        nodes=listed["nodes"],
        governance=governance,
        requests=requests,
        invites=invites,
        expired_invites=call("invite_list", expired=True)["invites"],
        policies=policies,
        policy_actions=actions,
        residencies=[(policy.namespace, policy.regions) for policy in converted if policy.regions],
        agents=agents["agents"],
        other_agents=agents["other_agents"],
        has_more_agents=bool(agents["next"]),
        tokens=_tokens(call, (name for name in valid if not desired or name in with_token)),
        default_agent=default_agent,
    )


def _policy_actions(call: Caller, desired: Desired) -> list[Row]:
    policies = call("policy_show")["policies"]
    in_force = {policy["source"] for policy in policies if policy["state"] == "active"}
    found = {action["id"]: action for action in call("policy_pending")["actions"]}
    for policy, _ in desired.policies:
        if policy.source in in_force:
            continue
        for action in call("policy_history", namespace=policy.namespace)["actions"]:
            is_about_it = (action["kind"], action["namespace"]) == ("policy", policy.namespace)
            if is_about_it and (action["state"] in ("pending", "prepared") or was_refused(action)):
                found[action["id"]] = call("policy_action", id=action["id"])
    return [action for action in found.values() if action["kind"] == "policy"]


def _agents(call: Caller, wanted: Sequence[str]) -> dict[str, Any]:
    """The first page of agents, and the wanted ones that come after it."""
    page = call("agents")
    for name in wanted:
        if page["next"] and name > page["next"]:
            found = call("agents", prefix=name, limit=1)
            for key in ("agents", "other_agents"):
                page[key] += [agent for agent in found[key] if agent["name"] == name]
    return page


def _tokens(call: Caller, agents: Iterable[str]) -> list[Row]:
    tokens: list[Row] = []
    for agent in agents:
        listed: list[Row] = []
        page: Row = {"has_more": True}
        while page["has_more"]:
            page = call("token_list", agent=agent, offset=len(listed))
            listed += page["tokens"]
        tokens += (each for each in listed if each["label"] == TOKEN_LABEL and not each["expired"])
    return tokens
