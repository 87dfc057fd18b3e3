"""A new user's likely mistakes get a hint that works."""

import re
import shlex

import click
import pytest

from cli.common import guesses
from tests.cli.test_hints import commands, flags_of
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


GUESSES = """
mcp uninstall codex => `hive mcp install HOST --undo`
mcp unshare => `hive mcp share --undo`
mcp share --stop => `--undo`
mcp on => `hive mcp off --undo`
mcp status => `hive mcp share`
members => `hive peers`, `hive org list`
config => config.toml
logs => node.log
dispute abcdef --reason x => `--because`
confirm abcdef --reason x => `--because`
forget abcdef --because x => `--reason`
invite desk --ttl 1h => `--hours`
invite desk --expires-in 1h => `--hours`
invite desk --hours 30m => whole hours
token create --ttl 1h => `--expires-in`
down --timeout 5 => `--within`
list --format json => `--json`
list --all => `--count 1000`
list --contains x => `hive search TEXT`
list -json => `--json`
list -a => --agent
list --count many => `--count 1`
list agents => `hive agent list`
list home => `hive list -n home`
log -5 => `--count 5`
log --oneline => Example: hive log
show --key k => `hive get --key KEY`
forget --all => `hive forget --namespace NAME`
forget all => `hive forget --namespace NAME`
forget abcdef --force => `--yes`
forget abcdef --dry => `--dry-run`
forget pump => `hive forget --contains pump`
update abcdef --text new => Give TEXT without --text
backup -o there => Give DIRECTORY without -o
up --port 1 => `--listen HOST:PORT`
up --advertise here => `--set advertise=HOST`
up -d => `--detach`
up --daemon => `--detach`
up --http 8080 => such as 127.0.0.1:7440
list --where user=ann => --where '{"user": "ann"}'
remember x --metadata row=3 => --metadata '{"row": 3}'
remember x --parent abcdef,abcdee => `--parent abcdef --parent abcdee`
remember hello world => several words: 'hello world'
recall pump seven => several words: 'pump seven'
share bob => `hive mcp share`
edit => 'update'
cat => 'show'
inspect => 'show'
grep => 'search'
ps => 'status'
stauts => 'status'
whoami => `hive status`
restart => `hive down`, then `hive up --detach`
sync => `hive status`
agent create => 'issue'
agent revoke => `hive revoke NAME`
agent --list => agent list`
token rm => 'revoke'
org rm => `hive org expel NAME`
policy list => `hive policy show`
get k => `hive get --key k`
export out.jsonl => `hive export -o out.jsonl`
token create bot => `hive token create --agent bot`
claim release t => `hive claim NAME --release FENCE`
save => `hive export --output FILE`
recall x --filter tag=ops => its own option: --namespace, --tag
mcp list => `hive mcp install HOST --dry-run`
node stop => `hive down`
list --reverse => `hive changes --from-start`
remember x --tags a,b => `--tag a --tag b`
remember x --tags=a,b => `--tag a --tag b`
invite desk --hours 2d => `--hours 24h`
changes --wait 5m => `--wait 10s`
agent list --idle-for 0s => `--idle-for 10s`
kg query --depth deep => `--depth 1`
mcp install claude => Did you mean 'claude-code'?
import => Example: hive import
"""


@pytest.mark.parametrize(
    ("line", "hint"), [row.split(" => ") for row in GUESSES.strip().splitlines()]
)
def test_a_guess_gets_what_was_meant(empty, line, hint):
    result = empty.type(*line.split())
    assert (result.exit_code, hint in result.stderr) == (2, True), result.stderr
    assert result.stderr.count("Did you mean") <= 1
    assert "Put `--`" not in result.stderr


@pytest.mark.parametrize(
    "line",
    [
        "keys lock",
        "governance disable",
        "postgres attach",
        "backup there --decrypt",
        "retire desk --wait",
        "upgrade --with desk",
        "org revoke desk --keep",
        "invite desk --all",
        "remember x --indexed",
        "recall x --include-disputed",
        "mcp off --stop",
    ],
)
def test_a_similar_name_with_another_meaning_is_not_suggested(empty, line):
    result = empty.type(*line.split())
    assert (result.exit_code, "Did you mean" in result.stderr) == (2, False), result.stderr


def test_the_tables_name_what_exists():
    names = {name.split()[-1] for name in commands()}
    assert guesses.COMMAND_SYNONYMS.keys() <= names
    assert guesses.OPTION_SYNONYMS.keys() <= flags_of(*commands().values())
    for name in (*guesses.VALUE_ADVICE, *guesses.SUBCOMMAND_ADVICE):
        assert f"hive {name}" in commands()
    for group, advice in guesses.COMMAND_ADVICE.items():
        for word in " ".join(advice).split():
            assert " ".join(["hive", *group.split(), word]) not in commands()
    for name, advice in guesses.OPTION_ADVICE.items():
        assert not set(" ".join(advice).split()) & flags_of(commands()[f"hive {name}"])


def test_y_works_wherever_yes_does():
    asking = [each for each in commands().values() if "--yes" in flags_of(each)]
    assert asking
    for command in asking:
        assert any({"-y", "--yes"} <= {*option.opts} for option in command.params), command.name


def test_every_option_for_a_time_or_a_duration_takes_words():
    words = dict.fromkeys(("--wait", "--timeout", "--within", "--ttl", "--expires-in"), "2s")
    words |= dict.fromkeys(("--since", "--until", "--as-of", "--valid-at"), "yesterday")
    words |= dict.fromkeys(("--valid-from", "--valid-until", "--expires-at"), "in 3 days")
    words |= {"--created-at": "last week", "--hours": "1d", "--idle-for": "2 weeks"}
    for name, command in commands().items():
        for option in (each for each in command.params if each.opts[-1] in words):
            context, text = click.Context(command), words[option.opts[-1]]
            assert option.type.convert(text, option, context) != text, (name, option.name)
            with pytest.raises(click.BadParameter, match="'6min' for minutes, or '6mo'"):
                option.type.convert("6M", option, context)


@pytest.mark.parametrize("lifetime", ["0s", "d", "0.5s"])
def test_a_token_gets_no_unlimited_or_guessed_lifetime(empty, lifetime):
    result = empty.type("token", "create", "--expires-in", lifetime)
    assert (result.exit_code, "--expires-in" in result.stderr) == (2, True)


@pytest.mark.integration
def test_a_call_with_another_likely_meaning_is_refused_or_warns(laptop):
    claimed = laptop.type("claim", "list")
    assert (claimed.exit_code, "`hive claim --list`" in claimed.stderr) == (2, True)
    assert not laptop.ask("claim", "--list")["claims"]
    assert "`hive claim -- list`" in claimed.stderr
    assert laptop.type("claim", "--", "list").exit_code == 0
    assert [each["name"] for each in laptop.ask("claim", "--list")["claims"]] == ["list"]
    for line in ("invite list", "backup list", "mcp share status"):
        assert "is not a command" in laptop.type(*line.split()).stderr
    for words in (("remember", "x"), ("list",), ("forget", "--yes")):
        tagged = laptop.type(*words, "--tag", "a,b")
        assert (tagged.exit_code, "`--tag a --tag b`" in tagged.stderr) == (2, True)
    assert not laptop.ask("list")["memories"]
    for command in ("list", "log"):
        listed = laptop.type(command, "-n", "5")
        assert (listed.exit_code, listed.stdout, "`--count 5`" in listed.stderr) == (0, "", True)
        assert "home/5" not in listed.stderr


@pytest.mark.integration
def test_a_listing_since_a_time_in_words_can_be_continued(laptop):
    laptop.ask("remember", "Old", "--created-at", "3 weeks ago")
    assert "It expires at 20" in laptop.type("remember", "One", "--ttl", "6 months").stderr
    laptop.ask("remember", "Two")
    assert len(laptop.ask("list", "--since", "yesterday")["memories"]) == 2
    first = laptop.type("list", "--since", "2h", "--count", "1")
    options = re.search(r"add: (.*) \(and use (.*)\)", first.stderr).groups()
    assert [x["text"] for x in laptop.ask("list", *" ".join(options).split())["memories"]] == [
        "One"
    ]


@pytest.mark.integration
@pytest.mark.parametrize(
    "line", ["claim job --ttl 5m", "token create --expires-in 6mo", "token task job"]
)
def test_a_claim_and_a_token_show_their_expiry(laptop, line):
    made = laptop.type(*line.split())
    assert (len(made.stdout.split()), "It expires at 20" in made.stderr) == (1, True)


@pytest.mark.integration
def test_a_forget_refuses_every_empty_filter(laptop):
    laptop.ask("remember", "The gate code", "--tag", "secret", "--kind", "fact")
    for filters in ("--tag ''", "--kind ''", "--kind fact --kind ''", "--source ''", "--where {}"):
        refused = laptop.type("forget", *shlex.split(filters), "--yes")
        assert (refused.exit_code, f"{filters.split()[0]} is empty" in refused.stderr) == (2, True)
    assert len(laptop.ask("list")["memories"]) == 1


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
