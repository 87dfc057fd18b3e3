"""Refuses flags that would have no effect in the mode in which a command runs."""

from __future__ import annotations

import click
from click.core import ParameterSource


def typed_flags(*flags: str) -> list[str]:
    """Those of the running command's flags that are on the command line, whatever their value."""
    context = click.get_current_context()
    names = {flag: each.name or "" for each in context.command.params for flag in each.opts}
    sources = {flag: context.get_parameter_source(names[flag]) for flag in flags}
    return [flag for flag in flags if sources[flag] is ParameterSource.COMMANDLINE]


def refuse_flags(when: str, *flags: str) -> None:
    """Exits 2 if any of `flags` was typed. `when` ends the sentence "--port has no effect …"."""
    if typed := typed_flags(*flags):
        verb = "has" if len(typed) == 1 else "have"
        raise click.UsageError(f"{' and '.join(typed)} {verb} no effect {when}")


def refuse_repeated(context: click.Context, args: list[str]) -> None:
    """Exits 2 if an option that takes one value is given twice: click would keep only the last."""
    _, _, typed = context.command.make_parser(context).parse_args(list(args))
    for each in context.command.params:
        takes_one = isinstance(each, click.Option) and not (
            each.multiple or each.is_flag or each.count
        )
        if takes_one and typed.count(each) > 1:
            raise click.UsageError(f"{' / '.join(each.opts)} can be given only once", context)
