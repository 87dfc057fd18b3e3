from hive.truncation import truncate_utf8


def test_the_result_is_the_longest_start_that_fits():
    text = "aë€😀"  # of one to four bytes
    lengths = [len(truncate_utf8(text, bytes_max)) for bytes_max in range(12)]
    assert lengths == [0, 1, 1, 2, 2, 2, 3, 3, 3, 3, 4, 4]
    assert truncate_utf8(text, 9) == "aë€"
