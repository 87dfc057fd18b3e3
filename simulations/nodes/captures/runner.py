"""Two nodes of acme capture conversations, while acme shares namespaces and erases people.

P15: another organisation holds or recalls a captured message only if a warning announced that, and
only if the message was in a log before its node could know of the sharing.
P11: a message that a node captured and then erased is not captured there again.
P8: every other acknowledged message ends up in a log, or stays in the outbox as refused.

Each node has one conversation, which every capture resumes with one more message.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from typing import Final, NamedTuple

from hive.errors import NotPermitted, QuorumNotMet, Refused
from hive.trust.capability import covers_namespace

from .. import operators
from ..deployments.self_reports import SelfReports
from ..runner import run_checked
from ..script import FOUNDER, Step
from ..session import Report, Session
from .projects import Projects

ORG: Final = "acme"
GUEST: Final = "dora-1"
SEND_S: Final = 12
"""Enough for a connected node to send its outbox."""


class _Copy(NamedTuple):
    """A message that a node acknowledged in a namespace."""

    node: str
    text: str
    namespace: str


def run_captures(seed: int, script: Iterable[Step]) -> Report:
    return run_checked(seed, lambda session: _Run(session).run(script), None)


class _Run:
    def __init__(self, session: Session) -> None:
        self._session, self._world, self._report = session, session.world, session.report
        self._conversations: dict[str, list[str]] = defaultdict(list)
        self._copies: dict[_Copy, str] = {}
        """With their ids."""
        self._announced: dict[str, set[str]] = defaultdict(set)
        """By organisation, the texts that it may get."""
        self._unsettled: list[tuple[str, str]] = []
        """The organisation and prefix of each warning that the laptop may not know of yet."""
        self._erased_at_source: set[str] = set()
        self._maybe_erased: set[str] = set()
        self._projects = Projects(session)
        self._self_reports = SelfReports(session)

    async def run(self, script: Iterable[Step]) -> None:
        world = self._world
        for step in script:
            self._report.counts["steps"] += 1
            await world.restart(step.node)
            if step.verb == "capture":
                await self._capture(step)
            elif step.verb == "share":
                await self._share(step.options["prefix"], step.options["role"])
            elif step.verb == "erase-subject":
                await self._erase(step.node, step.options["about"])
            elif step.verb.startswith("project-"):
                await self._projects.run(step)
            elif step.verb == "settle":
                await self._check()
            elif step.verb in ("crash", "offline", "partition"):
                self._session.note_fault(step.verb)
                if step.verb != "crash":
                    world.partition(step.node)
                if step.verb != "partition":  # after a restart without peers, a node queues
                    await world.crash(step.node)
            await self._self_reports.check()
        await self._check()

    async def _capture(self, step: Step) -> None:
        session, node = self._session, step.node
        self._conversations[node].append(step.text)
        items = [{"text": each} for each in self._conversations[node]]
        try:
            done = await session.call(node, "capture", items=items, project=step.options["project"])
        except NotPermitted:
            self._report.counts["captures refused as shared"] += 1
            return
        self._report.counts["captures queued" if done["queued"] else "captures stored"] += 1
        for id in done["ids"]:
            text = (await session.call(node, "get", id=id))["text"]
            copy = _Copy(node, text, done["namespace"])
            session.expect("L1", node, f"captured twice: {text}", copy in self._copies, False)
            is_revived = text in self._erased_at_source
            session.expect("P11", node, f"erased message returns: {text}", is_revived, False)
            self._copies[copy] = id
            for org, prefix in () if done["queued"] or node == FOUNDER else self._unsettled:
                if covers_namespace(prefix, copy.namespace):
                    self._announced[org].add(text)

    async def _erase(self, node: str, person: str) -> None:
        named = [each for each in self._copies if person in each.text]
        self._maybe_erased |= {each.text for each in named}
        with suppress(Refused, QuorumNotMet):  # the node is offline
            await self._session.call(node, "subject_erase", term=person)
        left = await self._texts(node)
        self._erased_at_source |= {x.text for x in named if x.node == node and x.text not in left}

    async def _share(self, prefix: str, role: str) -> None:
        session, world = self._session, self._world
        if role == "owner":
            if GUEST in world.names:
                return
            org, machines = world.org_of(GUEST), (world.machines[FOUNDER], world.add(GUEST))
            told = await operators.enrol_org(*machines, org, shared=["commons", prefix])
        else:
            org = "bell" if role == "holders" else "cora"
            source = f'namespace = "{prefix}"\n{role} = ["{org}"]\n'
            if (await session.call(FOUNDER, "policy_pending"))["actions"]:
                return
            done = await session.call(FOUNDER, "policy_propose", source=source, approve=True)
            told = done["changes"]
        if prefix == ORG:
            self._projects.orgs_with_everything.add(org)
        if any("conversations" in each for each in told.get("warnings", ())):
            self._report.counts["exposures announced"] += 1
            self._unsettled.append((org, prefix))
            logged = (copy for copy, id in self._copies.items() if not self._is_queued(copy, id))
            self._announced[org] |= {
                x.text for x in logged if covers_namespace(prefix, x.namespace)
            }

    def _is_queued(self, copy: _Copy, id: str) -> bool:
        is_running = copy.node in self._world.running
        return is_running and bytes.fromhex(id) in self._world.node(copy.node).outbox.entries

    async def _texts(self, node: str, prefix: str = ORG) -> set[str]:
        found = await self._session.call(node, "list", prefix=prefix, count=1_000)
        return {each["text"] for each in found["memories"]}

    async def _check(self) -> None:
        session, world = self._session, self._world
        await world.settle()
        await world.advance(SEND_S)
        self._unsettled.clear()
        await self._projects.check_settled()
        said = [text for each in self._conversations.values() for text in each]
        said += self._projects.notes
        for node in (each for each in world.names if world.org_of(each) != ORG):
            reached = {text for text in said if world.files_containing(node, text)}
            with suppress(NotPermitted, Refused):
                asked = {"text": "note", "count": 100, "reach": "federation"}
                reached |= {
                    x["text"] for x in (await session.call(node, "search", **asked))["hits"]
                }
            org = world.org_of(node)
            self._report.counts[f"texts that reached {org}"] += len(reached)
            unannounced = sorted(reached - self._announced[org] - self._projects.allowed_for(org))
            session.expect("P15", node, "private texts arrive unannounced", unannounced, [])
        for copy, id in self._copies.items():
            if not (copy.text in self._maybe_erased or self._is_queued(copy, id)):
                is_kept = copy.text in await self._texts(FOUNDER, copy.namespace)
                session.expect("P8", copy.node, f"message is kept: {copy.text}", is_kept, True)
