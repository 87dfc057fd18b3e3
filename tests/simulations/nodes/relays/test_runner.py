"""The `relays` scenario repeats an interrupted request, and catches a relay that drops them."""

from dataclasses import replace

from hive.node.relay.forwarder import Forwarder
from simulations.nodes.script import parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run


def test_a_request_that_is_never_relayed_violates_n2(monkeypatch):
    script = parse_script(["1 bell-1 relayed flow=enrol fault=crash count=1 ms=1"])
    case = replace(case_of(load("relays"), 0), script=script)
    outcome = run(case)
    assert outcome.violations == ()
    assert outcome.sometimes["repeated after a fault"] == 1
    monkeypatch.setattr(Forwarder, "take", lambda *_: False)
    (violation,) = run(case).violations
    assert (violation.promise, violation.text.partition(":")[0]) == ("N2", "error of enrol")
