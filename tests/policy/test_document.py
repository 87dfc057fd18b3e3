"""Policy files: what they decide, and how mistakes are reported."""

import math
from pathlib import Path

import pytest

from hive.policy import document
from hive.policy.document import check
from hive.policy.model import PolicyError
from tests.policy.helpers import HEAD, forbid, rules
from tests.support.privacy.privacy_world import grant

EXAMPLES = sorted((Path(__file__).parents[2] / "examples/policies").glob("*.toml"))


@pytest.mark.parametrize("path", EXAMPLES, ids=lambda path: path.stem)
def test_examples_pass_their_own_tests_also_as_saved_on_windows(path):
    text = path.read_text()
    assert document.check(text).tests
    assert document.normalise("\ufeff" + text.replace("\n", "\r\n")) == text


MISTAKES = [
    ("regions = [eu]", 2, "Invalid value"),
    ('\nregion = ["eu"]', 3, "did you mean `regions`"),
    ("regions = []", 2, "region names"),
    ('regions = ["*-west"]', 2, "at the end"),
    ("retention_days = true", 2, "whole number"),
    ("retention_days = " + "9" * 5000, 2, "digits"),
    ('durability = "quorum:0"', 2, "quorum:W"),
    ('[approval]\napprovers = ["a", "a"]\nthreshold = 2', 4, "never be reached"),
    ('[approval]\napprovers = ["a"]\nregions = ["eu"]', 4, "move it above"),
    ("# \u202e", 2, "control character"),
    ('description = "\\u001b[2J"', 2, "invalid `description`"),
    ("a" + ".a" * 9000 + "=1", 2, "dots"),
    ("a=" + "[" * 9000, 1, "nested too deeply"),
    ("#" * 40_000, 1, "larger than"),
    (
        '[[tests]]\naction="link"\nexpect="allow"\n[[tests]]\naction="link"\nexpect="deny"',
        5,
        "gets",
    ),
    (rules(forbid("1 +")), 4, "unexpected token"),
    (rules(forbid('principal.nme == "x"')), 4, "`nme`"),
    (rules(forbid('resource in Hive::Namespace::"bell"')), 4, "not within org/a"),
    (rules(forbid('resource in Hive::Namespace::"org/a/*"')), 4, "wildcards"),
    (rules("forbid (principal, action, resource);"), 3, "@id"),
    (rules(forbid("true") + "\n" + forbid("true")), 5, "unique"),
    (rules(forbid("true")[:-1]), 3, "does not end"),
    (rules("permit (principal == ?principal, action, resource);"), 3, "templates"),
    (rules(forbid("(" * 1000 + "true" + ")" * 1000)), 4, "nested more than"),
    (rules(forbid('("//)" == ' * 1000)), 4, "nested more than"),
    (rules(forbid("true && " * 3000 + "true")), 4, "longer than"),
    (rules(forbid("if true then true else " * 1000 + "true")), 4, "longer than"),
    (rules(forbid("{a:" * 8 + "1" + "} has a.a.a.a.a.a" * 8)), 4, "one attribute"),
    (rules(forbid("(" * 8 + "principal" + " is A in resource)" * 8)), 4, "`is`"),
]


@pytest.mark.parametrize(("text", "line", "said"), MISTAKES, ids=[each[2] for each in MISTAKES])
def test_a_mistake_is_refused_with_line_and_hint(text, line, said):
    with pytest.raises(PolicyError, match=f"^line {line}: ") as caught:
        document.check(HEAD + text)
    assert caught.value.hint
    assert said in f"{caught.value} {caught.value.hint}"


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ('regions\xa0= ["eu-*"]', "no-break space"),
        ("regions = [\u201ceu-*\u201d]", "quotation mark"),
        ("```", "Markdown"),
    ],
)
def test_the_error_for_pasted_text_names_its_cause(line, cause):
    with pytest.raises(PolicyError, match="line 2") as raised:
        document.check(f'namespace = "acme"\n{line}\n')
    assert cause in raised.value.hint


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        (grant(0), "line 4: invalid `rho`"),
        (grant(math.nan), "invalid `rho`"),
        (grant(unit="tag:p*"), "line 5: invalid `unit`"),
        (grant(delta=0.5), "invalid `delta`"),
        (grant(max_count=2), "counts once"),
        (grant(epsilon=1), "unknown key"),
        (grant() * 2, "line 6: bell has two"),
        ('[[aggregates]]\norg = "bell"\nrho = 1', "`unit` is missing"),
    ],
)
def test_a_wrong_grant_is_refused_with_its_line(settings, problem):
    with pytest.raises(PolicyError, match=problem):
        check(f'namespace = "acme"\n{settings}')
