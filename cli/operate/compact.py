"""`hive compact`."""

from __future__ import annotations

from typing import Any

from hive.errors import HiveError

from ..common.command import command
from ..common.output import size
from ..common.session import Session


@command("compact", example="hive compact")
def compact(session: Session) -> None:
    """Rewrite the store to remove forgotten and expired memories from disk.

    Nodes do this by themselves within `erase_within_s`; this command does it now. A running node
    keeps serving, and first deletes the trust records that nothing needs.
    For a stopped node it also verifies the store, and has the indexes rebuilt if an erasure was
    still pending. The disk needs room for a copy of the store.
    Blocks of the deleted file may remain on the device; use disk encryption to protect them.
    """
    from hive.node.home import Home
    from hive.node.identity.records import compact as compact_home
    from hive.store.backups.previous_store import Note

    home = Home(session.home)
    with session.explained("Rewriting the store..."):
        if session.is_node_running():
            sizes = session.call("compact")
            before = sizes["bytes_before"]
        else:
            before, after = compact_home(home)
            sizes = {"bytes": after} | _erase_expired(session)
    session.warn(sizes)
    replaced = [str(store) for store in home.replaced_stores if Note.of(store).has_other_text]
    data = {
        "home": str(session.home),
        "bytes_before": before,
        "bytes": sizes["bytes"],
        "as_is": replaced,
    }
    warned = {"warnings": sizes["warnings"]} if "warnings" in sizes else {}
    change = f"from {size(before)} to {size(sizes['bytes'])}"
    session.emit(data | warned, f"Compacted the store {change}.")
    if replaced:
        session.say(
            "A restore or a move left memories that this node lacks, and so cannot forget. "
            f"Run `hive repair --from` with each, then remove it: {', '.join(replaced)}"
        )


def _erase_expired(session: Session) -> dict[str, Any]:
    """Only an open node can decide what has expired. Unlike the rewrite, that needs the keys."""
    try:
        return session.call("compact")
    except HiveError as error:
        return {"warnings": [f"expired text may remain: {error}; {error.hint}"]}
