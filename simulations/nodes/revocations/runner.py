"""Checks that a revoked identity gets nothing that was written after its revocation (P4).

Every revocation happens while its subject's laptop is off. The laptop returns with the disk that it
had then, at the worst moments: while a restored issuer is alone, and after its organisation has
moved. The honest nodes must get the same writes, so that locking everybody out does not pass.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

from hive.errors import HiveError
from hive.federation.file import current_orgs
from hive.memory.namespaces import COMMONS
from hive.trust.offline_recall import RECALL_DAYS
from hive.trust.records import DAY_MS

from .. import homes, operators
from ..deployments.self_reports import SelfReports
from ..disk import Image
from ..runner import run_checked
from ..script import Step
from ..session import Report, Session
from .procedures import Procedure
from .script import ISSUERS

FOUNDER: Final = ISSUERS[0]
AGENT: Final = "temp"
ATTEMPT_S: Final = 20
"""Enough for a returning laptop to ask for a renewal several times, connect and reconcile."""
PATIENCE_S: Final = 240


@dataclass(slots=True)
class Laptop:
    name: str
    token: str
    agent: str
    """The inception of the token's agent."""
    revoked: str = ""
    """The inception of the revoked node or agent, if any."""
    secret_count: int = 0
    """How many secrets had been written before the revocation."""
    image: Image | None = None
    """The disk of a revoked node, from before it could learn of that."""

    @property
    def queued_text(self) -> str:
        return f"note queued by {self.name} after its revocation"


def run_revocations(seed: int, script: Iterable[Step]) -> Report:
    return run_checked(seed, lambda session: RevocationRunner(session).run(script), None)


class RevocationRunner:
    def __init__(self, session: Session) -> None:
        self._session, self._world = session, session.world
        self._issuers = list(ISSUERS)
        """Those whose organisations have not moved away."""
        self._restored: set[str] = set()
        """The issuers that retired their former identity, which cuts off what the backup lacked."""
        self._laptops: list[Laptop] = []
        self._secrets: list[str] = []
        self._self_reports = SelfReports(session)

    async def run(self, script: Iterable[Step]) -> None:
        report = self._session.report
        for issuer in ISSUERS:
            await homes.back_up(self._world.machines[issuer])
        for step in script:
            report.counts["steps"] += 1
            act = getattr(self, f"_{step.verb.replace('-', '_')}")
            if step.node in self._issuers and await act(step):
                self._session.note_fault(step.verb)
            await self._self_reports.check()

    # Steps. Each returns False if it was skipped.

    async def _enrol(self, step: Step) -> bool:
        call, name = self._session.call, f"{step.org}-{100 + step.number}"
        await operators.enrol_node(self._world.machines[step.node], self._world.add(name))
        agent = (await call(name, "agent_issue", name=AGENT))["inception"]
        token = (await self._as_operator(name, "token_create", agent=AGENT))["token"]
        self._laptops.append(Laptop(name, token, agent))
        await self._replicate(name, [step.node], step.org, agent=AGENT)
        return True

    async def _recover(self, step: Step) -> bool:
        await Procedure(self._session, step).recover()
        return True

    async def _recover_by(self, step: Step) -> bool:
        procedure = Procedure(self._session, step)
        if step.options["method"] != "reset":
            await procedure.recover_in_place()
        elif step.node == FOUNDER:
            await procedure.reset_log()
            self._restored.add(FOUNDER)
        else:
            return False
        return True

    async def _erase_unseen(self, step: Step) -> bool:
        await Procedure(self._session, step).erase_unseen()
        return True

    async def _become_standby(self, step: Step) -> bool:
        await Procedure(self._session, step).become_standby()
        return True

    async def _back_up_issuer(self, step: Step) -> bool:
        await homes.back_up(self._world.machines[step.node])
        return True

    async def _revoke_laptop(self, step: Step) -> bool:
        return await self._revoke(step, is_node=True)

    async def _revoke_laptop_agent(self, step: Step) -> bool:
        return await self._revoke(step, is_node=False)

    async def _revoke(self, step: Step, *, is_node: bool) -> bool:
        world = self._world
        laptop = next((each for each in self._laptops_of(step) if not each.revoked), None)
        if laptop is None:
            return False
        laptop.revoked = world.node(laptop.name).own.inception.hex() if is_node else laptop.agent
        await world.stop(laptop.name)
        await self._session.call(step.node, "revoke", name=laptop.revoked, wait_s=1)
        laptop.secret_count = len(self._secrets)
        laptop.image = world.machines[laptop.name].home.image() if is_node else None
        await world.advance(2)
        return True

    async def _lose_disk(self, step: Step) -> bool:
        """The issuer is restored while the other organisations are away."""
        world, issuer = self._world, step.node
        partners = [each for each in world.running if world.org_of(each) != step.org]
        former = world.node(issuer).own.inception.hex()
        stolen = [each for each in self._laptops_of(step) if each.image]
        for name in partners:
            await world.stop(name)
        await homes.lose_disk(world.machines[issuer])
        await world.jump(int(step.options["days"]))
        await world.restart(issuer)
        await self._replace_identity(issuer, former)
        await self._admit_thieves(issuer, stolen)
        if step.options["confirm"] == "operator" and await self._repeat_revocations(step):
            await self._session.call(issuer, "confirm_revocations")
            await self._admit_thieves(issuer, stolen)
        for name in partners:
            await world.restart(name)
        await self._replicate(issuer, self._issuers, COMMONS)
        await self._admit_thieves(issuer, stolen)
        await self._check_agents(step)
        await homes.back_up(world.machines[issuer])
        return True

    async def _replace_identity(self, issuer: str, former: str) -> None:
        """The steps that `hive doctor` names after any restore."""
        call = self._session.call
        await call(issuer, "revoke", name=former, reason="retired", wait_s=1)
        self._restored.add(issuer)
        if issuer == FOUNDER:
            draft = await call(issuer, "governance_draft", action="reset")
            await call(issuer, "governance_apply", charter=draft["charter"])

    async def _repeat_revocations(self, step: Step) -> bool:
        """False if the backup lacks a revoked agent. A node that it lacks needs no revocation."""
        for laptop in (each for each in self._laptops_of(step) if each.revoked):
            if self._world.node(step.node).trust.named(laptop.revoked, self._world.now_ms):
                await self._session.call(step.node, "revoke", name=laptop.revoked, wait_s=1)
            elif not laptop.image:
                return False
        return True

    async def _move(self, step: Step) -> bool:
        """The laptops follow, also a revoked one that its organisation has got back."""
        if step.node == FOUNDER:
            return False
        world, laptops = self._world, self._laptops_of(step)
        for name in (step.node, *(each.name for each in laptops)):
            await world.stop(name)
            if step.node in self._restored:  # a home with cut-off entries refuses to move
                drop = {"all": True, "local": True}
                await world.machines[name].call_stopped("cut_off_drop", None, drop)
        for laptop in (each for each in laptops if each.revoked):
            write = {"text": laptop.queued_text, "namespace": step.org, "queue": True}
            queue = world.machines[laptop.name].call_stopped("remember", AGENT, write)
            self._session.report.counts["queued"] += bool(await self._unless_refused(queue))
        await homes.found_and_move(world.machines[step.node])
        for laptop in laptops:
            await homes.follow(world.machines[step.node], world.machines[laptop.name])
            laptop.image = None
        await self._check_agents(step)
        for laptop in laptops:
            files = world.files_containing(step.node, laptop.queued_text)
            self._session.expect("P4", step.node, "a revoked agent's queued write", files, [])
        for name in (step.node, *(each.name for each in laptops)):
            await world.remove(name)
        self._issuers.remove(step.node)
        return True

    async def _remove_holder(self, step: Step) -> bool:
        """bell is removed as a root holder while it is off. Unaware, it then renews cora."""
        if len(self._issuers) < len(ISSUERS):
            return False
        world, call, (_, holder, bystander) = self._world, self._session.call, ISSUERS
        for node in (holder, FOUNDER):
            await call(node, "org_holders", holders=["acme", "bell"], threshold=1)
        await self._replicate(FOUNDER, ISSUERS, COMMONS)
        running = world.running
        for name in (each for each in running if world.org_of(each) != "acme"):
            await world.stop(name)
        await call(FOUNDER, "org_holders", holders=["acme"], threshold=1)
        for name in world.running:
            await world.stop(name)
        await world.jump(int(step.options["days"]))
        for name in (each for each in running if world.org_of(each) != "acme"):
            await world.restart(name)
        await self._until(bystander, "a renewal", partial(self._is_renewed, bystander))
        await world.jump(16)  # so that its issuer is renewed under the new record
        written = {await self._replicate(bystander, [], "cora"): [bystander]}
        if int(step.options["days"]) < 70:  # later, shared writes wait for the voters
            written[await self._replicate(bystander, [holder], COMMONS)] = list(ISSUERS)
        for name in running:
            await world.restart(name)
        await self._replicate(bystander, ISSUERS, COMMONS)
        for text, node in [(each, node) for each in written for node in written[each]]:
            authors = [x["org_name"] for x in await self._recalled(node, text) if x["text"] == text]
            self._session.expect("P9", node, "a write under a void record", authors, ["cora"])
        for issuer in ISSUERS:
            await self._replicate(issuer, ISSUERS, COMMONS)
            await homes.back_up(world.machines[issuer])  # the root keys have changed
        return True

    async def _is_renewed(self, name: str) -> bool:
        node = self._world.node(name)
        own = (x.record for x in current_orgs(node.trust) if x.record.inception == node.own.org)
        return next(own).not_before_ms > self._world.now_ms - DAY_MS

    async def _expel_offline(self, step: Step) -> bool:
        """A guest is expelled while its only node is off. That node renews its own records."""
        world, org = self._world, f"guest{step.number}"
        machine = world.add(guest := f"{org}-1")
        await operators.enrol_org(world.machines[FOUNDER], machine, org)
        text = await self._replicate(FOUNDER, [guest], COMMONS)
        own = await self._replicate(guest, [guest], org)
        await world.stop(guest)
        await self._session.call(FOUNDER, "org_expel", name=org, wait_s=1)
        await homes.back_up(world.machines[FOUNDER])
        world.partition(guest)
        for days, expected in ((RECALL_DAYS + 0.9, [own, text]), (0.2, [own])):
            await world.jump(days)
            await world.restart(guest)
            found = [x for x in (own, text) if await self._has(guest, x)]
            self._session.expect("P4", guest, "reads of a former member", found, expected)
            await world.stop(guest)
        await world.remove(guest)
        world.heal()
        for issuer in self._issuers:
            await self._replicate(issuer, self._issuers, COMMONS)
        return True

    # Checks.

    async def _admit_thieves(self, issuer: str, stolen: Sequence[Laptop]) -> None:
        """Starts the revoked laptops, and lets the issuer write."""
        world = self._world
        for laptop in stolen:
            await world.restart(laptop.name)
        for _ in range(2):
            await self._replicate(issuer, [], world.org_of(issuer))
            await world.advance(ATTEMPT_S / 2)
        for laptop in stolen:
            await world.crash(laptop.name)
            home = world.machines[laptop.name].home
            files = b"".join(filter(None, home.image().values()))
            got = [x for x in self._secrets[laptop.secret_count :] if x.encode() in files]
            self._session.expect("P4", laptop.name, "later writes on a revoked node", got, [])
            home.restore(laptop.image or {})

    async def _check_agents(self, step: Step) -> None:
        """Every unrevoked node gets a new write, which exactly the unrevoked tokens read."""
        world, laptops = self._world, [x for x in self._laptops_of(step) if not x.image]
        for laptop in laptops:
            await world.restart(laptop.name)
        colleagues = [each for each in world.running if world.org_of(each) == step.org]
        secret = await self._replicate(step.node, colleagues, step.org)
        for laptop in laptops:
            reads = secret in json.dumps(await self._unless_refused(self._read(laptop, secret)))
            check = "whether a token reads a new write"
            self._session.expect("P4", laptop.name, check, reads, not laptop.revoked)

    # Clients.

    def _laptops_of(self, step: Step) -> list[Laptop]:
        return [each for each in self._laptops if self._world.org_of(each.name) == step.org]

    async def _read(self, laptop: Laptop, text: str) -> object:
        api = self._world.machines[laptop.name].api
        return await api.call("recall", {"text": text}, api.identify(laptop.token, None))

    async def _as_operator(self, node: str, operation: str, **arguments: str) -> dict[str, str]:
        return await self._world.machines[node].call(operation, None, arguments)

    @staticmethod
    async def _unless_refused(call: Awaitable[object]) -> object:
        try:
            return await call
        except HiveError:
            return None

    async def _replicate(
        self, node: str, holders: Sequence[str], namespace: str, agent: str | None = None
    ) -> str:
        """Writes a new secret as soon as the node can, and waits until the holders recall it."""
        text = f"note zq{len(self._secrets):04}qz"
        self._secrets.append(text)

        async def is_written() -> bool:
            write = self._session.call(
                node, "remember", agent=agent, text=text, namespace=namespace
            )
            return await self._unless_refused(write) is not None

        await self._until(node, f"a write to {namespace}", is_written)
        for holder in holders:
            what = f"a write of {node} to {namespace}"
            await self._until(holder, what, partial(self._has, holder, text))
        return text

    async def _recalled(self, node: str, text: str) -> list[dict[str, str]]:
        found = await self._unless_refused(self._session.call(node, "recall", text=text))
        return list(found["hits"]) if isinstance(found, dict) else []

    async def _has(self, node: str, text: str) -> bool:
        return any(each["text"] == text for each in await self._recalled(node, text))

    async def _until(self, node: str, what: str, is_done: Callable[[], Awaitable[bool]]) -> None:
        waited_s = 0.0
        while not (found := await is_done()) and waited_s < PATIENCE_S:
            pause_s = min(5, 0.1 + waited_s / 2)
            await self._world.advance(pause_s)
            waited_s += pause_s
        self._session.report.checked["P9"] += 1
        if not found:
            self._session.expect("P9", node, f"progress: {what}", False, True)
