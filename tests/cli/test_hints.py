"""Every command, flag, setting, extra and docs page that a message names exists."""

from __future__ import annotations

import ast
import inspect
import re
import tomllib
from collections.abc import Iterator
from dataclasses import fields
from functools import cache
from pathlib import Path

import click
import pytest

from cli.main import main
from hive.errors import extra_hint
from hive.node.config import NodeConfig
from tests.support.architecture.source_tree import PRODUCT, sources

ROOT = Path(__file__).parents[2]
FLAG = re.compile(r"(?<![\w-])--[a-z][a-z-]*[a-z]\b")
COMMAND_FILE = r"cli/(?!demo/|mcp/|simulation/).*\.py"
NAMING_NODES = (ast.Name, ast.arg, ast.Constant, ast.FunctionDef, ast.AsyncFunctionDef)
SETTINGS = {each.name for each in fields(NodeConfig)}
SETTINGS_OF_OTHER_PROGRAMS = {"synchronous_standby_names"}


def walk(command: click.Command, name: str) -> Iterator[tuple[str, click.Command]]:
    yield name, command
    if isinstance(command, click.Group):
        context = click.Context(command)
        for each in command.list_commands(context):
            yield from walk(command.get_command(context, each), f"{name} {each}")


@cache
def commands() -> dict[str, click.Command]:
    return dict(walk(main, "hive"))


def flags_of(*some: click.Command) -> set[str]:
    params = [each for command in some for each in command.params]
    return {"--help", *(flag for each in params for flag in each.opts + each.secondary_opts)}


def unknown_in_commands(text: str) -> Iterator[str]:
    for line in re.findall(r"(?:`|&& |^(?=.* --)|: (?=.* --))(hive [^`&|]*)", text):
        name, *words = line.split()
        while words and f"{name} {words[0]}" in commands():
            name += f" {words.pop(0)}"
        command = commands()[name]
        if words and "{}" in words[0] and isinstance(command, click.Group):
            continue
        if words and isinstance(command, click.Group) and words[0][0].islower():
            yield line
        typed = {each.partition("=")[0] for each in words if re.match("--?[a-z]", each)}
        yield from (f"{name} {flag}" for flag in typed - flags_of(command))


def bare_flags(text: str) -> set[str]:
    """Flags outside a quoted command, which the reader will add to the command just typed."""
    text = re.sub(r"(?m)^ *hive .*", "", text)
    return set(FLAG.findall(re.sub(r"`([^`]*)`", lambda m: m[1] * m[1].startswith("-"), text)))


def unknown_in_hint(text: str, identifiers: set[str]) -> Iterator[str]:
    if flags := bare_flags(text):
        yield from flags - flags_of(*commands().values())
    yield from set(re.findall(r"(?<![\w./])[a-z]+(?:_[a-z]+)+\b", text)) - identifiers
    yield from set(re.findall(r"[Ss]et `?(\w+)`? in config\.toml", text)) - SETTINGS
    yield from (
        page for page in re.findall(r"docs/[\w/-]+\.md", text) if not (ROOT / page).exists()
    )
    for extra in re.findall(r"'\.\[(\w+)\]'", text):
        project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
        yield from {extra} - set(project["optional-dependencies"])


def unknown_packages(text: str) -> list[str]:
    """The name `hive` on PyPI belongs to another project."""
    return re.findall(r"install +['\"]?hive\b", text) if "pip" in text else []


def strings(node: ast.AST) -> Iterator[str]:
    if isinstance(node, ast.Call) and getattr(node.func, "id", "") == extra_hint.__name__:
        yield extra_hint(node.args[0].value)
    elif isinstance(node, ast.JoinedStr):
        yield "".join(v.value if isinstance(v, ast.Constant) else "{}" for v in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    else:
        for child in ast.iter_child_nodes(node):
            yield from strings(child)


def hints(node: ast.AST) -> list[ast.AST]:
    match node:
        case ast.keyword("hint" | "remedy", value):
            return [value]
        case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, value) if value:
            return [value] if re.search("hint|remed", name.lower()) else []
        case ast.Dict(keys, values):
            pairs = zip(keys, values, strict=True)
            return [v for key, v in pairs if getattr(key, "value", "") in ("hint", "remedy")]
        case ast.Call(
            ast.Name("_reason" | "refuse_flags" | "warn_ignored" | "warn")
            | ast.Attribute(_, "say" | "UsageError")
        ):
            return node.args
    return []


def test_every_hint_names_what_exists() -> None:
    shipped, identifiers, unknown = sources(*PRODUCT), set(SETTINGS_OF_OTHER_PROGRAMS), []
    for node in (node for source in shipped for node in source.nodes):
        if isinstance(node, NAMING_NODES):
            identifiers.add(getattr(node, node._fields[0]))
    for source in shipped:
        found = []
        for text in (each for each in strings(source.tree) if "hive" in each):
            found += [*unknown_in_commands(text), *unknown_packages(text)]
        for text in (t for node in source.nodes for hint in hints(node) for t in strings(hint)):
            found += unknown_in_hint(text, identifiers)
        unknown += [f"{source.name}: {each}" for each in found]
    assert unknown == []


def test_a_hint_names_only_flags_of_each_command_that_can_show_it() -> None:
    """Follows calls by name, within `cli/`."""
    functions: dict[str, dict[str, ast.FunctionDef]] = {}
    for source in sources("cli"):
        for node in source.nodes if re.fullmatch(COMMAND_FILE, source.name) else ():
            if isinstance(node, ast.FunctionDef):
                functions.setdefault(node.name, {})[source.name] = node

    def hinted(name: str, caller: str, seen: set[ast.AST]) -> Iterator[str]:
        found = functions.get(name, {})
        file = caller if caller in found or len(found) != 1 else next(iter(found))
        if file in found and found[file] not in seen:
            seen.add(found[file])
            for node in (each for statement in found[file].body for each in ast.walk(statement)):
                yield from (f for hint in hints(node) for t in strings(hint) for f in bare_flags(t))
                if isinstance(node, ast.Call) and isinstance(node.func, ast.Name):
                    yield from hinted(node.func.id, file, seen)

    named = {}
    for name, command in commands().items():
        if function := inspect.getclosurevars(command.callback).nonlocals.get("function"):
            file = function.__module__.removeprefix("hive.").replace(".", "/") + ".py"
            named[name] = set(hinted(function.__name__, file, set()))
    assert "--timeout" in named["hive recall"]
    assert not "; ".join(
        f"{n} {flag}" for n in named for flag in named[n] - flags_of(commands()[n])
    )


@pytest.mark.parametrize(
    "hint",
    [
        "run `hive found merge`",
        "run `hive found show FILE --federation ROOT`",
        "pass `--nonesuch`",
        "raise `map_gib_max`",
        "set `port` in config.toml",
        "see docs/nonesuch.md",
        "pip install '.[nonesuch]'",
        "pip install 'hive[kernels]'",
    ],
)
def test_a_wrong_hint_is_found(hint: str) -> None:
    assert [*unknown_in_commands(hint), *unknown_in_hint(hint, SETTINGS), *unknown_packages(hint)]
