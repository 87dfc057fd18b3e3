import pytest

from hive.search.answers import lexicon
from hive.search.answers.features import LEXICON_PART, ONE, read_words, split


@pytest.mark.parametrize(
    ("word", "related", "unrelated"),
    [
        ("moved", "переехал", "зарплата"),
        ("nurse", "护士", "星期二"),
        ("Dienstag", "martes", "cocina"),
        ("hospital", "وللمستشفى", "والسيارات"),
        ("money", "เงิน", "แมว"),
        ("key", "Serverraumschlüssel", "Sommerferienanfang"),
    ],
)
def test_the_lexicon_relates_words_across_languages_and_inside_compounds(word, related, unrelated):
    vectors = read_words([word, related, unrelated], "en").vectors
    own, near, far = vectors[:, LEXICON_PART].astype(int)
    assert own.dot(near) > 0.3 * ONE**2 > own.dot(far)


def test_text_without_spaces_is_split_into_known_words_and_loses_nothing():
    assert split("会议室的密码是4711") == ["会议", "室", "的", "密码", "是", "4711"]
    assert {"ทำงาน", "โรงพยาบาล"} <= set(words := split(text := "เขาทำงานอยู่โรงพยาบาล"))
    assert "".join(words) == text
    assert lexicon.meaning("qxzqxzqxz", 4)[1] == 0
