"""Takes over the agents, tokens and histories of a retiring node that is no standby.

That node has fewer rights than its successor. So a token is accepted only for an agent that is new
here, and whose key or record comes from that node. Device locations are never accepted.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hive.errors import NotPermitted, StateError
from hive.node.identity.agent_table import DERIVED, AgentFilter
from hive.node.presentation.labels import listed_names
from hive.node.retirement.holdings import REPLY_S
from hive.node.retirement.host import Host
from hive.node.retirement.messages import WantRows
from hive.node.standbys.agents.identities import SharedAgents, custody_in
from hive.node.standbys.agents.keys import SharedKeyFiles, SharedSeeds, has_secrets
from hive.node.standbys.agents.tokens import SharedTokens, agent_of
from hive.node.standbys.channel import Session
from hive.node.standbys.kind import Row
from hive.node.standbys.messages import Rows
from hive.node.standbys.replica import admit_all
from hive.trust.records import RevocationRecord
from hive.trust.revocation import ROTATED
from hive.wire.ids import DIGEST_BYTES, Inception


def _histories(node: Host) -> tuple[str, ...]:
    kinds = node.kinds
    return kinds.cases.name, kinds.receipts.name, kinds.captures.name, kinds.imports.name


async def has_state_to_move(node: Host) -> bool:
    """False for a node with only its default agent, and no token, subject case or import."""
    agents, _ = await node.agents.page(AgentFilter(), 2)
    if len(agents) > 1 or node.tokens.all(count=1):
        return True
    for name in _histories(node):
        kind = node.standbys.kinds[name]
        await kind.revision()
        if any(kind.rows()):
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
    if request.kind not in (*credentials, *_histories(node)):
        raise NotPermitted("this state is not handed over")
    kind = node.standbys.kinds[request.kind]
    await kind.revision()
    keys = sorted(row.key for row in kind.rows() if row.key >= request.start)
    page, count = node.standbys.replica.page(session, kind.name, keys)
    return Rows(page.kind, page.rows, page.records, keys[count] if count < len(keys) else b"")


class AgentTransfer:
    def __init__(self, node: Host, session: Session) -> None:
        self._node = node
        self._session = session

    async def run(self) -> list[str]:
        """Returns warnings. It can be repeated after an interruption."""
        agents = self._node.agents
        files = await self._fetch(SharedKeyFiles.name)
        rows = await self._fetch(SharedAgents.name)
        offered = [row.key for row in (*files, *rows)]
        self._require_revocations(set(offered))
        names = await self._new_agents(offered)
        rows = [row for row in rows if row.key in names and self._may_take(row)]
        if rows:
            await self._merge(SharedSeeds.name, await self._fetch(SharedSeeds.name))
        files = [row for row in files if row.key in names and has_secrets(row)]
        await self._merge(SharedKeyFiles.name, files)
        await self._merge(SharedAgents.name, rows)
        taken = {agent for agent in names if agents.record_of(agent)}
        await agents.adopt_from(self._session.peer.identity)
        tokens = await self._fetch(SharedTokens.name)
        await self._merge(
            SharedTokens.name, [row for row in tokens if not row.value or agent_of(row) in taken]
        )
        for kind in _histories(self._node):
            await self._merge(kind, await self._fetch(kind))
        await self._node.standbys.flush()
        warnings = []
        if left := [name for agent, name in names.items() if agent not in taken]:
            warnings.append(
                f"keys in a device or ssh-agent did not move: issue {listed_names(left)} again"
            )
        if known := list(self._lacking_tokens(tokens, set(offered).difference(names))):
            warnings.append(
                f"the successor already had {listed_names(known)}, so some of their tokens did not "
                "move: see `hive token list` there"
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

    def _require_revocations(self, offered: set[bytes]) -> None:
        """A writer's revocation does not reach the record that an earlier attempt signed here."""
        node = self._node
        for revocation in (signed.record for signed in node.trust.records_of(RevocationRecord)):
            if not isinstance(revocation, RevocationRecord) or revocation.subject not in offered:
                continue
            if revocation.org != node.own.org or revocation.reason == ROTATED:
                continue
            agent = node.agents.newest_record(Inception(revocation.subject))
            if agent is None or node.records.is_revoked(agent.id):
                continue
            if agent.record.generation <= revocation.generation:
                raise StateError(
                    f"{agent.record.name} was revoked after an earlier attempt had moved it, and "
                    "is still valid on the successor",
                    hint=f"run `hive revoke {revocation.subject.hex()}` there",
                )

    async def _new_agents(self, offered: Sequence[bytes]) -> dict[Inception, str]:
        """The unrevoked agents that this node lacked before its first attempt, with their names."""
        node = self._node
        note = f"taken-from/{self._session.peer.identity.hex()}"
        stored = node.agents.table.note(note)
        earlier = {stored[at : at + DIGEST_BYTES] for at in range(0, len(stored), DIGEST_BYTES)}
        names = {
            agent: signed.record.name
            for agent in map(Inception, offered)
            if agent in earlier or not node.agents.record_of(agent)
            if (signed := node.agents.newest_record(agent))
            if not node.records.is_revoked(signed.id)
        }
        await node.agents.table.set_note(note, b"".join(names))
        return names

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
