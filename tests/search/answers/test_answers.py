"""Whether a text answers a question or replaces an earlier answer, without an index."""

from statistics import fmean

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.search.answers import alignment, classifier, layers, topics
from hive.search.answers.asking import only_asks
from hive.search.answers.features import ONE, split
from hive.search.ranking.ordering import UPDATE_ODDS
from hive.search.text.languages import detect
from simulations.benchmarks.search.facts import facts


def score(question, old, new):
    language = detect(f"{question} {old or new}").code
    return classifier.answer_scores(split(question), [(split(old), split(new))], language)[0]


def replaces(question, old, new):
    return score(question, old, new) >= UPDATE_ODDS


@pytest.mark.parametrize(
    "case",
    [
        "Which bank does the club use?|The club uses Barclays|The club left Barclays for Monzo"
        "|The club's treasurer uses Monzo",
        "Who is the CEO of Verta?|The CEO of Verta is Jan Novak|Verta's new CEO is Omar Aziz"
        "|The CEO of Verta visited Japan",
        "What is the port?|The port is 5432|The new port is 6432|The staging port is 5433",
        "When is the launch?|The launch is on 30 June|The launch was postponed to 2 July"
        "|The launch costs 40 euros",
        "Wo arbeitet Heike?|Heike arbeitet bei Bayer|Heike ist zu Merck gewechselt"
        "|Heike kauft bei Aldi",
        "Où habite Chloé ?|Chloé habite à Nantes|Chloé a déménagé à Lille|Chloé a visité Nice",
        "Где живёт Антон?|Антон живёт в Туле|Антон переехал в Пермь|Антон съездил в Сочи",
        "ห้องประชุมมีกี่ที่นั่ง|ห้องประชุมมี 20 ที่นั่ง|ห้องประชุมมี 30 ที่นั่ง|ห้องประชุมอยู่ชั้น 3",
        "राम कहाँ रहता है?|राम दिल्ली में रहता है|राम अब मुंबई में रहता है|राम चाय पीता है",
        "회의는 언제입니까?|회의는 3시입니다|회의가 4시로 변경되었습니다|회의는 길었습니다",
    ],
    ids=["old value", "new", "modifier", "date", "de", "fr", "ru", "th", "hi", "ko"],
)
def test_a_rewording_replaces_the_answer_and_a_look_alike_does_not(case):
    question, old, update, other = case.split("|")
    assert replaces(question, old, update)
    assert not replaces(question, old, other)


@pytest.mark.parametrize(
    "case",
    [
        "Where does Jonas live?|Jonas lives in Kassel|The sister of Jonas lives in Ulm",
        "Wo wohnt Jonas?|Jonas wohnt in Kassel|Die Schwester von Jonas wohnt in Ulm",
        "Где живёт Ольга?|Ольга живёт в Казани|Сестра Ольги живёт в Перми",
        "Où habite Marie ?|Marie habite à Lyon|La sœur de Marie habite à Nantes",
        "¿Dónde vive Carlos?|Carlos vive en Sevilla|La hermana de Carlos vive en Bilbao",
        "大门的密码是多少？|大门的密码是4711|后大门的密码是1180",
    ],
    ids=["en", "de", "ru", "fr", "es", "zh"],
)
def test_the_same_statement_about_a_relative_or_a_part_replaces_nothing(case):
    assert not replaces(*case.split("|"))


def test_most_updates_of_the_development_set_are_recognised_and_few_look_alikes():
    groups = facts()
    updates = [replaces(x.question, x.answer, text) for x in groups for text in x.updates]
    others = [replaces(x.question, x.answer, text) for x in groups for text in x.others]
    assert fmean(updates) > 0.85
    assert fmean(others) < 0.15


WORDS = "the The a Ann 's of is to now not if who 3 May $5 5% port Порт 港 น้ำ ? \ud800"
TEXTS = st.text(st.characters()) | st.lists(st.sampled_from(WORDS.split())).map(" ".join)


@given(TEXTS, st.lists(st.tuples(TEXTS, TEXTS), min_size=1, max_size=4))
def test_a_score_depends_neither_on_its_batch_nor_on_the_order_of_summing(question, pairs):
    def backwards(self, name, x):
        weight, bias = self._layers[name]
        total = (x[..., ::-1, None].astype(float) * weight[::-1]).sum(axis=-2)
        return np.rint(total + bias).astype(np.float32)

    asked, texts = split(f"is {question}"), [(split(old), split(f"a {x}")) for old, x in pairs]
    expected = classifier.answer_scores(asked, texts, "en")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(layers.Layers, "_linear", backwards)
        assert [classifier.answer_scores(asked, [each], "en")[0] for each in texts] == expected
    assert not only_asks(f"{pairs[0][1]}. It is so")


STEP, TOP = alignment.ACTIVATION_MAX * ONE, topics.ACTIVATION_MAX * ONE
LARGEST_INPUTS = {
    alignment: {"word": 0, "matches": 3 * ONE, "first": STEP, "keys": 2 * STEP, "aligned": 2 * STEP}
    | {"context": 3 * STEP, "second": 3 * STEP, "hidden": 4 * STEP, "output": STEP},
    topics: {
        f"{block}.{layer}": TOP
        for block in ("word", "asked", "stated", "open")
        for layer in ("inner", "outer")
    },
}


@pytest.mark.parametrize("network", LARGEST_INPUTS, ids=["alignment", "topics"])
def test_no_input_makes_a_sum_too_large_for_single_precision(network):
    with np.load(network.WEIGHTS) as weights:
        sizes = {name: abs(weights[name].astype(int)) for name in weights}
    learned = 4 * 2 * ONE * sizes["buckets.weight"].max() // layers.WEIGHT_SCALE + 1
    of_word = max(learned, (ONE + 1) * ONE // layers.MEANING_SCALE)
    inputs = LARGEST_INPUTS[network]
    assert {f"{name}.bias" for name in inputs} == {x for x in sizes if x.endswith(".bias")}
    for name, largest in inputs.items():
        bound = max(largest, of_word * name.startswith("word"))
        sums = bound * sizes[f"{name}.weight"].sum(axis=1) + ONE * sizes[f"{name}.bias"]
        assert sums.max() < 2**24, name
