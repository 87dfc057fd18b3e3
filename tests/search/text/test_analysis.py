import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.search.text.analysis import analyse_query, terms, variant_terms


@pytest.mark.parametrize(
    "forms",
    [
        "الشبكة والشبكة بالشبكة وبالشبكة",
        "انتهت وانتهت",
        "الشعبي الشعبى",
        "فريق الفريق للفريق",
        "محافظات المحافظات محافظة",
        "متحف لمتحف بمتحف المتحف",
    ],
    ids=["noun", "verb", "yeh", "article", "plural", "preposition"],
)
def test_the_forms_of_an_arabic_word_have_one_term(forms):
    assert len(set(terms(forms).tolist())) == 1


def test_english_keywords_are_not_dropped_as_foreign_stop_words():
    assert len(analyse_query("van door broken", 64, is_question=True).terms) == 3


@given(st.text(st.characters()) | st.text("die la ệ й的น้\ud800' 1"))
def test_a_text_has_every_term_of_a_search_for_itself(text):
    own = {*terms(text).tolist(), *variant_terms(text)}
    assert own.issuperset(analyse_query(text, 64).terms)
    question = analyse_query(text, 64, is_question=True)
    assert all(number < len(question.terms) for number, _ in question.variants())
