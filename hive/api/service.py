"""The operations that the command line and clients call.

Operations take and return plain values and raise `HiveError`. Changes go to the peer as commands;
reads use the store directly.
"""

from __future__ import annotations

import base64
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

import trio

from hive.api import exports
from hive.api.admin import agents, identities, revocations
from hive.api.arguments import (
    digits_of,
    require_count,
    require_fitting,
    require_items,
    require_namespace,
)
from hive.api.drafts import (
    forgetting,
    memories,
    memory,
    question,
    refused,
    require_forgettable,
    require_sayable,
    written,
)
from hive.api.idempotency import LogLocks, said_before
from hive.errors import ConfigError, DeltaTooLarge, StateError, StoreError
from hive.federation.file import lineage
from hive.federation.renewal import revoked_issuers
from hive.memory.authoring import Draft
from hive.memory.delta import Kind
from hive.memory.log import Held
from hive.node import clocks, views
from hive.node.metrics import ARRIVAL_COUNT_MAX
from hive.node.monitoring import status as reports
from hive.node.monitoring import topology
from hive.node.monitoring.prometheus import exposition
from hive.node.node import Node
from hive.node.views import View
from hive.protocol.commands import Author, Authored, Import, Imported, Recall, Recalled
from hive.protocol.core import Core
from hive.store.backup import back_up
from hive.store.errors import DAMAGED_HINT
from hive.trust.envelope import parse_untrusted
from hive.trust.records import AgentRecord, chain_digest
from hive.wire.ids import DeltaId, Inception, RecordId

ITEM_COUNT_MAX: Final = 4_096
RECALL_COUNT_MAX: Final = 1_000
LOG_COUNT_MAX: Final = 10_000
IMPORT_COUNT: Final = 1_024
"""Deltas of a bundle that are judged at a time."""
FIRST_STATEMENT_LOOKS: Final = 50
LOOK_S: Final = 0.01
"""A node that was just opened states its own freshness in a moment; doctor waits that long."""

Verb = Callable[..., Awaitable[View]]


class Api:
    """The verbs of one node."""

    def __init__(self, node: Node) -> None:
        self.node = node
        self._turns = LogLocks()
        self.verbs: Mapping[str, Verb] = {
            "remember": self.remember,
            "remember_many": self.remember_many,
            "destination": self.destination,
            "remembered": self.remembered,
            "recall": self.recall,
            "show": self.show,
            "log": self.log,
            "forget": self.forget,
            "peers": self.peers,
            "peer_tree": self.peer_tree,
            "status": self.status,
            "metrics": self.metrics,
            "exposition": self.exposition,
            "arrivals": self.arrivals,
            "doctor": self.doctor,
            "bundle": self.bundle,
            "take_bundle": self.take_bundle,
            "backup": self.backup,
            "invite": self.invite,
            "agents": self.agents,
            "agent_issue": self.agent_issue,
            "agent_renew": self.agent_renew,
            "agent_join": self.agent_join,
            "agent_session": self.agent_session,
            "org_records": self.org_records,
            "admit_records": self.admit_records,
            "rotate": self.rotate,
            "revoke": self.revoke,
            "propose_revocation": self.propose_revocation,
            "stop": self.stop,
        }

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> View:
        """Runs a verb; raises `ConfigError` for an unknown verb or argument."""
        found = self.verbs.get(verb) if isinstance(verb, str) else None
        if found is None:
            raise ConfigError(f"unknown operation {verb!r}", hint=f"one of {', '.join(self.verbs)}")
        require_fitting(verb, found, arguments)
        return await found(**arguments)

    # Writing.

    async def remember(
        self,
        text: str,
        agent: str | None = None,
        namespace: str | None = None,
        source: str = "",
        tags: Sequence[str] = (),
        parents: Sequence[str] = (),
        valid_from_ms: int = 0,
        valid_until_ms: int = 0,
        once: bool = False,
    ) -> View:
        """One memory; durable and on its way to the others when this returns.

        With `once` it is the one that this agent wrote there of late, where it said the same.
        """
        body = memory(text, source, tags, valid_from_ms, valid_until_ms)
        informed = tuple(self._held(prefix).delta.id for prefix in parents)
        draft, where = Draft(Kind.MEMORY, body, informed), self._namespace(namespace)
        if not once:
            return await self._remember(agent, where, draft)
        log = chain_digest(self._agent(agent), self.node.peer.core.own.inception, where)
        async with self._turns.of(log):
            await self.node.driver.settled()
            store, expiry = self.node.store, self.node.peer.stores.expiry
            signed = self.node.peer.authorship.citing(draft, where)
            said = await trio.to_thread.run_sync(said_before, store, expiry, log, signed)
            return written(said.delta) if said else await self._remember(agent, where, draft)

    async def _remember(self, agent: str | None, namespace: str, draft: Draft) -> View:
        answer = await self._author(agent, namespace, (draft,))
        return self._written(answer.ids[0])

    async def remember_many(
        self,
        items: Sequence[Mapping[str, Any]],
        agent: str | None = None,
        namespace: str | None = None,
    ) -> View:
        """Up to 4,096 memories; signed together, up to 64 under one signature."""
        if len(items) > ITEM_COUNT_MAX:
            raise DeltaTooLarge(
                f"{len(items)} items", hint=f"at most {ITEM_COUNT_MAX} items per request"
            )
        require_items(items)
        answer = await self._author(agent, self._namespace(namespace), memories(items))
        return {"ids": [id.hex() for id in answer.ids]}

    async def destination(self, agent: str | None = None, namespace: str | None = None) -> View:
        """Whose name a write would bear, and in which namespace."""
        return {"author": self._agent(agent).hex(), "namespace": self._namespace(namespace)}

    async def remembered(self, agent: str | None = None, namespace: str | None = None) -> View:
        """The `content_digest` of every memory of an agent in a namespace."""
        read = partial(views.content_digests, self.node.store)
        author, where = self._agent(agent), self._namespace(namespace)
        return {"texts": await trio.to_thread.run_sync(read, author, where)}

    async def forget(
        self,
        ids: Sequence[str],
        agent: str | None = None,
        reason: str = "",
        dry_run: bool = False,
    ) -> View:
        """Forgets memories by id, everywhere and for ever; a dry run names them only."""
        targets = list({held.delta.id: held for held in map(self._held, ids)}.values())
        author = self._agent(agent)
        for held in targets:
            require_forgettable(self.node.peer.core, author, self._leaf(author), held)
        made: list[View] = []
        drafts = forgetting(targets, reason)
        for namespace, draft in drafts if not dry_run else ():
            answer = await self._author(agent, namespace, (draft,))
            made += map(self._written, answer.ids)
        return {
            "dry_run": dry_run,
            "targets": [views.log_view(self.node.peer.core, held) for held in targets],
            "forgets": made,
        }

    def _written(self, id: DeltaId) -> View:
        """What a writer is told of a delta that is durable."""
        held = self.node.store.delta(id)
        if held is None:
            raise StateError(
                f"{id.hex()[:12]} was written but has since been removed from its log",
                hint="a revocation or a proven fork truncated the log: see `hive log`",
            )
        return written(held.delta)

    async def _author(
        self, agent: str | None, namespace: str, drafts: tuple[Draft, ...]
    ) -> Authored:
        if self.node.is_copy:
            raise StateError(
                "this store was restored or copied and needs a new identity before it can write",
                hint="run `hive up` while a node with your organisation's issuer key is reachable",
            )
        for draft in drafts:
            require_sayable(draft)
        answer = await self.node.driver.ask(Author(self._agent(agent), namespace, drafts))
        if isinstance(answer, Authored):
            return answer
        raise refused(answer)

    # Reading.

    async def recall(
        self,
        text: str,
        agent: str | None = None,
        prefix: str = "",
        count: int = 10,
        exact: bool = False,
    ) -> View:
        """What the hive remembers about a text, best first."""
        require_count(count, RECALL_COUNT_MAX)
        if prefix:
            require_namespace(prefix)
        asked = question(text)
        answer = await self.node.driver.ask(Recall(self._agent(agent), asked, prefix, count, exact))
        if not isinstance(answer, Recalled):
            raise refused(answer)
        core = self.node.peer.core
        return {
            "hits": [views.hit_view(core, hit.held, hit.score) for hit in answer.hits],
            "namespaces": list(answer.namespaces),
            "exact": answer.is_exact,
            "freshness_age_ms": reports.freshness_age_ms(core),
        }

    async def show(self, id: str) -> View:
        """Everything known of one delta; `id` is a unique hex prefix of at least 6 digits."""
        return self._seen(views.held_view, self._held(id))

    async def log(
        self,
        namespace: str | None = None,
        author: str | None = None,
        count: int = 50,
        before: str = "",
    ) -> View:
        """The newest deltas, newest first, or those older than one; and every proven fork."""
        require_count(count, LOG_COUNT_MAX)
        if namespace:
            require_namespace(namespace)
        wanted = views.authors(self.node.peer.core.trust, author) if author else None
        older = self._held(before) if before else None
        read = partial(views.newest, self.node.store, namespace, wanted, count, older)
        found, core = await trio.to_thread.run_sync(read), self.node.peer.core
        return {
            "entries": [self._seen(views.log_view, held) for held in found],
            "forks": [reports.fork_view(core, proof) for proof in core.quarantine.proofs()],
        }

    async def peers(self) -> View:
        """Everybody this node knows, and how they are."""
        return {"peers": reports.peers(self.node)}

    async def peer_tree(self) -> View:
        """Regions, clusters and cells, with their members and super-peers."""
        return topology.tree(self.node)

    async def status(self) -> View:
        """How this node is, and which implementations stand behind steps 7, 12 and 13."""
        return reports.status(self.node, await trio.to_thread.run_sync(reports.held, self.node))

    async def metrics(self) -> View:
        """Every counter."""
        return reports.metrics(self.node)

    async def exposition(self) -> View:
        """Every counter of every machine in the text format of Prometheus."""
        return {"text": exposition(self.node)}

    async def arrivals(self, count: int = ARRIVAL_COUNT_MAX) -> View:
        """When the newest deltas were durable here (wall microseconds), newest last."""
        newest = list(self.node.metrics.arrivals)[-count:] if count > 0 else []
        return {"arrivals": [[delta.hex(), at_us] for delta, at_us in newest]}

    async def doctor(self) -> View:
        """What is wrong, why, and what to do about it."""
        freshness = self.node.peer.core.freshness
        for _ in range(FIRST_STATEMENT_LOOKS):
            if freshness.is_fresh(clocks.read()):
                break
            await trio.sleep(LOOK_S)
        return await trio.to_thread.run_sync(reports.doctor, self.node)

    # Evidence and backups.

    async def bundle(
        self, ids: Sequence[str] = (), namespace: str | None = None, place: str = ""
    ) -> View:
        """An evidence bundle of some deltas, or of a namespace, to be verified offline.

        Where a namespace needs several, `next` is the `place` at which the following one begins.
        """
        wanted = None if namespace is None else self._namespace(namespace)
        return await exports.export(self.node, tuple(map(self._held, ids)), wanted, place)

    async def take_bundle(self, bundle: str) -> View:
        """Takes a bundle's records and deltas through ingress like a peer's."""
        try:
            untrusted = base64.b64decode(bundle, validate=True)
        except ValueError:
            raise ConfigError("the bundle is not base64", hint="see `hive --help`") from None
        records, deltas = exports.opened(untrusted)
        envelopes = tuple(deltas.values())
        outcomes = await self.node.admit(records)
        count_absent = partial(views.absent_count, self.node.store, deltas)
        before = await trio.to_thread.run_sync(count_absent)
        for first in range(0, len(envelopes), IMPORT_COUNT):
            answer = await self.node.driver.ask(Import(envelopes[first : first + IMPORT_COUNT]))
            if not isinstance(answer, Imported):
                raise refused(answer)
        absent = await trio.to_thread.run_sync(count_absent)
        return {
            "count": len(envelopes),
            "admitted": max(0, before - absent),
            "absent": absent,
            "outcomes": list(outcomes),
        }

    async def backup(self, path: str) -> View:
        """A consistent copy of the running store, verified before this returns."""
        contents = await trio.to_thread.run_sync(back_up, self.node.store, Path(path))
        return {
            "path": path,
            "deltas": contents.delta_count,
            "chains": contents.chain_count,
            "bytes": contents.file_bytes,
            "verified": True,
        }

    # Governance.

    async def invite(
        self,
        name: str,
        kind: str = "node",
        region: str = "",
        capabilities: Sequence[Mapping[str, Any]] = (),
        hours: int = 24,
        zone: str = "",
        cell: str = "",
    ) -> View:
        """An invite: the only thing a new node or agent needs."""
        return await identities.invite(
            self.node, kind, name, region, zone, cell, capabilities, hours
        )

    async def agents(self) -> View:
        """The agents whose keys this node holds."""
        return {"agents": agents.agents(self.node)}

    async def agent_issue(
        self,
        name: str,
        capabilities: Sequence[Mapping[str, Any]] = (),
        hours: int = 24,
        ssh_keys: Sequence[str] = (),
    ) -> View:
        """A new agent with narrowed capabilities; its key in the keyring, or in an ssh-agent."""
        return await agents.issue_agent(self.node, name, capabilities, hours, ssh_keys)

    async def agent_session(self, name: str) -> View:
        """A new software key of an hour that stands in for an agent's own."""
        return await agents.open_session(self.node, name)

    async def agent_renew(self, name: str) -> View:
        """An agent's record with new dates, before it ends by itself."""
        return await agents.renew_agent(self.node, name)

    async def agent_join(self, invite: str) -> View:
        """An agent of this node, enrolled through an invite of a node that can issue."""
        made = await agents.join_agent(self.node, invite)
        listed = agents.agents(self.node)
        return next(each for each in listed if each["inception"] == made.inception.hex())

    async def org_records(self) -> View:
        """The roots, this organisation and its issuers: what a renewal goes on from."""
        core = self.node.peer.core
        found = lineage(core.trust, core.own.org, clocks.read().wall_us // 1_000)
        records = [base64.b64encode(envelope).decode("ascii") for envelope in found]
        revoked = [issuer.hex() for issuer in revoked_issuers(core.trust)]
        return {"federation": core.federation.hex(), "records": records, "revoked": revoked}

    async def admit_records(self, records: Sequence[str]) -> View:
        """Takes an operator's records, passes them on, and renews at once what they revive."""
        if len(records) > ITEM_COUNT_MAX:
            raise ConfigError(
                f"{len(records)} records", hint=f"at most {ITEM_COUNT_MAX} items per request"
            )
        try:
            envelopes = [base64.b64decode(record, validate=True) for record in records]
        except ValueError:
            raise ConfigError("a record is not base64", hint="see `hive --help`") from None
        trust = self.node.peer.core.trust
        fresh = sum(trust.signed(parse_untrusted(each).id) is None for each in envelopes)
        outcomes = await self.node.admit(envelopes)
        await self.node.renew_what_is_due()
        return {"outcomes": list(outcomes), "new": fresh}

    async def rotate(self, name: str, ssh_key: str = "") -> View:
        """A new generation of the node's or an agent's key; the old one is sealed."""
        return await identities.rotate(self.node, name, ssh_key)

    async def revoke(self, name: str, reason: str = "compromised", dry_run: bool = False) -> View:
        """Ends an identity's generation, or all where it is retired; what it signed stays good."""
        return await revocations.revoke(self.node, name, reason, is_dry_run=dry_run)

    async def propose_revocation(
        self,
        name: str,
        kind: str = "member",
        reason: str = "compromised",
        by: str = "keepers",
        keep_nothing: bool = False,
    ) -> View:
        """The proposal of an end that several sign by mail; nothing is ended yet."""
        make = revocations.propose
        return make(self.node, name, kind, reason, by, keep_nothing=keep_nothing)

    async def stop(self) -> View:
        """Ends the daemon, goodbyes said."""
        self.node.stop.set()
        return {}

    # Names.

    def _namespace(self, namespace: str | None) -> str:
        name = namespace or self.node.settings.namespace
        if not name:
            raise ConfigError("no namespace was given", hint="specify one with --namespace")
        require_namespace(name)
        return name

    def _agent(self, agent: str | None) -> Inception:
        """An agent of this node by name or inception; None is the home's own."""
        wanted = agent or self.node.settings.agent
        core = self.node.peer.core
        for inception, record in self.node.peer.recordkeeping.agents.items():
            signed = core.trust.signed(record)
            name = signed.record.name if signed and isinstance(signed.record, AgentRecord) else ""
            if wanted in (name, inception.hex()):
                return inception
        raise StateError(
            f"no agent {wanted!r} on this node" if wanted else "this node has no agent yet",
            hint=f"{reports.agent_remedy(self.node)}; see `hive agent list`",
        )

    def _leaf(self, agent: Inception) -> RecordId:
        return self.node.peer.recordkeeping.agents[agent]

    def _seen(self, view: Callable[[Core, Held], View], held: Held) -> View:
        """What users see of a delta now."""
        now = views.as_of_now(self.node.peer.stores.expiry, held)
        return view(self.node.peer.core, now) | ({} if now is held else {"state": "expired"})

    def _held(self, prefix: str) -> Held:
        """The one delta whose id begins so."""
        prefix = digits_of(prefix)
        octets = bytes.fromhex(prefix[: len(prefix) // 2 * 2])
        found = self.node.store.ids_with_prefix(octets, 16)
        matching = [each for each in found if each.hex().startswith(prefix)]
        if len(matching) != 1:
            what = "no delta" if not matching else f"{len(matching)} deltas"
            raise StateError(f"{what} on this node with id {prefix}", hint="see `hive log` for ids")
        held = self.node.store.delta(DeltaId(matching[0]))
        if held is None:
            raise StoreError(
                f"{prefix} is corrupted on disk and cannot be decoded", hint=DAMAGED_HINT
            )
        return held
