"""A membership inference audit of the answer path: asker, holder, log, table, bounds and OpenDP.

Two namespaces differ by one patient, who has far more memories than the bound. From each answer the
audit guesses which namespace it is about. The loss that the *log* recorded for an answer fixes how
often a discrete Gaussian must make that guess fail. Too few failures show a larger loss.

With correct code the failures are exactly binomial, so an audit raises a false alarm with
probability `ALARM` at most. Each planted fault escapes with a probability below that.
"""

import math
from functools import reduce

import numpy as np
import pytest

from hive.privacy import bounding, noise
from hive.protocol.aggregates.budgets import PrivacyBudgets
from tests.support.privacy.privacy_world import Private, grant

pytestmark = pytest.mark.slow

ALARM = 1e-7
RHO, PATIENTS, MAX_COUNT, TAGS = 2, 60, 5, ("a", "b", "c")
QUERIES = {
    "count": {"text": "otter"},
    "public labels": {"by": "tag", "labels": TAGS},
    "threshold": {"by": "tag", "delta": 10**6},
}


def failure_rate(rho, cells):
    """How often the noise of `cells` figures adds up to more than half of one patient's share."""
    if not rho:
        return 0.5
    values = np.arange(-500, 501)
    weights = np.exp(-(values**2) * rho / (cells * MAX_COUNT**2))
    total = reduce(np.convolve, [weights / weights.sum()] * cells)
    return float(total[np.arange(len(total)) - 500 * cells > cells * MAX_COUNT / 2].sum())


def at_most(failures, trials, rate):
    return sum(
        math.comb(trials, k) * rate**k * (1 - rate) ** (trials - k) for k in range(failures + 1)
    )


def audit(query="count", trials=500):
    """The probability of so few wrong guesses, if the answers lose only what was charged."""
    world, cells, failures = Private(), 1 if query == "count" else len(TAGS), [0, 0]
    for name, is_present in (("acme/without", False), ("acme/with", True)):
        world.enact(name, grant(1000, "source", max_count=MAX_COUNT, max_labels=3, delta=1e-6))
        world.store(name, [f"patient {n}" for n in range(PATIENTS)], TAGS)
        if is_present:
            world.store(name, ["the target"] * 10 * MAX_COUNT, TAGS)
        for _ in range(trials // 2):
            total = sum(count for _, count in world.aggregate(name, RHO, **QUERIES[query]).counts)
            failures[is_present] += (total > cells * (PATIENTS + MAX_COUNT / 2)) != is_present
    rate = failure_rate(world.spent("acme") / trials, cells)
    # A missing bound shows only where the patient is present. Two tests share the probability.
    return 2 * min(at_most(sum(failures), trials, rate), at_most(failures[1], trials // 2, rate))


@pytest.mark.parametrize("query", QUERIES)
def test_answers_reveal_no_more_than_was_charged(query):
    assert audit(query) > ALARM


@pytest.mark.release
def test_it_catches_half_the_noise(monkeypatch):
    correct = noise.scale_for
    monkeypatch.setattr(noise, "scale_for", lambda bounds, rho: correct(bounds, rho) / 2)
    assert audit() <= ALARM


@pytest.mark.release
def test_it_catches_a_missing_contribution_bound(monkeypatch):
    correct, unlimited = bounding.bound, bounding.Bounds(10**6, 10**6)
    monkeypatch.setattr(bounding, "bound", lambda units, keys, _: correct(units, keys, unlimited))
    assert audit(trials=240) <= ALARM


@pytest.mark.release
def test_it_catches_a_budget_that_is_not_charged(monkeypatch):
    monkeypatch.setattr(PrivacyBudgets, "debit", lambda *arguments: None)
    assert audit(trials=240) <= ALARM


def test_the_audits_have_the_stated_power():
    rate, halved = failure_rate(RHO, 1), failure_rate(4 * RHO, 1)
    for trials, claimed, actual in ((500, rate, (500, halved)), (240, 0.5, (240, rate))):
        limit = next(k for k in range(trials) if at_most(k + 1, trials, claimed) > ALARM / 2)
        assert 1 - at_most(limit, *actual) < ALARM
