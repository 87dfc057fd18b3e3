"""The `captures` scenario catches the removal of each of capture's checks."""

import json
from dataclasses import replace

import pytest

from hive.node.projects.projects import Projects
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
    "node.captures.capture_history.copies_of": (
        *("P11", CAPTURE, "acme-2 erase-subject about=Mara"),
        "acme-2 capture project=shop about=Ivor",
    ),
}


def scripted(*steps):
    script = parse_script([f"{number} {step}" for number, step in enumerate(steps, 1)])
    return replace(case_of(load("captures"), 0), script=script)


@pytest.mark.parametrize(
    "check", [x if "outbox" in x else pytest.param(x, marks=pytest.mark.release) for x in CHECKS]
)
def test_a_run_fails_without_the_check(check, monkeypatch):
    promise, *steps = CHECKS[check]
    case = scripted(*steps)
    assert run(case).violations == ()
    monkeypatch.setattr(f"hive.{check}", lambda *_: [])
    assert [each.promise for each in run(case).violations] == [promise]


def test_a_run_fails_if_namesakes_merge(monkeypatch):
    case = scripted(
        "acme-1 project-share project=shop",
        "acme-2 project-store project=diary",
        "acme-1 project-stop project=shop",
    )
    assert run(case).violations == ()
    monkeypatch.setattr("hive.node.projects.identification.derived_name", lambda *_: "api")
    assert "P15" in [each.promise for each in run(case).violations]


@pytest.mark.release
def test_a_run_fails_if_a_stop_stays_local(monkeypatch):
    """The sharing must be announced, or the laptop never leaves the private namespace."""
    unannounced = Projects.unannounced

    def without_stops(projects):
        return [text for text in unannounced(projects) if "stopped" not in json.loads(text)]

    case = scripted("acme-1 project-share project=shop", "acme-1 project-stop project=shop")
    assert run(case).violations == ()
    monkeypatch.setattr(Projects, "unannounced", without_stops)
    assert "L1" in [each.promise for each in run(case).violations]
