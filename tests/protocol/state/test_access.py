from dataclasses import replace

import pytest

from hive.policy.decisions import ALLOW, DENY
from hive.policy.model import Policy
from hive.policy.rules import CapabilityRules
from hive.policy.table import PolicyTable, Version
from hive.protocol.state.contacts import Contacts
from tests.support.protocol.builders import make_access_policy
from tests.support.protocol.ingress_gate import START_MS, Gate


@pytest.mark.parametrize(
    ("readers", "prefix", "effect"),
    [
        (("bell",), "bell", ALLOW),
        (("bell",), "bell/team", DENY),
        (("bell",), "commons", DENY),
        ((), "bell", DENY),
    ],
)
def test_a_reader_grant_does_not_widen_the_rights_of_a_restricted_agent(readers, prefix, effect):
    gate = Gate()
    record = gate.bell.agent("reader")
    gate.trust.admit(record.to_bytes(), START_MS)
    agent = gate.trust.chain_of(record.id)
    agent = replace(agent, capabilities=(replace(agent.capabilities[0], prefix=prefix),))
    orgs = {org.name: org.record.record.inception for org in (gate.acme, gate.bell)}
    policy = Policy(namespace="acme/plans", org_ids=orgs, holders=tuple(orgs), readers=readers)
    policies = PolicyTable([Version(2, policy, 1)])
    contacts = Contacts(gate.own, lambda peer: None)
    access = make_access_policy(contacts, gate.trust, CapabilityRules({}), policies, bool)
    assert access.decide_recall(agent, "acme/plans", START_MS).effect == effect
    assert access.decide_recall(agent, "acme/other", START_MS).effect == DENY
