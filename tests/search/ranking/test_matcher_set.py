from hive.search.embedders.static import StaticEmbedder
from hive.search.ranking.matcher_set import MatcherSet
from hive.search.ranking.question import analyse_texts, strong_matcher

TEXTS = [
    "Ann moved to Berlin",
    "Where does Ann live?",
    "OPS-3812",
    "Ticket OPS-3812 about the boiler is done",
    "Ticket OPS-3821 about the boiler is done",
    "doctor",
    "physician",
    "Die Wasserpumpen im Keller sind undicht",
    "Ist die Wasserpumpe undicht?",
    "水泵安装在地下吗？",
    "水泵安装在地下",
    "the",
    "?",
]


def test_a_set_of_matchers_finds_what_each_would_while_they_come_and_go():
    embedder = StaticEmbedder()
    matchers = [strong_matcher(embedder, text) for text in TEXTS]
    verdicts = {matcher: matcher(TEXTS) for matcher in matchers}
    assert verdicts[matchers[5]][6], "a match without a shared word"
    together = MatcherSet(embedder.dimensions)
    for matcher in matchers:
        together.add(matcher)
    analysed = analyse_texts(embedder, TEXTS)
    while matchers:
        for number, text in enumerate(analysed):
            expected = {matcher for matcher in matchers if verdicts[matcher][number]}
            assert set(together.matching(text)) == expected
        together.remove(matchers.pop(len(matchers) // 3))
