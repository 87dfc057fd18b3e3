"""Read rights are the same whether they are decided by namespace or by rule scope."""

import itertools
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.policy.decisions import ALLOW
from hive.policy.model import Policy
from hive.policy.rules import CapabilityRules
from hive.policy.table import PolicyTable, Version
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.contacts import Contacts
from tests.support.protocol.builders import make_access_policy
from tests.support.protocol.ingress_gate import START_MS, Gate

NAMES = [
    "/".join((root, *path))
    for root in ("acme", "bell", "commons", "acmes")
    for depth in range(4)
    for path in itertools.product(("a", "ab"), repeat=depth)
]


@pytest.fixture(scope="module")
def gate():
    return Gate()


def agent_of(gate, org):
    record = org.agent("reader")
    gate.trust.admit(record.to_bytes(), START_MS)
    return gate.trust.chain_of(record.id)


def random_access(gate, chance):
    orgs = {org.name: org.record.record.inception for org in (gate.acme, gate.bell)}
    versions = []
    for epoch, name in enumerate(chance.sample(NAMES, chance.randrange(6)), 2):
        rule = f'forbid(principal, action, resource == Hive::Namespace::"{name}/a");'
        options = [{"regions": ("us",)}, {"retired": True}, {"rules": rule}]
        options.append({"holders": tuple(orgs), "readers": tuple(orgs)})
        policy = Policy(namespace=name, org_ids=orgs, **chance.choice(options))
        versions.append(Version(epoch, policy, chance.randrange(2)))
    policies = PolicyTable(versions)
    policies.retired |= {chance.choice(NAMES): None}
    residency = {name: chance.choice([("us",), ("eu", "us")]) for name in chance.sample(NAMES, 3)}
    contacts = Contacts(gate.own, lambda peer: None)
    access = make_access_policy(contacts, gate.trust, CapabilityRules(residency), policies, bool)
    access.rules.signed_regions = dict.fromkeys(chance.sample(NAMES, 4), ("us",))
    return access


@settings(max_examples=40, deadline=None)
@given(chance=st.randoms(use_true_random=True))
def test_both_forms_agree_with_the_rule_under_random_policies_and_residency(gate, chance):
    access = random_access(gate, chance)
    agent = agent_of(gate, chance.choice([gate.acme, gate.bell]))
    if chance.randrange(2):
        rights = (replace(agent.capabilities[0], prefix=name) for name in chance.sample(NAMES, 9))
        agent = replace(agent, capabilities=tuple(rights))
    names = chance.sample(NAMES, len(NAMES))
    expected = {name: access._recall_rule(agent, name, START_MS) for name in names}
    assert {name: access.decide_recall(agent, name, START_MS) for name in names} == expected
    allowed = [name for name in names if expected[name].effect == ALLOW]
    assert list(access.recallable(agent, names, START_MS)) == allowed


def test_many_namespaces_under_one_prefix_take_one_decision(gate, monkeypatch):
    decided = []
    rule = AccessPolicy._recall_rule

    def counted(access, agent, scope, at_ms):
        decided.append(scope)
        return rule(access, agent, scope, at_ms)

    monkeypatch.setattr(AccessPolicy, "_recall_rule", counted)
    names = [f"acme/users/u{number}" for number in range(2_000)]
    assert list(gate.view.access.recallable(agent_of(gate, gate.acme), names, START_MS)) == names
    assert decided == ["acme/*"]
