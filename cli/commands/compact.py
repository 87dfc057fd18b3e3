"""`hive compact`."""

from __future__ import annotations

from ..command import command
from ..output import outline
from ..session import Session


@command("compact", example="hive compact")
def compact(session: Session) -> None:
    """Rewrite the store to remove forgotten memories from disk.

    The node must be stopped. The old file is deleted only after the new one is verified, so the
    disk needs room for both. The recall index is rebuilt at the next start. Blocks of the deleted
    file may remain on the device; use disk encryption to protect them.
    """
    from hive.errors import StateError
    from hive.node.home import Home
    from hive.node.identity.records import compact as compact_home

    if session.is_node_running():
        raise StateError("the node is running", hint="stop it first: `hive down`")
    home = Home(session.home)
    before, after = compact_home(home)
    replaced = [str(store) for store in home.replaced_stores]
    data = {"home": str(session.home), "bytes_before": before, "bytes": after, "as_is": replaced}
    session.emit(data, outline(data))
    if replaced:
        session.say(
            "Old stores left by restores were not compacted and may contain forgotten memories. "
            f"Remove them when you no longer need them: {', '.join(replaced)}"
        )
