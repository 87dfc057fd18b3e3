"""The `floods` scenario catches the removal of each protection, and ignores the real volume."""

import shutil
from dataclasses import replace

import pytest

from hive.protocol.limits.space import Space
from simulations.nodes.script import parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run

pytestmark = pytest.mark.integration

FULL_DISK = ("acme-1 limit-volume mib=6", "bell-1 flood load=metadata kib=3000")
FULL_INDEX = ("bell-1 flood load=documents kib=1500", "acme-1 limit-index mib=1")


def run_steps(steps):
    script = parse_script([f"{number} {step}" for number, step in enumerate(steps, 1)])
    return run(replace(case_of(load("floods"), 0), script=script))


@pytest.mark.parametrize(
    ("promise", "steps", "function", "result"),
    [
        ("P20", FULL_DISK, "node.storage.space.SpaceMeter.measure", Space()),
        pytest.param(
            "P20",
            FULL_INDEX,
            "search.storage.shares.IndexShares._share_of",
            0,
            marks=pytest.mark.release,
        ),
        pytest.param(
            "P11",
            (*FULL_DISK, "bell-1 forget-flood"),
            "protocol.ingress.pipeline.IngressPipeline._apply_refused_forget",
            [],
            marks=pytest.mark.release,
        ),
    ],
)
def test_a_run_fails_without_the_protection(promise, steps, function, result, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: pytest.fail("read the real volume"))
    assert run_steps(steps).violations == ()
    monkeypatch.setattr(f"hive.{function}", lambda *_: result)
    assert [violation.promise for violation in run_steps(steps).violations] == [promise]
