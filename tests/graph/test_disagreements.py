import pytest

from tests.graph.graph_oracle import feed
from tests.graph.helpers import (
    OVERVIEW,
    alias,
    around,
    ask,
    columns,
    contradictions,
    disagreements,
    fact,
    objects,
)


def test_conflicting_single_values_come_before_differing_lists(index):
    feed(index, [*map(fact, ("Ada|knows|Bo", "Ada|knows|Cy", "Zoe|born_in|Leeds"))])
    feed(index, [fact("Ada|knows|Di", "bell"), fact("Zoe|wasBornIn|York", "bell")])
    assert objects(ask(index, disagreements(), 2)) == ["Leeds", "York"]


@pytest.mark.parametrize(
    ("other", "hidden", "hidden_with_follow"),
    [
        ("Ada BROOK|born_in|York", {"Ada Brook", "Ada BROOK"}, False),
        ("AB|born_in|York", {"Ada Brook", "AB"}, False),
        ("Adá Brook|born_in|York", {"Ada Brook", "Adá Brook"}, True),
        ("Ada Brook|bornIn|York", {"born_in", "bornIn"}, True),
        ("Ada Brook|wasBornIn|York", {"born_in", "wasBornIn"}, True),
        ("Ada Brook|born_on|Monday", set(), False),
        ("Ada BROOK|born_in|Leeds", set(), False),
        ("Ada Brook|born_in|York", set(), False),
    ],
)
def test_contradictions_say_when_spellings_hide_some(index, other, hidden, hidden_with_follow):
    ours = fact("Ada Brook|born_in|Leeds")
    feed(index, [ours, fact(other, "bell"), alias("Ada Brook", "AB", "corp")])
    names = ask(index, contradictions()).summary.get("differently_spelled", ())
    assert {entry["name"] for entry in names} == hidden
    assert bool(ask(index, contradictions(), follow=True).summary) == hidden_with_follow


def test_organisations_disagree_only_if_each_states_what_the_other_does_not(index):
    ours = ["Inés|born_in|Leeds", "Bo|knows|Cy", "Bo|knows|Di", "Cy|knows|Di", "Di|in|Köln"]
    theirs = ["INES|bornIn|York", "Bo|knows|Cy", "Bo|knows|Di", "Cy|knows|Di", "Cy|knows|Ed"]
    feed(index, [*map(fact, ours), *(fact(text, "bell") for text in (*theirs, "Di|in|koln"))])
    feed(index, [fact("Ed|at|Mill", during=(1, 5)), fact("Ed|at|Port", "bell", during=(5, 9))])
    for name in (None, "Inés", "York"):
        page = ask(index, disagreements(name))
        assert objects(page) == ["Leeds", "York"]
        assert columns(page.summary["relations"], "count", "distinct") == [(2, 1)]


def test_a_disputed_link_is_a_disagreement_until_its_critic_confirms_it(index):
    link = fact("Valve|rated_for|40 bar")
    feed(index, [link, fact(f"It burst|contradicts|{link.id.hex()}", "bell", 2)])
    feed(index, [fact(f"Another valve burst|confirms|{link.id.hex()}", "bell", 3)])
    found = [objects(ask(index, disagreements(), as_of_ms=at_ms)) for at_ms in (1, 2, 3)]
    assert found == [[], ["40 bar"], []]


def test_another_organisations_aliases_change_no_count_or_disagreement(index):
    feed(index, [fact("Ada|in|Leeds"), fact("Bo|in|Leeds"), fact("Ada|in|York", "bell")])
    queries = (around("Leeds"), OVERVIEW, disagreements())
    before = [ask(index, query).summary for query in queries]
    feed(index, [alias("Ada", "Bo", "corp"), alias("York", "Leeds", "corp")])
    assert [ask(index, query).summary for query in queries] == before
