"""Policies and the trust boundaries: equal verdicts everywhere, and former holders."""

from types import SimpleNamespace

import pytest

from hive.api.erasure.holders import Holders
from hive.policy.cedar import validate
from hive.policy.model import PolicyError
from tests.support.policy.policy_world import Governed


def test_rule_names_do_not_depend_on_the_unicode_version():
    rule = '@id("no-{}") forbid(principal, action, resource);'
    for character in ("\U0001fae8", "\u0378"):  # new in Unicode 15, and unassigned
        validate(rule.format(character), "acme")
    for escape in (r"\n", r"\u{1b}", r"\u{202e}", r"\u{200b}"):
        with pytest.raises(PolicyError, match="unique name"):
            validate(rule.format(escape), "acme")


def test_erasure_status_lists_an_excluded_region_only_for_what_it_could_have_received():
    world = Governed()
    peer = world.eu.peer
    core, roster = peer.core, peer.governance.log.roster
    node = SimpleNamespace(access=core.access, own=core.own, trust=core.trust, roster=roster)
    call = SimpleNamespace(node=node, now_ms=0)

    def listed(id):
        return {x.member.name for x in Holders(call).of(world.eu.store.delta(id).delta.header)}

    (before,) = world.write(world.eu, "acme/board").ids
    world.enact("acme/board", 'regions = ["eu-*"]')
    (after,) = world.write(world.eu, "acme/board").ids
    assert listed(before) == {"acme-eu", "acme-us"}
    assert listed(after) == {"acme-eu"}
