"""The arguments of an operation that can ask other holders."""

from __future__ import annotations

from typing import Annotated, Final, Literal

from hive.api.calls.schema import Range

TIMEOUT_S: Final = 5.0
Reach = Annotated[
    Literal["local", "federation"],
    "`federation` also sends the query to holders of namespaces that this node does not keep.",
]
Timeout = Annotated[float, Range(0, 25), "Seconds to wait for other nodes."]
