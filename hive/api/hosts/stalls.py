"""Reports a project whose memories no longer travel, with the remedy."""

from __future__ import annotations

from typing import Annotated, Final, TypedDict

from hive.addresses import format_address
from hive.api.calls.call import Call
from hive.memory.projects import UNNAMED_ORG, Project
from hive.memory.sharing import PRIVATE_SUFFIX
from hive.node.node import Node
from hive.node.projects.continuation import earlier_projects, stopped_with
from hive.node.projects.partners import partners_elsewhere
from hive.trust.capability import RECALL, covers_namespace
from hive.trust.records import DAY_MS

STALLED_DAYS: Final = 3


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
    names = org_names(node)
    has_server = any(names.get(org) in node.networking.servers.by_name() for org in partners)
    contacts = (
        PartnerContact(
            org=name,
            is_in_contact=org in reached,
            last_contact_ms=node.deliveries.last_contact_ms(org, through_server=has_server),
        )
        for org, name in names.items()
        if org in partners
    )
    return sorted(contacts, key=lambda contact: contact["org"])


def stall_notice(call: Call, project: Project) -> str:
    """Empty if nothing is wrong."""
    return project.name and (
        earlier_project(call, project, unless_read=True)
        or _stopped_elsewhere(call, project)
        or _missed_binding(call, project)
        or _partner_elsewhere(call, project)
        or _old_writes(call, project)
    )


def _stopped_elsewhere(call: Call, project: Project) -> str:
    """A later start arrives only if the server has the namespace in which it was made."""
    node = call.node
    if not (project.bound.endswith(PRIVATE_SUFFIX) and node.networking.servers.by_name()):
        return ""
    stopped = node.projects.named(project.name).sharing.stopped_elsewhere
    if not (stopped and _may_read(call, stopped)):
        return ""
    return (
        "Another of your machines has stopped sharing this project. In the repository, "
        f"`hive mcp share --namespace {stopped}` shares it again, and "
        "`hive mcp share --undo` keeps it private."
    )


def _missed_binding(call: Call, project: Project) -> str:
    """Names a shared namespace of the project, if this node may lack the decision to share it.

    A backup may be older than the start. And no server carries a start without a marker, or one in
    a namespace that it lacks.
    """
    node = call.node
    if project.is_paused or node.projects.named(project.name).sharing.was_bound:
        return ""
    uses_server = node.networking.servers.by_name() and not node.identity.issuer_service.is_open
    if node.projects.restored_ms:
        cause = "this home was restored, and its backup does not say"
    elif uses_server and node.own.org not in node.deliveries.reached_orgs():
        cause = "this machine has not heard from your others"
    else:
        return ""
    orgs = (org.record for org in node.identity.org_requests.ledger.founded.current_orgs)
    for namespace in (name for org in orgs for name in org.namespaces):
        segment = namespace.rpartition("/")[2]
        if (
            project.name in (segment, segment.rpartition(".")[0])
            and node.own.org in node.access.receivers(namespace)
            and _may_read(call, namespace)
        ):
            return (
                f"This project is private here, because {cause} whether you share it. In the "
                f"repository, `hive mcp share --namespace {namespace}` shares it, and "
                "`hive mcp share --undo` keeps it private."
            )
    return ""


def earlier_project(call: Call, project: Project, *, unless_read: bool) -> str:
    """Offers to continue the project from before a change of origin or disk, until a decision."""
    projects = call.node.projects
    entry = projects.named(project.name)
    for chain in () if entry.sharing.was_bound else earlier_projects(entry, projects.current):
        old = chain[0]
        namespace, *older = (earlier.sharing.chosen(project.personal) for earlier in chain)
        is_read = namespace in project.read_namespaces
        if old.identity.origin:
            cause = "This repository's origin has changed"
        elif (is_read and unless_read) or not (is_read or old.sharing.was_bound):
            continue
        else:
            cause = "This repository was copied or moved to another disk"
        if _may_read(call, namespace):
            readable = [name for name in older if _may_read(call, name)]
            remedy = _continuation(namespace, readable)
            if stopped_with(entry, projects.current):
                remedy += " That also stops the earlier sharing, and keeps your own memories here."
            return f"{cause}, so it is a new, private project. {remedy}"
    return ""


def _continuation(latest: str, older: list[str]) -> str:
    """The remedy, given the namespaces of the repository's earlier projects."""
    choices = f"`hive mcp share --namespace {latest}` continues there"
    if older:
        choices = (
            f"`hive mcp share --namespace {older[-1]}` continues with all of them, "
            f"`hive mcp share --namespace {latest}` with only that one"
        )
    return (
        f"Its earlier memories are in {' and '.join((latest, *older))}. In the repository, "
        f"{choices}, and `hive mcp share --undo` keeps the new project."
    )


def _partner_elsewhere(call: Call, project: Project) -> str:
    """After two people have swapped namespaces, both notices name the same one as the remedy."""
    node = call.node
    ours = project.namespace
    if node.access.is_private(ours) or not _may_read(call, ours):
        return ""
    layout = node.relocator.layout_of(node.projects.named(project.name))
    for org, theirs in partners_elsewhere(node, layout):
        if not ((name := org_names(node).get(org)) and _may_read(call, theirs)):
            continue
        common = ours if project.has_left(theirs) else theirs
        if covers_namespace(name, ours) and covers_namespace(project.personal, theirs):
            common = min(ours, theirs)
        person = project.founder if project.founder and name == UNNAMED_ORG else name
        who = f"Ask {person} to run" if common == ours else "Run"
        return (
            f"{person} shares this project in {theirs} and you in {ours}, so your hosts do not get "
            f"each other's memories. {who} `hive mcp share --namespace {common}` in the repository."
        )
    return ""


def _old_writes(call: Call, project: Project) -> str:
    node = call.node
    namespace = project.namespace
    if node.access.is_private(namespace) or not _may_read(call, namespace):
        return ""
    waiting = node.deliveries.waiting(namespace)
    days = (call.now_ms - (waiting.since_ms or call.now_ms)) // DAY_MS
    if days < STALLED_DAYS or not (contacts := _contacts(node, namespace)):
        return ""
    if node.network.is_fresh() and node.deliveries.is_in_transit(namespace, waiting):
        return ""
    remedy = (
        _expiry_remedy(node)
        or _server_remedy(node, contacts)
        or _remedy(contacts, project.founder, is_queued=waiting.queued_count > 0)
    )
    return (
        f"Sharing has stalled: this project has writes ({waiting.write_count:,}) that no partner "
        f"has received, the oldest for {days} days. {remedy}"
    )


def _server_remedy(node: Node, contacts: list[PartnerContact]) -> str:
    """Empty if the team has no server, or only colleagues are in contact."""
    servers = node.networking.servers.by_name()
    present = {contact["org"] for contact in contacts if contact["is_in_contact"]}
    if reached := present.intersection(servers):
        return _remedy_in_contact(min(reached))
    if present or not servers:
        return ""
    for contact in contacts:
        if address := servers.get(contact["org"]):
            return (
                f"The server {contact['org']} does not answer at {format_address(address)}. "
                "Check this machine's connection, and run `hive up --detach` on the server. "
                "If it has moved or was replaced, ask a colleague to invite you again."
            )
    name = min(servers)
    return (
        f"The server {name} does not have this project. `hive mcp share {name}` in the repository "
        "lets it carry and read them."
    )


def _expiry_remedy(node: Node) -> str:
    """Partners refuse a node with an expired record. An issuer renews its own node's."""
    if node.records.member_chain(node.own.record):
        return ""
    if node.records.live_chain(node.own.record):
        cause = "Your membership has expired, and the founder's node renews it."
    elif node.identity.issuer_service.is_open:
        return ""
    else:
        cause = "This machine's record has expired, and your first machine renews it."
    server = " and the server" if node.networking.servers.by_name() else ""
    return f"{cause} That machine{server} must be on and reachable; see `hive doctor`."


def _remedy_in_contact(name: str) -> str:
    """This node cannot see why a partner stores nothing."""
    return (
        f"{name}'s node is in contact, so run `hive doctor` both here and there. "
        "Its disk may be full."
    )


def _remedy(contacts: list[PartnerContact], founder: str, *, is_queued: bool) -> str:
    """Any partner can take a stored write, but a queued one usually waits for the founder."""
    absent = [contact["org"] for contact in contacts if not contact["is_in_contact"]]
    if UNNAMED_ORG in absent and (is_queued or len(absent) == len(contacts)):
        name = founder or UNNAMED_ORG
    elif len(absent) == len(contacts):
        name = absent[0]
    else:
        name = next(contact["org"] for contact in contacts if contact["is_in_contact"])
        return _remedy_in_contact(founder if founder and name == UNNAMED_ORG else name)
    return (
        f"They travel while {name}'s node is on and reachable. If it is on, run "
        f"`hive mcp share {name}` in the repository, and have {name} accept that invite. "
        f"If your team has added a server, ask {name} for an invite instead."
    )


def _may_read(call: Call, namespace: str) -> bool:
    return call.sees_everything or call.allows(RECALL, namespace)
