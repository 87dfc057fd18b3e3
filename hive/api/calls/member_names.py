"""The arguments of operations that name one agent or node of the organisation.

The node warns if such a name fits several members, and the command line asks which is meant.
A filter, such as the `author` of `log`, is not listed, because it selects all of them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Literal, TypeAlias

Among: TypeAlias = Literal["members", "nodes", "local_agents"]

_ACTING_AGENT: Final[Mapping[str, Among]] = {"agent": "local_agents"}
_BY_OPERATION: Final[Mapping[str, Mapping[str, Among]]] = {
    "agent_renew": {"name": "local_agents"},
    "agent_session": {"name": "local_agents"},
    "agent_set_namespace": {"name": "local_agents"},
    "org_forget": {"author": "local_agents"},
    "propose_revocation": {"name": "members"},
    "retire": {"name": "nodes", "to": "nodes"},
    "revoke": {"name": "members"},
    "rotate": {"name": "local_agents"},
    "workload_add": {},  # its `agent` is a template for new names
}


def member_names(operation: str, arguments: Mapping[str, object]) -> list[tuple[str, str, Among]]:
    """Each argument of a call that names a member, with the name and whom it can mean."""
    if operation == "propose_revocation" and arguments.get("kind", "member") != "member":
        return []
    return [
        (argument, name, among)
        for argument, among in _BY_OPERATION.get(operation, _ACTING_AGENT).items()
        if isinstance(name := arguments.get(argument), str) and name
    ]
