from types import SimpleNamespace

import pytest

from hive.policy.rules import CapabilityRules
from hive.protocol import refusals
from hive.protocol.commands import Authored
from hive.protocol.ingress.checks import STEPS, Ingress
from hive.protocol.ingress.verdicts import Arrival, Passed, View, Voided
from hive.protocol.state.holders import Holders
from hive.trust.capability import covers_namespace
from tests.compatibility.helpers import alone, arguments_of
from tests.support.protocol.ingress_gate import SENDER, Gate


class NoSecrets(CapabilityRules):
    def denial(self, header, kind, region):
        return "secret" if covers_namespace("acme/secret", header.namespace) else ""


def first_release(law):
    """The law with only the methods that the port had in release 13ec74d."""
    names = ("name", "denial", "regions", "admissible_sets", "life_ms")
    return SimpleNamespace(**{name: getattr(law, name) for name in names})


@pytest.mark.parametrize("law", [NoSecrets(), first_release(NoSecrets())])
def test_the_denial_of_a_programs_port_refuses_a_write(law):
    world, node, agent = alone(law)
    denied, allowed = (
        world.remember(node, agent, "x", namespace=x) for x in ("acme/secret", "acme")
    )
    world.run(1)
    assert node.answers[denied].refusal.reason == refusals.LAW_DENIED
    assert isinstance(node.answers[allowed], Authored)


@pytest.mark.parametrize("has_holders", [True, False])
def test_ingress_runs_on_a_released_view(has_holders):
    gate, law = Gate(), NoSecrets()
    given = arguments_of(gate.view, "access", "quotas")
    if has_holders:
        given |= {"org": gate.node.record.org, "holders": Holders(gate.trust, law)}
    view = View(**given, region="eu", shares=gate.view.quotas, law=law)
    ingress = Ingress(view, STEPS)
    gate.state_fresh()
    for namespace, expected in (("acme/notes", Passed), ("acme/secret", Voided)):
        delta = gate.pen().write(namespace=namespace)
        judgement, _ = ingress.begin(Arrival(delta.to_bytes(), SENDER), gate.now())
        judgement.is_signed = judgement.is_receipt_signed = True
        assert isinstance(ingress.conclude(judgement, gate.now()), expected)
    assert (view.region, view.org, view.law) == ("eu", gate.node.record.org, law)


@pytest.mark.parametrize("has_time", [True, False])
def test_authoring_stored_takes_its_released_arguments(has_time):
    world, node, agent = alone()
    authorship, stored = node.peer.authorship, []
    authorship.stored = lambda token, now: stored.append(token) or []  # holds the news back
    world.remember(node, agent, "otters")
    world.run(1)
    del authorship.stored
    assert authorship.in_flight()
    for token in stored:
        authorship.stored(flight=token, **({"now": world.now(node)} if has_time else {}))
    assert not authorship.in_flight()
