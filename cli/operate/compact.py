"""`hive compact`."""

from __future__ import annotations

from ..common.command import command
from ..common.output import outline
from ..common.session import Session


@command("compact", example="hive compact")
def compact(session: Session) -> None:
    """Rewrite the store to remove forgotten memories from disk.

    Nodes do this by themselves within `erase_within_s`; this command does it now. A running node
    keeps serving, and first deletes the trust records that nothing needs.
    For a stopped node it also verifies the store, and has the indexes rebuilt if an erasure was
    still pending. The disk needs room for a copy of the store.
    Blocks of the deleted file may remain on the device; use disk encryption to protect them.
    """
    from hive.node.home import Home
    from hive.node.identity.records import compact as compact_home

    home = Home(session.home)
    with session.explained("Rewriting the store..."):
        if session.is_node_running():
            sizes = session.call("compact")
            before, after = sizes["bytes_before"], sizes["bytes"]
        else:
            before, after = compact_home(home)
    replaced = [str(store) for store in home.replaced_stores]
    data = {"home": str(session.home), "bytes_before": before, "bytes": after, "as_is": replaced}
    session.emit(data, outline({key: value for key, value in data.items() if key != "as_is"}))
    if replaced:
        session.say(
            "Old stores left by restores were not compacted and may contain forgotten memories. "
            f"Remove them when you no longer need them: {', '.join(replaced)}"
        )
