"""Carries a start or a stop of sharing to a person's other machines through the team's server.

Announcements are private, so no server has them. The machine that decides therefore also writes a
marker in the shared namespace, with a target that is derived from the project's name. Holders learn
only that the person has started or stopped, and when. A return to private is marked without a
server too, because the partners then bring it back to a machine that was restored or reverted.

A marker counts only in the organisation that signed it. A start exposes later writes, so it also
needs an author that could read the person's private memories anyway. It approves no copies.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import Enum
from typing import Final

import trio

from hive.errors import HiveError
from hive.federation.file import current_orgs
from hive.memory.deltas.delta import Header
from hive.memory.projects import is_whole_org
from hive.memory.sharing import Marked, Sharing, follow_markers, has_unmarked_start, unmarked_stops
from hive.node.projects.bindings import facts_of
from hive.node.projects.markers import can_write_markers, markers_of, write_marker
from hive.node.projects.project_table import ProjectEntry
from hive.node.projects.writer import Relocating
from hive.node.trust.servers import server_in
from hive.trust.capability import RECALL, covers_namespace
from hive.wire.ids import DeltaId, RecordId, digest

_REASON: Final = re.compile(r"sharing (?:started|stopped) at ([0-9]{1,15})")


class Change(Enum):
    """The value is the domain of the target's digest."""

    STARTED = "hive/start-marker"
    STOPPED = "hive/stop-marker"


class DecisionMarkers:
    def __init__(self, node: Relocating) -> None:
        self._node = node
        self._publishing = trio.Lock()
        self._last_failure = ""
        self.has_failed = False
        """Whether the last `publish` left a marker due because its write was refused."""

    def applied_to(self, sharing: Sharing) -> Sharing:
        """The record after the markers that are later than its last decision."""
        node = self._node
        personal = node.settings.namespace
        if not (sharing.name and is_whole_org(personal)):
            return sharing
        facts = facts_of(node, personal)
        return follow_markers(sharing, facts, self._marked(sharing), self._has_caught_up)

    async def follow(self) -> None:
        """Saves the decisions that markers have brought."""
        for entry in self._node.projects.current:
            if entry.sharing.has_decision:  # the others can wait until their repository is used
                await self.follow_for(entry)

    async def follow_for(self, entry: ProjectEntry) -> ProjectEntry:
        """`follow` for one project. Returns its present entry."""
        if (sharing := self.applied_to(entry.sharing)) is not entry.sharing:
            entry = entry._replace(sharing=sharing)
            await self._node.projects.put(entry)
        return entry

    async def publish(self) -> None:
        """Writes the markers that are due. One that is refused, as while offline, stays due."""
        node = self._node
        self.has_failed = False
        decided = [entry.sharing for entry in node.projects.current if entry.sharing.has_decision]
        if not (decided and is_whole_org(node.settings.namespace) and can_write_markers(node)):
            return
        async with self._publishing:
            for sharing in decided:
                for change, namespace in list(self._due(sharing)):
                    await self._write(change, namespace, sharing)

    def _due(self, sharing: Sharing) -> Iterator[tuple[Change, str]]:
        personal = self._node.settings.namespace
        for namespace in unmarked_stops(sharing, personal, self._marked(sharing), self._has_server):
            yield Change.STOPPED, namespace
        chosen = sharing.chosen(personal)
        starts = self._latest(Change.STARTED, sharing)
        is_unmarked = has_unmarked_start(sharing, facts_of(self._node, personal), starts)
        if is_unmarked and self._has_server(chosen) and self._has_other_machines():
            yield Change.STARTED, chosen

    def _has_caught_up(self, namespace: str) -> bool:
        """A new node can have a start and still lack its stop, until a holder has sent all."""
        facades = self._node.facades
        if not self._node.projects.is_catching_up():
            return True
        network = facades.network
        sources = map(network.contact, filter(network.has_fetched_from, network.caught_up_peers()))
        holders = facades.access.receivers(namespace)
        has_source = any(source and source.chain.org in holders for source in sources)
        return has_source and not facades.statistics.queues().delta_count

    def _has_server(self, namespace: str) -> bool:
        orgs = (signed.record for signed in current_orgs(self._node.trust))
        servers = {org.inception for org in orgs if server_in(org.assertions)}
        return not servers.isdisjoint(self._node.facades.access.receivers(namespace))

    def _has_other_machines(self) -> bool:
        own = self._node.own
        members = self._node.facades.roster.local_members()
        return any(member.org == own.org and member.node != own.inception for member in members)

    async def _write(self, change: Change, namespace: str, sharing: Sharing) -> None:
        node = self._node
        names = dict.fromkeys((sharing.name, *sharing.merged_names))
        reason = f"sharing {change.name.lower()} at {sharing.changed_ms}"
        try:
            await write_marker(
                node, namespace, [self._target(change, name) for name in names], reason
            )
        except HiveError as error:
            if str(error) != self._last_failure:
                node.log.write("warning", "sharing_change_not_published", reason=str(error))
            self._last_failure = str(error)
            self.has_failed = True

    def _marked(self, sharing: Sharing) -> Marked:
        """The markers that count."""
        starts = self._latest(Change.STARTED, sharing, checks_author=True)
        return Marked(starts, self._latest(Change.STOPPED, sharing))

    def _latest(
        self, change: Change, sharing: Sharing, *, checks_author: bool = False
    ) -> dict[str, int]:
        """The time of the last marker in each namespace.

        `other_names` can include another project's, whose start must not share this one.
        """
        node = self._node
        others = sharing.merged_names if change is Change.STARTED else sharing.other_names
        latest: dict[str, int] = {}
        for name in (sharing.name, *others):
            for org, header, body in markers_of(node.store, self._target(change, name)):
                match = _REASON.fullmatch(body.reason) if org == node.own.org else None
                if match and (not checks_author or self._reads_private_memories(header)):
                    latest[header.namespace] = max(latest.get(header.namespace, 0), int(match[1]))
        return latest

    def _reads_private_memories(self, header: Header) -> bool:
        node = self._node
        author = node.trust.chain_of(RecordId(header.leaf))
        if author is None or node.trust.is_revoked(author):
            return False
        return any(
            right.actions & RECALL and covers_namespace(right.prefix, node.settings.namespace)
            for right in author.capabilities
        )

    def _target(self, change: Change, name: str) -> DeltaId:
        return DeltaId(digest(change.value, self._node.own.org + name.encode()))
