"""Issues, enrols, lists and renews a node's agents.

An agent's key is in a key file, a device or ssh-agent, or is derived from a seed in the keyring.
A node that cannot issue enrols agents by invite and sends only the public key.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, Literal

import trio

from hive.api.calls.arguments import require_namespace
from hive.errors import ConfigError, StateError, StoreError
from hive.federation.file import remedy_of
from hive.memory.namespaces import COMMONS
from hive.node import clocks, config
from hive.node.concurrency.pacing import paced_map
from hive.node.credentials.public_key import parse_public_key
from hive.node.home import AGENT_PREFIX, make_pair, require_names
from hive.node.identity.agent_table import (
    CLIENT,
    ELSEWHERE,
    NEVER_MS,
    AgentFilter,
    AgentRow,
    assertions_of,
)
from hive.node.identity.agents import NewAgent, require_hours
from hive.node.identity.records import agent_renewal
from hive.node.issuer.client import not_granted_error
from hive.node.issuer.enrolment import enrol
from hive.node.namespace_aliases import real_namespace
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.node.standbys.agents.identities import SharedRecords
from hive.node.standbys.agents.keys import SharedKeyFiles
from hive.node.standbys.kinds.default_namespaces import may_write_in
from hive.node.trust import signing
from hive.protocol.refusals import STORE_FAILED, STORE_FULL
from hive.store.errors import DiskFull
from hive.trust.capability import (
    ACTIONS,
    CAPABILITY_COUNT_MAX,
    DEFAULT_ACTIONS,
    FOREVER_MS,
    RECALL,
    Capability,
    any_covers_namespace,
    covers_namespace,
    default_prefix,
    without_assertions,
)
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.identity.invite import EnrolmentRequest, Invite, prove_possession, read_invite
from hive.trust.identity.issuing import identity_of, names_of, narrowed
from hive.trust.links import issuable_of
from hive.trust.records import AgentRecord
from hive.wire.ids import DIGEST_BYTES, Digest, Inception, RecordId

KEY_FILE_COUNT: Final = 64
"""Agents that are issued one at a time get a key file until the keyring has this many.

A small home thus has a key file for each agent, and half of the keyring is left for devices.
"""

AgentList = Literal["agents", "other_agents"]


def capabilities_of(plain: Sequence[Mapping[str, Any]]) -> tuple[Capability, ...]:
    """Capabilities as users write them: prefix, action names, regions, assertions."""
    if len(plain) > CAPABILITY_COUNT_MAX:
        raise ConfigError(
            f"too many capabilities: {len(plain):,}, and the limit is {CAPABILITY_COUNT_MAX}",
            hint="allow a common parent namespace, which includes those below it",
        )
    found = []
    for each in plain:
        _require_capability(each)
        actions = 0
        for name in each.get("actions", ()):
            if name not in ACTIONS:
                known = ", ".join(ACTIONS)
                raise ConfigError(f"unknown action {name!r}", hint=f"known actions: {known}")
            actions |= ACTIONS[name]
        if not actions:
            raise ConfigError("a capability needs an action", hint=f"of {', '.join(ACTIONS)}")
        regions, assertions = tuple(each.get("regions", ())), tuple(each.get("assertions", ()))
        found.append(Capability(each.get("prefix", ""), actions, regions, assertions, FOREVER_MS))
    return tuple(found)


def _require_capability(plain: Mapping[str, Any]) -> None:
    """Raises `ConfigError` for an unknown field, a wrong type or an invalid prefix."""
    lists = ("actions", "regions", "assertions")
    for name, value in plain.items():
        is_list = isinstance(value, list | tuple) and all(isinstance(v, str) for v in value)
        if not (is_list if name in lists else name == "prefix" and isinstance(value, str)):
            raise ConfigError(
                f"invalid capability field {name!r}",
                hint="expected prefix (a string) and actions, regions and assertions (lists of "
                "strings)",
            )
    if prefix := plain.get("prefix", ""):
        require_namespace(prefix)  # what covers nothing would hold the agent's name for ever


def wanted_rights(node: Node, plain: Sequence[Mapping[str, Any]]) -> tuple[Capability, ...]:
    """The requested capabilities; by default, the issuer's within `DEFAULT_ACTIONS`."""
    if plain:
        return _with_real_names(node, capabilities_of(plain))
    rights = (replace(right, actions=right.actions & DEFAULT_ACTIONS) for right in _issuable(node))
    return tuple(right for right in rights if right.actions)


def _issuable(node: Node) -> tuple[Capability, ...]:
    found = node.identity.issuer_service.agent_parent()
    return without_assertions(issuable_of(found[0].record)) if found else ()


def all_rights(node: Node) -> list[View]:
    """All that this node may give an agent except assertions, as `capabilities_of` reads it."""
    return [
        {"prefix": right.prefix, "actions": names_of(right.actions), "regions": right.regions}
        for right in _issuable(node)
    ]


def _with_real_names(node: Node, grants: Sequence[Capability]) -> tuple[Capability, ...]:
    """Resolves aliases in a new agent's grants, so that its default namespace is no partner's.

    `commons` keeps its real meaning. So does a name whose private namespace another grant covers,
    as when a host gets all of its user's rights.
    """
    resolved = []
    for grant in grants:
        real = real_namespace(node, grant.prefix)
        is_kept = covers_namespace(COMMONS, grant.prefix) or any(
            covers_namespace(other.prefix, real) for other in grants
        )
        resolved.append(grant if is_kept else replace(grant, prefix=real))
    return tuple(resolved)


def _capability_views(capabilities: Sequence[Capability]) -> list[View]:
    return [
        {
            "prefix": each.prefix,
            "actions": list(names_of(each.actions)),
            "regions": list(each.regions),
            "assertions": list(each.assertions),
            "not_after_ms": each.not_after_ms,
        }
        for each in capabilities
    ]


def agents(node: Node) -> list[View]:
    """The agents that have a key file."""
    return [
        agent_view(node, name, signed) for name, signed in node.identity.renewal.agents().items()
    ]


async def agent_page(
    node: Node, wanted: AgentFilter, count: int, only: AgentList | None = None
) -> View:
    """Matching agents by name; `next` is the `after` of the next page, or None.

    An issuer also lists the agents of other nodes, except by last use, which it does not know.
    """
    await node.standbys.settled()
    listed, last = await node.agents.page(wanted, count)
    if only == "other_agents":
        listed, last = [], ""
    others: list[Signed[AgentRecord]] = []
    is_by_use = wanted.used_since_ms or wanted.used_until_ms != NEVER_MS
    if node.identity.issuer_service.is_open and not is_by_use and only != "agents":
        others, last_other = await node.agent_directory.page(wanted, count)
        last = min(filter(None, (last, last_other)), default="")
    if last:
        listed = [agent for agent in listed if agent.row.name <= last]
        others = [signed for signed in others if signed.record.name <= last]
    return {
        "agents": [_view(node, *agent) for agent in listed],
        "other_agents": await paced_map(lambda signed: _other_view(node, signed), others),
        "next": last or None,
    }


def _other_view(node: Node, signed: Signed[AgentRecord]) -> View:
    record = signed.record
    view = _view(node, AgentRow(record.name, Inception(record.inception), ELSEWHERE), signed, 0)
    parent = node.trust.chain_of(RecordId(record.parent_record))
    return {**view, "node": (parent.name or None) if parent else None}


async def publish_agents(node: Node) -> None:
    """Waits until the connected standbys, or else the issuer, know this node's new agents."""
    await node.standbys.flush()
    await node.agent_reports.flush()


async def publish_key(node: Node, agent: bytes) -> None:
    """`publish_agents` for an agent whose key file or record has changed."""
    node.standbys.changed(SharedKeyFiles.name, [agent])
    node.standbys.changed(SharedRecords.name, node.agent_directory.series_of(agent))
    node.agent_reports.changed([agent])
    await publish_agents(node)


def agent_view(node: Node, name: str, signed: Signed[AgentRecord]) -> View:
    """What `hive agent list` shows of one agent."""
    row = node.agents.row(name, signed.record)
    return _view(node, row, signed, node.agents.last_use_ms(row.inception))


def _view(node: Node, row: AgentRow, signed: Signed[AgentRecord], last_use_ms: int) -> View:
    record, now = signed.record, clocks.read()
    node.trust.load(signed.id, now.wall_us // 1_000)
    return {
        "name": row.name,
        "inception": record.inception.hex(),
        "generation": record.generation,
        "record": signed.id.hex(),
        "valid": node.records.live_chain(signed.id, now) is not None,
        "revoked": node.records.is_revoked(signed.id),
        "key": row.custody,
        "key_digests": [record.key.digest.hex(), record.next_key_digest.hex()],
        "origin": row.origin,
        "custody_class": record.custody_class,
        "not_after_ms": record.not_after_ms,
        "last_use_ms": last_use_ms or None,
        "assertions": assertions_of(record),
        "capabilities": _capability_views(record.capabilities),
    }


async def issue_agents(
    node: Node, items: Sequence[tuple[str, Sequence[Mapping[str, Any]]]], hours: int
) -> list[Signed[AgentRecord]]:
    """Issues an agent with a derived key for each name and list of capabilities."""
    wanted = await paced_map(
        lambda item: NewAgent(item[0], wanted_rights(node, item[1]), hours), items
    )
    await node.standbys.settled()
    made = await node.agents.create(wanted)
    await record_defaults(node, [signed.record for signed in made])
    await publish_agents(node)
    return made


async def issue_agent(
    node: Node,
    name: str,
    capabilities: Sequence[Mapping[str, Any]],
    hours: int,
    ssh_keys: Sequence[str] = (),
    custody: str = "",
) -> View:
    """Issues one agent. Its key is created here, or in a device, or is already in ssh-agent.

    `ssh_keys` are two keys of the ssh-agent, by comment or fingerprint: the agent's, and the one
    that its first rotation will reveal.
    """
    require_hours(hours)
    if len(ssh_keys) not in (0, 2):
        raise ConfigError(
            f"expected 2 ssh keys, got {len(ssh_keys)}",
            hint="specify the agent's key and its successor",
        )
    require_names(name)
    await node.standbys.settled()
    has_file = custody or ssh_keys or node.signers.public(AGENT_PREFIX + name)
    if has_file or not _derives_keys(node):
        async with node.agents.creating:
            view = await _issue_with_file(node, name, capabilities, hours, ssh_keys, custody)
        await publish_key(node, bytes.fromhex(view["inception"]))
        return view
    (made,) = await issue_agents(node, [(name, capabilities)], hours)
    make_default(node, made.record)
    return agent_view(node, name, made)


async def issue_for_client(
    node: Node, name: str, capabilities: Sequence[Mapping[str, Any]], hours: int, public_key: str
) -> View:
    """Issues an agent whose private key the node never sees."""
    key, next_digest = parse_public_key(public_key)
    inception = identity_of(AgentRecord, node.identity.issuer_service.org, key, next_digest)
    if row := node.agents.table.of(inception):
        hint = "create one key file for each agent"
        raise StateError(f"agent {row.name!r} already has this key", hint=hint)
    rights = wanted_rights(node, capabilities)
    new = NewAgent(name, rights, hours, key=key, next_key_digest=next_digest, custody_class=CLIENT)
    await node.standbys.settled()
    (made,) = await node.agents.create([new])
    await record_defaults(node, [made.record])
    await publish_agents(node)
    return agent_view(node, name, made)


def _derives_keys(node: Node) -> bool:
    derived = node.signers.derived
    return bool(derived.seeds or derived.of_standbys) or len(node.keyring.names()) >= KEY_FILE_COUNT


async def _issue_with_file(
    node: Node,
    name: str,
    capabilities: Sequence[Mapping[str, Any]],
    hours: int,
    ssh_keys: Sequence[str],
    custody: str,
) -> View:
    wanted = wanted_rights(node, capabilities)
    parent, _ = node.identity.issuer_service.require_agent_parent()
    narrowed(issuable_of(parent.record), wanted)  # raises before a key is made
    node.agents.require_free(name)
    if custody and ssh_keys:
        raise ConfigError("a key has one custody", hint="give either `custody` or `ssh_keys`")
    if custody:
        await signing.in_thread(node.keyring.ensure, AGENT_PREFIX + name, custody)
    key, following = await _keys(node, AGENT_PREFIX + name, ssh_keys)
    if ssh_keys and not capabilities and (known := _issued_before(node, name, following)):
        await open_session(node, name)
        return agent_view(node, name, known)
    made = await signing.run(
        node.identity.issuer_service.agent,
        name=name,
        key=key,
        next_key_digest=following,
        custody_class=node.signers.named(AGENT_PREFIX + name).custody_class,
        capabilities=wanted,
        hours=hours,
    )
    node.signers.refresh()
    await admit_own(node, [made.to_bytes()])
    make_default(node, made.record)
    await record_defaults(node, [made.record])
    if not node.signers.is_fast(key):
        await open_session(node, name)
    return agent_view(node, name, made)


def _issued_before(node: Node, name: str, following: Digest) -> Signed[AgentRecord] | None:
    """The unrevoked agent that these ssh-agent keys belonged to before its key file was lost.

    A new record would give it the default capabilities, and undo its rotations.
    """
    node.signers.refresh()
    known, trust = node.identity.renewal.agent(name), node.trust
    if known is None or (known.record.name, known.record.next_key_digest) != (name, following):
        return None
    chain = trust.chain_of(known.id)
    return known if chain and not trust.locally_ended_by(chain) else None


def make_default(node: Node, made: AgentRecord) -> None:
    """Makes a home's first agent the default for commands."""
    if node.settings.agent:
        return
    prefix = default_prefix(made.capabilities, node.access.is_private)
    kept = config.load(node.home.config_file, environment={})
    node.settings, kept = (
        replace(each, agent=made.name, namespace=each.namespace or prefix)
        for each in (node.settings, kept)
    )
    config.write(node.home.config_file, kept)


async def record_defaults(node: Node, made: Sequence[AgentRecord]) -> None:
    rights = [(record.inception, record.capabilities) for record in made]
    await node.kinds.default_namespaces.record(rights, node.settings.namespace)


async def set_namespace(node: Node, name: str, given: str) -> View:
    """Confirms or changes a derived default namespace."""
    require_namespace(namespace := real_namespace(node, given))
    await node.standbys.settled()
    agent = node.agents.find(name)
    if agent is None or (signed := node.agents.newest_record(agent)) is None:
        raise StateError(f"no agent {name!r} on this node", hint="see `hive agent list`")
    rights = signed.record.capabilities
    if may_write_in(rights, node.settings.namespace):
        raise ConfigError(
            f"{name}'s default is this node's `namespace` setting, {node.settings.namespace}",
            hint="change that setting in config.toml, which applies to every agent that may use it",
        )
    is_reader = not any(right.actions & ~RECALL for right in rights)
    prefixes = [right.prefix for right in rights if is_reader or right.actions & ~RECALL]
    if not any_covers_namespace(prefixes, namespace):
        hint = f"choose one of {', '.join(dict.fromkeys(prefixes))}, or a namespace below"
        raise ConfigError(f"{name} may not use {namespace}", hint=hint)
    await node.kinds.default_namespaces.choose(agent, namespace)
    return {"name": name, "namespace": namespace, "shared": not node.access.is_private(namespace)}


async def _keys(node: Node, key_name: str, ssh_keys: Sequence[str]) -> tuple[PublicKey, Digest]:
    """The agent's public key and the digest of its successor. Creates them if they are missing."""
    if ssh_keys:
        first, second = await trio.to_thread.run_sync(
            lambda: [node.signers.outside.find(said).public for said in ssh_keys]
        )
        if first == second:
            raise ConfigError(
                "a key cannot be its own successor", hint="create a second key with `ssh-keygen`"
            )
        if key_name in node.keyring.names():
            raise StateError(f"{key_name!r} is already in the keyring", hint="choose another name")
        node.signers.outside.keep(key_name, first, second)
        return first, second.digest
    if key_name not in node.keyring.names():
        make_pair(node.keyring, key_name)
    held, following = node.keyring.signer(key_name), node.keyring.next_signer(key_name)
    return held.public, following.public.digest


async def open_session(node: Node, name: str) -> View:
    """Replaces an agent's session with a new one, signed by the agent's own key."""
    made = await node.sessions.open(name, own_agent(node, name))
    return {
        "name": name,
        "session": made.id.hex(),
        "key": made.record.key.octets.hex(),
        "not_after_ms": made.record.not_after_ms,
    }


async def admit_own(node: Node, envelopes: Sequence[bytes]) -> None:
    """Admits records signed on this node. Raises a `HiveError` unless all are stored."""
    outcomes = await node.admit(envelopes)
    if STORE_FAILED.code in outcomes or STORE_FULL.code in outcomes:
        is_full = isinstance(node.store.write_failure, DiskFull)
        is_full = is_full or not node.store.volume_space().free_bytes
        cause = "the disk is full: " if is_full else ""
        raise StoreError(
            f"{cause}the change could not be written to disk, "
            "so a restart of this node may undo it",
            hint="free disk space and repeat the command, or run it on a standby",
        )
    refused = [outcome for outcome in outcomes if outcome != "admitted"]
    if refused:
        raise StateError(f"the new record was refused: {refused[0]}", hint=remedy_of(refused[0]))


async def renew_agent(node: Node, name: str) -> View:
    """Renews an agent's record, keeping its key."""
    signed = own_agent(node, name)
    signer = node.signers.named(AGENT_PREFIX + name)
    letter = await trio.to_thread.run_sync(agent_renewal, signer, signed.id)
    reply, heard = await node.renewer.request(letter)
    if reply is None:
        raise not_granted_error(f"{name!r} was not renewed", heard)
    await admit_own(node, reply.records)
    await publish_key(node, signed.record.inception)
    return agent_view(node, name, own_agent(node, name))


def own_agent(node: Node, name: str) -> Signed[AgentRecord]:
    """An agent that this node can sign for, by name; raises `StateError`."""
    signed = node.agents.signed(name)
    if signed is None:
        raise StateError(f"no agent {name!r} on this node", hint="see `hive agent list`")
    if node.agents.row(name, signed.record).custody == CLIENT:
        raise StateError(f"agent {name!r} keeps its own key", hint="its client renews it")
    return signed


async def join_agent(node: Node, invite_text: str, custody: str) -> AgentRecord:
    """Enrols an agent by invite. It becomes the default agent if there is none yet."""
    invite = read_invite(invite_text.encode(), clocks.read().wall_us // 1_000)
    _require_fitting(node, invite)
    request = await signing.in_thread(_request, node, invite, custody)
    letter = node.home.path / f"{AGENT_PREFIX}{invite.name}.letter"
    records, _, _ = await enrol(letter, invite, request, node.settings.outbound_proxy)
    node.signers.refresh()
    trust = node.trust
    fresh = [each for each in records if trust.signed(parse_untrusted(each).id) is None]
    refused = [outcome for outcome in await node.admit(fresh) if outcome != "admitted"]
    if refused:
        raise StateError(f"the new record was refused: {refused[0]}", hint=remedy_of(refused[0]))
    letter.unlink()
    made = parse_untrusted(records[-1]).record
    assert isinstance(made, AgentRecord)
    make_default(node, made)
    await record_defaults(node, [made])
    if not node.signers.is_fast(made.key):
        await open_session(node, made.name)
    await publish_key(node, made.inception)
    return made


def _require_fitting(node: Node, invite: Invite) -> None:
    if invite.kind != "agent":
        raise StateError("this invite is for a node", hint="use `hive join` in another home")
    if invite.federation != node.federation:
        raise StateError(
            "this invite is for another federation", hint="use a node of that federation"
        )
    require_names(invite.name)
    if node.agents.signed(invite.name):
        raise StateError(
            f"agent {invite.name!r} already exists on this node",
            hint="ask for an invite under another name",
        )


def _request(node: Node, invite: Invite, custody: str) -> EnrolmentRequest:
    name = AGENT_PREFIX + invite.name
    node.keyring.ensure(name, custody)
    held = node.keyring.signer(name)
    return EnrolmentRequest(
        kind="agent",
        name=invite.name,
        key=held.public,
        next_key_digest=node.keyring.next_signer(name).public.digest,
        datagram_key=bytes(DIGEST_BYTES),
        region="",
        zone="",
        cell="",
        storage_backends=(),
        custody_class=held.custody_class,
        possession=prove_possession(invite.secret, held.key),
    )
