import pytest

from hive.policy import cedar, document
from hive.policy.model import Request
from tests.policy.helpers import HEAD, forbid, rules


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
    policy = document.check(
        document.from_cedar(forbid('resource in Hive::Namespace::"org/a"'), namespace="")
    )
    assert policy.namespace == "org/a"
    assert cedar.denial(policy.rules, Request("recall", "org/a/new/deeper"))
    assert not cedar.denial(policy.rules, Request("recall", "org/ab"))


def test_a_permit_makes_deny_the_default():
    text = 'permit (principal in Hive::Org::"org", action in Hive::Action::"write", resource);'
    assert not cedar.denial(text, Request("link", "org/a", "org"))
    assert cedar.denial(text, Request("forget", "org/a", "org")) == "no rule permits it"
    assert cedar.denial(text, Request("link", "org/a", 'x" || true')) == "no rule permits it"
