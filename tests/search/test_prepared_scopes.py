"""A prepared scope lasts until its own namespaces change, and changes no answer."""

import pytest

from hive.memory.queries.filters import Cutoff, Ended, RecallFilter, Withheld
from hive.search import prepared_scopes
from hive.search.backend import Query
from hive.search.index import SearchIndexConfig
from hive.search.storage import vectors
from hive.wire.randomness import Stream
from tests.search.helpers import FILLER, Memories, id_of, memory, update

USERS = [f"user-{number}" for number in range(20)]


def ask(memories, *namespaces):
    memories.index.query(Query("the fence", namespaces, 5))
    return memories.index._scopes.corpora[0].value


def of_users():
    return Memories([memory(f"The fence of {user}", namespace=user) for user in USERS])


def test_users_keep_their_scopes_until_a_write_to_one_of_its_namespaces():
    memories = of_users()
    before = {user: ask(memories, user, f"{user}/new") for user in USERS}
    for name in ("other", USERS[0], f"{USERS[1]}/new"):
        memories.add(memory(f"A note in {name}", namespace=name))
    kept = [user for user in USERS if ask(memories, user, f"{user}/new") is before[user]]
    assert kept == USERS[2:]


@pytest.mark.parametrize(("limit", "value", "count"), [("COUNT_MAX", 5, 5), ("ROWS_MAX", 0, 2)])
def test_the_scopes_are_bounded(monkeypatch, limit, value, count):
    monkeypatch.setattr(prepared_scopes, limit, value)
    memories = of_users()
    latest = [ask(memories, user) for user in USERS][-count:]
    assert [each.value for each in memories.index._scopes.corpora] == latest[::-1]


@pytest.mark.integration
@pytest.mark.parametrize("exact_rows_max", [1_000, 0], ids=["exact", "shortlist"])
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.release)])
def test_every_answer_is_that_of_a_newly_prepared_scope(monkeypatch, seed, exact_rows_max):
    monkeypatch.setattr(vectors, "IDLE_USE_COUNT", 12)
    random = Stream(bytes([seed]), "scopes")
    config = SearchIndexConfig(exact_rows_max=exact_rows_max)
    both = kept, fresh = Memories([], config=config), Memories([], config=config)
    scopes = [("a",), ("b",), ("a", "b"), ("c", "a"), ("d",)]
    written = []

    def pick(options):
        return options[random.below(len(options))]

    def filter_of(at):
        choices = [
            RecallFilter(valid_at_ms=at),
            RecallFilter(ended=Ended(cutoffs=(Cutoff("a", at // 2),))),
            RecallFilter(ended=Ended(frozenset(range(at // 10)))),
            RecallFilter(ended=Ended(withheld=(Withheld("b", b"acme", at // 20 * 10),))),
            RecallFilter(hidden=frozenset(id_of(text) for _, text, _ in written[: at // 20])),
        ]
        return pick([RecallFilter(), pick(choices)])

    for at in range(1, 70):
        text = f"{pick(FILLER)} {at}"
        if not written or (step := random.below(10)) < 8:
            written.append(memory(text, at, namespace=pick("abcdeee"), valid_until_ms=at + 30))
        elif step == 8:
            namespace, earlier, _ = pick(written)
            written.append(update(text, earlier, at, namespace=namespace))
        else:
            row = kept.rows[pick(written)[1]]
            for memories in both:
                memories.index.forget([row])
        for memories in both if written[-1][1] == text else ():
            memories.add(written[-1])
        for _ in range(3):
            query = Query(pick(FILLER), pick(scopes), 5, filter=filter_of(at), now_ms=at)
            fresh.index._drop_caches()
            assert kept.index.query(query) == fresh.index.query(query)
