"""The digests of erased text are the same on every Python."""

import sys
import unicodedata

from hive.memory.deltas.bodies import Content
from hive.memory.erasure import unicode_version
from hive.memory.erasure.passages import Passages
from hive.memory.erasure.terms import Term, word_runs

ASSIGNED_IN_16 = 155_063
PRICE = "The new pump for hall seven costs \u20c1 500 net"
NAME = "\U00016ea0\U00016ebc-Ann \ua7f1"


def test_the_list_has_every_character_that_this_python_adds():
    assert int(unicodedata.unidata_version.split(".")[0]) <= unicode_version.NEWEST_KNOWN_VERSION
    known = unicode_version.without_newer("".join(map(chr, range(sys.maxunicode + 1))))
    categories = map(unicodedata.category, known)
    assert sum(each not in ("Cn", "Co", "Cs") for each in categories) == ASSIGNED_IN_16


def test_a_passage_leaves_the_clue_of_unicode_16():
    erased = Passages(Content(PRICE))
    assert erased.text_clues() == [{"pthe new pump for hall seven costs 500 net"}]
    assert erased.text_clues()[0] <= erased.marks


def test_a_clue_from_the_interpreters_own_tables_still_matches():
    (clue,) = Passages(Content(PRICE), reads_newer=True).text_clues()
    assert clue <= Passages(Content(PRICE)).marks


def test_a_term_has_the_words_of_unicode_16():
    words = Term(NAME).words
    assert words == ["\U00016ea0", "\U00016ebc", "-", "ann", "\ua7f1"]
    assert " ".join(words) in set(word_runs(f"Ask {NAME} today", [len(words)]))
