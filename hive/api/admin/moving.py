"""Operator operations before and after a move; `hive.moving` does the move."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Final, NotRequired, TypedDict

import trio

from hive.api.admin.agents import agent_page
from hive.api.admin.own_entries import OwnEntries, read_own_entries
from hive.api.calls.arguments import Id
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.pacing import to_base64
from hive.api.cut_off.lookup import restorable
from hive.api.cut_off.restoring import restored_as
from hive.api.outbox.erasure import remove_obsolete
from hive.errors import MalformedFrame, NotFound, StateError, StoreError
from hive.federation.file import orgs_of
from hive.memory.deltas.delta import ACTION_OF, Delta, Kind
from hive.memory.moved import original_body
from hive.memory.proofs.bundle import parse_bundle_untrusted, write_bundle
from hive.memory.reissue import origins_of
from hive.node.concurrency.pacing import paced_map
from hive.node.credentials.tokens import REVERTED_HINT
from hive.node.home import ROOT
from hive.node.identity.agent_table import AgentFilter
from hive.node.inventory.declarations import GOVERNANCE_LOG
from hive.node.inventory.stored import lost_in_move
from hive.node.monitoring.federation.recovery import unconfirmed_members
from hive.node.monitoring.federation.thefts import needs_new_federation
from hive.node.node import Node
from hive.node.presentation.views import View
from hive.protocol.state.confirmation import CONFIRM_HINT
from hive.store.lmdb.folder import previous_stores
from hive.trust.links import keys_of
from hive.trust.offline_recall import RECALL_DAYS, recall_days
from hive.trust.records import RootRecord
from hive.wire.ids import DeltaId

AGENT_PAGE_COUNT: Final = 1_000
DROPPED_GOVERNANCE: Final = (
    "The governance log, and policies' grants, durability and coordination; their restrictions move"
)


class Survey(TypedDict):
    """What a move would take along."""

    owned: Annotated[list[str], "The organisation's namespace prefixes."]
    namespaces: Annotated[dict[str, int], "The number of entries to move in each."]
    kinds: Annotated[dict[str, int], "The same entries by kind."]
    actions: Annotated[int, "The capability bits that writing them needs."]
    agents: list[View]
    org: str
    region: str
    is_personal: Annotated[bool, "The home holds the root of a federation of one organisation."]
    foreign_count: Annotated[int, "Other organisations' entries, which stay behind."]
    pending_count: Annotated[int, "Writes that await approval, which are lost."]
    regions: Annotated[NotRequired[list[str]], "The organisation's regions; empty means all."]
    recall_days: Annotated[NotRequired[int], "The offline window that the node's record states."]
    is_issuer: Annotated[NotRequired[bool], "The node holds the organisation's issuer key."]
    dropped: Annotated[NotRequired[list[str]], "What this home has that a move does not keep."]
    emptied: Annotated[NotRequired[list[str]], "Stored namespaces from which nothing moves."]
    namespace: Annotated[NotRequired[str], "The home's default namespace."]
    has_standbys: Annotated[NotRequired[bool], "The node is a full standby, or has invited one."]
    has_stolen_keys: Annotated[NotRequired[bool], "A thief has the organisation's or root key."]


@operation(read_only=True, cost=Cost.STORE)
async def move_survey(call: Call) -> Survey:
    """Count what `hive join --move` would move. Fails if this home cannot be moved."""
    await require_movable(call)
    return await survey_of(call.node, await read_own_entries(call))


async def survey_of(node: Node, entries: OwnEntries) -> Survey:
    moving = entries.moving()
    orgs = [each.record for each in orgs_of(node.trust) if each.record.inception == node.own.org]
    carried = {each.write.action for each in entries.queued}
    kinds = Counter(Kind(kind) for _, _, kind in moving)
    own, issuer = node.trust.recalled(node.own.record), node.identity.issuer_service
    counts = Counter(namespace for _, namespace, _ in moving)
    dropped = lost_in_move(node.home.path, node.store)
    if GOVERNANCE_LOG in dropped:
        dropped.remove(GOVERNANCE_LOG)
    if node.governance.is_enabled:
        dropped.append(DROPPED_GOVERNANCE)
    return Survey(
        owned=list(dict.fromkeys(name for each in orgs for name in each.namespaces)),
        namespaces=dict(counts),
        emptied=[name for name in node.store.namespaces() if name not in counts],
        kinds={kind.name.lower(): count for kind, count in sorted(kinds.items())},
        actions=sum(ACTION_OF[kind] for kind in kinds),
        agents=await all_agents(node),
        org=orgs[-1].name,
        region=node.own.region,
        is_personal=_is_personal(node),
        foreign_count=entries.foreign_count,
        regions=list(orgs[-1].regions),
        recall_days=recall_days(own.record) if own else RECALL_DAYS,
        is_issuer=issuer.is_open or issuer.closed is not None,
        dropped=dropped,
        namespace=node.settings.namespace,
        has_standbys=node.standbys.is_member,
        has_stolen_keys=needs_new_federation(node.trust, node.own.org),
        pending_count=sum(
            bool(bodies) and id not in carried for id, _, bodies in node.approvals.held_writes()
        ),
    )


async def all_agents(node: Node) -> list[View]:
    page = await agent_page(node, AgentFilter(), AGENT_PAGE_COUNT)
    agents: list[View] = page["agents"]
    while page["next"]:
        page = await agent_page(node, AgentFilter(after=page["next"]), AGENT_PAGE_COUNT)
        agents += page["agents"]
    return agents


def _is_personal(node: Node) -> bool:
    root_keys = [key for each in node.trust.records_of(RootRecord) for key in keys_of(each.record)]
    has_root = ROOT in node.keyring.names() and node.keyring.signer(ROOT).public in root_keys
    return has_root and node.trust.org_count == 1


async def require_movable(call: Call) -> None:
    """Raises a `HiveError` if a move would lose a write or a protection."""
    node = call.node
    await remove_obsolete(node)
    if node.tokens.has_doubted_token():  # the new home would accept it
        message = "this home was reverted or copied, and may lack revocations of its tokens"
        raise StateError(message, hint=REVERTED_HINT)
    if unconfirmed_members(node)[0]:
        message = "this home was restored or reverted, and may lack revocations"
        raise StateError(message, hint=CONFIRM_HINT)
    if previous := ", ".join(map(str, previous_stores(node.home.store).values())):
        raise StateError(
            f"this home keeps a previous store, which forgets would no longer reach: {previous}",
            hint="take any missing writes with `hive repair --from PATH`, and delete that folder. "
            "Then try again",
        )
    if node.settings.postgres_url:
        raise StateError(
            "this home has a Postgres copy, which forgets would no longer reach",
            hint="remove `postgres_url` from config.toml and drop the database, then try again",
        )
    if await restorable(call, "", lambda delta: not restored_as(call, delta), 1):
        raise StateError(
            "this home keeps cut-off entries, which a move would erase",
            hint="see `hive cut-off list`, then keep each with `hive cut-off restore ID` or "
            "discard it with `hive cut-off drop --local ID`",
        )


@operation(read_only=True, cost=Cost.STORE)
async def originals_bundle(
    call: Call,
    ids: Annotated[Sequence[Id], "Only these, by their old or new ids."] = (),
    part: Annotated[int, "The `next` of the previous part."] = 0,
) -> View:
    """Export what was moved here as it was first signed, for verification in the old federation."""
    files = call.node.home.originals
    if not files:
        raise NotFound("this home keeps no originals", hint="`hive join --move` creates them")
    reissues = await paced_map(call.find, ids)
    wanted = {origin.id for each in reissues for origin in origins_of(each.delta.header)}
    for number in range(max(0, part), len(files)):
        try:
            content = await trio.Path(files[number]).read_bytes()
            kept = await trio.to_thread.run_sync(parse_bundle_untrusted, content)
        except MalformedFrame as error:
            hint = "put back this file from a backup of the home"
            raise StoreError(f"{files[number]}: {error}", hint=hint) from None
        if selected := [each for each in kept.deltas if not ids or each.id in wanted]:
            deltas = await paced_map(lambda each: _with_body(call, each), selected)
            records = [each.to_bytes() for each in kept.records]
            made = await trio.to_thread.run_sync(write_bundle, records, deltas)
            following = number + 1 if number + 1 < len(files) else 0
            return {"bundle": await to_base64(made), "count": len(deltas), "next": following}
    if part:
        return {"bundle": "", "count": 0, "next": 0}
    raise NotFound("none of these ids was moved here", hint="export them without --originals")


def _with_body(call: Call, original: Delta) -> Delta:
    """The original with its body, if a reissue still has the content."""

    def former_ids(id: DeltaId) -> list[DeltaId]:
        header = call.node.history.header_of(id)
        return [origin.id for origin in origins_of(header)] if header else []

    for held in filter(None, map(call.get, call.node.store.reissues_of(original.id))):
        copy = call.node.retention.body(held)
        if copy and (body := original_body(original.header, copy, former_ids)):
            call.disclose(held.delta.header.namespace, [held.delta.id])
            call.quote(held)
            return replace(original, body=body)
    return original
