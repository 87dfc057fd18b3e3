"""`hive resume-writes`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from ..common.command import command
from ..common.session import Session
from ..common.times import moment


@command("resume-writes", example="hive resume-writes --dry-run")
@click.option("--dry-run", is_flag=True, help="List the blocked namespaces and change nothing.")
def resume_writes(session: Session, dry_run: bool) -> None:
    """Write again after the clock was ahead.

    Correct the clock and stop the node first. The node gets a new identity, and so new logs. Its
    memories, agents and tokens stay. What was written under the wrong clock keeps its date, and
    other nodes accept it only from then on.
    """
    found = session.call("resume_writes", dry_run=dry_run)
    names, until = ", ".join(found["namespaces"]), moment(found["latest_write_ms"])
    steps: list[str] = []
    if not names:
        text = "No log is blocked by a future date. Nothing was changed."
    elif dry_run:
        text = f"Blocked until {until}: {names}. Nothing was changed."
    else:
        text = f"The node has a new identity, with new logs in: {names}"
        steps = _replace_old_identity(session, found)
    session.emit({**found, "dry_run": dry_run, "next_steps": steps}, text)
    for step in steps:
        session.say(f"Next: {step}")


def _replace_old_identity(session: Session, found: Mapping[str, Any]) -> list[str]:
    """Does what this home has the keys for, and returns what is left to the operator."""
    steps, old = [], found["old_identity"]
    with session.client() as client:
        if found["is_voter"] and found["holds_root"]:
            charter = client.call("governance_draft", action="reset")["charter"]
            client.call("governance_apply", charter=charter)
        elif found["is_voter"]:
            steps.append("make this node the voter again: `hive governance reset --dir DIR`")
        # A revocation made on another node would discard the future writes, which it lacks.
        if found["is_primary_issuer"]:
            client.call("revoke", name=old, reason="retired")
    if found["uses_postgres"]:
        steps.append("give the database to the new identity: `hive postgres restore`")
    if ids := " ".join(each[:16] for each in found["forgotten"]):
        steps.append(f"repeat the forgets that other nodes cannot accept yet: `hive forget {ids}`")
    return [*steps, "back up the new keys: `hive keys backup FILE`"]
