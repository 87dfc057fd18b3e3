from __future__ import annotations

import pytest

from hive.memory.deltas.authoring import compose
from hive.memory.deltas.delta import BATCH_COUNT_MAX, parse_delta_untrusted
from hive.memory.deltas.log import head_after
from hive.trust.crypto.keys import verify
from hive.wire.clock import Hlc
from hive.wire.ids import ZERO_DIGEST
from tests.memory.deltas.helpers import AT_US, KEY, memory, pen, written


@pytest.mark.parametrize("count", [1, 2, 3, 5, 8, 17, 33, 63, 64])
def test_every_delta_of_a_batch_verifies_alone(count: int) -> None:
    deltas = written(*(str(n) for n in range(count)))
    for delta in deltas:
        alone = parse_delta_untrusted(delta.to_bytes())
        assert alone == delta
        subject = alone.signed_subject()
        assert subject is not None
        assert verify(KEY.public, *subject, alone.proof.signature)


def test_all_batches_of_2_to_64_share_one_signature_each() -> None:
    for count in range(2, BATCH_COUNT_MAX + 1):
        deltas = written(*(str(n) for n in range(count)))
        subjects = {delta.signed_subject() for delta in deltas}
        assert len(subjects) == 1
        assert {delta.proof.signature for delta in deltas} == {deltas[0].proof.signature}


def test_a_batch_has_at_most_64_deltas_and_at_least_one() -> None:
    for count in (0, BATCH_COUNT_MAX + 1):
        with pytest.raises(ValueError, match="1 to 64"):
            compose(pen(), [memory(str(n)) for n in range(count)], None, Hlc(0), AT_US)


def test_a_chain_counts_from_one_and_each_delta_names_the_one_before() -> None:
    first, second, third = written("a", "b", "c")
    assert (first.header.sequence, first.header.previous) == (1, ZERO_DIGEST)
    assert second.header.previous == first.id
    assert third.header.hlc > second.header.hlc > first.header.hlc
    (fourth,) = written("d", after=third)
    assert fourth.header.sequence == 4
    assert fourth.header.hlc > third.header.hlc


def test_a_new_timestamp_exceeds_the_head_and_the_newest_known_one() -> None:
    (first,) = written("a")
    newest = Hlc(first.header.hlc + (1 << 40))
    later = compose(pen(), [memory("b")], head_after(first), newest, AT_US)
    assert later.run.first.hlc == newest + 1
