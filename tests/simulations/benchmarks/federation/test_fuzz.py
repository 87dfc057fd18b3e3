"""A live node under fuzzed datagrams and frames, in short; `hive bench fuzz` throws a million."""

from __future__ import annotations

import json
import sys

import pytest

from hive.protocol.component import Component
from hive.protocol.dissemination.messages import Push
from hive.protocol.refusals import REASONS
from hive.wire.codec import encode
from hive.wire.randomness import Stream
from hive.wire.schema import Record
from simulations.benchmarks.federation import fuzz
from simulations.benchmarks.fixtures.mutation import Mutator, decoded
from simulations.benchmarks.fixtures.random_messages import RandomMessages

pytestmark = pytest.mark.slow


def damage(seed: bytes = b"s") -> Mutator:
    return Mutator(Stream(seed, "test", b""))


def test_damage_is_the_same_for_the_same_seed_and_reaches_every_depth() -> None:
    good = encode((1, "text", b"octets" * 20, (True, 2**40, ("deep", b""))))
    one, other = damage(), damage()
    made = [one.inside(good, good) for _ in range(300)]
    assert made == [other.inside(good, good) for _ in range(300)]
    assert len(set(made)) > 60
    assert len({one.raw(good, b"other") for _ in range(300)}) > 100


NOT_SENT_ALONE = {
    "statement",
    "org-departed",
    "org-renewal-query",
    "org-renewal-answer",
    "org-requests",
    "aggregate-query",
    "aggregate-voucher",
    "aggregate-charge",
    "workload-rules",
}
"""Records that are only signed, or travel inside another message."""
ENVELOPED = (
    "hive.node.retirement.messages",
    "hive.node.standbys.messages",
    "hive.protocol.pool.messages",
)
"""Their records travel inside `standby-sealed` or `pool-frame`, within one organisation."""


def test_random_messages_cover_every_type_and_fit_their_shapes() -> None:
    known = {
        each.LABEL: each
        for name, module in sys.modules.items()
        if name.startswith("hive.") and name.endswith("messages")
        for each in vars(module).values()
        if isinstance(each, type) and issubclass(each, Record) and each.__module__ == name
    }
    # Other tests define components too.
    shipped = [cls for cls in Component.__subclasses__() if cls.__module__.startswith("hive.")]
    known |= {frame.LABEL: frame for cls in shipped for frame in cls.frames}
    nonsense = RandomMessages(damage(), b"")
    made = [decoded(nonsense.datagram()[1]) for _ in range(500)]
    made += [decoded(nonsense.frame()) for _ in range(2_000)]
    labelled = [each for each in made if isinstance(each[0], str)]
    for each in labelled:
        known[each[0]].BODY_SHAPE.check(each)
    unsent = set(known) - {each[0] for each in labelled}
    assert {name for name in unsent if known[name].__module__ not in ENVELOPED} == NOT_SENT_ALONE


@pytest.mark.release
def test_a_fuzzed_node_answers_raises_nothing_and_stays_in_its_bounds() -> None:
    report = fuzz.measure(datagrams_count=4_000, frames_count=800, seed=7)
    assert report.frames_sent == 800
    assert report.datagrams_sent + report.datagrams_unread == 4_000
    assert report.escapes == 0
    assert report.answers
    assert report.goal_met
    assert sum(report.drops.values()) > 500
    assert Push.LABEL in report.recorded
    assert max(REASONS[code].step for code in report.refused) >= 5, "deltas passed the codec"
    assert "over_budget" not in report.refused
    assert json.loads(json.dumps(report.as_dict()))["goal_met"]
    assert "uncaught" in report.text()
