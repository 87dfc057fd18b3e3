"""Reports flags that have no effect in the mode in which a command runs, and repeated options.

A command refuses a flag if ignoring it would select or change the wrong keys, rights or data.
Otherwise it warns.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import click
from click.core import ParameterSource

from .output import plain

_FILTERS: Final = frozenset(
    {
        *("--prefix", "--org", "--author", "--reader", "--source", "--kind", "--outcome"),
        *("--since", "--until", "--on", "--valid-at", "--as-of", "--before"),
        *("--contains", "--query", "--where", "--key", "--key-prefix", "--relation", "--direction"),
        *("--namespace", "--if-version", "--request", "--assertion", "--used-within", "--idle-for"),
    }
)
_WITHOUT_FILTERS: Final = frozenset(
    {
        *("init", "invite", "found card", "token task", "org revoke", "policy propose"),
        *("remember", "update", "claim", "dispute", "confirm", "import"),
        *("kg import", "kg link", "kg merge", "kg split", "mcp", "mcp config", "mcp share"),
    }
)
"""The commands in which those options describe something new, and select nothing."""


def typed_flags(*flags: str) -> list[str]:
    """Those of the running command's flags that are on the command line, whatever their value."""
    context = click.get_current_context()
    names = {flag: each.name or "" for each in context.command.params for flag in each.opts}
    sources = {flag: context.get_parameter_source(names[flag]) for flag in flags}
    return [flag for flag in flags if sources[flag] is ParameterSource.COMMANDLINE]


def warn(text: str) -> None:
    """Writes a warning to stderr."""
    click.echo(plain(f"warning: {text}"), err=True)


def warn_ignored(when: str, *flags: str) -> None:
    """Warns if any of `flags` was typed. `when` ends the sentence "--port has no effect …"."""
    if typed := typed_flags(*flags):
        warn(_no_effect(typed, when))


def refuse_flags(when: str, *flags: str) -> None:
    """Like `warn_ignored`, but exits 2."""
    if typed := typed_flags(*flags):
        raise click.UsageError(_no_effect(typed, when))


def refuse_empty(values: Mapping[str, object]) -> None:
    """Exits 2 if one of these filters, by parameter name, is empty or has an empty item.

    A command that erases calls this, because an unset shell variable would change what it takes.
    """
    for param in click.get_current_context().command.params:
        value = values.get(param.name or "")
        if value in ("", {}) or (isinstance(value, tuple) and "" in value):
            flag = param.opts[-1]
            raise click.UsageError(
                f"{flag} is empty: is a variable not set? Give it a value, or leave {flag} out."
            )


def check_repeated(context: click.Context, args: list[str]) -> None:
    """Exits 2 if a filter that takes one value is given twice. For another option, it warns."""
    has_filters = command_path(context) not in _WITHOUT_FILTERS
    for option in _repeated(context, args):
        flags = " / ".join(option.opts)
        if has_filters and _FILTERS.intersection(option.opts):
            advice = "Run the command once for each value."
            if "--where" in option.opts:
                advice = "Put all the conditions into one object."
            raise click.UsageError(f"{flags} can be given only once. {advice}", context)
        warn(f"{flags} is given more than once; the last value is used")


def command_path(context: click.Context) -> str:
    """The command without the program's name, such as "mcp share"."""
    parent = context.parent
    return f"{command_path(parent)} {context.command.name}".lstrip() if parent else ""


def _repeated(context: click.Context, args: list[str]) -> list[click.Option]:
    _, _, typed = context.command.make_parser(context).parse_args(list(args))
    options = [each for each in context.command.params if isinstance(each, click.Option)]
    single = [each for each in options if not (each.multiple or each.is_flag or each.count)]
    return [each for each in single if typed.count(each) > 1]


def _no_effect(flags: list[str], when: str) -> str:
    return f"{' and '.join(flags)} {'has' if len(flags) == 1 else 'have'} no effect {when}"
