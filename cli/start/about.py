"""`hive help` and `hive version`, which do the same as `--help` and `--version`."""

from __future__ import annotations

import click

from hive.system import VERSION

from ..common.command import command
from ..common.session import Session


@command("help", example="hive help mcp share", has_home=False)
@click.argument("words", nargs=-1, metavar="[COMMAND]...")
def help_(session: Session, words: tuple[str, ...]) -> None:
    """Show the help of a command, or list the everyday commands."""
    context = click.get_current_context().find_root()
    for word in words:
        if not isinstance(context.command, click.Group):
            context.fail(f"`{context.command_path}` has no command {word!r}.")
        name, found, _ = context.command.resolve_command(context, [word])
        assert found is not None
        context = click.Context(found, context, info_name=name, **found.context_settings)
    text = context.get_help()
    session.emit({"help": text}, text)


@command("version", example="hive version", has_home=False)
def version(session: Session) -> None:
    """Show the version of hive."""
    session.emit({"version": VERSION}, f"hive, version {VERSION}")
