"""Hints for a command line that is wrong, or valid but probably not what was meant.

A hint comes from the tables in `guesses`, or corrects a typing error. Click's own suggestions are
dropped, because a similar name is often the opposite (`uninstall`, `install`) or unrelated.
Without a better hint, the error shows the command's example.
"""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Iterable, Mapping
from typing import Final

import click

from . import guesses
from .flags import command_path, warn
from .inputs import DeltaIdPrefix, Duration, Seconds, WholeHours, WholeSeconds

SHARED_OPTIONS: Final = ("--home", "--json", "--passphrase-fd")
_LIST_OPTIONS: Final = ("--tag", "--kind", "--label", "--region", "--assertion")
"""Repeatable options whose values may contain a comma. An MCP tool would split there."""
_ESCAPING_OPTIONS: Final = ("--tag", "--kind")
"""Those that take a comma only after a backslash."""
_BARE_COMMA: Final = re.compile(r"(?<!\\),")
_NUMBERS: Final = (click.types.IntParamType, click.types.FloatParamType)
_FREE_TEXTS: Final = ("text", "query", "term")
_OPTION: Final = re.compile(r"--?[A-Za-z?][\w-]*")
_NEGATION: Final = re.compile("^out$|nothing")
"""Endings that reverse a name, as in `--without` and `--keep-nothing`."""
_SEARCHED_GROUPS: Final = ("mcp", "kg", "org", "policy", "agent", "token", "keys", "subject")


class HintingGroup(click.Group):
    """A group that explains a misplaced option, and knows other tools' names for its commands."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            if self.invoke_without_command:
                raise  # it has options of its own, so `with_hint` applies
            typed = error.option_name
            if typed in SHARED_OPTIONS:
                example = f"{ctx.command_path} COMMAND {typed}"
                ctx.fail(f"Put {typed} after the command: `{example}`.")
            word = "version" if typed in ("-v", "-V") else typed.lstrip("-")
            if word in self.list_commands(ctx):
                ctx.fail(f"{error.message} Did you mean `{ctx.command_path} {word}`?")
            ctx.fail(f"{error.message} Options go after the command. {_listing(self, ctx)}")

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
        if typed not in self.list_commands(ctx) and not ctx.resilient_parsing:
            hint = _command_hint(self, ctx, typed.lower()) or _listing(self, ctx)
            ctx.fail(f"No such command {typed!r}. {hint}")
        return super().resolve_command(ctx, args)


def with_hint(error: click.UsageError, ctx: click.Context, args: list[str]) -> click.UsageError:
    """An error from parsing a command's `args`, followed by a form that works."""
    message = error.format_message()
    if isinstance(error, click.NoSuchOption):
        message = error.message
        hint = _option_hint(ctx, error.option_name, args) or _example(ctx)
    elif isinstance(error, click.BadOptionUsage):
        option = _options(ctx).get(error.option_name)
        hint = f"{' / '.join(option.opts)}: {option.help}" if option and option.help else ""
    elif isinstance(error, click.MissingParameter):
        hint = _example(ctx)
    elif isinstance(error, click.BadParameter):
        hint = _value_hint(ctx, error.param, message, args) if error.param else ""
    else:
        hint = _extra_argument_hint(ctx, args)
    return click.UsageError(f"{message}\n{hint}".rstrip(), ctx)


def check_other_meanings(ctx: click.Context, args: list[str]) -> None:
    """Refuses a parsed command line that means something else in other tools, or warns of it."""
    options = _options(ctx)
    _refuse_command_word(ctx, args)
    if "-n" in options and "--count" in options and options["-n"] is not options["--count"]:
        namespace = str(ctx.params.get(options["-n"].name or ""))
        if namespace.isdigit():
            warn(f"-n is the namespace. For {namespace} results, use `--count {namespace}`.")
    for flag in _LIST_OPTIONS:
        option = options.get(flag)
        if not (option and option.multiple and option.name and ctx.params.get(option.name)):
            continue
        values = ctx.params[option.name]
        if flag in _ESCAPING_OPTIONS:
            ctx.params[option.name] = tuple(_unescaped(ctx, flag, value) for value in values)
        else:
            for value in (value for value in values if "," in value):
                warn(f"{flag} {value!r} is one value. {_repeat(flag, value)}")


def _unescaped(ctx: click.Context, flag: str, value: str) -> str:
    """Refuses a bare comma, which may be part of one value or may separate two."""
    if _BARE_COMMA.search(value):
        escaped = shlex.quote(_BARE_COMMA.sub(r"\\,", value))
        ctx.fail(
            f"{flag} {value!r} has a comma. For one value with a comma, write `{flag} {escaped}`. "
            + _repeat(flag, value)
        )
    return value.replace("\\,", ",")


def _refuse_command_word(ctx: click.Context, args: list[str]) -> None:
    """`hive claim list` would claim the name "list". After `--`, or as `./list`, it is a name."""
    for argument in _arguments(ctx)[:1]:
        word = str(ctx.params.get(argument.name or ""))
        typed = args[: args.index("--")] if "--" in args else args
        is_escaped = word in args[len(typed) :] or word not in typed
        if not is_escaped and (advice := _advice(guesses.SUBCOMMAND_ADVICE, ctx, word)):
            command = f"hive {command_path(ctx)}"
            ctx.fail(
                f"{word!r} is not a command of `{command}`. {advice}\n"
                f"To use it as {_name(argument)}, put it last, after `--`: `{command} -- {word}`."
            )


# Commands.


def _command_hint(group: click.Group, ctx: click.Context, typed: str) -> str:
    if advice := _advice(guesses.COMMAND_ADVICE, ctx, typed):
        return advice
    names = group.list_commands(ctx)
    if meant := _synonym(guesses.COMMAND_SYNONYMS, typed, names):
        return f"Did you mean {meant!r}?"
    if ctx.parent is None:
        paths = [
            f"`hive {name} {typed}`"
            for name in _SEARCHED_GROUPS
            if isinstance(found := group.get_command(ctx, name), click.Group)
            and typed in found.list_commands(ctx)
        ]
        if paths:
            return f"Did you mean {' or '.join(paths)}?"
    meant = _corrected(typed, names)
    return f"Did you mean {meant!r}?" if meant else ""


def _listing(group: click.Group, ctx: click.Context) -> str:
    if ctx.parent is None:
        return "`hive --help-all` lists the commands."
    return f"The commands are: {', '.join(group.list_commands(ctx))}."


# Options.


def _option_hint(ctx: click.Context, typed: str, args: list[str]) -> str:
    """`typed` is the option as click reports it, which is `-j` for `-json`."""
    options = _options(ctx)
    word = next((arg for arg in args if arg.startswith(typed)), typed).partition("=")[0]
    if word[1:].isdigit() and "--count" in options:
        return f"Did you mean `--count {word[1:]}`?"
    as_text = "Put `--` before an argument that starts with a dash." if _arguments(ctx) else ""
    if not _OPTION.fullmatch(word):
        return as_text
    if f"-{word}" in options:
        return f"Did you mean `-{word}`?"
    if advice := _advice(guesses.OPTION_ADVICE, ctx, typed):
        return advice
    for argument in _arguments(ctx):
        if typed in _entry(guesses.ARGUMENT_OPTIONS, argument.name or "").split():
            return f"Give {_name(argument)} without {typed}. {_example(ctx)}"
    if meant := _meant_option(typed, options):
        if meant in _LIST_OPTIONS and options[meant].multiple and "," in _value_of(typed, args):
            return f"Did you mean `{meant}`? {_repeat(meant, _value_of(typed, args))}"
        return f"Did you mean `{meant}`?"
    takes_text = any(argument.name in _FREE_TEXTS for argument in _arguments(ctx))
    if takes_text and args == [word]:
        return as_text
    if typed == "--filter" and "--where" in options:
        flags = [flag for flag in guesses.FILTERS if flag in options]
        return f"Each filter has its own option: {', '.join(flags)}. --where is for metadata."
    if typed in ("--format", "--output", "-o", "--verbose", "-v", "--quiet", "-q", "--pretty"):
        return "The only other form of output is `--json`, which has every field."
    if typed in guesses.OPTION_SYNONYMS["--yes"].split() or typed in ("--yes", "-y"):
        return f"Leave it out. {_example(ctx)}"
    return ""


def _value_of(flag: str, args: list[str]) -> str:
    """What follows an unknown option, as in `--tags a,b` or `--tags=a,b`."""
    for arg, following in zip(args, [*args[1:], ""], strict=True):
        if arg == flag or arg.startswith(f"{flag}="):
            return arg.partition("=")[2] or following
    return ""


def _meant_option(typed: str, options: Mapping[str, click.Option]) -> str:
    """A synonym, an option that takes the name as its value, or the corrected name."""
    value = typed.removeprefix("--")
    for flag, option in options.items():
        if isinstance(option.type, click.Choice) and value in option.type.choices:
            return f"{flag} {value}"
    if meant := _synonym(guesses.OPTION_SYNONYMS, typed, options):
        return meant
    meant = _corrected(value, [flag[2:] for flag in options if flag.startswith("--")])
    return meant and f"--{meant}"


# Arguments and values.


def _value_hint(ctx: click.Context, param: click.Parameter, message: str, args: list[str]) -> str:
    given = ctx.command.make_parser(ctx).parse_args(list(args))[0].get(param.name or "")
    values = [str(each) for each in (given if isinstance(given, list | tuple) else [given])]
    flag = max(param.opts, key=len)
    if param.multiple and (joined := next((each for each in values if "," in each), "")):
        return "" if "=" in joined else _repeat(flag, joined)
    if isinstance(param.type, DeltaIdPrefix):
        is_first_argument = [param] == _arguments(ctx)[:1]
        return (is_first_argument and _bare_value_hint(ctx, values)) or _example(ctx)
    if isinstance(param.type, Duration | Seconds | WholeSeconds):
        example = f"{param.type.max}h" if isinstance(param.type, WholeHours) else "10s"
        # Only click's errors mention a range. Those of `inputs` show a form already.
        return f"Give a duration, as in `{flag} {example}`." if "range" in message else ""
    if isinstance(param.type, _NUMBERS):
        return f"Give a number, as in `{flag} {getattr(param.type, 'min', None) or 1}`."
    if isinstance(param.type, click.Choice):
        meant = _corrected(values[0], [str(choice) for choice in param.type.choices])
        return meant and f"Did you mean {meant!r}?"
    return ""


def _extra_argument_hint(ctx: click.Context, args: list[str]) -> str:
    given, extra, _ = ctx.command.make_parser(ctx).parse_args(list(args))
    if not extra:
        return ""
    arguments = _arguments(ctx)
    words = [*(str(given[argument.name or ""]) for argument in arguments), *extra]
    if arguments and arguments[-1].name in _FREE_TEXTS:
        text = shlex.quote(" ".join(words[len(arguments) - 1 :]))
        return f"Put quotes around a text of several words: {text}"
    return _bare_value_hint(ctx, words) or _example(ctx)


def _bare_value_hint(ctx: click.Context, words: list[str]) -> str:
    """For arguments that are no id, or that the command does not take."""
    if advice := _advice(guesses.SUBCOMMAND_ADVICE, ctx, words[0]):
        return advice
    if command_path(ctx) in ("list", "get", "show"):  # as in `kubectl get nodes`
        root = ctx.find_root()
        assert isinstance(root.command, click.Group)
        if words[0] in ("peers", "namespaces", "status", "version"):
            return f"Use `hive {words[0]}`."
        if words[0] in ("agents", "tokens", "orgs", "members", "nodes", "claims", "config"):
            return _command_hint(root.command, root, words[0])
    advice = guesses.VALUE_ADVICE.get(command_path(ctx), "")
    return advice.replace("{}", shlex.quote(" ".join(words)))


def _repeat(flag: str, joined: str) -> str:
    from hive.api.values import comma_separated

    repeated = " ".join(f"{flag} {shlex.quote(item)}" for item in comma_separated(joined))
    return f"For several, repeat the option: `{repeated}`."


# Look-ups.


def _options(ctx: click.Context) -> dict[str, click.Option]:
    params = ctx.command.get_params(ctx)
    options = [param for param in params if isinstance(param, click.Option) and not param.hidden]
    return {flag: option for option in options for flag in (*option.opts, *option.secondary_opts)}


def _arguments(ctx: click.Context) -> list[click.Argument]:
    return [param for param in ctx.command.params if isinstance(param, click.Argument)]


def _name(argument: click.Argument) -> str:
    return argument.human_readable_name.strip("[]")


def _example(ctx: click.Context) -> str:
    example = getattr(ctx.command, "example", "")
    return example and f"Example: {example}"


def _entry(table: Mapping[str, str], word: str) -> str:
    return next((value for words, value in table.items() if word in words.split()), "")


def _advice(tables: Mapping[str, Mapping[str, str]], ctx: click.Context, typed: str) -> str:
    return _entry(tables.get(command_path(ctx), {}), typed)


def _synonym(table: Mapping[str, str], typed: str, names: Iterable[str]) -> str:
    known = set(names)
    return next((name for name in table if name in known and typed in table[name].split()), "")


def _corrected(typed: str, names: list[str]) -> str:
    """The name that was mistyped, or else the only one that was abbreviated; "" if none."""
    if mistyped := [name for name in names if _is_typing_error(typed, name)]:
        return mistyped[0]
    start = typed if len(typed) > 3 else f"{typed}-"  # `--all` does not abbreviate `--allow`
    longer = [name for name in names if name.startswith(start)]
    is_clear = len(longer) == 1 and not _NEGATION.search(longer[0][len(typed) :])
    return longer[0] if is_clear else ""


def _is_typing_error(typed: str, name: str) -> bool:
    """Whether the two differ in case, or by one missing, extra, wrong or swapped letter.

    An opposite such as `unshare` or `export` differs by two letters or more. In a short word, a
    wrong letter makes another word, as in `set` and `get`.
    """
    typed = typed.lower()
    if len(typed) < 3:
        return False
    pairs = enumerate(zip(typed, name, strict=False))
    same = next((index for index, (a, b) in pairs if a != b), min(len(typed), len(name)))
    rest, wanted = typed[same:], name[same:]
    is_swapped = rest[:2] == wanted[:2][::-1] and rest[2:] == wanted[2:]
    is_wrong = len(name) > 4 and rest[1:] == wanted[1:]
    return rest[1:] == wanted or rest == wanted[1:] or is_swapped or is_wrong
