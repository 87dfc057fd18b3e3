"""Reports a project whose memories no longer travel, with the remedy."""

from __future__ import annotations

from typing import Annotated, Final, TypedDict

from hive.api.calls.call import Call
from hive.memory.projects import UNNAMED_ORG, Project
from hive.node.hosts.bindings import chosen_namespace
from hive.node.node import Node
from hive.transport.addresses import format_address
from hive.trust.capability import RECALL
from hive.trust.records import DAY_MS

STALLED_DAYS: Final = 3
RECONNECTED_MS: Final = 30_000
"""For this long after a partner returns, old writes count as on their way."""


class PartnerContact(TypedDict):
    """This node's contact with another organisation."""

    org: str
    is_in_contact: bool
    last_contact_ms: Annotated[int | None, "To five minutes; null if none is recorded."]


class Delivery(TypedDict):
    """Whether this node's writes reach a project's partners."""

    contacts: list[PartnerContact]
    waiting_count: Annotated[int, "The writes that no partner has confirmed, queued ones included."]
    waiting_since_ms: int | None


async def delivery_of(node: Node, namespace: str) -> Delivery:
    await node.deliveries.refresh()
    waiting = node.deliveries.waiting(namespace)
    return {
        "contacts": _contacts(node, namespace),
        "waiting_count": waiting.write_count,
        "waiting_since_ms": waiting.since_ms,
    }


def org_names(node: Node) -> dict[bytes, str]:
    """The organisations that have not left."""
    orgs = node.identity.org_requests.ledger.founded.current_orgs
    live = (signed.record for signed in orgs if not node.trust.is_signer_revoked(signed.id))
    return {org.inception: org.name for org in live}


def _contacts(node: Node, namespace: str) -> list[PartnerContact]:
    partners = set(node.access.receivers(namespace)) - {node.own.org}
    reached = node.deliveries.reached_orgs()
    contacts = (
        PartnerContact(
            org=name,
            is_in_contact=org in reached,
            last_contact_ms=node.deliveries.last_contact_ms(org),
        )
        for org, name in org_names(node).items()
        if org in partners
    )
    return sorted(contacts, key=lambda contact: contact["org"])


def stall_notice(call: Call, project: Project) -> str:
    """Empty if nothing is wrong."""
    return project.name and (_changed_origin(call, project) or _old_writes(call, project))


def _changed_origin(call: Call, project: Project) -> str:
    projects = call.node.projects
    entry = projects.named(project.name)
    if not entry.previous_origin or entry.changed_ms:
        return ""
    previous = next((old for old in projects.current if old.origin == entry.previous_origin), None)
    namespace = chosen_namespace(previous, project.personal) if previous else ""
    if not (namespace and _may_read(call, namespace)):
        return ""
    return (
        "This repository's origin has changed, so it is a new, private project. Its earlier "
        f"memories are in {namespace}. In the repository, `hive mcp share --namespace {namespace}` "
        "continues there, and `hive mcp share --undo` keeps the new project."
    )


def _old_writes(call: Call, project: Project) -> str:
    node = call.node
    namespace = project.namespace
    if node.access.is_private(namespace) or not _may_read(call, namespace):
        return ""
    waiting = node.deliveries.waiting(namespace)
    days = (call.now_ms - (waiting.since_ms or call.now_ms)) // DAY_MS
    if days < STALLED_DAYS or not (contacts := _contacts(node, namespace)):
        return ""
    if node.network.is_fresh() and node.deliveries.has_new_contact(namespace, RECONNECTED_MS):
        return ""
    remedy = _server_remedy(node, contacts) or _remedy(
        contacts, project.founder, is_queued=waiting.queued_count > 0
    )
    return (
        f"Sharing has stalled: this project has writes ({waiting.write_count:,}) that no partner "
        f"has received, the oldest for {days} days. {remedy}"
    )


def _server_remedy(node: Node, contacts: list[PartnerContact]) -> str:
    """Empty if the team has no server, or a partner is in contact."""
    servers = node.networking.servers.by_name()
    if not servers or any(contact["is_in_contact"] for contact in contacts):
        return ""
    for contact in contacts:
        if address := servers.get(contact["org"]):
            return (
                f"The server {contact['org']} does not answer at {format_address(address)}. "
                "Check this machine's connection, and run `hive up --detach` on the server."
            )
    name = min(servers)
    return (
        f"The server {name} does not have this project. `hive mcp share {name}` in the repository "
        "lets it carry and read them."
    )


def _remedy(contacts: list[PartnerContact], founder: str, *, is_queued: bool) -> str:
    """Any partner can take a stored write, but a queued one usually waits for the founder."""
    absent = [contact["org"] for contact in contacts if not contact["is_in_contact"]]
    if UNNAMED_ORG in absent and (is_queued or len(absent) == len(contacts)):
        name = founder or UNNAMED_ORG
    elif len(absent) == len(contacts):
        name = absent[0]
    else:
        return "A partner is in contact, so run `hive doctor` for the cause."
    return (
        f"They travel while {name}'s node is on and reachable. If it is on, run "
        f"`hive mcp share {name}` in the repository, and have {name} accept that invite."
    )


def _may_read(call: Call, namespace: str) -> bool:
    return call.sees_everything or call.allows(RECALL, namespace)
