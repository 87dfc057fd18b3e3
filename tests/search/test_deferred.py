from types import SimpleNamespace

from hive.search.deferred import Deferred
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.storage.hnsw import VectorsConfig
from tests.search.text.helpers import EMBEDDER, FILLER, ask, filled


def test_an_answer_in_another_language_beats_poor_word_matches(make_index):
    texts = [
        "The doctor visits patients in the mornings",
        *(f"Поезд {n} приходит" for n in range(300)),
    ]
    meanings = [texts[0], *(f"Train {n} arrives" for n in range(300))]
    translator = SimpleNamespace(name="translator", dimensions=EMBEDDER.dimensions)
    index, model = filled(make_index(Deferred(translator)), texts), Deferred(EMBEDDER)
    index.set_vectors(dict(enumerate(model.text_vectors(meanings), 1)))
    vector = model.question_vector("When does the physician come?")
    assert ask(index, "Когда приходит врач?", vector=vector)[0][0] == 1


def test_the_best_word_match_needs_no_vector_to_come_first(make_index):
    texts = [f"Freezer 3 temperature reading -1{n % 9} C at hour {n}, normal" for n in range(12)]
    answer = "The temperature rise in freezer 3 comes from a torn gasket"
    index = filled(make_index(model := Deferred(EMBEDDER)), [*texts, answer, *FILLER])
    question = "What causes the temperature rise in freezer 3?"
    index.set_vectors(dict(enumerate(model.text_vectors([question] * len(texts)), 1)))
    assert ask(index, question, vector=model.question_vector(question))[0][0] == 13


def test_a_late_vector_does_not_bring_a_forgotten_row_back(make_index):
    index = filled(make_index(model := Deferred(EMBEDDER)), ["doctor", "doctors", *FILLER])
    assert [row for row, _ in index.unembedded(0, 2, 9)] == [1, 2]
    index.forget([1])
    index.set_vectors(dict(enumerate(model.text_vectors(["doctor", "doctors"]), 1)))
    assert index.unembedded(0, 2, 9) == []
    assert ask(index, "physician", vector=model.question_vector("physician")) == [(2, True)]


def test_late_vectors_join_the_graph(tmp_path):
    config = SearchIndexConfig(exact_rows_max=0, vectors=VectorsConfig(exact_items_max=0))
    texts, model = [*FILLER, "doctor", "last"], Deferred(EMBEDDER)
    index = filled(SearchIndex(tmp_path, model, config), texts)
    index.grow_graphs(len(texts))
    index.forget([1])
    index.set_vectors(dict(enumerate(model.text_vectors(texts[:-1]), 1)))
    index.close()
    index = SearchIndex(tmp_path, model, config)
    assert ask(index, "physician", vector=model.question_vector("physician"))[0][0] == 301
