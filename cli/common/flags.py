"""Reports flags that have no effect in the mode in which a command runs, and repeated options.

Scripts rely on what earlier releases accepted, so these are warnings. A command refuses a flag
only if no release accepted it and ignoring it would change keys, rights or data in the wrong way.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

import click
from click.core import ParameterSource

from .output import plain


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


def refuse_repeated(
    context: click.Context, args: list[str], flags: Collection[str] | None = None
) -> None:
    """Exits 2 if one of `flags` (by default any option that takes one value) is given twice."""
    for each in _repeated(context, args):
        if flags is None or any(flag in flags for flag in each.opts):
            raise click.UsageError(f"{' / '.join(each.opts)} can be given only once", context)


def warn_repeated(context: click.Context, args: list[str]) -> None:
    """Warns of each option that takes one value and is given twice."""
    for each in _repeated(context, args):
        warn(f"{' / '.join(each.opts)} is given more than once; the last value is used")


def _repeated(context: click.Context, args: list[str]) -> list[click.Option]:
    _, _, typed = context.command.make_parser(context).parse_args(list(args))
    options = [each for each in context.command.params if isinstance(each, click.Option)]
    single = [each for each in options if not (each.multiple or each.is_flag or each.count)]
    return [each for each in single if typed.count(each) > 1]


def _no_effect(flags: list[str], when: str) -> str:
    return f"{' and '.join(flags)} {'has' if len(flags) == 1 else 'have'} no effect {when}"
