"""`hive postgres`."""

from __future__ import annotations

from contextlib import closing
from itertools import chain
from typing import Final

import click

from ..common.command import command, group
from ..common.output import counted, entries
from ..common.session import Session

PROGRESS_S: Final = 5


@group("postgres", example="hive postgres sync")
def postgres() -> None:
    """Fill the node's Postgres database, or rebuild the node from it."""


@command("sync", example="hive postgres sync")
def sync(session: Session) -> None:
    """Copy and index everything in Postgres, showing progress.

    A running node does this by itself. It is safe to interrupt: the next run resumes.
    """
    with session.client() as client:
        while not (found := client.call("postgres_sync", wait_s=PROGRESS_S))["is_synced"]:
            session.say(
                f"Copied {found['copied_row']:,} and indexed {found['indexed_row'] or 0:,} "
                f"of {found['last_row']:,} rows"
            )
    session.emit(found, f"Postgres is up to date, with {counted(found['last_row'], 'row')}.")


@command("restore", example="hive postgres restore")
@click.option(
    "--discard-refused",
    is_flag=True,
    help="Finish even if the node refuses some entries, and delete those from the database.",
)
def restore(session: Session, discard_refused: bool) -> None:
    """Rebuild a lost node from its Postgres database.

    Run it in a home that has the lost node's keys and config.toml, or on a new node of the same
    organisation. Every entry is checked like a new write. This node then owns the database, and the
    previous owner can no longer use it.

    Policies are restored too. If the lost node was the only voter, run `hive governance reset`
    afterwards to write under them again.
    """
    with session.explained("Restoring from Postgres..."):
        if not session.is_node_running():
            _replace_lost_store(session)
        found = session.call("postgres_restore", discard_refused=discard_refused)
    text = f"Postgres had {entries(found['deltas'])}; {found['admitted']:,} were restored."
    if found["discarded"]:
        text += f" Refused and deleted: {found['discarded']:,}."
    if found.get("cut_off"):
        text += f" Cut off: {found['cut_off']:,}; see `hive cut-off list`."
    session.emit(found, text)


@command("detach", example="hive postgres detach")
def detach(session: Session) -> None:
    """Declare that the node's database was dropped.

    A node that has used Postgres confirms no erasure without it. Unset postgres_url and drop the
    database first: this command deletes nothing.
    """
    session.emit(session.call("postgres_detach"), "Erasure no longer waits for Postgres.")


def _replace_lost_store(session: Session) -> None:
    from hive.node.home import Home
    from hive.node.identity.reseed import is_store_empty, reseed
    from hive.store.postgres.url import require_usable

    home = Home(session.home)
    if not home.store.exists():  # the next step creates it
        require_usable(home.settings().postgres_url)
    if is_store_empty(home):
        require_usable(url := home.settings().postgres_url)
        from hive.store.postgres.database import Database
        from hive.store.postgres.mirror import record_pages

        with closing(Database(url)) as database:
            reseed(home, chain.from_iterable(record_pages(database)))


postgres.add_command(sync)
postgres.add_command(restore)
postgres.add_command(detach)
