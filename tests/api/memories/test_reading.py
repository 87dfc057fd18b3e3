"""What a recall reports about its ranking, on an embedded node."""

import itertools
from datetime import UTC, datetime, timedelta

import pytest

from hive import ConfigError, connect, initialise
from hive.api.registry import operations

NUMBERS = itertools.count()


def ms(time):
    return int(datetime.fromisoformat(time).replace(tzinfo=UTC).timestamp()) * 1_000


@pytest.fixture(scope="module")
def hive(tmp_path_factory):
    home = tmp_path_factory.mktemp("recall") / "home"
    initialise(home, listen="127.0.0.1:0")
    with connect(home) as client:
        yield client


@pytest.fixture
def space():
    return f"home/test-{next(NUMBERS)}"


def texts(memories):
    return [each["text"] for each in memories]


def test_identical_memories_give_one_hit_and_one_organisation_corroborates_once(hive, space):
    hive.agent_issue(name="second")
    fact, other = "The printer is on floor two", "The printer needs new toner every month"
    ids = hive.remember_many([{"text": fact}] * 11, namespace=space)
    ids.append(hive.remember(fact, namespace=space, agent="second")["id"])
    hive.remember(other, namespace=space)
    for find in (hive.recall, hive.search):
        answer = find("printer", prefix=space)
        operations()["recall"].result.check(answer)
        assert sorted(texts(answer["hits"])) == [fact, other]
        (hit,) = (each for each in answer["hits"] if each["text"] == fact)
        assert [hit["id"], *(each["id"] for each in hit["also_stated_by"])] == ids
        assert hit["also_stated_by"][-1]["author_name"] == "second"
        assert (hit["copy_count"], hit["corroboration"]) == (11, 1)
        assert len(find("printer", prefix=space, count=20, fold=False)["hits"]) == 13
    assert len(hive.list(prefix=space)["memories"]) == 13
    hive.forget(ids[:1])
    hit = hive.recall(fact, prefix=space)["hits"][0]
    assert (hit["id"], hit["copy_count"]) == (ids[1], 10)


def test_ended_and_invalidated_memories_rank_below_the_current_one(hive, space):
    hive.remember(new := "After the repair the yard gate opens with code 9022", namespace=space)
    hive.remember("The gate code is 4711", namespace=space, valid_until_ms=ms("2023-06-01"))
    hive.call("kg_invalidate", id=hive.remember("The gate code is 1234", namespace=space)["id"])
    found = texts(hive.recall("gate code", prefix=space)["hits"])
    assert (found[0], len(found)) == (new, 3)


def test_the_result_says_when_nothing_matches_strongly(hive, space):
    assert hive.recall("fence", prefix=space)["match"] == "none"
    hive.remember("The fence needs paint", namespace=space)
    for question, match in (
        ("Does the fence need paint?", "strong"),
        ("Who painted Venus?", "weak"),
    ):
        answer = hive.recall(question, prefix=space)
        assert answer["match"] == answer["hits"][0]["match"] == match


def test_dates_in_a_query_are_reported_and_relative_ones_are_based_on_as_of(hive, space):
    hive.remember(may := "We shipped the scanner", namespace=space, created_at_ms=ms("2023-05-20"))
    answer = hive.recall(
        "What happened in May 2023?", prefix=space, since="2023-05", until="2023-05"
    )
    assert texts(answer["hits"]) == [may]
    month = {"text": "May 2023", "since_ms": ms("2023-05-01"), "until_ms": ms("2023-06-01") - 1}
    assert answer["dates"] == [month]
    (read,) = hive.recall("what broke yesterday?", prefix=space, as_of="2024-03-01T10:00")["dates"]
    assert read["since_ms"] == ms("2024-02-29")


def test_the_same_period_in_since_and_until_means_all_of_it(hive, space):
    times = ("2023-05-19T23:59:59", "2023-05-20T00:00:00", "2023-05-20T23:59:59", "2023-06-01")
    hive.remember_many([{"text": x, "created_at_ms": ms(x)} for x in times], namespace=space)

    def listed(**filters):
        return sorted(texts(hive.list(prefix=space, **filters)["memories"]))

    day = {"since": "2023-05-20", "until": "2023-05-20"}
    assert listed(on="2023-05-20") == listed(**day) == list(times[1:3])
    assert listed(on="2023-05") == listed(since="2023-05", until="2023-05") == list(times[:3])
    assert listed(on="2023", until="2023-05-20") == list(times[:2])
    plan = hive.forget_matching(prefix=space, dry_run=True, **day)
    assert sorted(texts(plan["targets"])) == list(times[1:3])
    assert len(hive.forget_matching(prefix=space, dry_run=True, on="2023-05-20")["targets"]) == 2
    for wrong in ("", "soon", "2023-02-30"):
        with pytest.raises(ConfigError, match="not a day, month or year" if wrong else "is empty"):
            hive.forget_matching(prefix=space, on=wrong)

    written = hive.get(hive.remember("now", namespace=space)["id"])["created_at_ms"]
    today = f"{datetime(1970, 1, 1, tzinfo=UTC) + timedelta(milliseconds=written):%F}"
    assert listed(since=today, until=today) == ["now"]


def test_pages_neither_repeat_nor_skip_a_hit(hive, space):
    items = [
        {"text": f"The gate code is {n}", "valid_until_ms": n % 2 * ms("2024-01-01")}
        for n in range(24)
    ]
    ids = hive.remember_many(items, namespace=space)
    pages = [hive.recall("gate code", prefix=space, count=5, offset=n) for n in range(0, 25, 5)]
    assert sorted(hit["id"] for page in pages for hit in page["hits"]) == sorted(ids)


def test_a_hit_that_merges_duplicates_shows_their_latest_date(hive, space):
    states = {"2024-01-01": "open", "2024-02-01": "closed", "2024-03-01": "open"}
    items = [{"text": f"The gate is {x}", "created_at_ms": ms(day)} for day, x in states.items()]
    hive.remember_many(items, namespace=space)
    reopened, closed = hive.recall("What is the state of the gate?", prefix=space)["hits"]
    dates = reopened["created_at_ms"], closed["created_at_ms"], reopened["last_stated_ms"]
    assert dates == tuple(map(ms, states))


def test_weak_and_disputed_hits_can_be_left_out_and_pages_stay_full(hive, space):
    items = [{"text": f"Valve {n} of the boiler leaks"} for n in range(12)]
    ids = hive.remember_many([*items, {"text": "The tent leaks in heavy rain"}], namespace=space)

    def found(find=hive.recall, **options):
        return [x["id"] for x in find("Which boiler valve leaks?", prefix=space, **options)["hits"]]

    assert sorted(found(count=20)) == sorted(ids)
    assert sorted(found(count=20, strong_only=True)) == sorted(ids[:12])
    assert not hive.recall("Who sang Purple Rain live?", prefix=space, strong_only=True)["hits"]
    for id in (disputed := found(count=5)):
        hive.call("dispute", id=id, because="it is dry", namespace="home/disputes")
    both = {"strong_only": True, "exclude_disputed": True}
    for options in ({}, {"exact": True}, {"find": hive.search}):
        pages = [found(count=3, offset=n, **both, **options) for n in (0, 3, 6)]
        assert sorted(itertools.chain(*pages)) == sorted(set(ids[:12]).difference(disputed))
    hive.call("confirm", id=disputed[0])
    assert disputed[0] in found(**both)
