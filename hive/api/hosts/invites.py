"""Warns when an invite hands over a person's own memories."""

from __future__ import annotations

from collections.abc import Iterable

from hive.api.calls.call import Call
from hive.memory.projects import CONVERSATIONS, UNNAMED_ORG, is_unnamed_org
from hive.node.home import ORG
from hive.trust.capability import covers_namespace


def warn_of_personal_memories(
    call: Call, name: str, prefixes: Iterable[str], *, is_own_machine: bool = False
) -> None:
    """`prefixes` are what the invitee may store or read; "" for a node, which stores everything."""
    personal = call.node.settings.namespace
    if personal and any(covers_namespace(x, personal) for x in prefixes) and _is_personal(call):
        call.warnings.append(
            f"This invite gives {name} all of {personal}: your personal memories, captured "
            "conversations and every project. Use it only for yourself, as for a second machine. "
            "To share one project with a colleague, run `hive mcp share`."
        )
        if "/" in personal and not is_own_machine:
            call.warnings.append(
                f'For the same projects on a new machine, set namespace = "{personal}" there.'
            )


def warn_of_handover(call: Call, name: str, *, is_own_machine: bool) -> None:
    """Says what a standby's invite hands over."""
    keys = "the issuer key"
    if is_own_machine:
        keys = "your root, organisation and issuer keys with their successors"
    call.warnings.append(
        f"This invite hands over {keys}, all of the issuer's rights, and every agent's key and "
        f"token. Protect the invite and {name or 'the standby'} like this node."
    )
    if in_devices := sorted(call.node.signers.in_devices):
        call.warnings.append(
            f"These keys stay in their devices: {', '.join(in_devices)}. To use one, the standby "
            "must reach it at the same URI, with its own PIN or token."
        )


def is_one_persons_org(call: Call) -> bool:
    """Whether a standby is its owner's further machine: nobody has named the organisation."""
    node = call.node
    is_unnamed = is_unnamed_org(node.settings.namespace)
    was_personal = bool(node.identity.issuer_service.standby_role.stored.personal)
    return (is_unnamed or was_personal) and ORG in node.keyring.names()


def is_one_persons_laptop(call: Call) -> bool:
    """Whether the home is as `hive mcp install` made it, and is still a whole organisation."""
    node = call.node
    is_whole_org = is_unnamed_org(node.settings.namespace)
    has_served_hosts = bool(node.projects.entries) or (node.home.path / "mcp").exists()
    return is_whole_org and node.settings.outbox and has_served_hosts


def _is_personal(call: Call) -> bool:
    """Whether the home began as one person's, or has served an installed host."""
    node, personal = call.node, call.node.settings.namespace
    return bool(
        UNNAMED_ORG in personal.split("/")
        or node.store.namespaces(f"{personal}/{CONVERSATIONS}", "", 1)
        or (node.home.path / "mcp").exists()
    )
