"""Operations behind `hive mcp share`.

Each person is an organisation, and a shared project is a namespace that their organisations own
together. Ownership cannot be taken back, so a project stops being shared by moving to a private
namespace. A *binding* only chooses where a person's hosts write; it gives nobody else a right.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Final

from hive.api.admin.agents import admit_own
from hive.api.admin.moving import all_agents
from hive.api.admin.orgs import GOSSIP_WAIT_S, open_request, org_invite
from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.api.calls.operation import operation
from hive.api.hosts.projects import RepositoryId, announce, has_other_nodes, open_entry
from hive.api.memories.scoping import project_named, real_namespace
from hive.errors import ConfigError, NotPermitted
from hive.federation.project_invites import ProjectInvite
from hive.federation.requests import GRANT, PENDING, Vote, member, require_available
from hive.federation.rights import CoOwnership
from hive.memory.projects import ANNOUNCEMENTS, CONVERSATIONS, UNNAMED_ORG, Project
from hive.node.concurrency.waiting import until
from hive.node.home import require_record_name
from hive.node.hosts.privacy import exposure_warnings
from hive.node.hosts.project_table import Entry
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.node.trust import signing
from hive.trust.capability import (
    ALL_ACTIONS,
    CAPABILITY_COUNT_MAX,
    ISSUE_AGENT,
    RECALL,
    REMEMBER,
    covers_namespace,
)
from hive.trust.identity.issuing import renew_agent
from hive.trust.links import issuable_of

_AGENT_ACTIONS: Final = ALL_ACTIONS & ~ISSUE_AGENT
_POLL_S: Final = 0.1

Founder = Annotated[str, "The person whose organisation is called `home`."]


@operation(read_only=True)
async def project_status(call: Call, repository: RepositoryId) -> View:
    """Report where a repository's project is, and who receives its memories."""
    return await _status(call, await open_entry(call, repository))


@operation()
async def project_invite(
    call: Call, repository: RepositoryId, name: str, dry_run: bool = False
) -> View:
    """Offer a project's namespace to an organisation, which may be new or a member."""
    node, ledger = call.node, call.node.identity.org_requests.ledger
    entry = await open_entry(call, repository)
    namespace, founder = project_named(call, entry.name).namespace, _founder(node)
    require_record_name(name)
    if (name := UNNAMED_ORG if name == founder else name) == ledger.org_name:
        hint = "name the other person; for your own second machine, use `hive invite NAME --writer`"
        raise ConfigError(f"{name} is your own organisation", hint=hint)
    grant, is_member = CoOwnership(namespace), name in _org_names(node).values()
    if is_member:
        org = member(ledger.founded, name).record
        needs_grant = grant.added_to(org) != org
    else:
        require_available(ledger.founded, name, [name], (), ledger.org_name)
        if not node.identity.issuer_service.is_open:
            hint = "run this on your organisation's first machine"
            raise NotPermitted("this node holds no issuer key, so it cannot invite", hint=hint)
    approvers = [each.holder for each in ledger.founded.root.record.keys]
    found: View = {"name": name, "is_member": is_member, "approvers": approvers}
    if dry_run or is_member:  # otherwise `org_invite` warns
        call.warnings += exposure_warnings(node, [namespace], name)
    if dry_run:
        if not is_member and await _has_open_invite(node, name):
            call.warnings.append(
                f"This replaces the earlier invite for {name}. To share several projects, wait "
                f"until {name} has accepted the first."
            )
        return found
    invited: View = {}
    if not is_member:
        invited = await org_invite(call, name, shared=[namespace])
    elif needs_grant:
        asked = await open_request(node, replace(ledger.draft(GRANT, name), card=grant.to_body()))
        found |= {"fingerprint": asked["fingerprint"]} if asked["state"] == PENDING else {}
    invite = ProjectInvite(
        federation=node.federation,
        namespace=namespace,
        repository=repository["name"],
        origin=entry.current_origin,
        invitee=name,
        partners=(ledger.org_name, *(x for x in _partners(node, namespace) if x != name)),
        founder=founder,
        org_invite=invited.get("invite", ""),
    )
    return found | {"invite": invite.to_token(), "addresses": invited.get("addresses", [])}


@operation()
async def project_bind(
    call: Call,
    repository: RepositoryId,
    namespace: Annotated[str | None, "Default: a new private one."] = None,
    founder: Founder = "",
    dry_run: bool = False,
) -> View:
    """Choose the namespace in which a person's hosts write a project's memories."""
    node, entry = call.node, await open_entry(call, repository)
    before = project_named(call, entry.name)
    if founder:
        require_record_name(founder)
        if founder in _org_names(node).values():
            raise ConfigError(f"{founder} is a member's name", hint="choose another with --as")
    if namespace is None:
        namespace = node.projects.unused_namespace(before.personal, entry.name)
    await _require_bindable(call, before, namespace)
    if dry_run:
        return {"namespace": namespace, "partners": _partners(node, namespace)}
    await _extend_agents(call, before.personal, namespace)
    return await _bind(call, entry._replace(founder=founder or entry.founder), namespace)


@operation(destructive=True)
async def project_unshare(call: Call, repository: RepositoryId) -> View:
    """Cancel a project's open invites, and bind it to a private namespace if it is shared."""
    node, entry = call.node, await open_entry(call, repository)
    before = project_named(call, entry.name)
    if not node.access.is_private(before.personal):
        hint = "set `namespace` in config.toml to a private namespace, and restart the node"
        raise NotPermitted(f"all of {before.personal} is shared", hint=hint)
    current, own = entry.bound or before.namespace, before._replace(bound="").namespace
    await _cancel_offers(node, current)
    await _cancel_offers(node, own)  # an older invite would share the namespace that it returns to
    if _is_own(node, before, current):
        return await _status(call, entry)
    if own in entry.left or not _is_own(node, before, own):
        own = node.projects.unused_namespace(before.personal, entry.name)
    return await _bind(call, entry, own)


@operation()
async def project_copied(call: Call, repository: RepositoryId) -> View:
    """Record that a project's memories were copied from the namespaces that it has left."""
    entry = (await open_entry(call, repository))._replace(uncopied=())
    await call.node.projects.put(entry)
    return await _status(call, entry)


async def _bind(call: Call, entry: Entry, namespace: str) -> View:
    """A private namespace stays readable, because links and chat messages are not copied."""
    before = project_named(call, entry.name)
    previous, names, left = entry.bound or before.namespace, {*entry.other_names}, {*entry.left}
    if previous != namespace and _is_own(call.node, before, previous):
        names.add(previous.removeprefix(f"{before.personal}/"))
    else:
        left.add(previous)
    entry = entry._replace(
        bound="" if namespace == before._replace(bound="").namespace else namespace,
        other_names=tuple(sorted(names - {entry.name})),
        left=tuple(sorted(left - {namespace})),
        uncopied=tuple(sorted({*entry.uncopied, previous} - {namespace})),
        changed_ms=max(call.now_ms, entry.changed_ms + 1),
    )
    await call.node.projects.put(entry)
    if failure := await announce(call):
        call.warnings.append(f"Your other machines were not told of this change: {failure}")
    return await _status(call, entry)


async def _status(call: Call, entry: Entry) -> View:
    node, project = call.node, project_named(call, entry.name)
    return {
        "project": project.name,
        "namespace": project.namespace,
        "is_shared": not _is_own(node, project, project.namespace),
        "is_off": project.is_off,
        "partners": _partners(node, project.namespace),
        "invited": [name for name, _ in await _open_offers(node, project.namespace)],
        "sources": [
            {
                "namespace": each,
                "is_private": _is_own(node, project, each),
                "is_main": each in (project.namespace, *entry.uncopied),
            }
            for each in dict.fromkeys((*project.namespaces, *entry.uncopied))
        ],
        "founder": _founder(node),
        "federation": node.federation.hex(),
        "org": node.identity.org_requests.ledger.org_name,
        "members": sorted(_org_names(node).values()),
        "has_other_nodes": has_other_nodes(call),
    }


def _founder(node: Node) -> str:
    named = [each for each in node.projects.entries if each.founder]
    return max(named, key=lambda each: each.changed_ms).founder if named else ""


def _org_names(node: Node) -> dict[bytes, str]:
    """The organisations that have not left."""
    orgs = node.identity.org_requests.ledger.founded.current_orgs
    live = (each.record for each in orgs if not node.trust.is_signer_revoked(each.id))
    return {each.inception: each.name for each in live}


def _partners(node: Node, namespace: str) -> list[str]:
    """The other organisations that hold or may read a namespace."""
    readers = (org for each in node.access.policies.of(namespace).in_force for org in each.readers)
    others = {*node.access.holders.of(namespace), *readers} - {node.own.org}
    return sorted(name for org, name in _org_names(node).items() if org in others)


def _is_own(node: Node, project: Project, namespace: str) -> bool:
    return covers_namespace(project.personal, namespace) and node.access.is_private(namespace)


async def _open_offers(node: Node, namespace: str) -> list[tuple[str, bytes]]:
    """Who was offered exactly this namespace, with the id of any pending request."""
    found, grant = [], CoOwnership(namespace).to_body()
    for each in await node.identity.org_requests.ledger.entries():
        terms = each.request or each.invite
        is_grant = each.request and each.request.card == grant
        if terms and each.is_open and (is_grant or terms.shared == (namespace,)):
            found.append((terms.name, each.request.id if each.request else b""))
    return found


async def _cancel_offers(node: Node, namespace: str) -> None:
    ledger = node.identity.org_requests.ledger
    for name, request in await _open_offers(node, namespace):
        if request:
            await ledger.vote(Vote(request=request), ledger.org_name)
        else:
            await ledger.withdraw(name)


async def _has_open_invite(node: Node, name: str) -> bool:
    entries = await node.identity.org_requests.ledger.entries()
    unused = (each.invite for each in entries if each.is_open and not each.request)
    return any(each and each.name == name for each in unused)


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
    if real_namespace(node, namespace) != namespace and node.access.is_holder(namespace):
        hint = "give the full name, or remove the alias from `namespace_aliases` in config.toml"
        raise ConfigError(f"{namespace} is an alias from a move", hint=hint)
    wait_s = GOSSIP_WAIT_S if node.access.holders.owners(namespace) else 0
    if not await until(
        lambda: node.own.org in node.access.holders.owners(namespace), _POLL_S, wait_s
    ):
        raise NotPermitted(
            f"{namespace} is not shared with your organisation",
            hint="an owner runs `hive mcp share NAME`. If that was done, check `hive org requests` "
            "for a missing approval, and repeat this while that machine is on",
        )


async def _extend_agents(call: Call, personal: str, namespace: str) -> None:
    """Gives a new namespace to the agents that have every right in the personal one."""
    node, wanted = call.node, REMEMBER | RECALL
    await node.renewer.renew_what_is_due()  # the issuer gains the namespace first
    parent = node.identity.issuer_service.agent_parent()
    issuable = issuable_of(parent[0].record) if parent else ()
    if not (parent and any(covers_namespace(each.prefix, namespace) for each in issuable)):
        if call.allows(wanted, namespace):
            return
        hint = "run this on your first machine; a machine that it invites afterwards has the right"
        raise NotPermitted(f"this node cannot let its agents write in {namespace}", hint=hint)
    if has_other_nodes(call) and not call.allows(wanted, namespace):
        call.warnings.append(f"Your other machines need a new invite to use {namespace}.")
    for agent in await all_agents(node):
        if agent["revoked"] or agent["origin"] or not (signed := node.agents.signed(agent["name"])):
            continue
        held = signed.record.capabilities
        full = [each for each in held if each.actions & _AGENT_ACTIONS == _AGENT_ACTIONS]
        model = next((each for each in full if covers_namespace(each.prefix, personal)), None)
        if model is None or any(covers_namespace(each.prefix, namespace) for each in held):
            continue
        if len(held) >= CAPABILITY_COUNT_MAX:
            call.warnings.append(f"{agent['name']} has too many capabilities to gain {namespace}.")
            continue
        wider = replace(signed.record, capabilities=(*held, replace(model, prefix=namespace)))
        renewed = await signing.run(
            renew_agent,
            *parent,
            replace(signed, record=wider),
            not_before_ms=max(signing.now_ms(), wider.not_before_ms + 1),
            life_ms=wider.not_after_ms - wider.not_before_ms,
        )
        await admit_own(node, [renewed.to_bytes()])
