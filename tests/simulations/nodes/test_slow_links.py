"""The `links` scenario catches a transfer that never ends."""

from dataclasses import replace

import pytest

from hive.protocol.reconciliation.parcel import Parcel
from simulations.nodes.script import parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run

SCRIPT = ["1 cora-1 line kbit=128 ms=75", "2 cora-1 crash", "3 acme-1 bulk count=2 bytes=60000"]


@pytest.mark.integration
@pytest.mark.release
def test_a_backlog_that_is_never_fetched_violates_n1(monkeypatch):
    case = replace(case_of(load("links"), 0), script=parse_script(SCRIPT))
    assert run(case).violations == ()
    monkeypatch.setattr(Parcel, "add", lambda *_: False)
    (violation,) = run(case).violations
    assert (violation.promise, violation.text.partition(":")[0]) == ("N1", "backlog is stuck")
