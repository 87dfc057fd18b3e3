"""Gives the moved namespaces the restrictions that their policies had in the old federation.

What a policy grants to other organisations stays behind, and so does what needs the old
federation's nodes: durability and coordination. A move that cannot keep a restriction fails while
the old home is still whole.

The policies follow the re-issues, which their write rules could deny. In an organisation that
already has other nodes, the regions and read rules also go first.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict, replace
from itertools import islice
from typing import Any, Final

from hive.api.calls.call import OPERATOR, Call, SharedState
from hive.api.governance import can_enable_solo
from hive.api.policy.actions import refresh
from hive.api.policy.policies import policy_propose
from hive.custody.keyfile import write_private
from hive.errors import StateError
from hive.moving.copying import POLL_S, READY_WAIT_S
from hive.moving.plan import Plan, assertions_of
from hive.node import config
from hive.node.concurrency.waiting import until
from hive.node.node import Node
from hive.node.toml_text import edited
from hive.policy import cedar, document
from hive.policy.model import Approval, Policy, Request
from hive.trust.capability import any_covers_namespace, covers_namespace

ACTIVATION_WAIT_S: Final = 60
SAMPLE_COUNT: Final = 16
"""In how many of a policy's namespaces its renamed rules are compared with the old ones."""
_RESTRICTIONS: Final = (
    "regions",
    "retention_days",
    "custody",
    "audit_reads",
    "refuse_credentials",
    "rules",
    "approval",
)
_NODE_SETTINGS: Final = {"retention_days", "refuse_credentials"}
"""The restrictions that a node's settings can enforce without a governance log."""


class MovedPolicies:
    """The constructor raises `StateError` if a rule would lose its effect under the new names."""

    def __init__(self, old: Node, new: Node, plan: Plan) -> None:
        self._old = old
        self._new = new
        self._plan = plan
        self._call = Call(new, SharedState(new), OPERATOR, None, True)
        renamed = map(self._renamed, self._old_policies())
        self._wanted = [policy for policy in renamed if _restrictions(policy)]
        """Innermost first, so that no outer policy's approvers must approve an inner one."""

    async def restrict_reads(self) -> None:
        """Call it before the first re-issue. It also raises if `restrict_all` could not succeed."""
        for policy in await self._missing():
            if self._can_propose() and self._active(policy) in (None, _for_reading(policy)):
                is_due = not (self._plan.offer.is_new_org or self._active(policy))
                if is_due and _restrictions(_for_reading(policy)):
                    await self._propose(_for_reading(policy))
            elif not _restrictions(policy).keys() <= _NODE_SETTINGS:
                raise self._request(policy)

    async def restrict_all(self) -> None:
        """Call it after the last re-issue."""
        for policy in await self._missing():
            if self._can_propose() and self._active(policy) in (None, _for_reading(policy)):
                await self._propose(policy)
            elif _restrictions(policy).keys() <= _NODE_SETTINGS:
                self._add_settings(policy)
            else:
                raise self._request(policy)

    # The old federation's policies.

    def _old_policies(self) -> Iterator[Policy]:
        access, survey = self._old.access, self._plan.survey
        for name in reversed(access.policies.prefixes):
            is_moving = any(covers_namespace(name, each) for each in survey["namespaces"])
            is_own = is_moving or access.holders.is_sole_owner(self._old.own.org, name)
            is_owned = any_covers_namespace(survey["owned"], name)
            if is_own and is_owned and not access.policies.is_retired(name):
                if access.policies.is_unreadable(name):
                    raise StateError(
                        f"this node cannot read the policy of {name}, so it cannot move it",
                        hint="see `hive doctor`",
                    )
                in_force = access.policies.of(name).in_force[-1].policies
                yield from (policy for policy in in_force if policy.namespace == name)

    def _renamed(self, old: Policy) -> Policy:
        plan, root = self._plan, old.namespace.partition("/")[0]

        def namespace(text: str) -> str:
            is_inside = text.partition("/")[0].removesuffix("*") == root
            has_new_name = plan.namespace(old.namespace) != old.namespace
            return plan.namespace(text) if is_inside and has_new_name else text

        orgs = plan.survey["org"], plan.offer.org
        rules = (rule.text for rule in cedar.split_rules(old.rules))
        new = Policy(
            namespace=plan.namespace(old.namespace),
            description=old.description,
            regions=old.regions,
            retention_days=old.retention_days,
            custody=old.custody,
            audit_reads=old.audit_reads,
            refuse_credentials=old.refuse_credentials or None,
            rules="\n".join(cedar.with_new_names(rule, namespace, orgs) for rule in rules),
            approval=self._approval(old.approval) if old.approval else None,
            keep_without_voters=old.keep_without_voters,
        )
        if old.rules:
            self._require_same_denials(old, new)
        return new

    def _approval(self, old: Approval) -> Approval:
        """The approvers that move. Without any, the organisation approves."""
        plan = self._plan
        approvers = tuple(
            plan.offer.org + slash + agent
            for org, slash, agent in (name.partition("/") for name in old.approvers)
            if org == plan.survey["org"] and (not agent or agent in plan.agents)
        )
        approvers = approvers or (plan.offer.org,)
        return Approval(approvers, min(old.threshold, len(approvers)), old.actions)

    def _require_same_denials(self, old: Policy, new: Policy) -> None:
        """An agent can lose an assertion, and a pattern can miss a new name."""
        plan = self._plan
        if new.rules == old.rules and new.namespace == old.namespace:
            agents = [x for x in plan.survey["agents"] if assertions_of(x)]
        else:
            agents = plan.survey["agents"]
        stored = (x for x in plan.survey["namespaces"] if covers_namespace(old.namespace, x))
        names = dict.fromkeys((old.namespace, *islice(stored, SAMPLE_COUNT)))
        for agent in (agent for agent in agents if agent["name"] in plan.agents):
            for name in names:
                who = plan.survey["org"], agent["name"], self._old.own.region, assertions_of(agent)
                before = Request("recall", name, *who)
                after = replace(
                    before,
                    namespace=plan.namespace(name),
                    org=plan.offer.org,
                    assertions=plan.kept_assertions(agent),
                )
                if cedar.denial(old.rules, before) and not cedar.denial(new.rules, after):
                    raise StateError(
                        f"the policy of {old.namespace} would no longer keep {agent['name']} "
                        f"from reading {name}, because names change or it loses an assertion",
                        hint="add a rule there that forbids it by `principal.name`, or revoke "
                        "that agent. Then repeat the move",
                    )

    # The new federation's policies.

    async def _missing(self) -> list[Policy]:
        """A following node leaves a namespace to the policy that its organisation has given it."""
        if self._wanted:
            await until(self._knows_log, POLL_S, READY_WAIT_S)
            await refresh(self._call)
        return [
            wanted
            for wanted in self._wanted
            if not (active := self._active(wanted))
            or not (self._plan.is_following or _is_as_strict(active, wanted))
        ]

    def _knows_log(self) -> bool:
        """A new node can be ready to write before it has heard that there is a governance log."""
        governance = self._new.governance
        if governance.is_enabled:
            return not governance.status().is_catching_up
        return not self._new.networking.first_catch_up.is_new()

    def _active(self, wanted: Policy) -> Policy | None:
        """The policy of the same namespace, without its file if it only restricts."""
        policies = self._new.access.policies.of(wanted.namespace).active.policies
        found = next((x for x in policies if x.namespace == wanted.namespace), None)
        if found is None:
            return None
        is_plain = not (found.holders or found.readers or found.aggregates or found.durability)
        if is_plain and not found.coordinated:
            values = {name: getattr(found, name) for name in _RESTRICTIONS}
            return Policy(namespace=found.namespace, **values)
        return found

    def _can_propose(self) -> bool:
        new = self._new
        has_log = new.governance.is_enabled or can_enable_solo(new)
        return has_log and new.identity.issuer_service.issuer() is not None

    async def _propose(self, policy: Policy) -> None:
        source = self._source(policy)
        action = await policy_propose(self._call, source, approve=True, wait_s=ACTIVATION_WAIT_S)
        if action["state"] != "active":
            raise StateError(
                f"the policy of {policy.namespace} is {action['state']} in the new federation",
                hint="repeat the move once `hive policy pending` there no longer lists it",
            )

    def _source(self, policy: Policy) -> str:
        """Private writes must not come to depend on another organisation's voters."""
        values: dict[str, Any] = {"namespace": policy.namespace}
        values |= {"description": policy.description} if policy.description else {}
        voters = self._new.governance.status().voters
        if policy.keep_without_voters or any(x.org != self._new.own.org for x in voters):
            values["keep_without_voters"] = True
        return document.normalise(edited("", values | _restrictions(policy)))

    def _add_settings(self, policy: Policy) -> None:
        file, name = self._new.home.config_file, policy.namespace
        settings = config.load(file, environment={})
        if policy.retention_days:
            others = (rule for rule in settings.retention if rule.partition("=")[0] != name)
            settings = replace(settings, retention=(*others, f"{name}={policy.retention_days}"))
        if policy.refuse_credentials and name not in settings.refuse_credentials:
            settings = replace(settings, refuse_credentials=(*settings.refuse_credentials, name))
        config.write(file, settings)

    def _request(self, policy: Policy) -> StateError:
        """Saves a policy that somebody else has to propose, and returns the error that says so."""
        file = self._new.home.path.parent / f"{policy.namespace.replace('/', '+')}.toml"
        write_private(file, self._source(policy).encode())
        step = f"run `hive policy propose {file.name} --approve` with a copy of {file}"
        if self._active(policy):
            step = f"add the settings of {file} to that namespace's policy"
        elif not self._new.governance.is_enabled and self._new.trust.org_count > 1:
            step = f"have the root holders run `hive governance enable`, and {step}"
        return StateError(
            f"{policy.namespace} needs the restrictions that it has now, and this node cannot "
            "give it that policy",
            hint=f"on a node with the issuer key of {self._plan.offer.org}, {step}. Then repeat "
            "the move",
        )


def _restrictions(policy: Policy) -> dict[str, Any]:
    """As values for a policy file."""
    values = asdict(policy)
    return {name: _plain(values[name]) for name in _RESTRICTIONS if values[name]}


def _plain(value: object) -> object:
    if isinstance(value, dict):
        return {name: _plain(each) for name, each in value.items() if each}
    return list(value) if isinstance(value, tuple) else value


def _for_reading(policy: Policy) -> Policy:
    """The part of a policy that must be in force before other nodes get the namespace."""
    return Policy(
        namespace=policy.namespace,
        regions=policy.regions,
        audit_reads=policy.audit_reads,
        rules="\n".join(read_rules(policy)),
    )


def read_rules(policy: Policy) -> list[str]:
    """The text of each rule that can decide a read."""
    rules = cedar.split_rules(policy.rules)
    is_allow_list = any(cedar.parse_rule(rule)["effect"] == "permit" for rule in rules)
    return [rule.text for rule in rules if is_allow_list or _may_concern_reads(rule)]


def _may_concern_reads(rule: cedar.Rule) -> bool:
    scope = cedar.parse_rule(rule)["action"]
    actions = scope.get("entities") or [scope.get("entity", {"id": "recall"})]
    return any(action["id"] == "recall" for action in actions)


def _is_as_strict(active: Policy, wanted: Policy) -> bool:
    def is_within(own: tuple[str, ...], allowed: tuple[str, ...]) -> bool:
        return not allowed or (bool(own) and set(own) <= set(allowed))

    days = wanted.retention_days
    needs_approval = set(wanted.approval.actions if wanted.approval else ())
    return (
        is_within(active.regions, wanted.regions)
        and is_within(active.custody, wanted.custody)
        and (not days or 0 < active.retention_days <= days)
        and active.audit_reads >= wanted.audit_reads
        and bool(active.refuse_credentials) >= bool(wanted.refuse_credentials)
        and bool(active.approval) >= bool(wanted.approval)
        and needs_approval <= set(active.approval.actions if active.approval else ())
        and all(rule.text in active.rules for rule in cedar.split_rules(wanted.rules))
    )
