"""`hive status`."""

from __future__ import annotations

from ..common.command import command
from ..common.output import outline
from ..common.session import Session


@command("status", example="hive status --json")
def status(session: Session) -> None:
    """Show this node's identity, storage, freshness and trust configuration."""
    found = session.call("status")
    session.emit(found, outline(found))
