"""State notifications for a systemd service of `Type=notify`; see sd_notify(3).

The node sends `READY=1` once its peer ports, control socket and HTTP server listen. It does not
wait for peers, so a network outage cannot fail the start.
"""

from __future__ import annotations

import socket
from typing import Final

from hive.node.reporting.logs import Log

SEND_TIMEOUT_S: Final = 5


def notify(name: str, log: Log, *assignments: str) -> None:
    """Sends lines such as `READY=1` to the socket `name`, if any. A failure is only logged."""
    if not name:
        return
    address = "\0" + name[1:] if name.startswith("@") else name
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.settimeout(SEND_TIMEOUT_S)
            manager.sendto("\n".join(assignments).encode(), address)
    except OSError as error:
        hint = "NOTIFY_SOCKET must name the service manager's Unix socket, or be unset"
        log.write("warning", "notify_failed", detail=f"{name}: {error}", hint=hint)
