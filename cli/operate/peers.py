"""`hive peers`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import click

from ..common.command import command
from ..common.output import line, table
from ..common.session import Session

_COLUMNS = {
    "name": "name",
    "org_name": "org",
    "region": "region",
    "state": "state",
    "stream": "connected",
    "path": "path",
    "address": "address",
    "provides": "provides",
    "peer": "id",
}
"""The heading for each key of a peer."""
_UNNAMED = "(unnamed)"


@command("peers", example="hive peers --tree")
@click.option(
    "--tree", "is_tree", is_flag=True, help="Show regions, clusters, cells and super-peers."
)
def peers(session: Session, is_tree: bool) -> None:
    """List known peers with their state and location.

    A member that this node has not met since its start is absent, or expired once its record is.
    Without a running node, each member's state is unknown. The path is udp, or where UDP is
    blocked tcp or proxy.

    In the tree, one star marks a cell's super-peers and two stars mark those that represent the
    cluster. Nodes of one organisation that share a name are labelled NAME#ID.
    """
    if is_tree:
        found = session.call("peer_tree")
        session.emit(found, "\n".join(_tree(found)))
        return
    found = session.call("peers")
    labelled = [{**peer, "name": peer.get("label", peer["name"])} for peer in found["peers"]]
    known = {peer["peer"] for peer in labelled}
    members = (*found["absent"], *found["unchecked"])
    labelled += [{**each, "name": each["label"]} for each in members if each["peer"] not in known]
    rows = [tuple(_cell(peer.get(column, "")) for column in _COLUMNS) for peer in labelled]
    session.emit(found, table([tuple(_COLUMNS.values()), *rows]) if rows else "")
    if not (rows or session.is_json or found.get("warnings")):
        session.say("No peers are known. A node finds them while it runs; `hive invite` adds one.")


def _cell(value: Any) -> Any:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return ", ".join(map(str, value)) if isinstance(value, list) else value


def _tree(found: dict[str, Any]) -> Iterator[str]:
    for region in found["regions"]:
        yield f"region {_name(region['region'])}"
        for cluster in region["clusters"]:
            yield f"  cluster {_name(cluster['cluster'])}{_count(cluster)}"
            for cell in cluster["cells"]:
                ours = ", ours" if cell["is_own"] else ""
                yield f"    cell {_name(cell['cell'])}{_count(cell)}{ours}"
                for member in cell["members"]:
                    yield _member(member, cluster["speakers"], found["health_score"])


def _name(name: str) -> str:
    return line(name, 64) if name else _UNNAMED


def _count(group: dict[str, Any]) -> str:
    return "" if group["live_count"] is None else f": {group['live_count']} live"


def _member(member: dict[str, Any], speakers: list[str], health_score: int) -> str:
    stars = member["is_super_peer"] + (member["is_super_peer"] and member["peer"] in speakers)
    org = f" of {line(member['org_name'], 64)}" if member["org_name"] else ""
    marks = [member["state"]]
    if member["is_own"]:
        marks = ["this node", "healthy" if health_score == 0 else f"health score {health_score}"]
    elif member["stream"]:
        marks.append("connected")
    name = _name(member.get("label") or member["name"])
    return f"      {'*' * stars:2} {name}{org}: {', '.join(marks)}"
