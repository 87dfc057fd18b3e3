"""Hints for an unknown option or command. Click itself suggests only similar spellings."""

from __future__ import annotations

import re
import sys
from typing import Final

import click

SHARED_OPTIONS: Final = ("--home", "--json", "--passphrase-fd")
_OPTION_SYNONYMS: Final = (
    ("--count", "--limit", "--max", "--top", "--top-k", "-k"),
    ("--namespace", "--prefix"),
    ("--ttl", "--expires-in"),
)
_COMMAND_SYNONYMS: Final = {
    "up": ("start", "run", "serve"),
    "down": ("stop",),
    "remember": ("add", "put", "write"),
    "recall": ("search", "find", "query"),
    "forget": ("delete", "remove", "rm"),
    "list": ("ls",),
}


class HintingGroup(click.Group):
    """A group that explains a misplaced option, and knows other tools' names for its commands."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            if error.option_name not in SHARED_OPTIONS:
                raise
            example = f"{ctx.command_path} COMMAND {error.option_name}"
            message = f"Put {error.option_name} after the command: `{example}`."
            raise click.UsageError(message, ctx) from None

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Wraps a long summary, which click would truncate."""
        rows = [
            (name, command.get_short_help_str(sys.maxsize))
            for name in self.list_commands(ctx)
            if (command := self.get_command(ctx, name)) and not command.hidden
        ]
        with formatter.section("Commands"):
            formatter.write_dl(rows)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        typed = args[0]
        names = self.list_commands(ctx)
        if typed not in names and not ctx.resilient_parsing:
            from difflib import get_close_matches  # only a mistake needs it

            meant = [name for name in names if typed in _COMMAND_SYNONYMS.get(name, ())]
            if meant := meant or get_close_matches(typed, names, cutoff=0.75):
                ctx.fail(f"No such command {typed!r}. Did you mean {meant[0]!r}?")
        return super().resolve_command(ctx, args)


def with_hint(error: click.NoSuchOption, ctx: click.Context) -> click.NoSuchOption:
    """The error with the options that were probably meant, or with how to pass it as text."""
    typed = error.option_name
    message = error.message
    if equivalents := _equivalents(typed, ctx.command):
        return click.NoSuchOption(typed, f"{message} Did you mean `{equivalents[-1]}`?", ctx=ctx)
    meant = error.possibilities
    has_arguments = any(isinstance(param, click.Argument) for param in ctx.command.params)
    if has_arguments and not (meant and re.fullmatch("--[a-z-]+", typed)):
        message += " Put `--` before an argument that starts with a dash."
    return click.NoSuchOption(typed, message, meant, ctx)


def _equivalents(typed: str, command: click.Command) -> list[str]:
    """The command's synonyms of an option, and the options that take its name as a value."""
    synonyms = {name for group in _OPTION_SYNONYMS if typed in group for name in group}
    value = typed.removeprefix("--")
    found = []
    for option in (param for param in command.params if isinstance(param, click.Option)):
        found += [name for name in option.opts if name in synonyms]
        if isinstance(option.type, click.Choice) and value in option.type.choices:
            found.append(f"{option.opts[-1]} {value}")
    return found
