"""Policy files: what they decide, and how mistakes are reported."""

from pathlib import Path

import pytest

from hive.policy import cedar, document
from hive.policy.model import PolicyError, Request
from hive.policy.regions import NOWHERE, admits, intersect
from hive.policy.table import STALE_AFTER_MS, PolicyTable, Version
from hive.trust.records import DAY_MS

EXAMPLES = sorted((Path(__file__).parents[2] / "examples/policies").glob("*.toml"))
HEAD = 'namespace = "org/a"\n'


def forbid(condition):
    return f'@id("r") forbid (principal, action, resource)\nwhen {{ {condition} }};'


def rules(text):
    return f"rules = '''\n{text}\n'''\n"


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
    "condition",
    [
        "(" * 9 + "+".join("1" * 105) + ")" * 9 + "> 0",
        "if false then false else " * 46 + "true",
        "if " * 46 + "true" + " then true else true" * 46,
        "!!!!(" * 9 + "true" + ")" * 9,
        "[" * 9 + "1" + "]" * 9 + "==" + "[" * 9 + "1" + "]" * 9,
    ],
    ids=range(5),
)
def test_the_engine_survives_rules_at_the_limits(condition):
    policy = document.check(HEAD + rules(forbid(condition)))
    assert cedar.denial(policy.rules, Request("recall", "org/a")) == "forbidden by rule r"


@pytest.mark.parametrize("condition", ["9223372036854775807 + 1 < 0", "(" * 1000, "principal.x"])
def test_a_rule_that_fails_denies(condition):
    assert "cannot be evaluated" in cedar.denial(forbid(condition), Request("recall", "org/a"))


def test_a_bare_cedar_file_covers_namespaces_that_did_not_exist_yet():
    policy = document.check(document.from_cedar(forbid('resource in Hive::Namespace::"org/a"')))
    assert policy.namespace == "org/a"
    assert cedar.denial(policy.rules, Request("recall", "org/a/new/deeper"))
    assert not cedar.denial(policy.rules, Request("recall", "org/ab"))


def test_a_permit_makes_deny_the_default():
    text = 'permit (principal in Hive::Org::"org", action in Hive::Action::"write", resource);'
    assert not cedar.denial(text, Request("link", "org/a", "org"))
    assert cedar.denial(text, Request("forget", "org/a", "org")) == "no rule permits it"
    assert cedar.denial(text, Request("link", "org/a", 'x" || true')) == "no rule permits it"


def test_intersection_admits_exactly_what_both_admit():
    bounds = [(), ("*",), ("eu-*",), ("eu-w*", "us"), ("eu-west", "eu-north"), ("us",), NOWHERE]
    for one in bounds:
        for other in bounds:
            for region in ("eu-west", "eu-north", "eu", "us"):
                both = admits(one, region) and admits(other, region)
                assert admits(intersect((one, other)), region) == both


def test_policies_are_inherited_and_history_keeps_its_epoch():
    outer, inner = document.from_settings(
        {"org": ("eu-*", "us"), "org/a": ("eu-west", "ap")}, {"org": 7, "org/a": 30}
    )
    table = PolicyTable([Version(2, document.check(outer), 5), Version(4, document.check(inner))])
    policy, request = table.of("org/a/b"), Request("remember", "org/a/b", region="us")
    assert (policy.epochs, table.of("org/b").epochs, table.of("orga").epochs) == (
        (2, 4),
        (2,),
        (1,),
    )
    assert (policy.regions, policy.at(4).retention_ms) == (("eu-west",), 7 * DAY_MS)
    assert (policy.decide(request).effect, policy.decide(request, (2,)).effect) == ("deny", "allow")
    assert [each for each in [(), (1, 2), (1, 4), (3,), (4, 2)] if policy.had(each)] == [(1, 2)]
    assert policy.is_stale(1, 6 + STALE_AFTER_MS)
    assert not policy.is_stale(1, 5 + STALE_AFTER_MS)
    assert not policy.is_stale(2, 2**40)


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
