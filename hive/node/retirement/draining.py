"""Runs on the retiring node: finds what depends on it, and waits until others have its logs.

Ordinary replication moves the data, so every access rule applies. This module only confirms it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import trio

from hive.batches import batched
from hive.errors import MalformedFrame, StateError
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Head
from hive.node import clocks
from hive.node.concurrency.waiting import until
from hive.node.coordination.requests import Ordering
from hive.node.erasure.remains import undecided_copies
from hive.node.presentation.labels import listed_names
from hive.node.retirement.agent_transfer import unmovable_agents
from hive.node.retirement.contents import stranded_histories
from hive.node.retirement.holdings import REPLY_S, Survey, SurveyingHost, name_for
from hive.node.retirement.messages import LogLengths
from hive.node.standbys.channel import Session
from hive.node.trust.signing import record_time_ms
from hive.protocol.coordination.messages import Verb
from hive.protocol.durability.commands import MeasureLag
from hive.protocol.ports import all_cut_offs
from hive.trust.identity.standbys import is_full_standby
from hive.wire.ids import Digest

PAGE_COUNT: Final = 1_024
POLL_S: Final = 0.5
STALL_S: Final = 150
"""A busy node may put off its reconciliation for two minutes."""
BACKUP_WAIT_S: Final = 30


def answer_lengths(node: SurveyingHost, untrusted: bytes) -> LogLengths:
    chains = LogLengths.from_body_untrusted(untrusted).chains
    heads = (node.store.head(Digest(chain)) for chain in chains)
    return LogLengths(lengths=tuple(head.sequence if head else 0 for head in heads))


class Drain:
    """`region` is that of the node which shows the messages."""

    def __init__(self, node: SurveyingHost, survey: Survey, region: str) -> None:
        self._node = node
        self._survey = survey
        self._region = region
        self._leaving = {member.node for member, held in survey.answered if held.is_draining}
        """Two nodes that retire at once must not count on each other."""
        self._leaving.add(node.own.inception)
        self._sessions: dict[bytes, Session] = {}

    async def obstacles(self, successor: bytes) -> list[str]:
        found = list(self._local_obstacles())
        if agents := await unmovable_agents(self._node):
            found.append(
                f"{self._node.own.name} has agents whose keys cannot move from their device or "
                f"ssh-agent: {listed_names(agents)}. Run `hive revoke AGENT --reason retired` for "
                "each, and issue new ones on another node"
            )
        if last := [name for name in await self._logs() if not self._has_other_holder(name)]:
            absent = [one.name for name in last for one in self._survey.possible_holders(name)]
            start = f"start or upgrade {listed_names(absent)}, or " if absent else ""
            found.append(
                f"{self._node.own.name} has the last running copy of {self._listed(last)}: {start}"
                f"add a node with `hive invite NAME --standby --region {self._node.own.region}`"
            )
        return found + await self._history_obstacles(successor)

    async def _history_obstacles(self, successor: bytes) -> list[str]:
        """A standby's histories go to the other standbys, and a writer's to its successor."""
        node = self._node
        staying = [
            member for member, _ in self._survey.answered if member.node not in self._leaving
        ]
        invite = f"`hive invite NAME --standby --region {node.own.region}`"
        if node.standbys.is_member:
            takers = [one for one in staying if is_full_standby(node.trust, one.org, one.node)]
            remedy = f"start a standby in its region, or add or promote one with {invite}"
        else:
            takers = [member for member in staying if member.node == successor]
            remedy = f"name a node in its region with --to, or add one with {invite}"
        if not takers:  # the plan reports that
            return []
        if node.access.policies.is_incomplete():
            return [f"{node.own.name} is still fetching policies: try again in a minute"]
        stranded = await stranded_histories(node, {member.region for member in takers})
        if not stranded:
            return []
        names = sorted(name for names in stranded.values() for name in names)
        items = "; ".join(item.contents for item in stranded)
        return [
            f"no successor may hold what {node.own.name} keeps about {self._listed(names)} "
            f"({items}): {remedy}"
        ]

    def _local_obstacles(self) -> Iterator[str]:
        node = self._node
        name = node.own.name
        if count := len(node.outbox.entries):
            yield f"{name} has {count} writes in its outbox: see `hive outbox list` there"
        actions = (
            node.approvals.action(id)
            for id, held in node.approvals.drafts.held.items()
            if held.write.proposal.node == node.own.inception
        )
        if count := sum(action.is_open(record_time_ms()) for action in actions if action):
            yield f"{count} writes on {name} await approval: see `hive policy pending`"
        cut_off = filter(node.facades.history.awaits_restore, all_cut_offs(node.store))
        has_writes = any(kept.delta.header.kind != Kind.FORGET for kept in cut_off)
        if has_writes or undecided_copies(node.store):
            yield (
                f"{name} has cut-off writes, which do not move: see `hive cut-off list` there, and "
                "restore or drop them"
            )
        if node.pool:
            membership = node.pool.membership
            others = set(membership.voters) - {membership.own}
            live = others.intersection(membership.live(clocks.read().monotonic_us))
            if others and 2 * len(live) <= len(others):
                absent = [one.name for one in membership.members if one.peer in others - live]
                yield (
                    f"the pool {node.pool.name} would have no quorum without {name}: first start "
                    f"or retire {listed_names(absent)}"
                )

    async def await_copies(self, successor: bytes) -> None:
        """Waits for the successor, or where that is no holder, for any other node.

        Raises `StateError` if replication stalls. It leaves out the last copies of `obstacles`.
        """
        logs = await self._logs()
        waiting = [head for name in logs if self._has_other_holder(name) for head in logs[name]]
        least = None
        with trio.move_on_after(STALL_S) as scope:
            while waiting:
                lengths = await self._lengths_elsewhere(waiting, successor)
                waiting = [head for head in waiting if lengths[head.chain] < head.sequence]
                count = sum(head.sequence - lengths[head.chain] for head in waiting)
                if least is None or count < least:
                    least = count
                    scope.deadline = trio.current_time() + STALL_S
                await trio.sleep(POLL_S if waiting else 0)
        if waiting:
            names = self._listed([head.namespace for head in waiting])
            raise StateError(f"the other nodes do not take the last entries of {names}")

    async def await_backup_orderers(self) -> None:
        """A backup has every acknowledged key and claim, and takes over at the revocation."""
        node = self._node

        def lacking() -> list[str]:
            return [
                prefix
                for prefix in node.governance.orderers()
                if node.own.peer in (peers := node.governance.orderer_lease(prefix).peers)
                if self._has_other_holder(prefix)
                if sum(map(node.network.is_connected, peers)) < 2
            ]

        for prefix in lacking():  # an idle orderer recruits no backup
            await Ordering(node, prefix).ask(Verb.READ, ())
        if not await until(lambda: not lacking(), POLL_S, BACKUP_WAIT_S):
            raise StateError(f"no other node can order the keys of {self._listed(lacking())} yet")

    async def _logs(self) -> dict[str, list[Head]]:
        """By namespace, without the logs that a partner's node still writes and therefore has."""
        node = self._node
        partners = {one.node for one in node.roster.members() if one.org != node.own.org}
        found = {}
        for name in node.store.namespaces():
            await trio.lowlevel.checkpoint()
            is_held = node.own.org in node.access.holders.of(name)
            heads = [head for head in node.store.heads(name) if head.writer not in partners]
            if heads and is_held and not node.access.policies.is_retired(name):
                found[name] = heads
        return found

    def _own_holders(self, namespace: str) -> list[bytes]:
        holders = self._survey.holders(namespace)
        return [member.node for member in holders if member.node not in self._leaving]

    def _has_other_holder(self, namespace: str) -> bool:
        node = self._node
        return bool(self._own_holders(namespace)) or any(
            holder.is_reachable and entry.member.org != node.own.org
            for holder in node.writes.holders(namespace)
            if (entry := node.roster.find(holder.node))
        )

    async def _lengths_elsewhere(self, heads: Sequence[Head], successor: bytes) -> dict[bytes, int]:
        node = self._node
        lengths: dict[bytes, int] = {head.chain: 0 for head in heads}
        holders = {name: self._own_holders(name) for name in {head.namespace for head in heads}}
        chains: dict[bytes, list[bytes]] = {}
        for head in heads:
            own = holders[head.namespace]
            for holder in [successor] if successor in own else own:
                chains.setdefault(holder, []).append(head.chain)
        for holder, asked in chains.items():
            for batch in batched(asked, PAGE_COUNT):
                page = tuple(batch)
                for chain, length in zip(page, await self._ask(holder, page), strict=True):
                    lengths[chain] = max(lengths[chain], length)
        if shared := tuple(head for head in heads if not holders[head.namespace]):
            await node.driver.ask(MeasureLag(at_partners=shared))
            lengths.update((head.chain, node.writes.length_at_partners(head)) for head in shared)
        return lengths

    async def _ask(self, holder: bytes, chains: tuple[bytes, ...]) -> tuple[int, ...]:
        node = self._node
        if holder not in self._sessions:
            self._sessions[holder] = await node.holdings.connect(holder)
        reply = await node.standbys.channel.ask(self._sessions[holder], LogLengths(chains), REPLY_S)
        lengths = LogLengths.from_body_untrusted(reply).lengths
        if len(lengths) != len(chains):
            raise MalformedFrame("a holder answered about other logs")
        return lengths

    def _listed(self, namespaces: Sequence[str]) -> str:
        return listed_names(name_for(self._node, self._region, name) for name in namespaces)
