from __future__ import annotations

from hive.importers.model import Item, batches


def test_batches_are_bounded_in_number_and_bytes() -> None:
    small = [Item(str(number), "") for number in range(600)]
    assert [len(portion) for portion in batches(small)] == [256, 256, 88]
    large = [Item("x" * 65_536, "") for _ in range(40)]
    assert [len(portion) for portion in batches(large)] == [16, 16, 8]
