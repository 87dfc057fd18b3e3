"""A move keeps every setting and right that limits access, or says that it drops it."""

from dataclasses import fields, replace

import pytest

from hive.moving import settings
from hive.moving.plan import Offer, Plan
from hive.node.config import NodeConfig
from hive.trust.capability import ACTIONS, ALL_ACTIONS

ADAPTED = (
    "agent",
    "namespace",
    "namespace_aliases",
    "outbox",
    "interest",
    "refuse_credentials",
    "retention",
    "residency",
    "offline_recall_days",
)
"""Kept, under the namespaces' new names. `moved_settings` has the rules."""
FROM_INVITE = ("name", "federation", "bootstrap")

ALL = [name for name in ACTIONS if name != "issue_agent"]
CHANGED = {
    "name": "old",
    "federation": "ab",
    "agent": "ann",
    "namespace": "home/notes",
    "namespace_aliases": ("short=home/notes",),
    "connections_max": 500,
    "listen": "127.0.0.2",
    "also_listen": ("::1",),
    "advertise": "127.0.0.2",
    "bootstrap": ("127.0.0.3:1",),
    "proxy": "environment",
    "no_proxy": ("example.org",),
    "network": "internet",
    "interest": ("home/notes", "commons"),
    "refuse_credentials": ("home/notes",),
    "retention": ("home/chat=30",),
    "residency": ("home/patients=eu",),
    "embedder": "endpoint",
    "embedder_url": "http://localhost:1/v1",
    "embedder_allow_foreign": ("commons",),
    "embedder_allow_residency": ("home",),
    "http": "127.0.0.1:1",
    "http_hosts": ("example.org",),
    "log_level": "error",
}


def changed(field):
    if field.name in CHANGED:
        return CHANGED[field.name]
    if isinstance(field.default, bool):
        return not field.default
    return abs(field.default - 1) if isinstance(field.default, int) else "changed"


def agent(name, prefixes=("home", "commons"), actions=ALL, regions=(), assertions=()):
    limits = {"actions": actions, "regions": list(regions), "assertions": list(assertions)}
    rights = [{"prefix": prefix, **limits} for prefix in prefixes]
    plain = {"revoked": False, "origin": "", "key": "keyring"}
    return {"name": name, "inception": name, "capabilities": rights, **plain}


def plan_of(*agents, is_new_org=True, offered=(), **survey):
    offer = Offer("cd", "acme", "", (), (("acme", ALL_ACTIONS),), ("commons",), is_new_org, offered)
    plain = {"owned": ["home", "commons"], "namespaces": {}, "actions": 0, "is_personal": True}
    return Plan(offer, {**plain, "agents": list(agents), **survey}, "acme", "ann")


@pytest.mark.parametrize("is_new_org", [True, False])
def test_each_setting_is_kept_or_listed_as_dropped(is_new_org):
    listed = [*settings.KEPT, *ADAPTED, *FROM_INVITE, *settings.FROM_FLAGS, *settings.DROPPED]
    assert sorted(listed) == sorted(each.name for each in fields(NodeConfig))

    before = NodeConfig(**{each.name: changed(each) for each in fields(NodeConfig)})
    plan, default = plan_of(is_new_org=is_new_org), NodeConfig()
    after = settings.moved_settings(before, default, default, plan)
    dropped = settings.dropped_settings(before, default, plan)
    renamed = {
        "namespace": "acme/home/notes",
        "namespace_aliases": ("home=acme/home", "short=acme/home/notes"),
        "interest": ("acme/home/notes", "acme/commons", "commons"),
        "refuse_credentials": ("home/notes", "acme/home/notes"),
        "retention": ("acme/home/chat=30",),
        "residency": ("acme/home/patients=eu",),
    }
    for name in set(listed) - set(FROM_INVITE):
        assert getattr(before, name) != getattr(default, name)
        kept = renamed.get(name, getattr(before, name))
        assert getattr(after, name) == (getattr(default, name) if name in dropped else kept), name
    assert ("residency" in dropped) != is_new_org
    assert settings.dropped_settings(default, default, plan) == []


def test_a_node_keeps_the_offline_window_that_its_issuer_had_set():
    default = NodeConfig()
    after = settings.moved_settings(default, default, default, plan_of(recall_days=7))
    assert after.offline_recall_days == 7
    chosen = replace(default, offline_recall_days=3)
    after = settings.moved_settings(chosen, default, default, plan_of(recall_days=7))
    assert after.offline_recall_days == 3


def test_a_retention_rule_for_an_offered_project_keeps_its_name():
    plan = plan_of(agent("ann"))
    plan.offer = replace(plan.offer, shared=("commons", "home/shop.41872"))
    before = NodeConfig(retention=("home/shop=1", "home/shop.41872=1", "commons=2"))
    moved = settings.moved_settings(before, NodeConfig(), NodeConfig(), plan)
    assert [rule for rule in moved.retention if not rule.startswith("acme/")] == [
        "home/shop.41872=1"
    ]


def test_an_agent_stays_confined_to_its_regions():
    agents = agent("eu", regions=["eu"]), agent("both", regions=["eu", "us"])
    plan = plan_of(*agents, regions=["us", "eu"])
    assert [each["regions"] for each in plan.agents["eu"]] == [["eu"], ["eu"]]
    assert plan.agents["both"] == []


@pytest.mark.parametrize(
    ("is_new_org", "is_personal", "kept"),
    [(True, True, ["doctor"]), (False, False, ["doctor"]), (False, True, [])],
    ids=["a new organisation", "a following node", "a person joins a company"],
)
def test_an_agent_keeps_the_assertions_that_its_own_organisation_may_make(
    is_new_org, is_personal, kept
):
    certified = agent("eve", ["home/patients"], assertions=["doctor", "auditor"])
    plan = plan_of(certified, is_new_org=is_new_org, offered=("doctor",), is_personal=is_personal)
    assert [right["assertions"] for right in plan.agents["eve"]] == [kept]


def test_a_restricted_default_agent_that_gains_rights_loses_its_tokens():
    assert plan_of(agent("ann")).widened_agents == set()
    assert plan_of(agent("ann", ["home/notes"], ["recall"])).widened_agents == {"ann"}


@pytest.mark.parametrize("is_personal", [True, False])
def test_only_an_organisation_keeps_an_alias_for_a_commons_that_the_invite_shares(is_personal):
    plan = plan_of(agent("ann"), namespaces={"commons": 1}, is_personal=is_personal)
    assert "commons" in plan.aliases("home")
    plan.offer = replace(plan.offer, rights=(*plan.offer.rights, ("commons", ALL_ACTIONS)))
    assert ("commons" in plan.aliases("home")) != is_personal
