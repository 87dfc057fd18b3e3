"""The command group `hive`. A command's module is imported only when it is needed."""

from __future__ import annotations

import atexit
import gc
import os
from importlib import import_module
from typing import Any, Final

import click

from hive.system import VERSION

from .common.command import SETTINGS
from .common.output import open_streams
from .common.usage_hints import HintingGroup

SECTIONS: Final[dict[str, tuple[str, ...]]] = {
    "Start": (
        "demo",
        "init",
        "invite",
        "join",
        "up",
        "down",
        "mcp",
        "completion",
        "help",
        "version",
    ),
    "Memory": (
        "remember",
        "update",
        "wait",
        "claim",
        "import",
        "recall",
        "search",
        "forget",
        "export",
        "verify",
        "dispute",
        "confirm",
        "watch",
        "list",
        "get",
        "history",
        "namespaces",
        "show",
        "log",
        "changes",
        "kg",
        "lineage",
        "aggregate",
        "budget",
    ),
    "Operate": (
        "status",
        "dashboard",
        "peers",
        "doctor",
        "metrics",
        "backup",
        "restore",
        "repair",
        "confirm-clock",
        "confirm-revocations",
        "resume-writes",
        "outbox",
        "cut-off",
        "compact",
        "retire",
        "purge",
        "postgres",
    ),
    "Access": ("agent", "token", "workload", "capabilities", "keys", "revoke"),
    "Federation": ("apply", "found", "org", "governance", "policy", "upgrade"),
    "Compliance": ("audit", "subject"),
    "Simulation": ("simulate", "bench"),
}
"""Each section's commands are in the folder of the same name."""
EVERYDAY: Final = {
    "init": "Create a home for memories on this machine.",
    "remember, recall": "Store a memory, or search by keyword and meaning.",
    "forget": "Erase memories on every node.",
    "import": "Import notes, tables or another product's export.",
    "mcp install": "Give a coding agent a memory.",
    "mcp share": "Share a project's memories with a colleague.",
    "up, down": "Start or stop the node.",
    "invite, join": "Add a machine or an organisation.",
    "status, doctor": "Show the node's state, or its problems and their remedies.",
    "demo": "Run a federation of three organisations locally.",
}
"""What `hive --help` lists. It must fit 24 lines of 80 characters."""
_LOCATIONS: Final = {
    "budget": "aggregate:budget",
    "cut-off": "cut_off:cut_off",
    "import": "import_:import_",
    "help": "about:help_",
    "version": "about:version",
    "confirm-clock": "confirm_clock:confirm_clock",
    "confirm-revocations": "confirm_revocations:confirm_revocations",
    "resume-writes": "resume_writes:resume_writes",
    "update": "remember:update",
    "wait": "remember:wait",
    "search": "recall:search",
    "confirm": "dispute:confirm",
    "list": "browse:list_",
    **{name: f"browse:{name}" for name in ("get", "history", "namespaces", "changes")},
    "capabilities": "token:capabilities",
}
"""`module:attribute` in the section's folder, for each command that is not at `NAME:NAME`."""
GC_THRESHOLD: Final = 10_000
"""Allocations between collections. At the default, start-up scans its imports many times over."""
_FIRST_GC_THRESHOLD: Final = 500_000
"""More than the imports allocate, so that a short command ends without any collection."""


class LazyGroup(HintingGroup):
    """Loads `<section>/<name>.py` when the command is asked for."""

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Runs as a program, with process-wide settings that a library must leave alone."""
        os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")  # idle BLAS threads spin
        gc.set_threshold(_FIRST_GC_THRESHOLD)
        gc.callbacks.append(lambda *_: gc.set_threshold(GC_THRESHOLD))
        atexit.register(gc.freeze)  # no collection of memory that is about to be released
        return super().__call__(*args, **kwargs)

    def list_commands(self, ctx: click.Context) -> list[str]:
        """The names, by section."""
        return [name for names in SECTIONS.values() for name in names]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """The command, from its own module."""
        section = next((title for title, names in SECTIONS.items() if cmd_name in names), None)
        if section is None:
            return None
        module, attribute = _LOCATIONS.get(cmd_name, f"{cmd_name}:{cmd_name}").split(":")
        found = getattr(import_module(f".{section.lower()}.{module}", __package__), attribute)
        assert isinstance(found, click.Command)
        return found

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Lists the everyday commands."""
        with formatter.section("Everyday commands"):
            formatter.write_dl(list(EVERYDAY.items()))

    def format_all_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Lists every command, by section."""
        for title, names in SECTIONS.items():
            rows = []
            for name in names:
                found = self.get_command(ctx, name)
                if found is not None:
                    rows.append((name, found.get_short_help_str(200)))
            with formatter.section(title):
                formatter.write_dl(rows)


def _show_all(ctx: click.Context, option: click.Parameter, is_given: bool) -> None:
    if not is_given or ctx.resilient_parsing:
        return
    assert isinstance(ctx.command, LazyGroup)
    formatter = ctx.make_formatter()
    ctx.command.format_usage(ctx, formatter)
    ctx.command.format_all_commands(ctx, formatter)
    formatter.write_paragraph()
    formatter.write_text(
        "If no node is running (`hive up`), commands open the store in the home directory "
        "directly. Data goes to stdout and messages to stderr. Exit codes are listed in "
        "docs/reference/cli.md."
    )
    click.echo(formatter.getvalue(), nl=False)
    ctx.exit()


@click.group(
    cls=LazyGroup,
    context_settings=SETTINGS,
    epilog='\b\nExample:\n  hive init && hive remember "Ice melts" && hive recall melt',
)
@click.version_option(VERSION)
@click.option(
    "--help-all",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_show_all,
    help="List all commands and exit.",
)
def main() -> None:
    """Shared memory for AI agents of organisations that do not trust each other."""
    open_streams()
