import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from hive.memory.queries.where import flatten
from hive.search.backend import Entry
from hive.search.ranking.folding import fingerprint, subject_of
from tests.search.ranking.helpers import BACKENDS, ms

LONG = (
    "The night crew replaced the coolant pump of line {} after the alarm and {} the seals for wear"
)


@pytest.mark.parametrize(
    ("text", "copy"),
    [
        ("The pump isn't running", " the pump  isn\u2019t running.\n"),
        ("A pump failed. It is pump 7.", "a pump failed. it is pump 7"),
        ("\u00c9lan is closed", "E\u0301lan is closed."),
        ("Die Pumpe ist defekt", "die Pumpe ist defekt."),
        ("阀门安全。", "阀门安全"),
    ],
)
def test_spacing_sentence_case_and_a_final_mark_do_not_make_another_statement(text, copy):
    assert fingerprint(text) == fingerprint(copy)


TOKENS = st.sampled_from(["a", "the", "also", "not", "mil", "500m", "500M", "-d", "-D"]) | st.text(
    "abAB019\u00e9\u0436\u0416\u03a9阀-+*/$%&<=>'\"`()[]{}:;,_~^#@|\\", min_size=1, max_size=4
)


@given(
    st.lists(TOKENS, max_size=30), st.integers(0, 30), TOKENS | st.just(""), TOKENS, st.booleans()
)
def test_changing_adding_or_removing_one_word_or_symbol_never_folds(words, at, old, new, is_joined):
    assume(old != new)
    start, end = " ".join(["Use it", *words[:at]]) + " " * (not is_joined), " ".join(words[at:])
    assert fingerprint(f"{start}{old} {end}") != fingerprint(f"{start}{new} {end}")


@pytest.mark.parametrize(
    ("one", "other"),
    [
        *[(LONG.format(4, "checked"), LONG.format(4, each)) for each in
          ("never checked", "hardly checked", "Bob checked", "twice checked", "ignored",
           "supposedly checked", "hasnt checked", "carefully checked")],
        *[(LONG.format(one, "checked"), LONG.format(other, "checked")) for one, other in
          [(4, 5), ("nine", "ten"), (1.5, 15), (-5, 5), ("$5", "\u20ac5"), ("A", "B"), ("A", ""),
           ("C", "C++"), ("1,5", "1.5"), ("2-1", "2 1"), (".5", 5), ("4", "4 7"),
           ("alice", "bob"), ("5 mW", "5 MW"), ("9Mb", "9MB"), ("US", "us"),
           ("$500", "-$500"), ("5 m\u03a9", "5 M\u03a9"), ("6'", '6"'), ("AA", "AA-"),
           ("veinte", "veinte mil"), ("items[1:]", "items[:1]"), ("0 3 * * 1", "0 3 1 * *")]],
        ("rm -rf ./build", "rm -rf /build"),
        ("git branch -d", "git branch -D"),
        ("git add .", "git add"),
        ("Split on '  '", "Split on ' '"),
        ("gross - rate", "gross * rate"),
        ("It equals 5!", "It equals 5"),
        ("Polish remover is sold out", "polish remover is sold out"),
        ("The password is hunter", "The password is hunter!"),
        ("N is 5", "n is 5"),
        ("if x:\n  a\n  b", "if x:\n  a\nb"),
        ("Alice pays Bob", "Bob pays Alice"),
        ("From Oslo to Rome", "From Rome to Oslo"),
        ("The valve is safe", "The valve is unsafe"),
        ("The valve is safe", "The valve isn't safe"),
        ("The valve is safe", "The valve is safe?"),
        ("No, the valve is safe", "No valve is safe"),
        ("No, ship it", "Ship it"),
        ("Re-enable the alarm", "Enable the alarm"),
        ("x != 1", "x = 1"),
        ("The pump works", "The backup pump works"),
        ("阀门安全", "阀门不安全"),
        ("...", "!!!"),
    ],
)  # fmt: skip
def test_different_statements_never_fold(one, other):
    assert fingerprint(one) != fingerprint(other)


@pytest.mark.usefixtures("backend")
@pytest.mark.parametrize("backend", BACKENDS, indirect=True)
def test_duplicates_fold_under_the_first_and_leave_room(store):
    fact, other = "The pump was replaced", "The pump in the basement makes a loud noise at night"
    ids = store.add(*[fact] * 101)
    ids += store.add("the pump was replaced.", org=b"bell", tags=("pump",))
    store.add(other)
    first, second = store.hits("pump")[:2]
    assert (first.delta_id, first.org, first.duplicate_count) == (ids[0], b"acme", 101)
    assert [copy.delta_id for copy in first.duplicates] == [*ids[1:100], ids[-1]]
    assert (store.texts[second.delta_id], second.duplicates) == (other, ())
    assert set(store.find("pump replaced", folds=False)) <= {fact, "the pump was replaced."}


@pytest.mark.usefixtures("backend")
@pytest.mark.parametrize("backend", BACKENDS, indirect=True)
def test_the_same_text_about_another_subject_is_another_fact(store):
    fact = "Has no wheelchair ramp"
    for hall in ("north", "south"):
        store.add(fact, source=f"{hall}.md:3")
        store.add(fact, key=hall)
        store.add(fact, fields=tuple(flatten({"hall": hall})))
        store.add(fact, namespace=f"n/{hall}")
    store.add(fact, source="north.md:9", org=b"bell")
    counts = [hit.duplicate_count for hit in store.hits(fact) if store.texts[hit.delta_id] == fact]
    assert sorted(counts) == [0] * 7 + [1]


@pytest.mark.usefixtures("backend")
@pytest.mark.parametrize("backend", BACKENDS, indirect=True)
def test_the_topic_of_a_commons_namespace_is_a_subject():
    def subject(namespace):
        return subject_of(Entry(1, bytes(32), namespace, "Has no wheelchair ramp"))

    assert subject("commons/north-hall") != subject("commons/south-hall")
    assert subject("acme/notes") == subject("bell/notes")


@pytest.mark.usefixtures("backend")
@pytest.mark.parametrize("backend", BACKENDS, indirect=True)
def test_the_latest_of_very_many_duplicates_is_listed(store):
    ids = store.add(*["The gate is open"] * 130)
    assert store.hits("gate")[0].duplicates[-1].delta_id == ids[-1]


@pytest.mark.usefixtures("backend")
@pytest.mark.parametrize("backend", BACKENDS, indirect=True)
def test_only_visible_and_current_duplicates_corroborate(store):
    fact = "Valve nine leaks"
    store.add(fact)
    before_ms = store.written_ms
    store.add(fact, org=b"bell", namespace="private")
    store.add(fact, org=b"corp", valid_until_ms=ms("2024-01-01"))
    store.add(fact, org=b"dune")
    assert [copy.org for copy in store.hits(fact)[0].duplicates] == [b"dune"]
    assert store.hits(fact, as_of_ms=before_ms)[0].duplicate_count == 0
    store.index.forget([len(store.texts)])
    assert store.hits(fact)[0].duplicate_count == 0
