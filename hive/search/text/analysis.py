"""Turns text into search terms, which are stored as 32-bit hashes.

Case, accents and compatibility forms are folded, and each word gets the stem for its script:
English, Russian, Greek, Arabic or Tamil. So a word has the same term in every text. Two kinds of
extra term cover what splitting at spaces and punctuation loses:

- Identifiers keep their punctuation and order: `2.4.1`, `YARD-4721`, `C++`, `max_size`, `A+`, `-9`.
- Scripts without spaces between words are indexed as overlapping character pairs.

A text in another Latin-script language also has *variants*: its stems in that language, hashed with
the language's code. A query word matches its term or its variant in any language. The language of
a short query therefore need not be known, and a wrong guess about a text never loses a match.
The parts of a joined name, such as `refreshAccessToken` or `python3.11`, are variants too.
"""

from __future__ import annotations

import re
import unicodedata
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cache
from itertools import chain, filterfalse, islice, pairwise
from typing import Final, NamedTuple

import numpy as np
import tantivy
from numpy.typing import NDArray

from hive.lazy_dataclass import dataclass
from hive.search.text.function_words import (
    COMMON_WORDS,
    ENGLISH_WORDS,
    LISTED,
    UNMARKED_QUESTION,
    UNSPACED_WORDS,
    WORDS,
)
from hive.search.text.languages import (
    ARABIC,
    CODES,
    ENGLISH,
    JAPANESE,
    PUNCTUATION,
    SCRIPT_STEMMERS,
    STEMMERS,
    TRUNCATED,
    VIETNAMESE,
    WITH_VARIANTS,
    Language,
    detect,
    is_function_word,
    script_of,
    split_elisions,
)

ANALYSER_VERSION: Final = f"terms 7.7, {vars(tantivy)['__version__'].partition(',')[0]}"
"""Saved with an index, which is rebuilt when it differs. tantivy supplies the stemmer."""
SHORT_HASH_LENGTHS: Final = range(7, 13)
"""A long hexadecimal id is also found by its abbreviations of these lengths."""
CODE_LENGTH_MIN: Final = 5
"""A word this long that contains a digit counts as an identifier."""
KEYWORD_COUNT_MAX: Final = 4
IDENTIFIER_COUNT_MAX: Final = 256
PATH_SEGMENT_COUNT_MAX: Final = 8
TERM_BYTES_MAX: Final = 1_024
JOINED_LENGTH_MAX: Final = 64
"""A longer word is encoded data rather than a name, and is not split."""
TRUNCATED_LETTERS: Final = 5
UNACCENTED_PERCENT: Final = 3
"""The weight of a Vietnamese syllable without its accents, which many other syllables share."""
SYLLABLE_PAIR_PERCENT: Final = 25
"""The weight of a pair of Vietnamese syllables, each of which has already counted."""

_IDEOGRAPHS: Final = "\u3005\u3400-\u4dbf\u4e00-\u9fff\uac00-\ud7a3\U00020000-\U000323af"
_KANA: Final = "\u3041-\u309f\u30a1-\u30fa\u30fc-\u30ff"
_THAI_LAO_MYANMAR_KHMER: Final = "\u0e01-\u0eff\u1000-\u109f\u1780-\u17d3"
# Compiled on first use, because these ranges take 10 ms and ASCII text never needs them.
_UNSPACED: Final = f"[{_IDEOGRAPHS}{_KANA}{_THAI_LAO_MYANMAR_KHMER}]+"
# One character, or a Thai consonant with its vowels and tone mark.
_CLUSTER: Final = re.compile("[\u0e40-\u0e44]?.[\u0e30-\u0e3a\u0e47-\u0e4e]*")
_IDEOGRAPH: Final = f"[{_IDEOGRAPHS}]"
# Soft hyphens, accents, Hebrew and Arabic vowel marks, and emoji variation selectors. The Russian
# stemmer needs the breve of its short i. tantivy would split Indic words at a nukta or virama.
_OPTIONAL_MARKS: Final = re.compile(
    "[\u00ad\u0300-\u036f\u0591-\u05bd\u064b-\u065f\u0640\ufe0f"
    "\u093c\u094d\u09bc\u09cd\u0a3c\u0a4d\u0acd\u0b4d\u0c4d\u0ccd\u0d4d](?<!\u0438\u0306)"
)
_OTHER_DIGIT: Final = re.compile(r"[^\D0-9]")
_TAMIL: Final = re.compile("[\u0b82-\u0bcd]+")
_HINDI_ENDING: Final = re.compile("(?<=..)[\u0901\u0902\u0908\u090f\u0913\u093e-\u094c]{1,3}$")
# The Arabic article, with any "and" or preposition before it.
_ARABIC_ARTICLE: Final = re.compile(
    "^\u0648?(?:[\u0628\u0643\u0641]?\u0627\u0644|\u0644\u0644)(?=..)"
)
_ARABIC_PLURAL: Final = re.compile("(?<=...)\u0627\u062a$")
# "And", "with" and "for". A stem that starts with such a letter loses it in all its forms.
_ARABIC_CLITICS: Final = re.compile("^[\u0648\u0628\u0644]+(?=...)")
# Vietnamese has two conventions for the place of this tone mark: "hoà" and "hòa".
_LATE_TONE: Final = re.compile("(?<=[ou])([aey])([\u0300\u0301\u0303\u0309\u0323])$")
_QUANTITY: Final = re.compile(r"(\d(?<!\w\d)\d*+)( ?)([A-Za-z]{1,4})\b")
# Normalising a run of combining marks takes quadratic time, so text is folded in chunks.
_CHUNK: Final = re.compile(r".{1,128}\S{0,128}", re.DOTALL)
_HYPHENS: Final = re.compile("[\u2010-\u2013\u2212]")
# The `v` of v2.4.1 and the `t` of 2024-08-03T10:00 would otherwise stick to a number.
_NUMBER_PREFIX: Final = re.compile(r"v(?<!\wv)(?=\d+\.\d)|t(?<=-\d\dt)(?=\d\d:)")
_JOINED_PAIR: Final = re.compile(r"(?<![^\W_])([^\W_]++)([-._@/:])(?=([^\W_]+))")
_NUMBER_SEQUENCE: Final = re.compile(r"(?<!\d)\d++([-.:/])\d++(?:\1\d++)+")
_SYMBOL_SUFFIX: Final = re.compile(r"\b[a-z]++(?:\+\+|#(?!\w))")
# A sign or option such as -9 or --force, or a grade such as A+ or B-. Not the hyphen of "long- or".
_SIGNED: Final = re.compile(
    r"(?<![^\s(\[`'\"=:,|*])(?:[-+]\d++(?:\.\d++)?|--?[a-z][a-z0-9]*+)"
    r"|(?<![\w+-])(?:[a-z0-9]++\+|[a-z]{1,2}-)(?![\w+-])"
)
_JOINT: Final = re.compile(
    r"(?<=[a-z\d])(?=[A-Z][A-Za-z])|(?<=[A-Z])(?=[A-Z][a-z]{2})|(?<=[A-Za-z]{2})(?=\d)"
)
"""Where the parts of `refreshToken`, `HTTPServer` and `python3` meet."""
_POSSIBLE_JOINT: Final = re.compile(
    r"[A-Z\d](?:(?<=[A-Za-z\d][A-Z])(?=[A-Za-z])|(?<=[A-Za-z]{2}\d))"
)
"""A text with a `_JOINT` has this too, which is much faster to search for."""
_HEXADECIMAL: Final = re.compile(r"[0-9a-f]{4,}|[0-9A-F]{4,}")
_WORD: Final = re.compile(r"[^\W_]+")
_SHORT_WORD: Final = re.compile(r"\b[a-z]{1,2}\b")
_REPLY_WORDS: Final = frozenset({"not", "never", "yes", "please", "thanks", "ok", "go", "up"})
"""These name no subject. They are no stop words, because a question's `not` changes its answer."""
_COMPOUND: Final = re.compile(r"[^\W_]++(?>(?:[-._@/:][^\W_]++)*)(?:\+\+|#(?!\w))?")
_PATH_SEPARATOR: Final = re.compile(r"(?<!\d)/|/(?!\d)")
# Such as 2.5, 10:30, 128gb or 10-year-old.
_AMOUNT: Final = re.compile(r"\d{1,4}(?:[.:]\d{1,3})?[-a-z]*+")
_LONG_HEX: Final = re.compile(r"[0-9a-f](?<!\w.)[0-9a-f]{31,127}\b")
_CONTRACTION: Final = re.compile("(?<=\\w)['\u2019](?:s|d|m|ll|re|ve)\\b")
STOP_WORDS: Final = frozenset(ENGLISH_WORDS.split("|"))
QUESTION_WORDS: Final = frozenset(x for x in STOP_WORDS if x.startswith(("wh", "how")))
LANGUAGE_TERMS: Final = {code: zlib.crc32(f"{code} ".encode()) for code in CODES}
"""Each marks the texts that may be in its language."""
NOT_ENGLISH_TERM: Final = zlib.crc32(b"not English")

_stemmer: Final = (
    tantivy.TextAnalyzerBuilder(tantivy.Tokenizer.simple())
    .filter(tantivy.Filter.remove_long(TERM_BYTES_MAX + 1))
    .filter(tantivy.Filter.ascii_fold())
    .filter(tantivy.Filter.stemmer("English"))
    .build()
)
_unstemmed: Final = (
    tantivy.TextAnalyzerBuilder(tantivy.Tokenizer.simple())
    .filter(tantivy.Filter.ascii_fold())
    .build()
)
STOP_TERMS: Final = frozenset(zlib.crc32(stem.encode()) for stem in _stemmer.analyze(ENGLISH_WORDS))


@dataclass(frozen=True, slots=True)
class QueryTerms:
    """The distinct terms of a query. The first `identifier_count` of them are identifiers."""

    terms: list[int]
    identifier_count: int
    is_literal: bool
    """It looks up one word or an identifier, so memories with every term must come first."""
    language: str = ENGLISH
    inflected: str = ""
    """The words that may have variants. Empty if the query is evidently English."""
    percents: tuple[int, ...] = ()
    """The weight of each term. Empty if all count in full."""
    auxiliary_count: int = 0
    """So many of the last terms are parts of others. They rank, but make no match strong."""

    def weight(self, number: int, rarity: int) -> int:
        """What the term at this index counts in BM25, given its inverse document frequency."""
        return max(1, rarity * self.percents[number] // 100 if self.percents else rarity)

    def variants(self, codes: Iterable[str] = WITH_VARIANTS) -> list[tuple[int, int]]:
        """Other terms that count as one of `terms` in these languages, each after its index."""
        if not self.inflected or not (codes or self.language in WITH_VARIANTS):
            return []
        numbers, found = {term: number for number, term in enumerate(self.terms)}, []
        for word, term in word_terms(_composed(self.inflected)):
            if term in numbers and word.isalpha():
                own = [each for code in codes for each in _variants(word, code)]
                if self.language in WITH_VARIANTS:  # for texts too short to show their language
                    endings = ("", "en") if self.language in ("de", "nl") else ("",)
                    own += _hashes(x + y for x in _stems_in(word, self.language) for y in endings)
                if self.language == "tr":  # its stemmer also cuts the last vowel of many bare nouns
                    own += [
                        zlib.crc32(x.encode(), LANGUAGE_TERMS["tr"])
                        for x in _unstemmed.analyze(word)
                    ]
                found += [(numbers[term], each) for each in own if each != term]
        return found


class Identifier(NamedTuple):
    """A whole identifier of a query, such as `CVE-2031-4100`."""

    parts: list[int]
    """The terms of its words and numbers, in order."""
    terms: list[int]
    """Its identifier terms, such as `cve-2031` and `2031-4100`."""
    series: int | None
    """The term of the word before its number, if it starts that way."""
    has_digit: bool


def terms(text: str) -> NDArray[np.uint32]:
    """The terms under which a text is indexed. Accepts any string."""
    return np.array(term_list(text), dtype=np.uint32)


def term_list(text: str) -> list[int]:
    """`terms` as a list."""
    spaced, runs = _split_scripts(text)
    found = [*_stems(spaced), *_identifiers(spaced)]
    if runs:
        found += _bigrams(runs)
        found += [single for run in runs for single in _single_words(run)]
    found += [id[:length] for id in _LONG_HEX.findall(spaced) for length in SHORT_HASH_LENGTHS]
    return _hashes(found)


def variant_terms(text: str, language: Language | None = None) -> list[int]:
    """A text's language, its variants, parts of names, and `128GB` for `128 GB` and the reverse.

    `language` is `detect(text)`, if the caller has it.
    """
    quantities = [
        number + unit if space else f"{number} {unit}"
        for number, space, unit in _QUANTITY.findall(text)
        if unit not in STOP_WORDS
    ]
    found = stem_terms(" ".join(quantities)) if quantities else []
    found += _name_parts(text)
    language = language or detect(text)
    if language.code != ENGLISH:
        found.append(NOT_ENGLISH_TERM)
    for code in filter(LANGUAGE_TERMS.__contains__, language.candidates):
        found.append(LANGUAGE_TERMS[code])
        if code in WITH_VARIANTS:
            found += _variants(_composed(text), code)
        elif code == VIETNAMESE:
            found += syllable_terms(text)
        elif code == ARABIC:
            found += _arabic_forms(text)
    return found


def analyse_query(text: str, count_max: int, *, is_question: bool = False) -> QueryTerms:
    """The terms to look up. Stop words count only if the query has nothing else.

    Only a question loses the stop words of a language other than English.
    """
    code, candidates = detect(text)
    words = _CONTRACTION.sub("", text).split()
    if len(words) <= KEYWORD_COUNT_MAX and text.isascii() and not text.endswith("?"):
        code = ENGLISH  # "van door broken" must not lose two Dutch stop words
    if is_question and code != ENGLISH:
        words = split_elisions(re.sub(UNSPACED_WORDS, ",", " ".join(words))).split()
    stop_code = code if is_question else ENGLISH
    if stop_code == ENGLISH and len(words) > 1:  # a shortcut for most stop words
        words[1:] = filterfalse(STOP_WORDS.__contains__, words[1:])
    kept = " ".join([x for at, x in enumerate(words) if not _is_stop_word(x, at, stop_code)])
    if not (found := _query_terms(kept, count_max)).terms:
        found = _query_terms(kept := text, count_max)
    if ENGLISH in candidates and text.isascii():
        return found
    found = QueryTerms(found.terms, found.identifier_count, found.is_literal, code, kept)
    if stop_code == VIETNAMESE:
        return _with_syllables(found, text, count_max)
    if stop_code == JAPANESE:  # a stem is often one kanji, whose pairs change with every ending
        return _with_auxiliary(found, _hashes(re.findall(_IDEOGRAPH, _folded(kept))), count_max)
    return _with_auxiliary(found, _arabic_forms(kept), count_max) if stop_code == ARABIC else found


def whole_identifiers(text: str) -> list[Identifier]:
    """The identifiers of a query, without amounts.

    A path or URL is reduced to its shortest ending that is an identifier, such as `main.py` or
    `issues/12`, because texts usually omit the rest.
    """
    spaced, _ = _split_scripts(text)
    compounds = dict.fromkeys(_COMPOUND.findall(without_plain_words(spaced)))
    found = []
    for compound in islice(filterfalse(_AMOUNT.fullmatch, compounds), IDENTIFIER_COUNT_MAX):
        segments = _PATH_SEPARATOR.split(compound)[-PATH_SEGMENT_COUNT_MAX:]
        for start in reversed(range(len(segments))):
            ending = "/".join(segments[start:])
            stems = _stems(ending)
            if stems and (own := _identifier_terms(ending, stems)):
                parts = _hashes(stems)
                is_numbered = len(stems) > 1 and stems[0].isalpha() and stems[1].isdigit()
                series = parts[0] if is_numbered else None
                found.append(Identifier(parts, own, series, _has_digit(ending)))
                break
    return found


def is_question(text: str) -> bool:
    """Whether it ends with a question mark or starts with an English question word.

    Thai and Japanese questions often have no mark, so their question words count too.
    """
    if text.rstrip().endswith(("?", "\uff1f", "\u061f")):
        return True
    if not text.isascii() and re.search(UNMARKED_QUESTION, text):
        return True
    first = _WORD.match(text)
    return first is not None and first[0].lower() in QUESTION_WORDS


def query_terms(text: str, count_max: int) -> list[int]:
    """At most `count_max` distinct terms of a query, stop words included."""
    return _query_terms(text, count_max).terms


def stem_terms(text: str) -> list[int]:
    """Only the terms of a text's plain words, which is several times faster than `terms`."""
    return _hashes(_stems(text.lower() if text.isascii() else _folded(text)))


def plain_terms(text: str) -> list[int]:
    """The terms of a text's words and character pairs, without English stop words."""
    spaced, runs = _split_scripts(text)
    found = _hashes([*_stems(spaced), *_bigrams(runs)])
    return list(filterfalse(STOP_TERMS.__contains__, found))


def without_function_words(text: str) -> str:
    """Removes the function words of each language that the text may be in, such as `the` or `que`.

    A word of one or two small letters goes if any language lists it, because a short text often
    does not show its language. Names such as `uv` and `db` stay.
    """
    codes = detect(text.lower()).candidates
    if not text.isascii():
        text = re.sub(UNSPACED_WORDS, ",", text)
    words = _SHORT_WORD.sub(_if_name, split_elisions(_CONTRACTION.sub("", text))).lower().split()
    return " ".join(
        word
        for word in words
        if word.strip(PUNCTUATION) not in _REPLY_WORDS
        and not any(_is_stop_word(word, 0, code) for code in codes)
    )


def _if_name(short: re.Match[str]) -> str:
    word = short[0]
    is_name = len(word) > 1 and not any(is_function_word(word, code) for code in LISTED)
    return word if is_name else " "


def word_terms(text: str) -> list[tuple[str, int]]:
    """Each word of a short text with the term of its stem."""
    if text.isascii():  # then the stemmer splits as the expression does, and one call is enough
        found, stems = _WORD.findall(text), stem_terms(text)
        if len(found) == len(stems):
            return list(dict(zip(found, stems, strict=True)).items())
    words = dict.fromkeys(_WORD.findall(text))
    return [(word, term) for word in words for term in stem_terms(word)[:1]]


@cache
def common_terms(code: str) -> frozenset[int]:
    """The terms of a language's `COMMON_WORDS`."""
    words = COMMON_WORDS.get(code, "")
    if code == ARABIC:  # a prefix hides a function word, and the article changes some stems
        words += f" {WORDS[code]}"
        words += "".join(f" \u0627\u0644{word} \u0641{word}" for word in words.split())
    return frozenset([*stem_terms(words), *_hashes(_syllables(words)[0])])


def syllable_terms(text: str) -> list[int]:
    """The terms of a Vietnamese text's accented syllables, and of its pairs of syllables."""
    return _hashes(chain(*_syllables(text)))


def without_plain_words(text: str) -> str:
    """The parts of a text that could be identifiers, so that slow patterns scan only those."""
    others = filterfalse(str.isalpha, text.split())
    return " ".join([word for word in others if not word.strip(".,;:!?()'\"").isalpha()])


def _name_parts(text: str) -> list[int]:
    """The terms that a text gains if its joined names are written apart, as `go 1.22.3`."""
    if not _POSSIBLE_JOINT.search(text):
        return []
    words = list(filter(_JOINT.search, filter(_POSSIBLE_JOINT.search, text.split())))
    if not words:
        return []
    joined = " ".join(words)
    return sorted(set(term_list(_WORD.sub(_apart, joined))).difference(term_list(joined)))


def _apart(word: re.Match[str]) -> str:
    is_data = len(word[0]) > JOINED_LENGTH_MAX or _HEXADECIMAL.fullmatch(word[0])
    return word[0] if is_data else _JOINT.sub(" ", word[0])


def _query_terms(text: str, count_max: int) -> QueryTerms:
    spaced, runs = _split_scripts(text)
    stems = _stems(spaced)
    identifiers = _identifier_terms(spaced, stems)[: count_max // 2]
    found = list(dict.fromkeys(identifiers + _hashes([*stems, *_bigrams(runs)])))
    return QueryTerms(
        found[:count_max], len(identifiers), bool(identifiers) or len(text.split()) == 1
    )


def _identifier_terms(folded: str, stems: list[str]) -> list[int]:
    codes = [stem for stem in stems if len(stem) >= CODE_LENGTH_MIN and _has_digit(stem)]
    return list(dict.fromkeys(_hashes([*_identifiers(folded), *codes])))


def _with_syllables(found: QueryTerms, text: str, count_max: int) -> QueryTerms:
    accented, pairs = _syllables(text)
    wanted = list(dict.fromkeys(found.terms + _hashes(accented + pairs)))[:count_max]
    percents = dict.fromkeys(stem_terms(" ".join(accented)), UNACCENTED_PERCENT)
    percents |= dict.fromkeys(_hashes(pairs), SYLLABLE_PAIR_PERCENT)
    return replace(found, terms=wanted, percents=tuple(percents.get(x, 100) for x in wanted))


def _with_auxiliary(found: QueryTerms, added: list[int], count_max: int) -> QueryTerms:
    wanted = list(dict.fromkeys(found.terms + added))[:count_max]
    return replace(found, terms=wanted, auxiliary_count=len(wanted) - len(found.terms))


def _has_digit(word: str) -> bool:
    return not word.isalpha() and any(map(str.isdigit, word))


def _is_stop_word(word: str, position: int, code: str) -> bool:
    """Capitals mark a name: `IT`, `WHO`, `vitamin A`."""
    word = word.strip(PUNCTUATION)
    if word.isupper() and word != "I" and (len(word) > 1 or position > 0):
        return False
    if code == ENGLISH:
        return word.lower() in STOP_WORDS
    return is_function_word(word if position else word.lower(), code)


def _stems(folded: str) -> list[str]:
    if folded.isascii():
        return _stemmer.analyze(folded)
    # The English stemmer leaves other scripts as they are, but its tokenizer splits Tamil words.
    words = [*_stemmer.analyze(_TAMIL.sub(" ", folded)), *_TAMIL.findall(folded)]
    return [word if word.isascii() else _stem_by_script(word) for word in words]


def _stem_by_script(word: str) -> str:
    if (code := script_of(word[0])) == ARABIC:
        return _arabic_stem(word)
    if code in SCRIPT_STEMMERS:
        return "".join(_stems_in(word, code)) or word
    return _HINDI_ENDING.sub("", word) if code == "hi" else word


def _arabic_stem(word: str) -> str:
    """tantivy stems many words differently after the article, so the article is removed first."""
    word = word.replace("\u0649", "\u064a")  # writers swap the two forms of a final yeh
    word = _ARABIC_PLURAL.sub("\u0629", _ARABIC_ARTICLE.sub("", word))
    return _ARABIC_CLITICS.sub("", "".join(_stems_in(word, ARABIC)) or word)


def _arabic_forms(text: str) -> list[int]:
    """tantivy's own stems. They keep more of a word's form, so a closer form ranks higher."""
    return [term for word in _WORD.findall(_folded(text)) for term in _variants(word, ARABIC)]


def _variants(text: str, code: str) -> list[int]:
    seed = LANGUAGE_TERMS[code]
    return [zlib.crc32(stem.encode(), seed) or 1 for stem in _stems_in(text, code)]


def _syllables(text: str) -> tuple[list[str], list[str]]:
    """The accented syllables of a Vietnamese text, and all pairs: most words have two."""
    words = _WORD.findall(_composed(text))
    found = ["" if is_function_word(x, VIETNAMESE) else _with_early_tone(x) for x in words]
    return [*filterfalse(str.isascii, found)], [*map(" ".join, filter(all, pairwise(found)))]


def _with_early_tone(syllable: str) -> str:
    start, end = syllable[:-2], unicodedata.normalize("NFD", syllable[-2:])
    return start + unicodedata.normalize("NFC", _LATE_TONE.sub(r"\2\1", end))


def _stems_in(text: str, code: str) -> list[str]:
    if code in TRUNCATED:
        return _unstemmed.analyze(" ".join(x[:TRUNCATED_LETTERS] for x in _WORD.findall(text)))
    return _analyser(code).analyze(text)


@cache
def _analyser(code: str) -> tantivy.TextAnalyzer:
    """These stemmers read accents, so folding comes after them."""
    tokenizer = tantivy.Tokenizer.raw() if code in SCRIPT_STEMMERS else tantivy.Tokenizer.simple()
    return (
        tantivy.TextAnalyzerBuilder(tokenizer)
        .filter(tantivy.Filter.remove_long(TERM_BYTES_MAX + 1))
        .filter(tantivy.Filter.stemmer(STEMMERS[code]))
        .filter(tantivy.Filter.ascii_fold())
        .build()
    )


def _composed(text: str) -> str:
    """The text in lower case, with its accents."""
    clean = text.encode("utf-8", "replace").decode().replace("\u0130", "i")
    return _CHUNK.sub(lambda chunk: unicodedata.normalize("NFKC", chunk[0]), clean).lower()


def _folded(text: str) -> str:
    return _CHUNK.sub(_fold, text.encode("utf-8", "replace").decode())


def _split_scripts(text: str) -> tuple[str, list[str]]:
    """Returns the folded text without its unspaced runs, and those runs."""
    runs: list[str] = []
    if not text.isascii():
        text = _folded(text)
        runs = re.findall(_UNSPACED, text)
        text = _HYPHENS.sub("-", re.sub(_UNSPACED, " ", text))
    return _NUMBER_PREFIX.sub(" ", text.lower()), runs


def _fold(chunk: re.Match[str]) -> str:
    decomposed = unicodedata.normalize("NFKD", chunk[0]).casefold()
    decomposed = _OTHER_DIGIT.sub(lambda digit: str(int(digit[0])), decomposed)
    return unicodedata.normalize("NFC", _OPTIONAL_MARKS.sub("", decomposed))


def _identifiers(text: str) -> Iterator[str]:
    """Adjacent parts are paired, so that `YARD-4721` is also found inside a URL."""
    if not (text := without_plain_words(text)):
        return
    for left, joint, right in _JOINED_PAIR.findall(text):
        is_prose = (left + right).isalpha() and (joint in "-/" or len(left) == len(right) == 1)
        if not is_prose:
            yield left + joint + right
    yield from (match[0] for match in _NUMBER_SEQUENCE.finditer(text))
    if "+" in text or "#" in text:
        yield from _SYMBOL_SUFFIX.findall(text)
    if "+" in text or "-" in text:
        yield from _SIGNED.findall(text)


def _bigrams(runs: Iterable[str]) -> Iterator[str]:
    for run in runs:
        clusters = _CLUSTER.findall(run)
        yield from map("".join, pairwise(clusters)) if len(clusters) > 1 else clusters


def _single_words(run: str) -> list[str]:
    """The parts of a longer run that can be a word alone: ideographs and Thai syllables."""
    if len(clusters := _CLUSTER.findall(run)) < 2:
        return []
    return [*re.findall(_IDEOGRAPH, run), *(each for each in clusters if len(each) > 1)]


def _hashes(found: Iterable[str]) -> list[int]:
    return [zlib.crc32(term.encode()) or 1 for term in found]  # 0 marks a forgotten term
