"""`hive purge`."""

from __future__ import annotations

import click

from ..common.command import command
from ..common.output import entries
from ..common.session import Session


@command("purge", example="hive purge --dry-run")
@click.option("--dry-run", is_flag=True, help="List the namespaces without deleting anything.")
@click.option("-y", "--yes", is_flag=True, help="Delete without asking.")
def purge(session: Session, dry_run: bool, yes: bool) -> None:
    """Delete other organisations' private data from this node.

    Removes every namespace that your organisation may not hold, as `hive doctor` lists them. Other
    nodes are not affected. The node must be stopped, and the disk needs room for a copy of the
    store. Earlier backups and exports still contain the data.
    """
    from hive.errors import StateError
    from hive.node.home import Home
    from hive.node.identity.records import compact

    foreign = session.call("foreign_data")["namespaces"]
    listing = "\n".join(f"{name}: {entries(count)}" for name, count in foreign.items())
    home = Home(session.home)
    if foreign and session.is_node_running():
        if dry_run:
            session.say(listing)
        raise StateError("the node is running", hint="stop it first: `hive down`")
    if foreign and not dry_run:
        if not yes:
            session.confirm(f"{listing}\nDelete these namespaces from this node?")
        compact(home, without=tuple(foreign))
    session.emit({"namespaces": foreign, "dry_run": dry_run}, listing)
    if not foreign:
        session.say("This node stores no foreign data.")
    else:
        session.say("Nothing was changed." if dry_run else "Deleted from this node.")
    for store in home.replaced_stores:
        session.say(f"A restore or a move left {store}, which may still contain foreign data.")
