"""The help text, examples and exit codes of every command."""

from __future__ import annotations

import itertools
import re
import shlex
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import click
import pytest
from click.testing import CliRunner

from cli.common.command import HiveCommand
from cli.common.output import exit_code_of
from cli.main import EVERYDAY, SECTIONS, main
from hive.custody.signer import MissingKey, WrongPassphrase
from hive.errors import (
    ConfigError,
    DeltaTooLarge,
    HiveError,
    MalformedFrame,
    NotPermitted,
    Refused,
    StateError,
    StoreError,
    TransportError,
)
from hive.node.monitoring.federation.expiry import REMEDIES

ROOT = Path(__file__).resolve().parents[2]
HEAVY = ("lmdb", "tantivy", "hnswlib", "numpy", "nacl", "cryptography", "trio", "rich")


def walk(
    command: click.Command, path: tuple[str, ...]
) -> list[tuple[tuple[str, ...], click.Command]]:
    found = [(path, command)]
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            below = command.get_command(context, name)
            assert below is not None
            found += walk(below, (*path, name))
    return found


EVERYTHING = walk(main, ("hive",))
LEAVES = [(path, command) for path, command in EVERYTHING if not isinstance(command, click.Group)]


def help_of(path: tuple[str, ...]) -> str:
    done = CliRunner().invoke(main, [*path[1:], "--help"])
    assert done.exit_code == 0, done.output
    return done.stdout


@pytest.mark.parametrize("path", [path for path, _ in EVERYTHING], ids=" ".join)
def test_help_ends_with_an_example_that_names_options_that_exist(path: tuple[str, ...]) -> None:
    lines = help_of(path).rstrip().splitlines()
    assert lines[-2].strip() == "Example:"
    example = lines[-1].strip().removeprefix('eval "$(').removesuffix(')"')
    words = shlex.split(example.split("&&")[0].split("|")[0])
    command: click.Command = main
    rest = words[1:]
    while isinstance(command, click.Group):
        below = command.get_command(click.Context(command), rest[0])
        assert below is not None, words
        command, rest = below, rest[1:]
    known = {option for param in command.params for option in (*param.opts, *param.secondary_opts)}
    assert [word for word in rest if word.startswith("-") and word not in known] == []
    if len(path) == len(words) - len(rest):
        assert words[: len(path)] == list(path)


@pytest.mark.parametrize(("path", "command"), LEAVES, ids=[" ".join(p) for p, _ in LEAVES])
def test_every_command_has_a_json_option(path: tuple[str, ...], command: click.Command) -> None:
    assert isinstance(command, HiveCommand)
    assert "--json" in {option for param in command.params for option in param.opts}


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (StateError("x"), 1),
        (MalformedFrame("x"), 1),
        (ConfigError("x"), 2),
        (DeltaTooLarge("x"), 2),
        (Refused("bad_signature", 10), 3),
        (NotPermitted("x"), 3),
        (TransportError("x"), 4),
        (StoreError("x"), 5),
        (WrongPassphrase("x"), 6),
        (MissingKey("x"), 6),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, HiveError) else str(value),
)
def test_each_family_of_errors_has_its_exit_code(error: HiveError, code: int) -> None:
    assert exit_code_of(error) == code


def test_help_fits_one_screen_and_leads_to_every_command():
    short = help_of(("hive",))
    assert len(short.splitlines()) < 24
    assert max(map(len, short.splitlines())) <= 80
    assert "--help-all" in short
    listed = re.findall(r"^  ([a-z-]+)  ", CliRunner().invoke(main, ["--help-all"]).stdout, re.M)
    assert listed == main.list_commands(click.Context(main))
    for name in ", ".join(EVERYDAY).split(", "):
        assert f" {name} " in help_of(("hive", *name.split())).splitlines()[0]


@pytest.mark.parametrize("words", [(), ("forget",), ("mcp",), ("mcp", "share")], ids=" ".join)
def test_the_help_command_equals_the_option(words):
    assert CliRunner().invoke(main, ["help", *words]).stdout == help_of(("hive", *words))


@pytest.mark.parametrize(
    ("words", "message"),
    [(["delete"], "Did you mean 'forget'?"), (["forget", "all"], "has no command 'all'")],
)
def test_the_help_of_an_unknown_command_is_a_usage_error(words, message):
    done = CliRunner().invoke(main, ["help", *words])
    assert done.exit_code == 2
    assert message in done.stderr


def test_the_version_command_equals_the_option():
    outputs = [
        CliRunner().invoke(main, [word], prog_name="hive") for word in ("version", "--version")
    ]
    assert outputs[0].stdout == outputs[1].stdout


def test_a_group_shows_the_whole_summary_of_each_command():
    commands = help_of(("hive", "org")).partition("Commands:")[2]
    assert "admit" in commands
    assert "..." not in commands


def test_the_help_of_a_benchmark_lists_its_settings():
    shown = help_of(("hive", "bench", "versions"))
    assert re.search(r"version_count +default 1000, at least 1\n", shown)


def test_help_loads_nothing_heavy() -> None:
    script = (
        "import sys; from cli.main import main; main(['--help-all'], standalone_mode=False); "
        f"print(sorted(set({HEAVY!r}) & set(sys.modules)), file=sys.stderr)"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True, check=True
    )
    assert done.stderr.strip() == "[]"


def test_talking_to_a_running_node_loads_no_index() -> None:
    script = (
        "import sys; import hive.client.client, cli.memory.remember, cli.memory.recall; "
        "print(sorted({'tantivy', 'hnswlib', 'wordllama', 'trio'} & set(sys.modules)))"
    )
    done = subprocess.run(
        [sys.executable, "-c", script], cwd=ROOT, capture_output=True, text=True, check=True
    )
    assert done.stdout.strip() == "[]"


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_completion_prints_a_script_for_each_shell(shell: str) -> None:
    done = CliRunner().invoke(main, ["completion", shell])
    assert done.exit_code == 0
    assert "_HIVE_COMPLETE" in done.stdout


def test_every_command_is_in_one_section() -> None:
    names = [name for listed in SECTIONS.values() for name in listed]
    assert len(names) == len(set(names))
    reachable = {command.name for _, command in EVERYTHING}
    for title in SECTIONS:
        for path in (ROOT / "cli" / title.lower()).glob("[a-z]*.py"):
            defined = vars(import_module(f"cli.{title.lower()}.{path.stem}")).values()
            assert {x.name for x in defined if isinstance(x, click.Command)} <= reachable


def command_of(words: list[str]) -> tuple[click.Command, list[str]]:
    """The command that these words select, and the remaining arguments."""
    found: click.Command = main
    while isinstance(found, click.Group) and words:
        inner = found.get_command(click.Context(found), words[0])
        assert inner is not None, words
        found, words = inner, words[1:]
    return found, words


def test_every_command_that_an_error_or_the_doctor_names_exists_with_its_options() -> None:
    sources = [path for folder in ("hive", "cli") for path in (ROOT / folder).rglob("*.py")]
    texts = "".join(path.read_text(encoding="utf-8") for path in sources)
    for line in sorted({*re.findall(r"`hive ([a-z][^`{]*)`", re.sub(r'"\n\s+f?"', "", texts))}):
        found, rest = command_of([word for word in line.split() if word != "--help"])
        known = {name for option in found.params for name in option.opts}
        assert {word for word in rest if word.startswith("-")} <= known, line


def test_expiry_remedies_include_all_required_arguments() -> None:
    lines = [re.findall(r"`hive ([^`]+)`", remedy) for remedy in REMEDIES.values()]
    assert all(lines)
    for line in itertools.chain(*lines):
        found, rest = command_of(line.split())
        needed = [option for option in found.params if option.required]
        assert all(isinstance(o, click.Argument) or {*o.opts} & {*rest} for o in needed), line
