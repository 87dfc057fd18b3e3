"""Output shared by several commands."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from .output import outline
from .session import Session

if TYPE_CHECKING:
    from hive.node.home import Made


def emit_made(session: Session, made: Made, *, has_peers: bool = False, **more: object) -> None:
    """Prints the summary of a new home and the next steps."""
    data = {
        "home": str(made.path),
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
    session.emit(data, outline(data))
    context = click.get_current_context(silent=True)
    if context and context.params.get("custody"):
        session.say("This custody class is the node key's. `hive keys list` shows the other keys.")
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
