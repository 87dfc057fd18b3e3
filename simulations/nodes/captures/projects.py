"""Hosts store notes in two repositories of one name, while acme shares them with bell and stops.

P15: bell may get the notes that a project has stored since it last stopped sharing, once it is
invited. Until the laptop can know of a stop, bell may also get the laptop's notes.
L1: connected nodes agree on each project's namespace.
"""

from __future__ import annotations

from collections import defaultdict
from typing import Any, Final

from hive.node.projects.repositories import digest_of

from ..script import CHOICES, FOUNDER, Step
from ..session import Session
from .generator import LAPTOP

PARTNER: Final = "bell"


class Projects:
    """Runs the steps `project-*`, and tracks who may get each note."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self.notes: list[str] = []
        self.orgs_with_everything: set[str] = set()
        """Those with which acme has shared its whole namespace."""
        self._since_stop: dict[str, set[str]] = defaultdict(set)
        self._offered_notes: set[str] = set()
        self._shared: set[str] = set()
        self._unsettled_stops: set[str] = set()

    def allowed_for(self, org: str) -> set[str]:
        if org in self.orgs_with_everything:
            return set(self.notes)
        return self._offered_notes if org == PARTNER else set()

    async def run(self, step: Step) -> None:
        project = step.options["project"]
        if step.verb == "project-store":
            await self._store(step.node, project, f"project note {step.number}.")
        elif self.orgs_with_everything:
            return  # no private namespace is left
        elif step.verb == "project-share":
            await self._call(step.node, "project_invite", project, name=PARTNER)
            self._shared.add(project)
            self._offered_notes |= self._since_stop[project]
        else:
            await self._call(step.node, "project_unshare", project)
            if project in self._shared:
                self._session.report.counts["projects no longer shared"] += 1
                self._shared.remove(project)
                self._since_stop[project].clear()
                self._unsettled_stops.add(project)

    async def check_settled(self) -> None:
        self._unsettled_stops.clear()
        for project in CHOICES["project"]:
            expected = await self._namespace(FOUNDER, project)
            found = await self._namespace(LAPTOP, project)
            self._session.expect("L1", LAPTOP, f"namespace of {project}", found, expected)

    async def _store(self, node: str, project: str, text: str) -> None:
        namespace = await self._namespace(node, project)
        await self._session.call(node, "remember", text=text, namespace=namespace, queue=True)
        self.notes.append(text)
        self._since_stop[project].add(text)
        if project in self._shared or (node == LAPTOP and project in self._unsettled_stops):
            self._offered_notes.add(text)

    async def _namespace(self, node: str, project: str) -> str:
        return str((await self._call(node, "project", project))["namespace"])

    async def _call(self, node: str, operation: str, project: str, **arguments: Any) -> Any:
        digests = {"path": digest_of(f"{node}/{project}"), "origin": digest_of(project)}
        repository = {"name": "api", "folder": "api", **digests}
        return await self._session.call(node, operation, repository=repository, **arguments)
