"""Which spellings a subject search treats as its term."""

import json

import pytest

from hive.errors import ConfigError
from hive.memory.deltas.bodies import Content, LinkBody, body_for
from hive.memory.erasure.terms import Term

SALT = bytes(32)


@pytest.mark.parametrize(
    ("term", "text"),
    [
        ("Anna Schmidt", "call ANNA \t\r\n schmidt."),
        (" anna\u00a0 schmidt ", "Anna Schmidt"),
        ("Anna Schmidt", "anna.schmidt@example.org"),
        ("Anna Schmidt", "Anna Sch\u00admidt"),
        ("Anna Schmidt", "\uff21nna\u3000Schmidt"),
        ("Anna Schmidt", json.dumps("Anna\nSchmidt")),
        ("Anna Schmidt", "**Anna** _Schmidt_"),
        ("Jürgen Groß", "JU\u0308RGEN GROSS"),
        ("Ju\u0308rgen", json.dumps(json.dumps("Jürgen"))),
        ("𠮷田", json.dumps("𠮷田さん")),
        ('Bo "B" Li', json.dumps('Bo "B" Li')),
        ("corp\\nancy", "CORP\\nancy"),
        ("a+b@x.org (home)", "A+B@x.org (home)"),
    ],
)
def test_ordinary_variations_match(term, text):
    for field in ("text", "title", "metadata"):
        body = body_for(Content(**{"text": "", field: text}), SALT)
        assert Term(term).may_be_in(body.to_body())
        assert Term(term).fields_in(body) == (field,)


@pytest.mark.parametrize(
    ("term", "text"),
    [("Jose", "José"), ("A. Schmidt", "Petra Schmidt"), ("Anna Schmidt", "Ask Anna. Schmidt left")],
)
def test_other_names_do_not_match(term, text):
    assert not Term(term).is_in(text)


def test_a_match_spans_neither_fields_nor_delta_ids():
    assert not Term("Anna Schmidt").fields_in(LinkBody(SALT, "Anna", "Schmidt", "x", "", 0, 0))
    assert not Term("4711").fields_in(LinkBody(SALT, "x", "confirms", "4711" * 16, "", 0, 0))


def test_a_body_that_does_not_decode_is_searched_as_text():
    assert Term("anna").may_be_in(b"\xc1\xff Anna")


@pytest.mark.parametrize("text", ["", " \n", "\u200b", "x" * 1_025])
def test_a_blank_or_long_term_is_refused(text):
    with pytest.raises(ConfigError):
        Term(text)


@pytest.mark.parametrize(
    ("term", "stored"),
    [
        ("Pat O'Example", "Pat O\u2019Example"),
        ("Pat O\u2019Example", "Pat O&#39;Example"),
        ("Pat O'Example", "Pat O\u00b4Example"),
        ("\u0130pek Y\u0131ld\u0131z", "\u0130PEK YILDIZ"),
        ("ipek yildiz", "\u0130pek Y\u0131ld\u0131z"),
        ("Ana Roe-Doe", "Ana Roe\u2011Doe"),
        ("Ana Roe Doe", "Ana Roe\u2013Doe"),
        ("pat@example.org", "?to=pat%40example.org"),
        ("pat@example.org", "?next=%3Fto%3Dpat%2540example.org"),
        ("Ilse Müster", "?q=Ilse+M%C3%BCster"),
        ("Ilse Müster", "Ilse&nbsp;M&uuml;ster"),
        ("Ilse Müster", "Ilse M\\u0026amp;#xFC;ster"),
        pytest.param("Ilse Müster", f"&#{'9' * 5_000}; %ff Ilse M&uuml;ster", id="bad escapes"),
    ],
)
def test_ordinary_spellings_of_a_name_match(term, stored):
    assert Term(term).is_in(stored)
    assert not Term(f"{term}x").is_in(stored)
