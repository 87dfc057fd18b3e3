"""The `custody` setting at the writer and at ingress."""

from unittest import mock

import pytest

from hive.memory.deltas.log import State
from hive.policy.decisions import ALLOWED
from hive.policy.document import parse, run_tests
from hive.policy.model import PolicyError
from hive.wire.version import EXTENSIONS
from tests.support.policy.policy_world import Governed

TEST = '[[tests]]\naction = "{}"\ncustody = "{}"\nexpect = "{}"\n'


def test_changes_need_the_class_and_reads_do_not():
    cases = ("link vault allow", "link ssh-agent deny", "forget pkcs11 deny", "recall pkcs11 allow")
    tests = "".join(TEST.format(*case.split()) for case in cases)
    results = run_tests(parse(f'namespace = "a"\ncustody = ["vault"]\n{tests}'))
    assert [decision.effect for _, decision in results] == ["allow", "deny", "deny", "allow"]


@pytest.mark.parametrize("text", ['custody = "vault"', TEST.format("link", "vault", "allow")])
def test_the_setting_needs_upgraded_nodes(text):
    assert parse(f'namespace = "a"\n{text}').protocol > EXTENSIONS


@pytest.mark.parametrize("value", ["[]", '"hsm"', "true"])
def test_an_unknown_class_is_a_mistake(value):
    with pytest.raises(PolicyError):
        parse(f'namespace = "a"\ncustody = {value}')


def test_peers_void_a_write_whose_node_ignored_the_setting():
    world = Governed()
    world.enact("acme/x", 'custody = ["pkcs11"]')
    assert "custody must be pkcs11" in world.write(world.us, "acme/x/deep").refusal.detail
    with mock.patch.object(
        world.us.peer.core.policies.of("acme/x"), "decide", return_value=ALLOWED
    ):
        (id,) = world.write(world.us, "acme/x").ids
        world.until(lambda: world.eu.store.has(id))
    assert world.eu.store.delta(id).state is State.VOID
