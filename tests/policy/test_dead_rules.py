"""Rules that Cedar's validator accepts although they can never match."""

import pytest

from hive.policy import dead_rules, document
from hive.policy.model import PolicyError
from tests.support.cli.shell import Laptop

ANY = "(principal, action, resource)"
WRITE, RECALL = 'Hive::Action::"write"', 'Hive::Action::"recall"'


def source(rule, rest=""):
    return f"namespace = \"home/x\"\nrules = '''\n@id(\"r\") forbid {rule};\n'''\n{rest}"


@pytest.mark.parametrize(
    ("rule", "said"),
    [
        (f"{ANY} when {{ action == {WRITE} }}", "with the group"),
        (f"{ANY} when {{ {WRITE} == action || context.cross_region }}", "with the group"),
        (f"{ANY} unless {{ action != {WRITE} }}", "with the group"),
        (f"{ANY} when {{ [{RECALL}, {WRITE}].contains(action) }}", "with the group"),
        (f'{ANY} when {{ principal == Hive::Org::"acme" }}', "with the group"),
        (f"{ANY} when {{ context has regoin }}", "`regoin`, which context never has"),
        (f'{ANY} when {{ principal has "region" }}', "principal never has"),
        ('(principal == Hive::Agent::"bob", action, resource)', "cannot exist"),
        ('(principal in Hive::Agent::"acme/", action, resource)', "cannot exist"),
        (f'{ANY} when {{ [Hive::Agent::"bob"].contains(principal) }}', "cannot exist"),
        ('(principal in Hive::Org::"Acme Ltd", action, resource)', "not a valid name"),
        (f"{ANY} when {{ principal is Hive::Org }}", "never is"),
        (f'{ANY} when {{ resource in Hive::Org::"acme" }}', "never matches"),
        (f'{ANY} when {{ principal in Hive::Namespace::"home/x" }}', "never matches"),
        (f"{ANY} when {{ false && principal.owner }}", "exclude every request"),
        (f"{ANY} unless {{ context has region }}", "exclude every request"),
        (f"(principal, action in {WRITE}, resource) when {{ action == {RECALL} }}", "exclude"),
    ],
)
def test_a_dead_rule_is_found_but_voters_still_accept_it(rule, said):
    policy = document.check(source(rule))
    with pytest.raises(PolicyError, match=f'line 3: rule "r" .*{said}'):
        dead_rules.require_none(policy)


@pytest.mark.parametrize(
    "rule",
    [
        ANY,
        f"(principal, action in [{RECALL}, {WRITE}], resource) unless {{ action == {RECALL} }}",
        f'{ANY} when {{ action in {WRITE} && principal in [Hive::Org::"a", Hive::Org::"b"] }}',
        '(principal is Hive::Agent in Hive::Org::"a", action, resource is Hive::Namespace)',
        '(principal == Hive::Agent::"acme/bob", action, resource in Hive::Namespace::"home/x/y")',
        f"{ANY} when {{ context has region && {{ Var: 1 }} has Var }}",
        f"{ANY} when {{ if principal.owner then false else action != {RECALL} }}",
        f'{ANY} unless {{ principal.assertions.contains("x") || action == {RECALL} }}',
    ],
)
def test_a_rule_that_can_match_is_accepted(rule):
    assert dead_rules.mistakes(document.check(source(rule))) == []


def test_commands_refuse_a_dead_rule_and_the_hint_repairs_it(tmp_path):
    hive, file = Laptop(tmp_path / "home"), tmp_path / "policy.toml"
    hive.ask("init")
    file.write_text(source(f"{ANY} when {{ action == {WRITE} }}"))
    for command in ("check", "test", "diff", "propose"):
        done = hive.type("policy", command, str(file))
        assert (done.exit_code, f"write action in {WRITE}" in done.stderr) == (2, True), command
    repaired = f"{ANY} when {{ action in {WRITE} }}"
    for action, expect, count in (("recall", "allow", 1), ("remember", "deny", 0)):
        file.write_text(source(repaired, f'[[tests]]\naction = "{action}"\nexpect = "{expect}"'))
        assert hive.type("policy", "check", str(file)).stderr.count("no test triggers") == count
    hive.ask("policy", "propose", str(file), "--approve")
    assert hive.type("remember", "otter", "-n", "home/x").exit_code == 3


@pytest.mark.parametrize("comment", ["// A note", "// Three quotes: '''"])
def test_messages_about_a_cedar_file_name_its_own_lines(tmp_path, comment):
    hive, file = Laptop(tmp_path / "home"), tmp_path / "rules.cedar"
    for condition, said in (("==", "line 2: rule"), ("in", "line 2: no test triggers")):
        file.write_text(
            f'{comment}\n@id("r") forbid {ANY} when {{ action {condition} {WRITE} }};\n'
        )
        for command in ("check", "test"):
            assert said in hive.type("policy", command, str(file), "-n", "home/x").stderr
