from hypothesis import given, settings, strategies

from hive.client.positions import Positions


@settings(max_examples=20)
@given(strategies.randoms(use_true_random=True))
def test_positions_survive_pages_of_any_size_and_order(draw):
    heard = []
    positions = Positions("0")
    while (start := int(positions.cursor)) < 60:
        end = min(60, start + draw.randint(1, 9))
        changes = [{"id": str(row)} for row in draw.sample(range(start, end), end - start)]
        for change in positions.new_changes({"changes": changes, "cursor": str(end)}):
            heard.append(int(change["id"]))
            if draw.random() < 0.3:
                positions = Positions(change["cursor"])
                break
    assert sorted(heard) == list(range(60))


def test_a_repeated_change_is_dropped():
    positions = Positions()
    pages = [{"changes": [{"id": id} for id in ids], "cursor": ids} for ids in ("ab", "bca")]
    assert [change["id"] for page in pages for change in positions.new_changes(page)] == [*"abc"]


def test_a_change_is_delivered_again_when_its_body_arrives():
    positions = Positions()
    states = ("missing", "missing", "live", "superseded")
    pages = [{"changes": [{"id": "a", "state": state}], "cursor": "c"} for state in states]
    heard = [change["state"] for page in pages for change in positions.new_changes(page)]
    assert heard == ["missing", "live"]
