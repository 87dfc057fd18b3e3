"""Operator operations on key custody."""

from __future__ import annotations

from typing import Annotated, Literal

import trio

from hive.api.admin.agents import admit_own
from hive.api.admin.invites import cancel_exposed_invites
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.standby_delivery import deliver_to_standbys
from hive.custody import device
from hive.custody.file import FileKeyring
from hive.custody.location import is_device, parse
from hive.errors import NotPermitted
from hive.federation import rotation
from hive.federation.ceremony import combine_ceremony, sign_ceremony
from hive.federation.file import Founded, founded_of, lineage, read_federation
from hive.federation.renewal import ENROL_ANEW, revoked_issuers
from hive.node.home import AGENT_PREFIX, ISSUER, ORG, ROOT
from hive.node.identity.records import agent_renewal
from hive.node.identity.recovered_keys import rotations_since_backup
from hive.node.monitoring.federation import copies
from hive.node.monitoring.resources.custody import status
from hive.node.presentation.views import View
from hive.node.standbys.kinds.workloads import WorkloadRules
from hive.node.trust import signing
from hive.trust.identity.standbys import is_issuer_key_stolen, stolen_nodes
from hive.trust.links import keys_of

Custody = Annotated[str, "Where to generate keys: `file`, or the URI of a token or of Vault."]


def changing_keys(call: Call, custody: str) -> trio.Lock:
    """Checks a `custody` argument, and returns the lock to hold while keys change.

    A URI can load a library or send a file to a server: never accept one from an agent.
    """
    if is_device(custody):
        parse(custody)
    return call.node.identity.devices.changing_keys


@operation(read_only=True, cost=Cost.ANSWER)
async def keys(
    call: Call,
    with_missing: Annotated[
        bool, "Also ask which nodes have the keys that this one lacks."
    ] = False,
) -> View:
    """List this node's keys with their custody, and the state of their devices."""
    outside = call.node.signers.outside
    listed = call.node.keyring.describe()
    for name in outside.names():
        for role, key in (("current", outside.signer(name)), ("next", outside.next_signer(name))):
            listed.append({**device.describe(name, key), "role": role})
    found: View = {"keys": listed, "devices": status(call.node)}
    if rotations := rotations_since_backup(call.node.store, call.node.keyring):
        found["rotations_since"] = rotations
    if with_missing:
        found["missing"] = copies.missing_keys(call.node, await copies.take_survey(call.node))
        call.warnings += copies.key_warnings(found["missing"])
    return found


@operation(cost=Cost.ANSWER)
async def keys_unlock(call: Call, custody: str, secret: str) -> View:
    """Try a device's PIN or token once. If it is accepted, the node keeps it until it stops."""
    async with changing_keys(call, custody):
        await signing.in_thread(device.unlock, custody, secret)
    await call.node.identity.devices.resume()
    return {"devices": status(call.node)}


@operation(cost=Cost.ANSWER)
async def keys_reseed(call: Call) -> View:
    """Derive new agent keys from a new seed. Two rotations move an existing agent to it."""
    async with changing_keys(call, ""), call.node.agents.creating:
        await call.node.agents.add_seed()
    if call.node.workloads.rules.signed and stolen_nodes(call.node.trust, call.node.own.org):
        await _reseed_workloads(call)
    return {"seeds": len(call.node.signers.derived.seeds)}


async def _reseed_workloads(call: Call) -> None:
    node = call.node
    kept = "workloads still use the same seed"
    if not (node.address and node.identity.issuer_service.is_open):
        call.warnings.append(f"{kept}: repeat this command on a running first node or standby")
    else:
        await node.standbys.catch_up()
        await node.workloads.rules.reseed()
        await deliver_to_standbys(call, WorkloadRules.name, "new workloads get the old seed there")


@operation(destructive=True, cost=Cost.STORE)
async def org_rotate(
    call: Call, key: Literal["root", "org", "issuer"], custody: Custody = ""
) -> View:
    """Rotate the root, organisation or issuer key, if this node holds every key that must sign."""
    node = call.node
    own = node.trust.chain_of(node.own.record)
    if own is None or own.issuer in revoked_issuers(node.trust):
        raise NotPermitted("this node's issuer was revoked", hint=ENROL_ANEW)
    is_stolen = key == ISSUER and is_issuer_key_stolen(node.trust, own.org)
    async with changing_keys(call, custody):
        node.identity.renewal.follow_rotations()
        now_ms = signing.record_time_ms()
        founded = founded_of(node.federation, lineage(node.trust, node.own.org, now_ms), now_ms)
        records = await signing.in_thread(_rotated, founded, node.keyring, key, custody, now_ms)
        await admit_own(node, records)
        node.identity.renewal.follow_rotations()
    await node.identity.devices.resume()
    if key == ISSUER:  # this node's record must show which generation of the key it has
        await node.renewer.renew_what_is_due()
    if key == ISSUER and stolen_nodes(node.trust, own.org):
        await _renew_agents(call)
    if is_stolen:  # until now, the thief could enrol a standby that reads and adds invites
        await cancel_exposed_invites(call, "the thief of the old key", is_dry_run=False)
    if key == ISSUER and (names := _uninvited_standbys(call)):
        call.warnings.append(
            f"this node gives the new key only to invited standbys, and not to {', '.join(names)}. "
            "If you restored such a node, run `hive invite NAME --standby` here, and `hive join` "
            "there"
        )
    return {**device.describe(key, node.keyring.signer(key))}


async def _renew_agents(call: Call) -> None:
    """The previous issuer key can end only once no valid agent depends on it.

    This covers the agents with a key file. The node renews those with derived keys by itself.
    """
    node = call.node
    for name, signed in node.identity.renewal.agents().items():
        signer = node.signers.named(AGENT_PREFIX + name)
        if node.signers.is_fast(signer.public) and not node.records.is_revoked(signed.id):
            await node.renewer.renew(agent_renewal(signer, signed.id))


def _uninvited_standbys(call: Call) -> list[str]:
    node = call.node
    chains = node.identity.issuer_service.standby_role.chains(node.own.org)
    invited = {chain.recipient.node for chain in chains}
    return [member.name for member in node.standbys.members() if member.identity not in invited]


def _rotated(
    founded: Founded, keyring: FileKeyring, key: str, custody: str, now_ms: int
) -> list[bytes]:
    is_alone = {ROOT, ORG, ISSUER} <= set(keyring.names())
    if is_alone and key == ROOT:
        return rotation.rotate_sole_root(founded, keyring, custody, now_ms)
    if is_alone and key == ORG:
        root = founded.root.record
        is_alone = root.threshold == 1 and keyring.signer(ROOT).public in keys_of(root)
    if not is_alone or founded.org_of(keyring).record.threshold > 1:
        ceremony = "found succeed" if key == ROOT else f"org rotate {key}"
        raise NotPermitted(
            f"rotating the {key} key needs keys that are not on this node",
            hint=f"start a ceremony: `hive {ceremony} --dir DIR --federation FILE -o OUTPUT`",
        )
    propose = rotation.propose_org_rotation if key == ORG else rotation.propose_issuer_rotation
    proposal = propose(founded, keyring, custody, now_ms)
    combined = combine_ceremony(proposal, [sign_ceremony(proposal, keyring)], now_ms, founded)
    envelopes = read_federation(combined, now_ms).envelopes
    return [each for each in envelopes if each not in founded.envelopes]
