from hive.policy.regions import NOWHERE, admits, intersect


def test_intersection_admits_exactly_what_both_admit():
    bounds = [(), ("*",), ("eu-*",), ("eu-w*", "us"), ("eu-west", "eu-north"), ("us",), NOWHERE]
    for one in bounds:
        for other in bounds:
            for region in ("eu-west", "eu-north", "eu", "us"):
                both = admits(one, region) and admits(other, region)
                assert admits(intersect((one, other)), region) == both
