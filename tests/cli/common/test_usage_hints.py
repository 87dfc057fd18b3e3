"""A new user's likely mistakes get a hint that works."""

import re

import pytest

from tests.support.cli.shell import Laptop, typed


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("list --limit 3", "--count"),
        ("invite bell --org", "--kind org"),
        ("start", "Did you mean 'up'"),
        ("recal pump", "Did you mean 'recall'"),
        ("--home there status", "Put --home after the command"),
        ("keys --json list", "Put --json after the command"),
        ("remember -5", "Put `--`"),
        ("remember pump --ttl soon", "such as 90s"),
        ("token create --expires-in 30", "such as 90s"),
    ],
)
def test_a_usage_error_says_what_to_type(line, hint):
    result = typed(line)
    assert (result.exit_code, hint in result.stderr) == (2, True), result.stderr
    assert ("Put `--`" in result.stderr) == (hint == "Put `--`")


@pytest.mark.parametrize("line", ["--help", "recall pump"])
def test_the_suggested_init_works_and_names_no_formats(tmp_path, line):
    laptop = Laptop(tmp_path / "home")
    suggested = re.search("hive (init[^&`\n]*)", laptop.type(*line.split()).output)[1].split()
    assert suggested == ["init"]
    assert laptop.ask(*suggested)["agent"] == "me"


def test_a_lifetime_is_seconds_or_has_a_unit(laptop):
    for lifetime in ("1h", "3600.0"):
        memory = laptop.ask("get", laptop.ask("remember", lifetime, "--ttl", lifetime)["id"])
        assert round((memory["expires_at_ms"] - memory["hlc_ms"]) / 600_000) == 6


@pytest.mark.parametrize("command", ["remember", "recall"])
def test_reads_and_writes_correct_a_misspelt_namespace_alike(laptop, command):
    for wrong, meant in {"comons": "commons", "comons/a": "commons/a", "shop": "home/shop"}.items():
        assert f"the namespace {meant}?" in laptop.type(command, "pump", "-n", wrong).stderr
