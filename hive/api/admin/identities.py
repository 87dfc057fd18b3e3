"""Creates invites and rotates keys."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, cast

import trio

from hive.api.admin.agents import admit_own, capabilities_of, own_agent, publish_key
from hive.api.promotion import mark_own_record
from hive.custody.location import PKCS11, VAULT, is_device
from hive.custody.signer import Signer
from hive.errors import ConfigError, NotPermitted, StateError
from hive.federation.invites import STANDBY, WRITER, parse_invite, write_token
from hive.federation.renewal import ENROL_ANEW, ROTATED_AWAY, revoked_issuers
from hive.node import clocks
from hive.node.concurrency.committing import commit_in_order
from hive.node.home import AGENT_PREFIX, NODE, require_agent_name, require_record_name
from hive.node.identity.agents import next_key_missing
from hive.node.identity.records import upcoming_datagram_key
from hive.node.identity.rotation import (
    Member,
    end_former_generations,
    member,
    record_begun,
    signed_by_issuer,
)
from hive.node.issuer.cosigning import end_of
from hive.node.issuer.own_machines import marked
from hive.node.issuer.standby_role import standby_rights
from hive.node.node import Node
from hive.node.placement import CELL, ZONE, require_place, require_region
from hive.node.presentation.views import View
from hive.node.trust import signing
from hive.node.trust.seals import NOT_COLLECTED
from hive.protocol.seals.head_collection import CollectedHeads
from hive.trust.capability import ISSUE_AGENT, Capability, default_prefix, without_assertions
from hive.trust.crypto.armour import armour, unarmour
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.identity.invite import (
    INVITE,
    RULES_BYTES_MAX,
    SECRET_BYTES,
    StorageRules,
    invite_id,
    with_checkpoint,
    with_rules,
)
from hive.trust.identity.issuing import NodePlace
from hive.trust.identity.rotation import next_generation
from hive.trust.links import commitment_of
from hive.trust.records import AgentRecord
from hive.trust.revocation import RETIRED, ROTATED
from hive.wire.codec import encode
from hive.wire.ids import Inception


def _storage_rules(node: Node, allowed: Sequence[Capability]) -> StorageRules:
    """This node's rules, and for a writer with limited rights the prefixes that it may store."""
    prefixes = tuple(dict.fromkeys(right.prefix for right in allowed))
    interest = prefixes if all(prefixes) else ()
    rules = node.settings.residency, node.settings.retention, interest
    if len(encode(rules)) > RULES_BYTES_MAX:
        raise ConfigError(
            "this node has more `residency` and `retention` rules than fit into an invite",
            hint="convert them with `hive policy propose --from-settings`, and remove the settings",
        )
    return StorageRules(*rules)


async def invite(
    node: Node,
    kind: str,
    name: str,
    region: str,
    zone: str,
    cell: str,
    capabilities: Sequence[Mapping[str, Any]],
    hours: int,
    *,
    writer: bool = False,
    uses: int = 1,
    personal: str = "",
    standby: bool = False,
) -> View:
    """An invite, kept in the ledger before it is shown; an empty zone or cell binds nobody."""
    if kind not in ("node", "agent"):
        raise ConfigError(f"{kind!r} cannot be invited", hint="node or agent")
    if not node.networking.addresses.invite_addresses:
        raise StateError(
            "this node is not listening on any address", hint="start it first: `hive up`"
        )
    region = region or node.own.region
    require_place(NodePlace(region, zone or ZONE, cell or CELL))
    if name:
        (require_agent_name if kind == "agent" else require_record_name)(name)
    if writer and kind != "node":
        raise ConfigError("only a node can be invited as a writer", hint="omit `writer`")
    if standby and (kind != "node" or uses > 1 or capabilities):
        hint = "omit `kind`, `uses` and `capabilities`, or use `writer` instead"
        raise ConfigError("a standby is one node with all of the issuer's rights", hint=hint)
    wanted = capabilities_of(capabilities)
    # The invitee does not know yet which namespaces are private, so its default goes first.
    default = default_prefix(wanted, node.access.is_private)
    wanted = tuple(sorted(wanted, key=lambda right: right.prefix != default))
    if issuer := node.identity.issuer_service.issuer():
        require_region(region, issuer[0].record.regions)
        if standby:
            wanted = standby_rights(issuer[0].record, personal)
        elif writer:
            wanted = wanted or without_assertions(issuer[0].record.capabilities)
            wanted = tuple(replace(each, actions=each.actions | ISSUE_AGENT) for each in wanted)
            wanted = marked(wanted, personal) if personal else wanted
    has_rules = kind == "node" and not standby  # a standby gets its settings with its keys
    allowed = wanted if writer and capabilities else ()
    rules = _storage_rules(node, allowed) if has_rules else StorageRules()
    reachable = node.identity.relays.for_invite()
    if not standby:
        reachable = node.kinds.invites.with_standbys(reachable)
    secret = reachable.secret(clocks.entropy(SECRET_BYTES))
    if standby and issuer:
        role = node.identity.issuer_service.standby_role
        await commit_in_order(node.store, [role.add_invite(invite_id(secret), personal)])
        await mark_own_record(node)
    text, ledger = node.identity.issuer_service.invite(
        kind=kind,
        name=name,
        region=region,
        zone=zone,
        cell=cell,
        capabilities=wanted,
        addresses=reachable.addresses,
        secret=secret,
        hours=hours,
        uses=uses,
    )
    await commit_in_order(node.store, [ledger])
    await node.kinds.invites.deliver()
    if kind == "node":
        body = with_checkpoint(unarmour(INVITE, text.encode()), node.governance.checkpoint())
        body = with_rules(body, rules)
        form = STANDBY if standby else WRITER
        text = (
            write_token(form, body) if writer or standby else armour(INVITE, body).decode("ascii")
        )
    return {
        "invite": text,
        "name": name,
        "kind": kind,
        "hours": hours,
        "expires_ms": parse_invite(text).not_after_ms,
        "uses": uses,
        "addresses": list(reachable.addresses),
        "relays": list(reachable.relays),
        "is_name_in_use": uses == 1 and _is_in_use(node, name),
    }


def _is_in_use(node: Node, name: str) -> bool:
    """Whether a valid member of our organisation has this name. Its replacement may reuse it."""
    now = clocks.read()
    named = node.trust.named(name, now.wall_us // 1_000) if name else ()
    return any(
        each.record.org == node.own.org and node.records.live_chain(each.id, now) for each in named
    )


async def rotate(node: Node, name: str, ssh_key: str = "", custody: str = "") -> View:
    """The committed key takes over and commits to another; then the old generation ends.

    `ssh_key` names the key after the next one where the agent's keys lie in an ssh-agent.
    Moving to another `custody` takes two rotations, because the next key is already committed.
    """
    key_name = NODE if name == NODE else AGENT_PREFIX + name
    if is_device(custody) and name == NODE:
        hint = "it signs every receipt and TLS handshake; omit --custody"
        raise ConfigError("the node key stays in software", hint=hint)
    if custody and (ssh_key or key_name in node.signers.outside.names()):
        hint = "issue a new agent with `hive agent issue NAME --custody URI`"
        raise ConfigError("a key cannot move to or from ssh-agent", hint=hint)
    if name != NODE and node.agents.signed(name) and not node.signers.public(key_name):
        agent = own_agent(node, name)
        _require_rotatable(node, name, cast("Signed[Member]", agent))
        if ssh_key:
            raise ConfigError(f"the key {name!r} is not in an ssh-agent", hint="omit --ssh-key")
        if not custody:
            return await _rotate_derived(node, agent)
        await node.agents.move_to_key_file(agent)
    if key_name in node.keyring.names() and node.keyring.rotations_to(key_name, custody) > 1:
        await _rotate_once(node, name, key_name, ssh_key, custody)
    done = await _rotate_once(node, name, key_name, ssh_key, custody)
    await node.sessions.renew(node.identity.renewal.agents())
    return done


async def _rotate_once(node: Node, name: str, key_name: str, ssh_key: str, custody: str) -> View:
    old = member(node, key_name)
    if old is None:
        raise StateError(
            f"no key {name!r} on this node", hint="use `node`, or an agent from `hive agent list`"
        )
    _require_rotatable(node, name, old)
    outside = node.signers.outside if key_name in node.signers.outside.names() else None
    revealed = (outside or node.keyring).next_signer(key_name)
    following = await _following(node, name, key_name, ssh_key, custody)
    make = partial(
        next_generation,
        old=old,
        key=revealed.public,
        next_digest=following.digest,
        now_ms=clocks.read().wall_us // 1_000,
        datagram_key=upcoming_datagram_key(node.keyring) if name == NODE else b"",
        custody_class=_new_class(old.record, revealed),
    )
    node.signers.refresh()
    await record_begun(node, key_name, old.record.generation + 1)
    reply = await signed_by_issuer(node, old.record, revealed, make)
    await admit_own(node, reply.records)
    if outside:
        outside.promote(key_name, following)
    else:
        # The issuer may have granted an earlier attempt, which commits to another staged key.
        committed, _ = commitment_of(parse_untrusted(reply.records[-1]).record)
        if not node.keyring.advance(key_name, [revealed.public], committed):
            node.keyring.promote(key_name)
    node.signers.refresh()
    if name == NODE:
        node.renewer.adopt(reply.leaf)
        if await node.identity.certificate.reissue_in_device():
            node.networking.listener.present_identity()
    return await _seal_old_key(node, name, key_name, revealed)


async def _rotate_derived(node: Node, agent: Signed[AgentRecord]) -> View:
    """No file changes: the new record's generation says which key to derive."""
    if node.standbys.is_member:  # the agent may come from another standby's seed
        async with node.agents.creating:
            await node.agents.ensure_seed()
    old = agent.record
    derived = node.signers.derived
    name = row.name if (row := node.agents.table.of(old.inception)) else old.name
    key_name = AGENT_PREFIX + name
    generation = old.generation + 1
    revealed = derived.find(old.name, generation, old.next_key_digest)
    if revealed is None:
        raise next_key_missing(old.name)
    make = partial(
        next_generation,
        old=agent,
        key=revealed.public,
        next_digest=derived.after(revealed, old.name, generation).public.digest,
        now_ms=clocks.read().wall_us // 1_000,
    )
    await record_begun(node, key_name, generation)
    await admit_own(node, (await signed_by_issuer(node, old, revealed, make)).records)
    node.agents.follow_rotation(Inception(old.inception))
    return await _seal_old_key(node, name, key_name, revealed)


async def _seal_old_key(node: Node, name: str, key_name: str, revealed: Signer) -> View:
    if name != NODE and (agent := member(node, key_name)):
        await publish_key(node, agent.record.inception)  # standbys switch before the old key ends
    collected: dict[str, CollectedHeads] = {}
    standing = await end_former_generations(node, collected)
    report = node.identity.head_collector.report(collected.get(key_name, NOT_COLLECTED))
    if (new := member(node, key_name)) and (revocation := end_of(node.trust, new.record)):
        report["warnings"] += await node.secure_seal(revocation)
    elif name != NODE and node.standbys.members():
        report["warnings"].append(
            "the old key stays valid until every standby has reported its writes; "
            "start those that `hive peers` shows as absent, or revoke them"
        )
    return {
        "name": name,
        "key": revealed.public.octets.hex(),
        "custody_class": revealed.custody_class,
        "is_old_key_ended": key_name not in standing,
        **report,
    }


def _new_class(old: Member, revealed: Signer) -> str:
    """The class changes only for moves to or from a device."""
    is_move = {old.custody_class, revealed.custody_class} & {PKCS11, VAULT}
    return revealed.custody_class if is_move else old.custody_class


def _require_rotatable(node: Node, name: str, old: Signed[Member]) -> None:
    chain = node.trust.chain_of(old.id)
    ended = node.trust.locally_ended_by(chain) if chain else None
    if ended is not None and ended.reason == RETIRED:
        raise NotPermitted(
            f"{name!r} was permanently retired", hint="create a new identity under another name"
        )
    if ended is not None and ended.reason == ROTATED:
        raise NotPermitted(f"this key of {name!r} was replaced by a rotation", hint=ROTATED_AWAY)
    if chain is not None and chain.issuer in revoked_issuers(node.trust):
        raise NotPermitted(f"the issuer of {name!r} was revoked", hint=ENROL_ANEW)


async def _following(node: Node, name: str, key_name: str, ssh_key: str, custody: str) -> PublicKey:
    """The key after the next one: staged here, or named in the ssh-agent."""
    outside = node.signers.outside
    if key_name not in outside.names():
        if ssh_key:
            raise ConfigError(f"the key {name!r} is not in an ssh-agent", hint="omit --ssh-key")
        count = node.keyring.rotations_to(key_name, custody)
        return (await signing.in_thread(node.keyring.prepare, key_name, custody, count))[0].public
    if not ssh_key:
        raise ConfigError(
            f"the keys of {name!r} are in an ssh-agent",
            hint="specify the next key's successor with --ssh-key",
        )
    following = (await trio.to_thread.run_sync(outside.find, ssh_key)).public
    if following in (outside.entry(key_name).public, outside.entry(key_name).following):
        raise ConfigError(f"{ssh_key!r} has already been committed to", hint="create a new key")
    return following
