import json

import pytest

from hive.errors import ConfigError
from simulations.benchmarks.search.workload import make_workload


def test_each_conversation_is_one_user_and_keeps_its_answers(locomo, filler):
    workload = make_workload(200, 10, locomo, filler)
    assert len(workload.texts) == len(workload.users) == 200
    assert [question.answers for question in workload.questions] == [{0}, {1}]
    assert len(set(workload.users[:3])) == 3


def test_no_memory_is_a_target_twice_and_every_written_text_is_new(locomo, filler):
    workload = make_workload(200, 10, locomo, filler)
    targets = workload.read + workload.updated + workload.deleted
    assert len(set(targets)) == len(targets) == 3 * 15
    assert len({*workload.texts, *workload.written, *workload.replacements}) == 200 + 2 * 15


@pytest.mark.parametrize(
    ("memories_count", "content", "message"),
    [(199, b"", "too few"), (200, b"one\n\n", "has 1 texts"), (200, b"one\n\xff", "line 2")],
)
def test_texts_that_cannot_fill_the_store_are_refused(
    locomo, filler, memories_count, content, message
):
    filler.write_bytes(content)
    with pytest.raises(ConfigError, match=message):
        make_workload(memories_count, 10, locomo, filler)


def test_a_store_too_small_for_the_conversations_is_refused(locomo, filler):
    locomo.write_text(json.dumps(json.loads(locomo.read_text()) * 101))
    with pytest.raises(ConfigError, match="has 202 turns"):
        make_workload(200, 10, locomo, filler)
