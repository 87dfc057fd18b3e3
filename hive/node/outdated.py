"""A node outlives the installation of a new release. No client of that release uses such a node.

A request on the control socket names the client's release, and has its operation under the key
`call`. A node answers `NOT_A_REQUEST` if that release is later than its own, or if it is too old to
know that key. Either way the request has no effect, and the client raises `OutdatedNode`.

Only `stop` is sent in the form that every release accepts. `hive mcp` and the hooks use it to
replace a node that they could have started (`cli.common.builds`).
"""

from __future__ import annotations

from typing import Final

from hive.errors import StateError
from hive.system import VERSION

RELEASE: Final = [int(part) for part in VERSION.split(".")[:2]]
NOT_A_REQUEST: Final = "not a control request"
RESTART_HINT: Final = (
    "restart the node with this release: `hive down`, then `hive up --detach`, or restart its "
    "service"
)


class OutdatedNode(StateError):
    def __init__(self) -> None:
        super().__init__("the node still runs an earlier release of hive", hint=RESTART_HINT)
