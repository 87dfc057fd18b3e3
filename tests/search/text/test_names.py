import pytest

from hive.search.text.names import name_terms


@pytest.mark.parametrize("word", ["đặt", "żaden", "şehir", "často"])
def test_an_accented_word_is_a_name_only_if_it_is_capitalised(word):
    assert not name_terms(word)
    assert name_terms(word.title())
