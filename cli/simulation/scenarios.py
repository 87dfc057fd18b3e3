"""The `hive simulate` commands that list the scenarios and write a new one."""

from __future__ import annotations

import shlex
from pathlib import Path

import click

from hive.errors import ConfigError

from ..common.command import command
from ..common.files import PUBLIC, write_once
from ..common.inputs import NEW_FILE
from ..common.output import table
from ..common.session import Session
from .options import module


@command("scenarios", example="hive simulate scenarios", has_home=False)
def scenarios(session: Session) -> None:
    """List the built-in scenarios."""
    parser = module("sweeps.scenario")
    listed = [
        {
            "name": each.name,
            "about": each.about,
            "nodes": each.shape.nodes_max or each.world.nodes,
            "exercises": list(each.exercises),
        }
        for each in map(parser.load, parser.names())
    ]
    rows = [(each["name"], each["nodes"], each["about"]) for each in listed]
    session.emit({"scenarios": listed}, table([("name", "nodes", "description"), *rows]))
    if not session.is_json:
        session.say(
            "\nnext: `hive simulate run NAME`, or `hive simulate template NAME` to copy one"
        )


@command("template", example="hive simulate template -o mine.toml", has_home=False)
@click.argument("scenario", required=False)
@click.option("-o", "--output", type=NEW_FILE, help="The file to create.  [default: stdout]")
def template(session: Session, scenario: str | None, output: Path | None) -> None:
    """Write a scenario file that explains every key.

    The file runs as written. It holds the defaults and two faults, or the values of a built-in
    SCENARIO. An existing file is never overwritten.
    """
    parser, templates = module("sweeps.scenario"), module("sweeps.template")
    if scenario is not None and scenario not in parser.names():
        hint = f"one of: {', '.join(parser.names())}"
        raise ConfigError(f"{scenario} is not a built-in scenario", hint=hint)
    text = templates.template(templates.STARTER if scenario is None else parser.load(scenario))
    if output is None or str(output) == "-":
        if session.is_json:
            session.emit({"template": text, "file": None})
        else:
            click.echo(text, nl=False)
        return
    write_once(output, text.encode(), PUBLIC)
    run = shlex.join(["hive", "simulate", "run", str(output)])
    session.emit({"template": text, "file": str(output)}, f"wrote {output}\nnext: {run}")
