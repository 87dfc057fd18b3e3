import json

import pytest

from hive.errors import ConfigError
from hive.graph.patterns.syntax import EXAMPLE, Term, parse_pattern


@pytest.mark.parametrize(
    ("relation", "expected"),
    [
        ("r", (("r",), 1, 1)),
        ("b|a+", (("a", "b"), 1, None)),
        ("(a|b)*", (("a", "b"), 0, None)),
        ('"works at"|"c++"{2}', (("c++", "works at"), 2, 2)),
        ("/film/genre{1, 3}", (("/film/genre",), 1, 3)),
        ("r{2,}", (("r",), 2, None)),
    ],
)
def test_relations_and_repetitions(relation, expected):
    triple = parse_pattern(f" ?x {relation}\ty ", "match[0]")
    assert (triple.relations, triple.length_min, triple.length_max) == expected
    assert (triple.subject, triple.object) == (Term("?x", True), Term("y", False))


@pytest.mark.parametrize("name", ["40 bar", '5" disk', "?who", "a\\b", "C++", "O'Neil", "名前"])
def test_any_name_can_be_quoted(name):
    triple = parse_pattern(f"{json.dumps(name)} r {json.dumps(name)}", "match[0]")
    assert triple.subject == triple.object == Term(name, False)


@pytest.mark.parametrize(
    ("text", "position", "cause"),
    [
        ("", 1, "subject is missing"),
        ("?a r", 5, "object is missing"),
        ("?a r Acme Ltd", 11, "more after the object"),
        ('?a r "Acme', 6, "not a JSON string"),
        ('?a r "Acme"s', 12, "a space must follow the object"),
        ('?a r " "', 6, "is empty"),
        ("?a ?r ?b", 4, "cannot be a variable"),
        ("?a ^r ?b", 4, "cannot be reversed"),
        ("? r ?b", 1, "a variable is"),
        ("?a r| ?b", 6, "a relation is missing"),
        ("?a r+|s ?b", 6, "a space must follow the relation"),
        ("?a (r ?b", 6, "`)` is missing"),
        ("?a r{3,1} ?b", 5, "allows no link"),
        ("?a r{x} ?b", 5, "not valid"),
        ("?a r{5000} ?b", 5, "at most 1000"),
        (f"?a r {'x' * 2_000}", 6, "longer than"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_an_error_has_the_position_the_cause_and_an_example(text, position, cause):
    with pytest.raises(ConfigError) as caught:
        parse_pattern(text, "match[2]")
    assert str(caught.value).startswith("match[2] ")
    assert f"character {position}: " in str(caught.value)
    assert cause in str(caught.value)
    assert caught.value.hint.endswith(EXAMPLE)
