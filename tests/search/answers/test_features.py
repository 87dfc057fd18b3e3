from hive.search.answers import classifier
from hive.search.answers.features import split


def test_a_word_is_encoded_alike_alone_and_with_others():
    words = split("Is Zoë's Serverraumschlüssel 4,711 at a@b.org? 护士 переехал")
    alone = [next(classifier._encode([word], "en")) for word in words]
    assert list(classifier._encode(words, "en")) == alone
