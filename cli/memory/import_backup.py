"""`hive import BACKUP`."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

import trio

from hive.errors import StateError, innermost
from hive.memory.deltas.delta import Kind
from hive.moving import from_backup
from hive.moving.from_backup import BackupImport, Imported
from hive.node.home import Home
from hive.node.ownership import require_owner

from ..common.backups import plain_backup, staging
from ..common.builds import detached_pid
from ..common.detached import delaying_starts, stop_node
from ..common.flags import refuse_flags
from ..common.new_node import start_node
from ..common.output import counted, entries
from ..common.progress import bar
from ..common.session import STORE_WAIT_S, Session

_FLAGS_FOR_FILES = (
    "--again",
    "--accept-new",
    "--encoding",
    "--keep-old",
    "--key",
    "--source",
    "--sync",
    "--url",
)
_FLAGS_FOR_TABLES = (
    "--columns",
    "--date-order",
    "--delimiter",
    "--quotes",
    "--skip-invalid",
    "--text",
)


def import_backup(
    session: Session,
    backup: Path,
    namespace: str | None,
    agent: str | None,
    descriptor: int | None,
    is_dry_run: bool,
) -> None:
    refuse_flags("with a backup", *_FLAGS_FOR_FILES, *_FLAGS_FOR_TABLES)
    home = Home(session.home)
    settings = home.settings()
    require_owner(home.path)
    # With another `home`, the session also prompts for the keyring of a running node.
    passphrase = replace(session, home=home.keys).passphrase(home.keys)
    with ExitStack() as stack:
        plain = stack.enter_context(plain_backup(session, backup, descriptor))
        scratch = stack.enter_context(staging(home.path)) if plain == backup else plain / "copy"
        request = BackupImport(
            backup=plain,
            scratch=scratch,
            namespace=namespace or "",
            agent=agent or settings.agent,
            is_dry_run=is_dry_run,
            is_online=session.has_saved_peers,
        )
        stack.enter_context(delaying_starts(home.path))
        if session.is_node_running():
            if detached_pid(home.path) is None:  # its service or terminal must start it again
                raise StateError("the node is running", hint="stop it first: `hive down`")
            stop_node(session, STORE_WAIT_S)
            stack.callback(start_node, session, passphrase)
        try:
            done = trio.run(
                from_backup.import_backup, home, passphrase, request, partial(bar, "importing")
            )
        except BaseExceptionGroup as group:
            raise innermost(group) from None
    _show(session, done, is_dry_run)


def _show(session: Session, done: Imported, is_dry_run: bool) -> None:
    kinds = done.kinds
    data = {
        "imported": kinds[Kind.MEMORY],
        "versions": kinds[Kind.SUPERSEDE],
        "links": kinds[Kind.LINK],
        "entities": kinds[Kind.ENTITY],
        "known": done.known_count,
        "changed_in_hive": done.overtaken_count,
        "foreign": done.foreign_count,
        "namespaces": done.namespaces,
        "dry_run": is_dry_run,
    }
    written = [counted(kinds[Kind.MEMORY], "memory", "memories")]
    written += [counted(kinds[Kind.SUPERSEDE], "later version")] if kinds[Kind.SUPERSEDE] else []
    written += [counted(kinds[Kind.ENTITY], "entity", "entities")] if kinds[Kind.ENTITY] else []
    written += [counted(kinds[Kind.LINK], "link")] if kinds[Kind.LINK] else []
    rest = {"already known": done.known_count, "changed in hive": done.overtaken_count}
    others = "".join(f"; {number:,} {label}" for label, number in rest.items() if number)
    verb = "Would import" if is_dry_run else "Imported"
    lines = [f"{verb} {', '.join(written)} from the backup{others}."]
    lines += (f"  {old} becomes {new}" for old, new in done.namespaces.items() if old != new)
    session.emit(data, "\n".join(lines))
    if done.foreign_count:
        session.say(f"Left out {entries(done.foreign_count)} of other organisations.")
    session.say("The backup's agents, tokens, policies and settings are not imported.")
    if is_dry_run:
        session.say("Nothing was changed.")
