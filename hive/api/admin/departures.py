"""Operator operations that end an organisation's membership, and forget what it left behind."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Final, Literal

import trio

from hive.api.admin import revocations
from hive.api.admin.forget_handover import unconfirmed_forgets
from hive.api.admin.orgs import check_request, open_request
from hive.api.admin.trust import Wait
from hive.api.calls.arguments import ITEM_COUNT_MAX, DryRun, Encoded, Id, Prefix
from hive.api.calls.call import Call
from hive.api.calls.drafts import forgetting
from hive.api.calls.operation import Cost, operation
from hive.api.erasure.forgetting import Reason
from hive.api.erasure.leftovers import Leftovers
from hive.api.governance import enable_solo, read_index, require_protocol, solo_charter
from hive.api.lookup import version_ids
from hive.api.policy.actions import policy_action, policy_approve
from hive.errors import ConfigError, NotPermitted, StateError
from hive.federation.cards import ORG_KEY, ROOT_KEY
from hive.federation.ceremony import PROPOSAL, combine_ceremony, sign_ceremony
from hive.federation.file import issuers_of, read_revocation, remedy_of
from hive.federation.requests import (
    EXPEL,
    member,
    require_no_root_key,
    require_sponsoring_holder,
)
from hive.federation.seal_files import read_pages, without_pages
from hive.memory.deltas.authority import for_departed
from hive.memory.deltas.delta import PERMANENT_KINDS, Kind
from hive.memory.deltas.log import Held, State
from hive.node.approvals.pending_writes import request_approval
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.split_items import with_whole_items
from hive.node.issuer.head_collector import WAIT_S
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.node.runtime.maintenance.replication_lag import replication_status
from hive.node.trust import signing
from hive.policy.actions import Party
from hive.policy.decisions import DENY
from hive.protocol.policy.proposals import departed_forget_orgs
from hive.protocol.seals.head_pages import put_page
from hive.trust.capability import FORGET_ANY
from hive.trust.crypto.armour import SEALED_ARMOUR_BYTES_MAX, unarmour
from hive.trust.identity.departures import Departure, departures
from hive.trust.records import OrgRecord
from hive.trust.revocation import RETIRED
from hive.wire.ids import RecordId

POLL_S: Final = 0.2
PAGE_COUNT: Final = 256
_NEW_LOG: Final = (
    "the owners' votes need a governance log. With the only root key, this command starts one, "
    "which cannot be turned off; this node is its only voter, and must run for every approval. "
    "With a pool of three or more, the pool's nodes vote instead"
)


@operation(destructive=True, cost=Cost.STORE)
async def org_expel(
    call: Call,
    name: str,
    reason: Literal["retired", "compromised"] = "retired",
    wait_s: Wait = WAIT_S,
    dry_run: Annotated[bool, "Only report what it would end and cut off."] = False,
) -> View:
    """Ask the root's holders to expel an organisation, and approve if this node can."""
    node, ledger = call.node, call.node.identity.org_requests.ledger
    org = member(ledger.founded, name).record
    require_no_root_key(ledger.founded, name)
    require_sponsoring_holder(ledger.founded, ledger.org_name)
    warnings = _require_dispensable(node, org)
    drafted = await revocations.propose_after_asking(
        node, name, revocations.ORG, reason, revocations.HOLDERS, keep_nothing=False, wait_s=wait_s
    )
    proposal = drafted["proposal"].encode()
    terms = unarmour(PROPOSAL, without_pages(proposal), SEALED_ARMOUR_BYTES_MAX)
    request = replace(ledger.draft(EXPEL, name), card=terms)
    if dry_run:
        await check_request(node, request)
        warnings = [*drafted["warnings"], *warnings]
        return {"name": name, "effects": _effects(node, org, reason), "warnings": warnings}
    if pages := await trio.to_thread.run_sync(read_pages, proposal):
        # The request carries only the root. This node supplies the pages once it is signed.
        await trio.to_thread.run_sync(node.store.apply, [put_page(page) for page in pages])
        warnings.append("keep this node running until the vote ends: only it has the seal's pages")
    done = await open_request(node, request)
    return done | {"warnings": [*drafted["warnings"], *warnings, *done.get("warnings", ())]}


def _effects(node: Node, org: OrgRecord, reason: str) -> list[str]:
    """What an expulsion ends, for the person who must confirm it."""
    orgs = node.identity.org_requests.ledger.founded.current_orgs
    names = sorted({name for signed in orgs for name in signed.record.namespaces})
    holders = {name: node.access.holders.of(name) for name in names}
    shared = [name for name in names if org.inception in holders[name] and len(holders[name]) > 1]
    effects = [f"{org.name} loses access to {', '.join(shared)}."] if shared else []
    if org.name in node.networking.servers.by_name():
        effects.append(f"{org.name} is a server: members who meet only through it lose contact.")
    if unseen := [name for name in shared if node.own.org not in holders[name]]:
        witnesses = "another holder confirms" if reason == RETIRED else "two other nodes confirm"
        effects.append(
            f"This node does not hold {', '.join(unseen)}. What {org.name} wrote there is cut off, "
            f"unless {witnesses} it now."
        )
    effects.append(
        "Whoever holds what is cut off can read it with `hive cut-off list`, and keep it with "
        f"`hive cut-off restore --author {org.name}`."
    )
    return effects


@operation(destructive=True, cost=Cost.STORE)
async def org_leave(
    call: Call,
    dry_run: Annotated[bool, "Only check, and return the proposal for signing elsewhere."] = False,
    revocation: Annotated[Encoded, "That proposal, signed and combined."] = "",
    wait_s: Wait = WAIT_S,
    abandon_forgets: Annotated[bool, "Leave although no member has confirmed a forget."] = False,
) -> View:
    """Revoke this node's organisation for good, and erase what this node held for others."""
    node, ledger = call.node, call.node.identity.org_requests.ledger
    done: View = {"name": ledger.org_name, "state": "left", "warnings": []}
    if node.identity.departure.own is None:
        async with call.shared.editing:  # no forget between the check and the revocation
            if not revocation:
                drafted = await _draft_departure(node, wait_s, abandon_forgets)
                if dry_run:
                    return done | drafted | {"state": "member"}
                done["warnings"] = drafted["warnings"]
                revocation = await _signed_here(node, drafted["proposal"].encode())
            elif dry_run:
                raise ConfigError("a dry run takes no revocation", hint="omit one of them")
            await _admit_departure(node, revocation.encode())
    elif node.identity.departure.own.is_expelled:
        done["state"] = "expelled"
    if not dry_run:
        await node.identity.departure.announce()
        if own := node.identity.departure.own:
            done["warnings"] += await node.secure_seal(own.revocation.id)
        await node.identity.departure.erase()
        await node.storage.eraser.erase()
    if not node.identity.departure.is_announced:
        done["warnings"].append("no member has confirmed the revocation: keep this node running")
    return done


async def _draft_departure(node: Node, wait_s: int, abandon_forgets: bool) -> View:
    ledger = node.identity.org_requests.ledger
    require_no_root_key(ledger.founded, ledger.org_name)
    warnings = _require_dispensable(node, member(ledger.founded, ledger.org_name).record)
    if not node.identity.org_requests.addresses.live():
        raise StateError(
            "this node reaches no other organisation, so none would learn that it left",
            hint="start it with `hive up`, and try again when `hive peers` lists their nodes",
        )
    if names := await unconfirmed_forgets(node, wait_s):
        problem = f"no other organisation has confirmed the forgets in {', '.join(names[:8])}"
        if not abandon_forgets:
            raise StateError(
                problem,
                hint="try again when another holder's node is running. With `--abandon-forgets` "
                "you leave now, and the holders may keep those memories",
            )
        warnings.append(problem)
    warnings += await _await_replication(node, wait_s)
    drafted = await revocations.propose_after_asking(
        node,
        ledger.org_name,
        revocations.ORG,
        RETIRED,
        revocations.KEEPERS,
        keep_nothing=False,
        wait_s=wait_s,
    )
    return {"proposal": drafted["proposal"], "warnings": [*drafted["warnings"], *warnings]}


async def _await_replication(node: Node, wait_s: int) -> list[str]:
    """Waits for shared writes to be copied, because members fetch nothing from a revoked node."""
    ends_at = trio.current_time() + wait_s
    while True:
        behind = [
            row["namespace"]
            for row in await replication_status(node.driver, with_erased=True)
            if row["at_risk"] and len(node.access.holders.of(row["namespace"])) > 1
        ]
        if not behind:
            return []
        if trio.current_time() >= ends_at:
            return [f"no other node has confirmed the newest writes in {', '.join(behind[:8])}"]
        await trio.sleep(POLL_S)


async def _signed_here(node: Node, proposal: bytes) -> str:
    ledger = node.identity.org_requests.ledger
    org, name = member(ledger.founded, ledger.org_name).record, ledger.org_name
    if org.threshold > 1:
        raise NotPermitted(
            f"{name} needs {org.threshold} of its keepers' keys to leave",
            hint=f"use `hive org revoke {name} --kind org --reason retired -o FILE`, then `hive "
            "org sign`, `hive org combine` and `hive org admit`",
        )
    if not all(key in node.keyring.names() for key in (ROOT_KEY, ORG_KEY)):
        hint = "run this on its first node, or pass the founder's keyring with --dir"
        raise NotPermitted(f"this node does not hold the key of {name}", hint=hint)
    signature = await signing.in_thread(sign_ceremony, proposal, node.keyring)
    return combine_ceremony(proposal, [signature], signing.record_time_ms()).decode()


async def _admit_departure(node: Node, untrusted: bytes) -> None:
    founded, _ = read_revocation(untrusted, signing.record_time_ms())
    if node.own.org not in departures(founded.state):
        hint = "load other revocations with `hive org admit`"
        raise ConfigError("this revocation does not retire this node's organisation", hint=hint)
    if (outcome := (await node.admit(founded.envelopes))[-1]) != "admitted":
        raise StateError(f"the revocation was refused: {outcome}", hint=remedy_of(outcome))


def _require_dispensable(node: Node, org: OrgRecord) -> list[str]:
    """Raises if writes or the governance log would stop without `org`. Returns warnings."""
    trust, status = node.trust, node.governance.status()
    gone = {org.inception, *departures(trust)}
    silent = {each.record.inception for each in issuers_of(trust) if each.record.org in gone}
    if sum(each not in silent for each in trust.freshness_issuers) < trust.freshness_threshold:
        raise StateError(
            f"without {org.name}, too few issuers would sign freshness statements",
            hint="first name others: `hive governance voters --voter … --issuer ORG`",
        )
    voters = [each for each in status.voters if each.peer not in status.configuration.learners]
    hint = "replace its voters: `hive governance voters --voter ORG/NODE …`"
    warnings = []
    if any(each.org == org.inception for each in voters):
        if not status.configuration.is_quorum([e.peer for e in voters if e.org not in gone]):
            problem = f"without {org.name}, the governance log would have no quorum"
            raise StateError(problem, hint=f"first {hint}")
        warnings.append(f"{org.name} no longer votes in the governance log; {hint}")
    return warnings


@operation(destructive=True, cost=Cost.NAMESPACE)
async def org_forget(
    call: Call,
    name: Annotated[str, "An organisation that left or was expelled."],
    ids: Annotated[Sequence[Id], "Only these memories, with all their versions."] = (),
    prefix: Prefix = "",
    reason: Reason = "",
    author: Annotated[str, "The agent that signs the forget. Default: the node's."] = "",
    dry_run: DryRun = False,
) -> View:
    """Ask a namespace's remaining owners to forget what a departed organisation wrote there."""
    node, departure = call.node, _departed(call.node, name)
    if bool(ids) == bool(prefix):
        raise ConfigError("give either ids or a namespace", hint="for example `-n commons`")
    found = await (_named(call, departure, ids) if ids else _under(call, departure, prefix))
    targets: dict[str, list[Held]] = {}
    for held in found[:ITEM_COUNT_MAX]:
        targets.setdefault(held.delta.header.namespace, []).append(held)
    signer = Call(node, call.shared, call.caller, author or None, read_only=False)
    for namespace in targets:
        _require_may_forget(signer, namespace)
    done: View = {
        "name": name,
        "dry_run": dry_run,
        "targets": [held.delta.id.hex() for held in found[:ITEM_COUNT_MAX]],
        "more": len(found) > ITEM_COUNT_MAX,
        "left": await Leftovers(call).report(found),
        "actions": [],
    }
    if targets and not node.governance.is_enabled:
        call.warnings.append(_NEW_LOG)
    if not targets:
        return done
    if node.governance.is_enabled:
        await read_index(node)
    if dry_run:
        await solo_charter(node)
        return done
    await enable_solo(node)
    await require_protocol(node)
    own = Party(node.own.org, node.identity.org_requests.ledger.org_name)
    for namespace, some in targets.items():
        drafts = [for_departed(draft) for _, draft in forgetting(some, reason)]
        orgs = departed_forget_orgs(node.trust, departure, namespace, call.now_ms)
        id = await request_approval(node, signer.chain, namespace, drafts, "", orgs)
        action = next(each for each in node.approvals.actions() if each.id == id)
        may_vote = action.state == "pending" and all(vote.party != own for vote in action.votes)
        if may_vote and node.identity.issuer_service.is_open:
            done["actions"].append(await policy_approve(call, id.hex()))
        else:
            done["actions"].append(await policy_action(call, id.hex()))
    return done


def _departed(node: Node, name: str) -> Departure:
    gone = departures(node.trust)
    if own := gone.get(node.own.org):
        raise NotPermitted(str(own), hint="see `hive doctor`")
    for each in gone.values():
        if each.name == name:
            return each
    hint = "a member forgets its own memories; `hive org list` shows who has gone"
    raise StateError(f"no organisation named {name!r} has left or was expelled", hint=hint)


def _is_forgettable(node: Node, departure: Departure, held: Held) -> bool:
    header = held.delta.header
    is_theirs = node.trust.org_of(RecordId(header.leaf)) == departure.org
    return is_theirs and held.state is State.LIVE and header.kind not in PERMANENT_KINDS


async def _named(call: Call, departure: Departure, ids: Sequence[str]) -> list[Held]:
    found: dict[bytes, Held] = {}
    for held in await paced_map(call.find, dict.fromkeys(ids)):
        if call.node.trust.org_of(RecordId(held.delta.header.leaf)) != departure.org:
            problem = f"{departure.name} did not write {held.delta.id.hex()[:12]}"
            raise NotPermitted(problem, hint="`hive show ID` names its author")
        versions = filter(None, await paced_map(call.get, await version_ids(call, held)))
        found |= {each.delta.id: each for each in versions}
    whole = await with_whole_items(call.node, list(found.values()))
    return [each for each in whole if _is_forgettable(call.node, departure, each)]


async def _under(call: Call, departure: Departure, prefix: str) -> list[Held]:
    """The organisation's live deltas under a prefix. Stops once it has over `ITEM_COUNT_MAX`."""
    node, found = call.node, list[Held]()
    for head in (head for name in call.namespaces(prefix) for head in node.store.heads(name)):
        if not node.records.rests_on(head, departure.org):
            continue
        for first in range(1, head.sequence + 1, PAGE_COUNT):
            page = await trio.to_thread.run_sync(
                node.store.chain_slice,
                head.chain,
                first,
                min(PAGE_COUNT, head.sequence - first + 1),
            )
            found += [each for each in page if _is_forgettable(node, departure, each)]
            if len(found) > ITEM_COUNT_MAX:
                return found
    return found


def _require_may_forget(call: Call, namespace: str) -> None:
    """Checks the agent's rights now, because a refusal after the approval reaches no caller."""
    node = call.node
    if not call.allows(FORGET_ANY, namespace):
        hint = f"an owner's agent with `forget_any` in {namespace} must ask: pass --agent"
        raise NotPermitted(f"agent {call.chain.name} may not forget in {namespace}", hint=hint)
    call.require_key_on_node("request an approval")
    decision = node.access.decide_write(
        call.chain, Kind.FORGET, namespace, node.own.region, call.now_ms
    )
    if decision.effect == DENY:
        raise NotPermitted(decision.reason, hint=f"see `hive policy show {namespace}`")
