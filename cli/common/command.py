"""What all commands share: help that ends with an example, `--json`, `--home`, errors.

`@command` turns `def remember(session, …)` into a click command. Its docstring's first sentence
is the short help; the example is the last thing that the help says.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, TypeVar

import click

from hive.errors import ConfigError, HiveError, NotYetDurable, ResourceError, StoreError
from hive.files import DanglingLink, cause_of
from hive.node.outdated import RESTART_HINT
from hive.paths import NO_USER_FOLDER, read_path

from .builds import is_unknown_to_node
from .flags import check_repeated, warn_ignored
from .inputs import NamedPath, UserPath
from .output import Failure
from .session import Session
from .usage_hints import HintingGroup, check_other_meanings, with_hint

SETTINGS: Final[dict[str, Any]] = {"help_option_names": ["-h", "--help"]}

F = TypeVar("F", bound=Callable[..., Any])


class HiveCommand(click.Command):
    """A command whose `HiveError`s become messages with hints and documented exit codes."""

    example: str = ""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parses the arguments, with a hint for a mistake. Paths may start with `~/`."""
        for param in self.params:
            if type(param.type) is click.Path:
                param.type = UserPath.like(param.type)
        if ctx.resilient_parsing:
            return super().parse_args(ctx, args)
        try:
            check_repeated(ctx, args)
            rest = super().parse_args(ctx, list(args))
        except click.UsageError as error:
            raise with_hint(error, ctx, args) from None
        check_other_meanings(ctx, args)
        return rest

    def invoke(self, ctx: click.Context) -> Any:
        """Runs the command, converting hive, OS and out-of-memory errors to `Failure`."""
        try:
            return super().invoke(ctx)
        except HiveError as error:
            if is_unknown_to_node(error):
                error.hint = RESTART_HINT
            raise Failure(error) from None
        except PermissionError as error:
            hint = "run hive as the user who owns it"
            what = error.filename or "the node's socket"
            denied = StoreError(f"permission denied: {what}", hint=hint)
            raise Failure(denied) from None
        except BrokenPipeError:
            raise  # the reader closed stdout; click exits quietly
        except OSError as error:
            raise Failure(_disk_failed(error)) from None
        except MemoryError:
            hint = "split the input into smaller files, or give the process more memory"
            raise Failure(ResourceError("out of memory", hint=hint)) from None


def _disk_failed(error: OSError) -> StoreError:
    """Wraps an OS error from outside the store, such as a full disk."""
    error = cause_of(error)
    if isinstance(error, DanglingLink):
        return StoreError(str(error.strerror), hint=error.hint)
    what = f"{error.filename}: " if error.filename else ""
    hint = "free space on the disk if it is full; otherwise check this path and its file system"
    return StoreError(f"{what}{error.strerror or error}", hint=hint)


def command(
    name: str, *, example: str, has_home: bool = True, cls: type[HiveCommand] = HiveCommand
) -> Callable[[Callable[..., Any]], HiveCommand]:
    """Declares a command. `example` must be a working command line."""

    def make(function: Callable[..., Any]) -> HiveCommand:
        def run(is_json: bool, passphrase_fd: int | None, home: Path | None = None, **given: Any):  # type: ignore[no-untyped-def]
            is_taken = str(given.get("output")) == "-"
            if is_taken and is_json:
                raise click.UsageError("--json and `--output -` cannot both write to stdout")
            home = home or _usual_home(is_needed=has_home)
            if has_home:
                _require_text(home)
            elif "directory" not in given:
                warn_ignored("here: this command opens no keyring of yours", "--passphrase-fd")
            session = Session(home, is_json, passphrase_fd, is_taken)
            try:
                function(session, **given)
            except NotYetDurable as error:
                session.emit({"ids": error.ids, "is_durable": False}, "\n".join(error.ids))
                raise
            finally:
                session.warn({})
            if not session.has_read_passphrase:
                session.say("Note: --passphrase-fd was not read, because no key needed it.")

        run.__doc__ = function.__doc__
        run.__click_params__ = getattr(function, "__click_params__", [])  # type: ignore[attr-defined]
        options = _shared(has_home)
        for option in options:
            run = option(run)
        made = click.command(
            name, cls=cls, epilog=f"\b\nExample:\n  {example}", context_settings=SETTINGS
        )(run)
        made.example = example
        return made

    return make


def group(name: str, *, example: str) -> Callable[[Callable[..., Any]], click.Group]:
    """Declares a command group, such as `hive keys`."""

    def make(function: Callable[..., Any]) -> click.Group:
        return click.group(
            name, cls=HintingGroup, epilog=f"\b\nExample:\n  {example}", context_settings=SETTINGS
        )(function)

    return make


def default_home() -> Path:
    """`$HIVE_HOME`, else `~/.hive`; read when a command runs."""
    import os

    return read_path(os.environ.get("HIVE_HOME") or read_path("~") / ".hive")


def _usual_home(*, is_needed: bool) -> Path:
    """A command without `--home` must also run for a user who has no home folder."""
    try:
        return default_home()
    except ConfigError:
        if is_needed:
            raise
        return NO_USER_FOLDER


def _require_text(home: Path) -> None:
    """Raises `ConfigError` if the path is not UTF-8, which the LMDB binding cannot open."""
    try:
        str(home).encode("utf-8")
    except UnicodeEncodeError:
        hint = "rename the directory, or choose another with --home"
        raise ConfigError(f"the home path {home} is not UTF-8", hint=hint) from None


def _shared(has_home: bool) -> list[Callable[[F], F]]:
    options = [
        click.option(
            "--passphrase-fd",
            type=click.IntRange(min=0),
            metavar="FD",
            help="Read the passphrase from this file descriptor.",
        ),
        click.option("--json", "is_json", is_flag=True, help="Print one JSON document to stdout."),
    ]
    if has_home:
        options.append(
            click.option(
                "--home",
                type=NamedPath(path_type=Path, file_okay=False),
                metavar="DIR",
                help="The node's home directory.  [default: $HIVE_HOME or ~/.hive]",
            )
        )
    return options
