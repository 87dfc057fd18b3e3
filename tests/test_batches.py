from hive.batches import batched, batched_by_size


def test_batches_keep_the_type_and_none_is_empty():
    assert list(batched(b"abcde", 2)) == [b"ab", b"cd", b"e"]
    assert list(batched((1, 2), 2)) == [(1, 2)]
    assert list(batched([], 2)) == []


def test_a_batch_ends_at_its_size_or_count_and_a_large_value_is_alone():
    values = ["large", "ab", "c", "d", "", "", ""]
    assert list(batched_by_size(values, len, 3, 3)) == [["large"], ["ab", "c"], ["d", "", ""], [""]]
    assert list(batched_by_size([], len, 3)) == []
