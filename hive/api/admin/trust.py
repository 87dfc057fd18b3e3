"""Operator operations on identities: invites, agents, records, rotation and revocation."""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Final, NotRequired, TypedDict

import trio

from hive.api.admin import agents, identities, revocations
from hive.api.admin.existing_agents import existing_agent
from hive.api.admin.keys import Custody, changing_keys
from hive.api.admin.revocation_warnings import remaining_access, require_current_name
from hive.api.admin.tokens import LIFETIME_S_MAX, create_tokens
from hive.api.calls.arguments import ITEM_COUNT_MAX, Encoded
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Pattern, Range
from hive.api.governance import require_listed_key
from hive.api.hosts.invites import (
    is_one_persons_laptop,
    is_one_persons_org,
    warn_of_handover,
    warn_of_personal_memories,
)
from hive.api.hosts.projects import announce
from hive.api.promotion import has_redeemed, promote
from hive.api.standby_delivery import deliver_to_standbys
from hive.custody.device import DeviceSigner, check_label
from hive.custody.keyfile import DeviceKey, Material
from hive.custody.location import is_device
from hive.errors import ConfigError
from hive.federation.file import lineage
from hive.federation.renewal import revoked_issuers
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.home import ISSUER, NODE
from hive.node.identity.agent_table import NEVER_MS, AgentFilter
from hive.node.issuer.head_collector import WAIT_S
from hive.node.issuer.standby import STANDBY_META
from hive.node.presentation.views import View
from hive.node.trust import signing
from hive.protocol.ports import PutMeta
from hive.trust.crypto.keys import ED25519, P256, SEED_BYTES, PublicKey
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.invite_ledger import USES_MAX
from hive.wire.ids import Inception

Grants = Annotated[Sequence[Mapping[str, Any]], "Each with prefix, actions, regions, assertions."]
Wait = Annotated[int, Range(1, 300), "How long to wait for the holders' log heads, in seconds."]
Name = Annotated[str, Pattern("^[a-z0-9_-]{0,63}$")]
Age = Annotated[int, Range(1, LIFETIME_S_MAX)]
BATCH_COUNT_MAX: Final = 1_000


class AgentItem(TypedDict):
    """One agent of a batch. Without capabilities it gets the default of `hive agent issue`."""

    name: str
    capabilities: NotRequired[Grants]


class IssuedAgent(TypedDict):
    """A new agent."""

    name: str
    inception: str
    token: NotRequired[str]


class IssuedAgents(TypedDict):
    """In the order of the request."""

    agents: list[IssuedAgent]


@operation(cost=Cost.ANSWER)
async def invite(
    call: Call,
    name: str,
    kind: str = "node",
    region: str = "",
    capabilities: Grants = (),
    hours: int = 24,
    zone: str = "",
    cell: str = "",
    writer: Annotated[bool, "Let the node issue agents, and join with one."] = False,
    uses: Annotated[int, Range(1, USES_MAX), "How many nodes may join with it."] = 1,
    standby: Annotated[bool, "Hand over the issuer key, and share agents and tokens."] = False,
) -> View:
    """Create an invite for a new node or agent."""
    is_own = writer and uses == 1 and not capabilities and is_one_persons_laptop(call)
    if standby:
        is_own = is_one_persons_org(call)
    if kind == "node" and not region:
        region = _default_region(call, name)
    made = await identities.invite(
        call.node,
        kind,
        name,
        region,
        zone,
        cell,
        capabilities,
        hours,
        writer=writer,
        uses=uses,
        personal=call.node.settings.namespace if is_own else "",
        standby=standby,
    )
    if standby:
        warn_of_handover(call, name, is_own_machine=is_own)
        made["is_own_machine"] = is_own
    readable = [each.get("prefix", "") for each in capabilities if "recall" in each["actions"]]
    warn_of_personal_memories(
        call, name, [""] if kind == "node" else readable, is_own_machine=is_own or standby
    )
    if kind == "node" and (failure := await announce(call, is_inviting=True)):
        call.warnings.append(f"{name} will not know where your projects are: {failure}")
    return made


def _default_region(call: Call, name: str) -> str:
    """The region of the node that the invitee replaces, or else this node's.

    Residency rules trust a node's region, so this warns if the organisation has used several.
    """
    own = call.node.own
    known = (tenure.entry.member for tenure in call.node.roster.history())
    members = [member for member in known if member.org == own.org]
    namesakes = (member for member in members if member.name == name)
    replaced = max(namesakes, key=lambda member: member.not_after_ms, default=None)
    region = replaced.region if replaced else own.region
    if any(member.region != own.region for member in members):
        source = f"the earlier {name}" if replaced else "this node"
        call.warnings.append(
            f"the new node will be in the region {region}, like {source}, and receive data that "
            "must stay there; if it runs elsewhere, invite it again with --region"
        )
    return region


@operation(name="agents", read_only=True, cost=Cost.ANSWER)
async def list_agents(
    call: Call,
    prefix: Annotated[Name, "Only names that start with this text."] = "",
    assertion: Annotated[str, Range(0, 255), "Only agents with this assertion."] = "",
    used_within_s: Annotated[Age | None, "Only agents that made a call this recently."] = None,
    idle_for_s: Annotated[Age | None, "Only agents that made no call for this long."] = None,
    after: Annotated[Name, "The `next` of the previous page."] = "",
    limit: Annotated[int, Range(1, BATCH_COUNT_MAX)] = BATCH_COUNT_MAX,
    only: Annotated[agents.AgentList | None, "Fill only this list, and page through it."] = None,
) -> View:
    """List this node's agents by name, with their rights, assertions and last use."""
    wanted = AgentFilter(
        after=after,
        prefix=prefix,
        assertion=assertion,
        used_since_ms=max(1, call.now_ms - used_within_s * 1_000) if used_within_s else 0,
        used_until_ms=max(0, call.now_ms - idle_for_s * 1_000) if idle_for_s else NEVER_MS,
    )
    return await agents.agent_page(call.node, wanted, limit, only)


@operation(cost=Cost.ANSWER)
async def agent_issue_many(
    call: Call,
    items: Annotated[Sequence[AgentItem], Range(1, BATCH_COUNT_MAX)],
    hours: int = 24,
    tokens: Annotated[bool, "Also create a bearer token for each agent."] = False,
    expires_in_s: Annotated[Age | None, "The lifetime of those tokens."] = None,
) -> IssuedAgents:
    """Issue up to 1,000 agents with derived keys. If one item is invalid, none is issued."""
    wanted = [(each["name"], each.get("capabilities", ())) for each in items]
    made = await agents.issue_agents(call.node, wanted, hours)
    names = {Inception(each.record.inception): each.record.name for each in made}
    issued = [IssuedAgent(name=name, inception=id.hex()) for id, name in names.items()]
    created = await create_tokens(call, names, expires_in_s, "") if tokens else ()
    for agent, token in zip(issued, created, strict=False):
        agent["token"] = token["token"]
    return {"agents": issued}


@operation(cost=Cost.ANSWER)
async def agent_issue(
    call: Call,
    name: str,
    capabilities: Grants = (),
    hours: int = 24,
    ssh_keys: Sequence[str] = (),
    custody: Custody = "",
    public_key: Annotated[str, "From `hive agent keygen`: the agent keeps its own key."] = "",
    if_missing: Annotated[bool, "Succeed if it exists, valid, with these rights and key."] = False,
) -> View:
    """Issue an agent with narrowed capabilities; its key is here, in a device or its own."""
    if public_key and (custody or ssh_keys):
        raise ConfigError("a key has one custody", hint="give only `public_key`")
    node = call.node
    if if_missing and (
        found := await existing_agent(node, name, capabilities, ssh_keys, custody, public_key)
    ):
        return found | {"changed": False}
    if public_key:
        made = await agents.issue_for_client(node, name, capabilities, hours, public_key)
    else:
        async with changing_keys(call, custody):
            made = await agents.issue_agent(node, name, capabilities, hours, ssh_keys, custody)
    return made | ({"changed": True} if if_missing else {})


@operation(cost=Cost.ANSWER)
async def agent_session(call: Call, name: str) -> View:
    """Create a one-hour software key that signs in place of an agent's own."""
    return await agents.open_session(call.node, name)


@operation(cost=Cost.ANSWER)
async def agent_renew(call: Call, name: str) -> View:
    """Renew an agent's record now."""
    return await agents.renew_agent(call.node, name)


@operation(cost=Cost.ANSWER)
async def agent_set_namespace(call: Call, name: str, namespace: str) -> View:
    """Confirm or change the default namespace of an agent that cannot use the node's own."""
    chosen = await agents.set_namespace(call.node, name, namespace)
    kind = call.node.kinds.default_namespaces.name
    await deliver_to_standbys(call, kind, "the agent keeps its former default there")
    return chosen


@operation(cost=Cost.ANSWER)
async def agent_join(call: Call, invite: str, custody: Custody = "") -> View:
    """Enrol an agent of this node with an invite from a node that can issue."""
    async with changing_keys(call, custody):
        made = await agents.join_agent(call.node, invite, custody)
    return agents.agent_view(call.node, made.name, agents.own_agent(call.node, made.name))


@operation(read_only=True, cost=Cost.ANSWER)
async def org_records(call: Call) -> View:
    """Return the records that a renewal starts from: roots, this organisation, its issuers."""
    node = call.node
    found = lineage(node.trust, node.own.org, call.now_ms)
    records = [base64.b64encode(envelope).decode("ascii") for envelope in found]
    revoked = [issuer.hex() for issuer in revoked_issuers(node.trust)]
    return {"federation": node.federation.hex(), "records": records, "revoked": revoked}


@operation(cost=Cost.ANSWER)
async def admit_records(call: Call, records: Sequence[Encoded]) -> View:
    """Verify and store trust records, send them to peers, and run the renewals that are due."""
    if len(records) > ITEM_COUNT_MAX:
        raise ConfigError(
            f"{len(records)} records", hint=f"at most {ITEM_COUNT_MAX} items per request"
        )
    envelopes = [_decoded(record, "a record") for record in records]
    parsed = await paced_map(parse_untrusted, envelopes)
    new = sum(call.node.trust.recalled(each.id) is None for each in parsed)
    outcomes = await call.node.admit(envelopes)
    warnings = [text for each in parsed for text in await call.node.secure_seal(each.id)]
    await call.node.renewer.renew_what_is_due()
    return {"outcomes": list(outcomes), "new": new, "warnings": warnings}


@operation(cost=Cost.ANSWER)
async def issuer_schedule(call: Call, records: Sequence[str]) -> View:
    """Replace the post-dated issuer records that this node admits when they are due."""
    write = call.node.identity.renewal.check_issuer_schedule(
        [_decoded(record, "a record") for record in records]
    )
    await call.node.kinds.schedule.replace(write.value, call.now_ms)
    return {"scheduled": len(records)}


@operation(cost=Cost.ANSWER)
async def issuer_standby(
    call: Call,
    key: str = "",
    custody: Custody = "",
    label: str = "",
    invite: str = "",
    dry_run: Annotated[bool, "Only check the key or the invite."] = False,
) -> View:
    """Give this node its issuer's current key, to make it a standby or after a rotation.

    `key` is the secret key in base64, or the public key of `label` in the device `custody`.
    With a standby's `invite` instead, the node fetches the key and also shares agents and tokens.
    """
    if bool(key) == bool(invite):
        raise ConfigError("a standby needs one source of its key", hint="give `key` or `invite`")
    if invite:
        is_new = not has_redeemed(call.node, invite)
        settings = await promote(call.node, invite, is_dry_run=dry_run) if is_new else []
        return {
            "node": call.node.own.name,
            "issues": not dry_run or call.node.identity.issuer_service.is_open,
            "changed": is_new and not dry_run,
            "changed_settings": settings,
        }
    node, octets = call.node, _decoded(key, "the key")
    material: Material = octets
    if is_device(custody):
        public = PublicKey(ED25519 if len(octets) == SEED_BYTES else P256, octets)
        material = DeviceKey(custody, check_label(label), public)
    async with changing_keys(call, custody):
        public = call.node.identity.renewal.check_issuer_key(material)
        if isinstance(material, DeviceKey):
            await signing.in_thread(DeviceSigner(material, node.home.keys).check)
        if dry_run:
            return {"node": node.own.name, "issues": node.identity.issuer_service.is_open}
        node.identity.renewal.follow_rotations()
        unused = clocks.entropy(SEED_BYTES)  # the issuer's real successor is not needed here
        if ISSUER not in node.keyring.names():
            await trio.to_thread.run_sync(node.store.apply, [PutMeta(STANDBY_META, b"1")])
            node.keyring.create(ISSUER, material, unused)
        elif public != node.keyring.signer(ISSUER).public:
            node.keyring.supplant(ISSUER, material, unused)
    await node.identity.devices.resume()
    return {"node": call.node.own.name, "issues": node.identity.issuer_service.is_open}


def _decoded(text: str, what: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        raise ConfigError(f"{what} is not base64", hint="see `hive --help`") from None


@operation(destructive=True, cost=Cost.STORE)
async def rotate(call: Call, name: str, ssh_key: str = "", custody: Custody = "") -> View:
    """Rotate the key of the node or of an agent, and seal the old generation."""
    if name == NODE:
        await require_listed_key(call.node)
    async with changing_keys(call, custody):
        return await identities.rotate(call.node, name, ssh_key, custody)


@operation(read_only=True, cost=Cost.STORE)
async def propose_revocation(
    call: Call,
    name: str,
    kind: str = "member",
    reason: str = "compromised",
    by: str = "keepers",
    keep_nothing: bool = False,
    wait_s: Wait = WAIT_S,
) -> View:
    """Draft a revocation for several key holders to sign offline."""
    if kind == revocations.MEMBER and reason in revocations.REASONS and by == revocations.KEEPERS:
        subject = revocations.find_member(call.node, name)
        require_current_name(call.node, name, subject, reason)
        call.warnings += remaining_access(call.node, subject, reason, call.now_ms)
    return await revocations.propose_after_asking(
        call.node, name, kind, reason, by, keep_nothing=keep_nothing, wait_s=wait_s
    )
