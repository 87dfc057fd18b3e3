"""The `captures` scenario catches the removal of each of capture's checks."""

from dataclasses import replace

import pytest

from simulations.nodes.script import parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run

CAPTURE = "acme-2 capture project=diary about=Mara"
SHARE = "acme-1 share prefix=acme/conversations role="
CHECKS = {
    "api.hosts.capture.require_private": ("P15", f"{SHARE}readers", "acme-1 settle", CAPTURE),
    "node.outbox.sender.require_private": ("P15", "acme-2 offline", CAPTURE, f"{SHARE}owner"),
    "api.policy.changes.exposure_warnings": ("P15", CAPTURE, f"{SHARE}holders"),
    "api.admin.orgs.exposure_warnings": ("P15", CAPTURE, f"{SHARE}owner"),
    "node.hosts.capture_history.copies_of": (
        *("P11", CAPTURE, "acme-2 erase-subject about=Mara"),
        "acme-2 capture project=shop about=Ivor",
    ),
}


@pytest.mark.integration
@pytest.mark.parametrize(
    "check", [x if "outbox" in x else pytest.param(x, marks=pytest.mark.release) for x in CHECKS]
)
def test_a_run_fails_without_the_check(check, monkeypatch):
    promise, *steps = CHECKS[check]
    script = parse_script([f"{number} {step}" for number, step in enumerate(steps, 1)])
    case = replace(case_of(load("captures"), 0), script=script)
    assert run(case).violations == ()
    monkeypatch.setattr(f"hive.{check}", lambda *_: [])
    assert [each.promise for each in run(case).violations] == [promise]
