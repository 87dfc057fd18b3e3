"""Help and messages use the reader's terms, and no command prints a result's fields."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import click

from cli.main import main
from hive.protocol.refusals import REASONS, Refusal, without_codes
from tests.support.architecture.source_tree import python_files

ROOT = Path(__file__).resolve().parents[2]
INTERNAL = re.compile(r"(?i)\b(epochs?|ingress|hlc|watermarks?|at step (\d|\{))")
CODES = re.compile("|".join(rf"\b{code}\b" for code in REASONS if "_" in code))
MESSAGE_CALLS = re.compile(r"(Error|Refus\w+|NotFound|NotPermitted|Conflict|NotMet|finding)$")


def texts(node: ast.AST) -> Iterator[str]:
    """The phrases in a piece of code, without docstrings. An f-string's values become `{}`."""
    if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
        return
    if isinstance(node, ast.JoinedStr):
        yield "".join(
            getattr(p, "value", "") if isinstance(p, ast.Constant) else "{}" for p in node.values
        )
    elif isinstance(node, ast.Constant) and isinstance(node.value, str) and " " in node.value:
        yield node.value
    else:
        for child in ast.iter_child_nodes(node):
            yield from texts(child)


def trees(*folders: str) -> Iterator[ast.Module]:
    for path in python_files(*folders):
        if INTERNAL.search(source := path.read_text(encoding="utf-8")):
            yield ast.parse(source)


def helps(command: click.Command) -> Iterator[str]:
    context = click.Context(command)
    yield command.get_help(context)
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            yield from helps(command.get_command(context, name))


def test_help_has_no_internal_terms():
    assert [found[0] for text in helps(main) for found in INTERNAL.finditer(text)] == []


def test_the_commands_own_messages_have_no_internal_terms():
    assert [text for tree in trees("cli") for text in texts(tree) if INTERNAL.search(text)] == []


def test_errors_and_findings_of_the_node_have_no_internal_terms():
    calls = (
        call
        for tree in trees("hive/api", "hive/node", "hive/policy", "hive/server", "hive/client")
        for call in ast.walk(tree)
        if isinstance(call, ast.Call) and MESSAGE_CALLS.search(ast.unparse(call.func))
    )
    assert [text for call in calls for text in texts(call) if INTERNAL.search(text)] == []


def test_no_refusal_shows_a_code_or_an_internal_term():
    for reason in REASONS.values():
        shown = without_codes(f"{Refusal(reason).explanation} ({reason.code})")
        assert shown == Refusal(reason).explanation
        text = f"{shown} {reason.remedy}"
        assert INTERNAL.findall(text) + CODES.findall(text) + re.findall("delta", text) == []
