"""Output shared by several commands."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

import click

from .output import first_few, unbroken, whose
from .session import Session

if TYPE_CHECKING:
    from hive.node.home import Made


def emit_made(session: Session, made: Made, *, has_peers: bool = False, **more: object) -> None:
    """Prints the summary of a new home and the next steps."""
    data = {
        "home": str(session.home),
        "federation": made.federation,
        "node": made.name,
        "org": made.org,
        "region": made.place.region,
        "zone": made.place.zone,
        "cell": made.place.cell,
        "agent": made.agent,
        "namespaces": list(made.namespaces),
        "custody_class": made.custody_class,
        **more,
    }
    session.emit(data, "\n".join(map(unbroken, _described(data))))
    context = click.get_current_context(silent=True)
    if context and context.params.get("custody"):
        session.say("`hive keys list` shows where each key is kept.")
    if "pid" in more:
        step = "`hive remember` to store a memory" if made.agent else "`hive doctor`"
        session.say(f"The node runs until `hive down`. Next: {step}.")
    elif made.agent:
        session.say(
            "Next: `hive up` to connect to peers, then `hive remember`."
            if has_peers
            else "Next: `hive remember` to store a memory, or `hive up` to connect to peers."
        )
    else:
        session.say("Next: run `hive up`, then add an agent; `hive doctor` shows how.")


def _described(made: Mapping[str, Any]) -> Iterator[str]:
    node = whose(made["node"], made["org"])
    yield f"Created the node {node} (region {made['region']}) in {made['home']}."
    agent = f" Commands act as the agent {made['agent']}." if made["agent"] else ""
    yield f"Its namespaces are: {first_few(made['namespaces']) or 'none'}.{agent}"
    yield f"federation: {made['federation']}"
    if "pid" in made:
        yield f"{made['node']} is up: udp {made['udp']}, tls {made['tls']}, process {made['pid']}"
