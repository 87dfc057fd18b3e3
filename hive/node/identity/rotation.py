"""Rotates the keys of this node and its agents to their pre-committed successors.

The issuer countersigns two records: first the new generation, then the revocation that seals the
old one. An interruption between them loses nothing, and each renewal pass retries the second.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, Protocol, TypeAlias, cast

import trio

from hive.custody.signer import Signer
from hive.errors import CustodyUnavailable, HiveError, NotPermitted, StateError, TransportError
from hive.federation.file import current_issuers
from hive.node import clocks
from hive.node.config import NodeConfig
from hive.node.facades.records import Records
from hive.node.home import AGENT_PREFIX, NODE
from hive.node.identity.agent_directory import AgentDirectory
from hive.node.identity.agents import Agents
from hive.node.identity.services import IdentityServices
from hive.node.identity.sessions import Sessions
from hive.node.issuer.client import ask_for_renewal, not_granted_error
from hive.node.issuer.cosigning import end_of
from hive.node.issuer.messages import RenewalReply, RotationLetter
from hive.node.reporting.logs import Log
from hive.node.runtime.driver import Driver
from hive.node.trust import signing
from hive.node.trust.seals import sized
from hive.node.trust.signers import Signers
from hive.protocol.core import OwnNode
from hive.protocol.peer import Peer
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.protocol.seals.head_collection import CollectedHeads
from hive.store.lmdb.store import LmdbStore
from hive.trust.envelope import Signed, page_envelopes, sign_record
from hive.trust.identity.rotation import end_of_former
from hive.trust.identity.standbys import has_standby_mark, marked_nodes
from hive.trust.records import AgentRecord, NodeRecord, RevocationRecord
from hive.trust.revocation import COMPROMISED, ROTATED
from hive.trust.seals.head_tree import HeadPage
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId

ROTATED_META: Final = "rotated"
_ORIGIN_NOTE: Final = "rotated-from/"
_UPDATING: Final = threading.Lock()
NOTHING_BEGUN: Final = PutMeta(ROTATED_META, b"")
"""Clears the pending rotations of a cloned store. The clone must not finish them, because its seal
would cut off the writes that only the original has."""

Member: TypeAlias = NodeRecord | AgentRecord


class Rotating(Protocol):
    """The parts of a node that a rotation needs."""

    settings: NodeConfig
    peer: Peer
    own: OwnNode
    trust: TrustState
    records: Records
    store: LmdbStore
    driver: Driver
    identity: IdentityServices
    signers: Signers
    sessions: Sessions
    agents: Agents
    log: Log

    def org_peer_addresses(self) -> list[str]:
        """The routes to this organisation's nodes."""

    async def admit(self, envelopes: Sequence[bytes]) -> tuple[str, ...]:
        """Submits records to the peer's admission checks."""

    async def admits(self, envelopes: Sequence[bytes]) -> bool:
        """Like `admit`, for a chain of records. Returns whether the last one is valid."""


async def signed_by_issuer(
    node: Rotating,
    subject: Member,
    key: Signer,
    make: Callable[[RecordId], Member | RevocationRecord],
    pages: Sequence[HeadPage] = (),
) -> RenewalReply:
    """Builds a record with `make`, and has it signed by the issuer and the revealed key.

    `pages` are those of a paged revocation. Raises `NotPermitted` on a refusal, and
    `TransportError` if no issuer is reachable.
    """
    here = node.identity.issuer_service.signer_for(subject)
    if here is not None:
        record = make(here[0].id)
        signers = (here[1],) if isinstance(record, RevocationRecord) else (here[1], key)
        signed = await signing.in_thread(sign_record, record, *signers)
        carried = await trio.to_thread.run_sync(page_envelopes, signed.id, pages) if pages else []
        return RenewalReply((signed.to_bytes(), *carried), b"", "")
    heard: list[HiveError] = (
        [node.identity.issuer_service.closed] if node.identity.issuer_service.closed else []
    )
    for issuer in _valid_issuers(node):
        record = make(issuer)
        letter = await signing.in_thread(_letter, record, key)
        ended = subject if isinstance(record, RevocationRecord) else None
        admits = partial(_admits, node, ended)
        reply, errors = await ask_for_renewal(
            node.org_peer_addresses(),
            letter,
            admits,
            send=node.identity.router.exchange,
            pages=pages,
        )
        if reply is not None:
            return reply
        heard += errors
    raise not_granted_error("the issuer did not sign", heard)


async def _admits(node: Rotating, ended: Member | None, envelopes: Sequence[bytes]) -> bool:
    """Whether the records are valid and, if `ended` is given, revoke its previous generation.

    Without the second check, an impostor could answer with an unrelated revocation.
    """
    is_good = await node.admits(envelopes)
    return is_good and (ended is None or end_of(node.trust, ended) is not None)


def _letter(record: Member | RevocationRecord, key: Signer) -> RotationLetter:
    body = record.to_body()
    return RotationLetter(key.public, body, key.sign(record.LABEL, record.id_of(body)))


def _valid_issuers(node: Rotating) -> list[RecordId]:
    """The newest records of this organisation's issuers that are valid now."""
    now = clocks.read()
    found = [each for each in current_issuers(node.trust) if each.record.org == node.own.org]
    return [each.id for each in found if node.records.live_chain(each.id, now) is not None]


def member(node: Rotating, key_name: str) -> Signed[Member] | None:
    """The newest record of this node or of one of its agents."""
    if key_name != NODE:
        found = node.agents.signed(key_name.removeprefix(AGENT_PREFIX))
        return cast("Signed[Member] | None", found)
    own = node.trust.signed(node.own.record)
    return cast("Signed[Member] | None", own)


# Revoking the previous generation.


def begun(reader: StoreReader, name: str, generation: int) -> PutMeta:
    """The write that records a pending task: revoke the previous generation of a rotated key.

    Only a standby may take it over: another node's store could lack logs that the seal must list.
    """
    return _kept({**_begun(reader), name: generation})


async def record_begun(node: Rotating, name: str, generation: int) -> None:
    """Commits the write of `begun`."""
    await _note_origin(node, name, generation)
    await _update(node, lambda: begun(node.store, name, generation))


async def _note_origin(node: Rotating, name: str, generation: int) -> None:
    """On a standby, saves the unrevoked record from which an agent's pending rotations began."""
    if not _is_shared_agent(node, name):
        return
    if (old := member(node, name)) is None or old.record.generation >= generation:
        return
    table = node.agents.table
    origin = table.note(_ORIGIN_NOTE + name) or old.id
    is_recovery = _is_compromised(node, old.id)
    await table.set_note(_ORIGIN_NOTE + name, b"" if is_recovery else origin)


async def _extend_missed_revocation(node: Rotating, name: str) -> None:
    """Revokes the new key too, if another standby has revoked the agent without knowing it."""
    if not (
        _is_shared_agent(node, name) and (origin := node.agents.table.note(_ORIGIN_NOTE + name))
    ):
        return
    watch = node.identity.clone_watch
    new = member(node, name)
    if new and _is_compromised(node, RecordId(origin)) and not _is_compromised(node, new.id):
        async with watch.lock:
            await watch.revoke_member(new.record, COMPROMISED, ())
    await node.agents.table.set_note(_ORIGIN_NOTE + name, b"")


def _is_shared_agent(node: Rotating, name: str) -> bool:
    own = node.trust.chain_of(node.own.record)
    return name != NODE and own is not None and has_standby_mark(own.capabilities)


def _is_compromised(node: Rotating, record: RecordId) -> bool:
    """Whether the member itself is revoked as compromised, and not only its issuer."""
    chain = node.trust.chain_of(record) if node.trust.recalled(record) else None
    if chain is None or not node.trust.is_ever_revoked(chain.org, chain.identity):
        return False
    ended = node.trust.locally_ended_by(chain)
    return ended is not None and ended.reason == COMPROMISED


async def take_over_rotations(node: Rotating, directory: AgentDirectory) -> None:
    """Continues the agents' unfinished rotations, which a retiring standby may have begun."""
    await directory.refresh()
    with_files = node.identity.renewal.agents()
    names = {signed.record.inception: name for name, signed in with_files.items()}
    rotated = (entry.inception for entry in directory.entries.values() if entry.generation)
    for agent in dict.fromkeys(rotated):
        await trio.lowlevel.checkpoint()
        name = row.name if (row := node.agents.table.of(agent)) else names.get(agent)
        signed = node.agents.newest_record(agent)
        if name and signed and end_of(node.trust, signed.record) is None:
            await record_begun(node, AGENT_PREFIX + name, signed.record.generation)


async def _update(node: Rotating, write: Callable[[], PutMeta]) -> None:
    """Reads and rewrites the pending tasks in a worker thread, one caller at a time."""

    def update() -> None:
        with _UPDATING:
            node.store.apply([write()])

    await trio.to_thread.run_sync(update)


def _kept(waiting: Mapping[str, int]) -> PutMeta:
    lines = [f"{name} {generation}" for name, generation in waiting.items()]
    return PutMeta(ROTATED_META, "\n".join(lines).encode())


def _begun(reader: StoreReader) -> dict[str, int]:
    return noted(reader, ROTATED_META, _parse_begun) or {}


def _parse_begun(note: bytes) -> dict[str, int]:
    lines = note.decode().splitlines()
    return {name: int(generation) for name, generation in map(str.split, lines)}


async def end_former_generations(
    node: Rotating, collected: dict[str, CollectedHeads] | None = None
) -> tuple[str, ...]:
    """Revokes the old keys of this node's rotations. Returns the key names still pending.

    `collected` is filled with the log heads that other holders reported, by key name.
    """
    answers = {} if collected is None else collected
    ended = [each for each in _begun(node.store).items() if await _is_ended(node, *each, answers)]

    def without_ended() -> PutMeta:
        return _kept(dict(each for each in _begun(node.store).items() if each not in ended))

    if ended:
        await _update(node, without_ended)
    return tuple(_begun(node.store))


async def _is_ended(
    node: Rotating, name: str, generation: int, collected: dict[str, CollectedHeads]
) -> bool:
    new, trust = member(node, name), node.trust
    if new is None or new.record.generation < generation:
        return False  # the rotation is in progress or was refused
    try:
        if end_of(trust, new.record) is None:
            collected[name] = await _end_former(node, name, new)
        await _extend_missed_revocation(node, name)
    except (StateError, NotPermitted, TransportError, CustodyUnavailable) as error:
        node.log.write("warning", "former_key_stands", key=name, reason=str(error))
        return False
    return end_of(trust, new.record) is not None


async def _end_former(node: Rotating, name: str, new: Signed[Member]) -> CollectedHeads:
    """Revokes the previous generation, with a seal that keeps all its writes."""
    if node.records.has_session(Inception(new.record.inception)):
        agent = cast("Signed[AgentRecord]", new)
        await node.sessions.open(name.removeprefix(AGENT_PREFIX), agent)
    if name == NODE:
        await node.agents.follow_node_rotation()
    collected = await node.identity.head_collector.collect(new.record, ROTATED)
    if name != NODE and (absent := _absent_standbys(node, collected)):
        message = f"{', '.join(absent)} did not answer, and may still write with the old key"
        raise StateError(message, hint="start that standby, or revoke it")
    await node.driver.wait_for_writes()
    seals = node.driver.facades.seals
    seal = await seals.make(new.record, collected)
    now_ms = clocks.read().wall_us // 1_000
    draft, pages = await sized(
        len(seal), lambda: seals.fitted(end_of_former(RecordId(b""), new.record, seal, now_ms))
    )

    def make(signer: RecordId) -> RevocationRecord:
        return replace(draft, signer_record=signer)

    reply = await signed_by_issuer(node, new.record, node.signers.named(name), make, pages)
    await node.admit(reply.records)
    return collected


def _absent_standbys(node: Rotating, collected: CollectedHeads) -> list[str]:
    """They serve the same agents, so a seal without their log heads would cut off their writes.

    This node's identity from before a restore has the same name, and never answers.
    """
    own = node.own
    marked = {bytes(chain.identity) for chain in marked_nodes(node.trust, own.org)}
    if own.inception not in marked:
        return []
    silent = (unanswered.member for unanswered in collected.unanswered)
    return [peer.name for peer in silent if peer.node in marked and peer.name != own.name]
