"""`hive compact`."""

from __future__ import annotations

from ..command import command
from ..output import outline
from ..session import Session


@command("compact", example="hive compact")
def compact(session: Session) -> None:
    """Take what was forgotten off the disk: the store is written anew; the node must be down.

    The old file goes only when its copy is verified, and the disk needs room for both. What recall
    searches is made again at the next start. Blocks that a disk keeps of a removed file are beyond
    this: encrypt the disk.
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
            "As they were, with what was forgotten since, are stores that restores left here. "
            f"Remove them once nothing of them is missed: {', '.join(replaced)}"
        )
