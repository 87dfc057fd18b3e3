"""Carries a stop to a person's other machines through the team's server.

Announcements are private, so no server has them. The machine that stops therefore also writes a
*marker* in the namespace that it leaves. That is a forget whose target is derived from the
project's name, and is no delta. So it erases nothing, no listing shows it, a withdrawal leaves it,
and one lookup finds it. Holders learn only that the person has stopped, and when.

A marker can only stop sharing, and only that of the organisation which signed it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from hive.errors import HiveError, StateError
from hive.federation.file import current_orgs
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.memory.projects import is_whole_org
from hive.memory.sharing import Decision, Sharing, follow_stop
from hive.node import clocks
from hive.node.hosts.bindings import facts_of
from hive.node.memories.admission import error_of
from hive.node.network.servers import server_in
from hive.node.presentation import views
from hive.node.relocation.writer import Relocating
from hive.protocol.commands import Author, Declined
from hive.wire.ids import DeltaId, digest

_REASON: Final = "sharing stopped at "
_REASON_PATTERN: Final = re.compile(rf"{_REASON}([0-9]{{1,15}})")


class StopMarkers:
    def __init__(self, node: Relocating) -> None:
        self._node = node
        self._last_failure = ""

    def applied_to(self, sharing: Sharing) -> Sharing:
        """The record after a stop, if it has a marker from after its last decision."""
        personal = self._node.settings.namespace
        if sharing.decision != Decision.SHARED or not is_whole_org(personal):
            return sharing
        stopped_ms = self._latest_ms(sharing.chosen(personal), (sharing.name, *sharing.other_names))
        if stopped_ms <= sharing.changed_ms:
            return sharing
        return follow_stop(sharing, facts_of(self._node, personal), stopped_ms)

    async def follow(self) -> None:
        """Saves the stops that markers have brought."""
        projects = self._node.projects
        for entry in projects.current:
            if (sharing := self.applied_to(entry.sharing)) is not entry.sharing:
                await projects.put(entry._replace(sharing=sharing))

    async def publish(self) -> None:
        """Writes the markers that are due. One that is refused, as while offline, stays due."""
        for entry in self._node.projects.entries:
            if not self._is_due(entry.sharing):
                continue
            try:
                await self._write(entry.sharing)
            except HiveError as error:
                if str(error) != self._last_failure:
                    self._node.log.write("warning", "stop_not_published", reason=str(error))
                self._last_failure = str(error)

    def _is_due(self, sharing: Sharing) -> bool:
        node = self._node
        if not (
            sharing.stopped and sharing.is_decided_here and is_whole_org(node.settings.namespace)
        ):
            return False
        if node.facades.departure.is_out or not node.facades.network.is_fresh():
            return False
        if self._latest_ms(sharing.stopped, [sharing.name]) >= sharing.changed_ms:
            return False
        orgs = (signed.record for signed in current_orgs(node.trust))
        servers = {org.inception for org in orgs if server_in(org.assertions)}
        return not servers.isdisjoint(node.facades.access.receivers(sharing.stopped))

    async def _write(self, sharing: Sharing) -> None:
        node = self._node
        if (agent := node.agents.find(node.settings.agent)) is None:
            raise StateError("this node has no default agent", hint="set `agent` in config.toml")
        await node.agents.use(agent)
        targets = tuple(map(self._target, dict.fromkeys((sharing.name, *sharing.merged_names))))
        body = ForgetBody(clocks.entropy(SALT_BYTES), targets, f"{_REASON}{sharing.changed_ms}")
        answer = await node.driver.ask(Author(agent, sharing.stopped, (Draft(Kind.FORGET, body),)))
        if isinstance(answer, Declined):
            raise error_of(answer.refusal)

    def _latest_ms(self, namespace: str, names: Iterable[str]) -> int:
        """The time of the last stop under any of a project's names; 0 if there is none."""
        node = self._node
        latest_ms = 0
        for forget in (
            found for name in names for found in node.store.forgets_of(self._target(name))
        ):
            is_ours = (forget.org, forget.namespace) == (node.own.org, namespace)
            held = node.store.delta(forget.forgetting) if is_ours else None
            body = views.body_of(held.delta) if held else None
            if isinstance(body, ForgetBody) and (match := _REASON_PATTERN.fullmatch(body.reason)):
                latest_ms = max(latest_ms, int(match[1]))
        return latest_ms

    def _target(self, name: str) -> DeltaId:
        return DeltaId(digest("hive/stop-marker", self._node.own.org + name.encode()))
