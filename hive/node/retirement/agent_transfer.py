"""Takes over the agents, tokens and histories of a retiring node that is no standby.

That node has fewer rights than its successor. So a token is accepted only for an agent whose key or
record comes from that node. Device locations are never accepted.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import trio

from hive.custody.derived import derive
from hive.errors import NotPermitted
from hive.node.identity.agent_table import CLIENT, DERIVED, AgentFilter
from hive.node.presentation.labels import listed_names
from hive.node.retirement.contents import HISTORY_KINDS
from hive.node.retirement.holdings import REPLY_S
from hive.node.retirement.host import Host
from hive.node.retirement.messages import WantRows
from hive.node.retirement.moved_agents import MovedAgents
from hive.node.standbys.agents.identities import SharedAgents, custody_in
from hive.node.standbys.agents.keys import SharedKeyFiles, SharedSeeds, has_secrets, has_secrets_of
from hive.node.standbys.agents.tokens import SharedTokens, agent_of
from hive.node.standbys.channel import Session
from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.default_namespaces import DefaultNamespaces
from hive.node.standbys.kinds.workloads import WorkloadRules
from hive.node.standbys.messages import Rows
from hive.node.standbys.replica import admit_all
from hive.trust.records import AgentRecord
from hive.wire.ids import Inception, RecordId


async def has_state_to_move(node: Host) -> bool:
    """False for a node with only its default agent, and no token, subject case or import."""
    agents, _ = await node.agents.page(AgentFilter(), 2)
    if len(agents) > 1 or node.tokens.all(count=1):
        return True
    for name in HISTORY_KINDS:
        kind = node.standbys.kinds[name]
        await kind.revision()
        if name != DefaultNamespaces.name and any(kind.rows()):  # a default needs its agent
            return True
    return False


async def unmovable_agents(node: Host) -> list[str]:
    """The unrevoked agents whose keys are in a device or ssh-agent. Standbys share such places."""
    if node.standbys.is_member or not await has_state_to_move(node):
        return []
    return [
        signed.record.name
        for row in node.standbys.kinds[SharedKeyFiles.name].rows()
        if not has_secrets(row)
        if (signed := node.agents.newest_record(Inception(row.key)))
        if not node.records.is_revoked(signed.id)
    ]


async def answer_rows(node: Host, session: Session, request: WantRows) -> Rows:
    """The caller has checked that the peer is the successor."""
    credentials = SharedSeeds.name, SharedKeyFiles.name, SharedAgents.name, SharedTokens.name
    if request.kind not in (*credentials, *HISTORY_KINDS, WorkloadRules.name):
        raise NotPermitted("this state is not handed over")
    kind = node.standbys.kinds[request.kind]
    await kind.revision()
    keys = sorted(row.key for row in kind.rows() if row.key >= request.start)
    page, count = node.standbys.replica.page(session, kind.name, keys)
    return Rows(page.kind, page.rows, page.records, keys[count] if count < len(keys) else b"")


class AgentTransfer:
    def __init__(self, node: Host, session: Session, moved: MovedAgents) -> None:
        self._moved = moved
        self._node = node
        self._session = session

    async def run(self, other_kinds: Sequence[str]) -> list[str]:
        """Returns warnings. It can be repeated after an interruption."""
        agents = self._node.agents
        files = await self._fetch(SharedKeyFiles.name)
        rows = await self._fetch(SharedAgents.name)
        offered = [row.key for row in (*files, *rows)]
        seeds = await self._fetch(SharedSeeds.name) if rows else []
        names = await self._moving_agents(offered, await self._proven(files, rows, seeds))
        rows = [row for row in rows if row.key in names and self._may_take(row)]
        if rows:
            await self._merge(SharedSeeds.name, seeds)
        files = [row for row in files if row.key in names and has_secrets(row)]
        await self._merge(SharedKeyFiles.name, files)
        await self._merge(SharedAgents.name, rows)
        taken = {agent for agent in names if agents.record_of(agent)}
        await agents.adopt_from(self._session.peer.identity, taken)
        # A standby may already have these keys with the old records, which the retirement revokes.
        self._node.standbys.changed(SharedKeyFiles.name, [row.key for row in files])
        await self._moved.repeat_revocations(taken)
        tokens = await self._fetch(SharedTokens.name)
        await self._merge(
            SharedTokens.name, [row for row in tokens if not row.value or agent_of(row) in taken]
        )
        for kind in other_kinds:
            await self._merge(kind, await self._fetch(kind))
        await self._node.standbys.flush()
        warnings = []
        if left := [name for agent, name in names.items() if agent not in taken]:
            warnings.append(
                f"keys in a device or ssh-agent did not move: issue {listed_names(left)} again"
            )
        if known := list(self._lacking_tokens(tokens, set(offered).difference(names))):
            warnings.append(
                f"the successor has other keys for {listed_names(known)}, so some of their tokens "
                "did not move: see `hive token list` there"
            )
        return warnings

    def _lacking_tokens(self, tokens: Sequence[Row], agents: set[bytes]) -> Iterator[str]:
        """The names of the unrevoked agents with a token that is unknown here."""
        node = self._node
        kind = node.standbys.kinds[SharedTokens.name]
        owners = {agent_of(row) for row in tokens if row.value and kind.read(row.key) is None}
        for agent in sorted(agents & owners):
            signed = node.agents.newest_record(Inception(agent))
            if signed and not node.records.is_revoked(signed.id):
                yield signed.record.name

    async def _proven(
        self, files: Sequence[Row], rows: Sequence[Row], seeds: Sequence[Row]
    ) -> set[bytes]:
        """The agents as which that node can act anyway, so that its tokens give it nothing new."""
        newest = self._node.agents.newest_record
        found = {
            row.key
            for row in files
            if (signed := newest(Inception(row.key))) and has_secrets_of(row, signed.record)
        }
        for row in rows:
            await trio.lowlevel.checkpoint()
            if signed := newest(Inception(row.key)):
                record = signed.record
                keys = (derive(seed.key, record.name, record.generation).public for seed in seeds)
                if record.key in keys or self._has_issued_client(record):
                    found.add(row.key)
        return found

    def _has_issued_client(self, record: AgentRecord) -> bool:
        """An agent that keeps its own key: did that node sign its first record, with its rights?"""
        node = self._node
        row = node.agents.table.of(record.inception)
        if row is None or row.custody != CLIENT or node.trust.stored is None:
            return False
        return any(
            parent.identity == self._session.peer.identity
            for series in node.agent_directory.series_of(record.inception)
            if (first := node.trust.stored.oldest(series))
            if isinstance(first.record, AgentRecord)
            if first.record.capabilities == record.capabilities
            if (parent := node.trust.chain_of(RecordId(first.record.parent_record)))
        )

    async def _moving_agents(
        self, offered: Sequence[bytes], proven: set[bytes]
    ) -> dict[Inception, str]:
        """The unrevoked agents that are `proven`, or were new here at any attempt, with names."""
        node = self._node
        writer = self._session.peer.identity
        known = proven | self._moved.taken_from(writer)
        moving = [
            agent
            for agent in map(Inception, offered)
            if agent in known or not node.agents.record_of(agent)
        ]
        await self._moved.add(writer, moving)
        return {
            agent: signed.record.name
            for agent in moving
            if (signed := node.agents.newest_record(agent))
            if not node.records.is_revoked(signed.id)
        }

    def _may_take(self, row: Row) -> bool:
        """A derived key works only with its seed. Any other agent must be that node's own."""
        node = self._node
        signed = node.agents.newest_record(Inception(row.key))
        chain = node.trust.chain_of(signed.id) if signed else None
        is_own = chain is not None and chain.subjects[-2].inception == self._session.peer.identity
        return is_own or custody_in(row) == DERIVED

    async def _fetch(self, kind: str) -> list[Row]:
        node = self._node
        rows: list[Row] = []
        start = b""
        while True:
            reply = await node.standbys.channel.ask(self._session, WantRows(kind, start), REPLY_S)
            page = Rows.from_body_untrusted(reply)
            await admit_all(node.admit, page.records)
            rows += (Row(*fields) for fields in page.rows)
            if page.next <= start:
                return rows
            start = page.next

    async def _merge(self, kind: str, rows: Sequence[Row]) -> None:
        if rows:
            await self._node.standbys.kinds[kind].merge(rows)
            self._node.standbys.changed(kind, [row.key for row in rows])
