import pytest

from hive.memory.durability import Copy, shortfall


@pytest.mark.parametrize(
    ("name", "copies", "is_met"),
    [
        ("quorum:2", "a lmdb eu 1, b lmdb eu 1", True),
        ("quorum:2", "a lmdb eu 1, a lmdb eu 1", False),
        ("quorum:2", "a postgres eu 1, b postgres eu 1", False),
        ("regions:2", "a lmdb eu 1, b lmdb eu 2", False),
        ("regions:2", "a lmdb eu 1, a lmdb us 1", False),
        ("audit", "a lmdb eu 1, a postgres eu 1, b lmdb eu 1", False),
        ("audit", "a lmdb eu 1, a postgres eu 2", True),
        ("audit", "a lmdb eu 1, b lmdb us 1", True),
    ],
)
def test_only_independent_copies_count(name, copies, is_met):
    assert (not shortfall([name], [Copy(*each.split()) for each in copies.split(",")])) == is_met
