"""The scenarios of standbys, pools and retirements each catch a planted defect."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from simulations.nodes.script import FOUNDER, Step
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run

pytestmark = [pytest.mark.integration, pytest.mark.release]


def broken_promises(case):
    return {violation.promise for violation in run(case).violations}


def test_a_standby_that_drops_tokens_is_caught(monkeypatch):
    monkeypatch.setattr("hive.node.standbys.agents.tokens.SharedTokens.merge", AsyncMock())
    assert broken_promises(case_of(load("standbys"), 0)) == {"S1"}


def test_a_primary_that_does_not_wait_for_its_followers_is_caught(monkeypatch):
    monkeypatch.setattr("hive.node.pool.primary.Primary._is_replicated", lambda *_: True)
    assert broken_promises(case_of(load("pools"), 0)) == {"C2"}


def test_a_primary_that_stores_a_write_without_staging_it_is_caught(monkeypatch):
    monkeypatch.setattr("hive.protocol.ingress.local_batches._stage", lambda batch: None)
    options = {"outage": "partition", "victim": "primary", "ms": "0", "seconds": "7"}
    script = [Step(number, FOUNDER, "disrupt", options) for number in (1, 2)]
    # A seed draws whether the write reaches a follower before the partition.
    cases = (replace(case_of(load("pools"), seed), script=tuple(script)) for seed in range(5))
    assert any("took effect late" in str(run(case).violations) for case in cases)


def test_a_retirement_that_drops_a_writers_agents_is_caught(monkeypatch):
    monkeypatch.setattr("hive.node.retirement.agent_transfer.AgentTransfer._merge", AsyncMock())
    step = Step(1, FOUNDER, "hand-over", {"post": "writer", "kill": "nobody", "ms": "0"})
    assert broken_promises(replace(case_of(load("retirements"), 0), script=(step,))) == {"S2"}
