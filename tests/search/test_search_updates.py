"""Whether a later text replaces an earlier answer, without an index."""

from statistics import fmean

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.errors import ConfigError
from hive.search.languages import detect
from hive.search.updates import classifier
from hive.search.updates.asking import only_asks
from hive.search.updates.recency import SCORE_MIN
from simulations.benchmarks.search.facts import facts
from simulations.training.examples import FACTS, Corpus


def score(question, old, new):
    language = detect(f"{question} {old}").code
    return classifier.update_score(*(classifier.encode(x, language) for x in (question, old, new)))


def replaces(question, old, new):
    return score(question, old, new) >= SCORE_MIN and not only_asks(new, question)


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


def test_most_held_out_updates_are_recognised_and_few_look_alikes():
    groups = facts(is_held_out=True)
    updates = [replaces(x.question, x.answer, text) for x in groups for text in x.updates]
    others = [replaces(x.question, x.answer, text) for x in groups for text in x.others]
    assert fmean(updates) > 0.7
    assert fmean(others) < 0.15


WORDS = "the The a Ann 's of is to now not if who 3 May $5 5% port Порт 港 น้ำ ? \ud800"
TEXTS = st.text(st.characters()) | st.lists(st.sampled_from(WORDS.split())).map(" ".join)


@given(TEXTS, TEXTS, TEXTS)
def test_any_three_texts_get_a_score_that_no_order_of_summing_changes(question, old, new):
    def backwards(self, name, x):
        weight, bias = self._layers[name]
        total = (x[..., ::-1, None] * weight[::-1]).sum(axis=-2)
        assert (total == x.dot(weight)).all()
        return np.rint(total + bias) / classifier.SCALE

    expected = score(question, old, new)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(classifier.Network, "_linear", backwards)
        assert score(question, old, new) == expected
    assert not only_asks(f"{new}. It is so", question)


def test_no_measured_fact_is_training_data():
    lines = [
        x for file in FACTS.rglob("*.txt") for x in file.read_text(encoding="utf-8").splitlines()
    ]
    answers = {line.split(" || ")[1] for line in lines}
    assert answers.isdisjoint(each.answer for each in facts() + facts(is_held_out=True))


def test_an_epoch_has_each_statement_with_its_label(tmp_path):
    line = "Who leads? || Bo leads || Al took over | Cy does || Bo sat on the lawn"
    (tmp_path / "xx.txt").write_text(f"\ufeff{line}\r\n\r\n", encoding="utf-8")
    (batch,) = Corpus(tmp_path, seed=0).batches(99)
    assert {(len(x.texts[2]), x.is_update) for x in batch} == {(3, True), (2, True), (5, False)}
    (tmp_path / "xx.txt").write_text(f"{line}\nWho leads? || Bo leads\n")
    with pytest.raises(ConfigError, match=r"xx\.txt:2"):
        Corpus(tmp_path, seed=0)
