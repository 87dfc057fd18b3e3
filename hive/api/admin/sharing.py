"""Operations behind `hive mcp share`.

Each person is an organisation, and a shared project is a namespace that their organisations own
together. Ownership cannot be taken back, so a project stops being shared by moving to a private
namespace. A *binding* only chooses where a person's hosts write; it gives nobody else a right.
`hive.memory.sharing` has the transitions, and `hive.node.projects` takes the memories along.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Annotated, Final, NotRequired, TypedDict

from hive.api import outbox
from hive.api.admin.orgs import GOSSIP_WAIT_S, open_request, org_invite
from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.api.calls.later_rights import can_grant, extend_agents
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.hosts.offers import cancel_offers, has_unused_invite, invited_servers, invitees
from hive.api.hosts.preview import Preview, name_credentials, preview_of, private_contents
from hive.api.hosts.projects import RepositoryId, announce, has_other_nodes, open_entry
from hive.api.hosts.retention import gaps_after_move, require_no_gaps, retention_gaps
from hive.api.hosts.stalls import Delivery, delivery_of, earlier_project, org_names, stall_notice
from hive.api.hosts.team_roles import checked_server, roles_for_invitee
from hive.api.projects import project_named
from hive.api.standby_delivery import deliver_to_standbys
from hive.errors import ConfigError, HiveError, NotPermitted
from hive.federation.project_invites import ProjectInvite
from hive.federation.requests import GRANT, PENDING, member, require_available
from hive.federation.rights import CoOwnership
from hive.memory.conversations import MESSAGE_KIND
from hive.memory.life_cycle import VERSION_KINDS
from hive.memory.namespaces import COMMONS
from hive.memory.projects import ANNOUNCEMENTS, CONVERSATIONS, UNNAMED_ORG, Project
from hive.memory.queries.filters import RecallFilter
from hive.memory.sharing import Facts, bind, state_of, stop
from hive.node.captures.privacy import exposure_warnings
from hive.node.concurrency.waiting import until
from hive.node.home import require_record_name
from hive.node.issuer.own_machines import personal_namespace
from hive.node.namespace_aliases import real_namespace
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.node.projects.bindings import facts_of
from hive.node.projects.continuation import (
    continued,
    continued_by_binding,
    earlier_projects,
    stopped_with,
)
from hive.node.projects.partners import mark_move, moves_from
from hive.node.projects.planning import own_entries
from hive.node.projects.project_table import ProjectEntry
from hive.node.standbys.kinds.org_requests import OrgRequests
from hive.node.standbys.kinds.projects import ProjectChoices
from hive.policy.table import overlaps
from hive.trust.capability import (
    RECALL,
    REMEMBER,
    covers_namespace,
)
from hive.trust.identity.standbys import has_standby_mark
from hive.trust.roles import FRESHNESS_SIGNER
from hive.wire.ids import Inception

_POLL_S: Final = 0.1

Founder = Annotated[str, "The name to show for the team's founder, whose organisation is `home`."]


class Source(TypedDict):
    """A namespace in which the project has memories."""

    namespace: str
    is_private: bool
    is_main: bool


class Binding(Warned):
    """Where a project's hosts write, and who receives that."""

    namespace: str
    partners: list[str]
    invited: list[str]
    preview: NotRequired[Annotated[Preview, "Only in a dry run."]]


class ProjectStatus(Binding, total=False):
    """Where a project is, and who receives its memories."""

    project: str
    state: Annotated[str, "`private`, `offered`, `shared`, `stopping`, or `paused_` and a cause."]
    other_projects: Annotated[list[str], "The person's others that write in the same namespace."]
    continues: Annotated[str, "In a dry run: the project with which this one would be merged."]
    ends_with: Annotated[list[str], "In a dry run: the partners in the namespace that it leaves."]
    came_from_there: Annotated[list[str], "Those of them who moved there from the new one."]
    is_shared: bool
    is_off: bool
    paused: Annotated[str, "A shared namespace that hosts read, but do not write."]
    notice: Annotated[str, "Why sharing is paused, and how to go on."]
    stall: Annotated[str, "Reports old unsent writes or a changed origin, with the remedy."]
    delivery: Delivery
    sources: list[Source]
    private_count: Annotated[int, "The memories in its other, private namespaces."]
    pending_count: Annotated[int, "The entries that the node has yet to relocate."]
    copied: Annotated[int, "The memories that this call relocates."]
    withdrawable: Annotated[list[str], "After a stop: where partners keep what can be erased."]
    founder: str
    federation: str
    org: str
    members: list[str]
    servers: Annotated[list[str], "The members that are always-on servers."]
    invited_servers: Annotated[list[str], "Those that have an open invite from this node."]
    has_other_nodes: bool


class Invitation(Binding):
    """An offer of a project's namespace."""

    name: str
    is_member: bool
    server: Annotated[str, "The invitee's address, if it is a server."]
    signs_freshness: Annotated[bool, "Whether the invite makes it a freshness signer."]
    approvers: list[str]
    fingerprint: NotRequired[str]
    invite: NotRequired[str]
    addresses: NotRequired[list[str]]
    relays: NotRequired[Annotated[list[str], "Those of `addresses` that are other members'."]]


@operation(read_only=True, cost=Cost.ANSWER)
async def project_status(call: Call, repository: RepositoryId) -> ProjectStatus:
    """Report where a repository's project is, and who receives its memories."""
    return await _status(call, (await open_entry(call, repository)).name)


@operation(cost=Cost.NAMESPACE)
async def project_invite(
    call: Call,
    repository: RepositoryId,
    name: str,
    dry_run: bool = False,
    founder: Founder = "",
    at: Annotated[str, "Invite an always-on server, which waits at this HOST[:PORT]."] = "",
) -> Invitation:
    """Offer a project to an organisation, which may be new or a member.

    A private project first gets a new namespace, with copies of what the preview lists.
    """
    node = call.node
    ledger = node.identity.org_requests.ledger
    entry = _with_founder(node, await open_entry(call, repository), founder)
    name = _checked_invitee(node, name)
    is_member = name in org_names(node).values()
    server = checked_server(node, name, at)
    roles = [] if is_member else roles_for_invitee(node, server)
    namespace = await _namespace_to_offer(call, entry)
    grant = CoOwnership(namespace)
    org = member(ledger.founded, name).record if is_member else None
    invitee = org.inception if org else b""
    needs_grant = org is not None and grant.added_to(org) != org
    require_no_gaps(retention_gaps(node, _present_namespaces(call, entry), namespace))
    entry = _bound(call, entry, namespace, is_offered=True)
    found: Invitation = {
        "namespace": namespace,
        "partners": _partners(node, namespace),
        "invited": await invitees(node, namespace),
        "name": name,
        "is_member": is_member,
        "server": server,
        "signs_freshness": FRESHNESS_SIGNER in roles,
        "approvers": [key.holder for key in ledger.founded.root.record.keys],
    }
    if dry_run or is_member:  # otherwise `org_invite` warns
        call.warnings += exposure_warnings(node, [namespace], name)
    if dry_run:
        if notice := earlier_project(call, project_named(call, entry.name), unless_read=False):
            call.warnings.append(notice)
        if not is_member and await has_unused_invite(node, name):
            call.warnings.append(
                f"This replaces the earlier invite for {name}. To share several projects, wait "
                f"until {name} has accepted the first."
            )
        layout = node.relocator.layout_of(entry)
        preview = await preview_of(call, layout, with_present=True, invitee=invitee)
        return {**found, "preview": preview}
    await _relocate(call, entry, invitee=invitee)
    invited: View = {}
    if not is_member:
        invited = await org_invite(call, name, shared=[namespace], assertions=roles)
    elif needs_grant:
        asked = await open_request(node, replace(ledger.draft(GRANT, name), card=grant.to_body()))
        if asked["state"] == PENDING:
            found["fingerprint"] = asked["fingerprint"]
    if server:  # it has no clone, so it only joins, and then holds whatever it is granted
        await node.networking.listener.greet_known()
        return {**found, "invite": invited.get("invite", ""), "addresses": []}
    origin = repository.get("origin", "")
    invite = ProjectInvite(
        federation=node.federation,
        namespace=namespace,
        repository=repository["name"],
        origin=origin if origin in entry.identity.aliases else entry.identity.current_origin,
        invitee=name,
        partners=(ledger.org_name, *(other for other in found["partners"] if other != name)),
        founder=_founder(node),
        org_invite=invited.get("invite", ""),
    )
    if is_member:
        reachable = node.identity.relays.for_invite()
        invite = invite.for_member(reachable.addresses)
        found["relays"] = list(reachable.relays)
    else:
        found["relays"] = invited["relays"]
    return {**found, "invite": invite.to_token(), "addresses": list(invite.addresses)}


def _checked_invitee(node: Node, name: str) -> str:
    """The name of the organisation, which for the founder is not the person's."""
    ledger = node.identity.org_requests.ledger
    require_record_name(name)
    if name == _founder(node):
        name = UNNAMED_ORG
    if name == ledger.org_name:
        hint = (
            "name the other person; for your own second machine, use `hive invite NAME --standby`"
        )
        raise ConfigError(f"{name} is your own organisation", hint=hint)
    if name not in org_names(node).values():
        require_available(ledger.founded, name, [name], (), ledger.org_name)
        if not node.identity.issuer_service.is_open:
            hint = "run this on your organisation's first machine"
            raise NotPermitted("this node holds no issuer key, so it cannot invite", hint=hint)
    return name


async def _namespace_to_offer(call: Call, entry: ProjectEntry) -> str:
    """Never a private one: another machine may have written there what no preview can show."""
    node = call.node
    personal = call.default_namespace
    namespace = entry.sharing.chosen(personal)
    if _facts(call).is_own(namespace) and not await invitees(node, namespace):
        return node.projects.namespace_for_offer(personal, entry.name)
    layout = node.relocator.layout_of(_bound(call, entry, namespace, is_offered=True))
    if contents := await private_contents(call, layout):
        call.warnings.append(f"{namespace} is shared already, with its {', '.join(contents)}.")
    return namespace


@operation(cost=Cost.NAMESPACE)
async def project_bind(
    call: Call,
    repository: RepositoryId,
    namespace: Annotated[str | None, "Default: a new private one."] = None,
    founder: Founder = "",
    dry_run: bool = False,
    joining: Annotated[str, "For a dry run: the namespace that another federation offers."] = "",
) -> ProjectStatus:
    """Choose a project's namespace, and copy this person's memories of the project there."""
    node = call.node
    if joining and not dry_run:
        raise ConfigError("`joining` is only for a dry run", hint="leave it out")
    entry = _with_founder(node, await open_entry(call, repository), founder)
    before = project_named(call, entry.name)
    if namespace is None:
        namespace = node.projects.unused_namespace(before.personal, entry.name)
    await _require_bindable(call, before, namespace)
    invited = await invitees(node, namespace)
    personal = before.personal
    previous = entry.sharing.chosen(personal)
    earlier = continued_by_binding(entry, node.projects.current, personal, namespace)
    present = [name for each in (entry, *earlier) for name in _present_namespaces(call, each)]
    if joining:
        require_no_gaps(gaps_after_move(node, present, joining))
    elif invited or not node.access.is_private(namespace):
        require_no_gaps(retention_gaps(node, present, namespace))
    entry = _bound(call, entry, namespace, is_offered=bool(invited))
    for old in earlier:
        rebound = _bound(call, old, namespace, is_offered=bool(invited))
        switch = old.switch.following(entry.switch, call.now_ms)
        entry = continued(rebound._replace(switch=switch), entry, personal)
    if dry_run:
        await _require_writable_by_agents(call, namespace)
        layout = node.relocator.layout_of(entry)
        if joining:
            layout = layout._replace(is_private=False)
        moves = moves_from(node, namespace)
        return ProjectStatus(
            namespace=namespace,
            partners=_partners(node, namespace),
            invited=invited,
            continues=earlier[-1].name if earlier else "",
            ends_with=[] if namespace == previous else _partners(node, previous),
            came_from_there=[
                name for org, name in org_names(node).items() if moves.get(org) == previous
            ],
            preview=await preview_of(call, layout, with_present=False, joining=joining),
        )
    await _grant_to_agents(call, before.personal, namespace)
    status = await _relocate(call, entry)
    try:
        await mark_move(node, node.relocator.layout_of(entry))
    except HiveError as error:
        call.warnings.append(f"Your partners were not told of this change: {error}")
    return status


@operation(destructive=True, cost=Cost.NAMESPACE)
async def project_unshare(call: Call, repository: RepositoryId) -> ProjectStatus:
    """Cancel a project's open invites, and bind it to a private namespace if it is shared."""
    node = call.node
    entry = await open_entry(call, repository)
    personal = call.default_namespace
    if not node.access.is_private(personal):
        hint = "set `namespace` in config.toml to a private namespace, and restart the node"
        raise NotPermitted(f"all of {personal} is shared", hint=hint)
    earlier = stopped_with(entry, node.projects.current)
    if not earlier:
        call.warnings += _declined_projects(call, entry)
    withdrawable: list[str] = []
    for old in earlier:
        if not old.sharing.is_kept_private:
            namespace = old.sharing.chosen(personal)
            withdrawable += (await _stop(call, old))["withdrawable"]
            call.warnings.append(
                f"This also stops the sharing in {namespace}, from before the origin changed. "
                "Your hosts here read your own memories of it."
            )
        # A merge could not be undone, and would offer them to this project's future partners.
        private = filter(_facts(call).is_own, project_named(call, old.name).namespaces)
        names = (name.removeprefix(f"{personal}/") for name in private)
        entry = entry._replace(sharing=entry.sharing.reading(*names))
    status = await _stop(call, entry)
    status["withdrawable"] += withdrawable
    return status


async def _stop(call: Call, entry: ProjectEntry) -> ProjectStatus:
    node = call.node
    personal = call.default_namespace
    sharing = entry.sharing
    for namespace in dict.fromkeys((sharing.chosen(personal), *sharing.own_namespaces(personal))):
        await cancel_offers(node, namespace)
    await deliver_to_standbys(call, OrgRequests.name)
    unused = node.projects.unused_namespace(personal, entry.name)
    stopped = stop(sharing, _facts(call), unused, call.now_ms)
    status = await _relocate(call, entry._replace(sharing=stopped), is_stop=True)
    status["withdrawable"] = await _withdrawable(call, node.projects.named(entry.name))
    return status


async def _withdrawable(call: Call, entry: ProjectEntry) -> list[str]:
    """The namespaces that a project has left, and where a forget would take nothing of another."""
    node = call.node
    if _facts(call).has_departed:
        return []
    shared = (other.sharing for other in node.projects.current if not other.sharing.is_kept_private)
    in_use = [name for sharing in shared for name in sharing.bindings]
    return [
        namespace
        for namespace in sorted(entry.sharing.finished_sources)
        if _partners(node, namespace) and not _others_writing(call, entry, namespace)
        if not any(overlaps(name, namespace) for name in in_use)
        if await own_entries(node, node.relocator.finder(), [namespace])
    ]


@operation(cost=Cost.NAMESPACE)
async def project_copied(call: Call, repository: RepositoryId) -> ProjectStatus:
    """Retry a project's unfinished relocation now. The node also does that by itself."""
    entry = await open_entry(call, repository)
    await _finish(call, entry)
    return await _status(call, entry.name)


def _declined_projects(call: Call, entry: ProjectEntry) -> Iterator[str]:
    """A stop ends the hook's offer to continue a project that is private or has another clone."""
    projects = call.node.projects.current
    for old, *_ in () if entry.sharing.was_bound else earlier_projects(entry, projects):
        namespace = old.sharing.chosen(call.default_namespace)
        state = "still shared" if _partners(call.node, namespace) else "private"
        yield (
            f"This repository's earlier memories stay in {namespace}, which is {state}. To keep "
            f"them here privately, run `hive mcp share --namespace {namespace}` and then "
            "`hive mcp share --undo`."
        )


def _with_founder(node: Node, entry: ProjectEntry, founder: str) -> ProjectEntry:
    if not founder:
        return entry
    require_record_name(founder)
    if founder in org_names(node).values():
        raise ConfigError(f"{founder} is a member's name", hint="choose another with --as")
    return entry._replace(sharing=entry.sharing._replace(founder=founder))


def _present_namespaces(call: Call, entry: ProjectEntry) -> list[str]:
    """Where a project is bound, and the private namespaces that it has had before."""
    layout = call.node.relocator.layout_of(entry)
    names = (entry.sharing.chosen(call.default_namespace), layout.home, *layout.earlier)
    return list(dict.fromkeys(names))


def _facts(call: Call) -> Facts:
    return facts_of(call.node, call.default_namespace)


def _bound(call: Call, entry: ProjectEntry, namespace: str, *, is_offered: bool) -> ProjectEntry:
    sharing = bind(entry.sharing, _facts(call), namespace, call.now_ms, is_offered=is_offered)
    return entry._replace(sharing=sharing)


async def _relocate(
    call: Call, entry: ProjectEntry, *, is_stop: bool = False, invitee: bytes = b""
) -> ProjectStatus:
    with call.node.kinds.projects.held_back():
        plan = await call.node.relocator.relocate(entry, is_stop=is_stop, invitee=invitee)
        await _finish(call, entry)  # first, or the other machines would make the same copies
    await deliver_to_standbys(call, ProjectChoices.name)
    if failure := await announce(call):
        call.warnings.append(f"Your other machines were not told of this change: {failure}")
    if is_stop:
        stopped = entry.sharing.last_left
        call.warnings += [
            f"No private copy was made of {what} ({count:,}); they are in {stopped}."
            for what, count in plan.staying.items()
        ]
    name_credentials(call, plan)
    count = sum(held.delta.header.kind in VERSION_KINDS for held in plan.entries)
    return {**await _status(call, entry.name), "copied": count}


async def _finish(call: Call, entry: ProjectEntry) -> None:
    relocator = call.node.relocator
    await relocator.catch_up(retries_now=True)
    if (count := relocator.pending_count(entry)) and (failure := relocator.failure):
        call.warnings.append(
            f"{count:,} entries are not in the new namespace yet: {failure}. Your hosts still read "
            "them, and the node keeps trying."
        )


async def _status(call: Call, name: str) -> ProjectStatus:
    node = call.node
    entry = node.projects.named(name)
    project = project_named(call, name)
    layout = node.relocator.layout_of(entry)
    earlier = [name for root in layout.earlier for name in call.namespaces(root)]
    # A read that covers the copies leaves out their originals.
    covered = list(dict.fromkeys((*earlier, *call.namespaces(layout.home))))
    knowledge = RecallFilter(without_kind=MESSAGE_KIND)
    counts = await node.indexer.counts(covered, knowledge) if earlier else {}
    chosen = project.chosen
    return {
        "partners": _partners(node, chosen),
        "invited": await invitees(node, chosen),
        "project": project.name,
        "state": state_of(entry.sharing, _facts(call)).value,
        "other_projects": _others_writing(call, entry, chosen),
        "namespace": project.namespace,
        "is_shared": not _facts(call).is_own(project.namespace),
        "is_off": project.is_off,
        "paused": project.paused,
        "notice": project.notice,
        "delivery": await delivery_of(node, chosen),
        "stall": stall_notice(call, project),
        "sources": [
            Source(
                namespace=namespace,
                is_private=_facts(call).is_own(namespace),
                is_main=namespace in (project.namespace, *entry.sharing.pending_sources),
            )
            for namespace in dict.fromkeys((*project.namespaces, *entry.sharing.pending_sources))
        ],
        "private_count": sum(count for name, count in counts.items() if name in earlier),
        "pending_count": node.relocator.pending_count(entry),
        "founder": _founder(node),
        "federation": node.federation.hex(),
        "org": node.identity.org_requests.ledger.org_name,
        "members": sorted(org_names(node).values()),
        "servers": sorted(node.networking.servers.by_name()),
        "invited_servers": await invited_servers(node),
        "has_other_nodes": has_other_nodes(call),
    }


def _founder(node: Node) -> str:
    named = [entry.sharing for entry in node.projects.entries if entry.sharing.founder]
    return max(named, key=lambda sharing: sharing.changed_ms).founder if named else ""


def _others_writing(call: Call, entry: ProjectEntry, namespace: str) -> list[str]:
    """The person's other projects that write in, above or below a namespace."""
    others = (other for other in call.node.projects.current if other.name not in ("", entry.name))
    personal = call.default_namespace
    return [other.name for other in others if overlaps(other.sharing.chosen(personal), namespace)]


def _partners(node: Node, namespace: str) -> list[str]:
    """The other organisations that hold or may read a namespace."""
    others = set(node.access.receivers(namespace)) - {node.own.org}
    return sorted(name for org, name in org_names(node).items() if org in others)


async def _require_bindable(call: Call, project: Project, namespace: str) -> None:
    node = call.node
    require_namespace(namespace)
    reserved = [f"{project.personal}/{each}" for each in (CONVERSATIONS, ANNOUNCEMENTS)]
    if any(covers_namespace(namespace, x) or covers_namespace(x, namespace) for x in reserved):
        hint = "choose a namespace for this project alone"
        raise ConfigError(f"{namespace} is for personal memories or conversations", hint=hint)
    for each in {*project.namespaces, *project.left} - {namespace}:
        if covers_namespace(each, namespace) or covers_namespace(namespace, each):
            hint = "choose a namespace beside it"
            raise ConfigError(f"{namespace} overlaps this project's {each}", hint=hint)
    _require_unambiguous_binding(node, project, namespace)
    wait_s = GOSSIP_WAIT_S if node.access.holders.owners(namespace) else 0
    if not await until(
        lambda: node.own.org in node.access.holders.owners(namespace), _POLL_S, wait_s
    ):
        raise NotPermitted(
            f"{namespace} is not shared with your organisation",
            hint="an owner runs `hive mcp share NAME`. If that was done, check `hive org requests` "
            "for a missing approval, and repeat this while that machine is on",
        )


async def _require_writable_by_agents(call: Call, namespace: str) -> None:
    """Raises unless this node's agents have their rights there, or can be given them."""
    await call.node.renewer.renew_what_is_due()  # the issuer gains the namespace first
    if not (can_grant(call.node, namespace) or call.allows(REMEMBER | RECALL, namespace)):
        hint = "run this on your first machine; a machine that it invites afterwards has the right"
        raise NotPermitted(f"this node cannot let its agents write in {namespace}", hint=hint)


async def _grant_to_agents(call: Call, personal: str, namespace: str) -> None:
    node = call.node
    await _require_writable_by_agents(call, namespace)
    if not can_grant(node, namespace):
        return
    if _has_node_with_fixed_rights(node) and not call.allows(REMEMBER | RECALL, namespace):
        call.warnings.append(f"Your other machines need a new invite to use {namespace}.")
    await extend_agents(call, personal, namespace)


def _has_node_with_fixed_rights(node: Node) -> bool:
    """Whether another node of the organisation does not gain new namespaces by itself."""
    own = node.own
    others = (member for member in node.roster.local_members() if member.org == own.org)
    chains = (
        node.trust.node_chain(Inception(member.node))
        for member in others
        if member.node != own.inception
    )
    rights = (chain.capabilities if chain else () for chain in chains)
    is_fixed = (not (personal_namespace(held) or has_standby_mark(held)) for held in rights)
    return node.identity.issuer_service.is_open and any(is_fixed)


def _require_unambiguous_binding(node: Node, project: Project, namespace: str) -> None:
    """Raises `ConfigError` if binding a project would take a name from other private memories.

    Programs that use the name for those would then write to the partners.
    """
    private = real_namespace(node, namespace)
    if private == namespace:
        return
    if covers_namespace(COMMONS, namespace):
        hint = "give the full name, or remove the alias from `namespace_aliases` in config.toml"
        raise ConfigError(f"{namespace} is an alias from a move", hint=hint)
    queued = (entry.write.namespace for entry in outbox.queued_writes(node).values())
    is_used = node.store.namespaces(private, "", 1) or any(
        covers_namespace(private, name) for name in queued
    )
    if is_used and private not in (*project.namespaces, *project.left):
        raise ConfigError(
            f"on this node, {namespace} means your private memories in {private}",
            hint=f'make your programs use {private} for them. Then add "{namespace}={namespace}" '
            "to `namespace_aliases` in config.toml, restart the node and repeat the command",
        )
