from hive.trust.offline_recall import with_recall_days


def test_a_joining_node_cannot_choose_its_recall_window():
    assert with_recall_days(("lmdb", "recall-days:999"), 90) == ("lmdb",)
    assert with_recall_days(("lmdb", "recall-days:999"), 0) == ("recall-days:0", "lmdb")
