"""Runs a script on whole nodes, one step at a time, until a check fails.

After the last step the faults end, every pending action is approved and the short expiries pass.
Then all reads, proofs and files of every node are checked, and coordination is ended and resumed.
"""

from __future__ import annotations

import traceback
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, replace
from itertools import chain, islice
from pathlib import Path
from typing import Final
from unittest.mock import patch

from hive.errors import HiveError
from hive.node import config
from hive.search.storage.segments import columns

from ..peers.invariants.guarantees import Violation
from .deployment_shapes import Deployment
from .deployments.hand_overs import HandOvers
from .deployments.self_reports import SelfReports
from .deployments.setup import add_nodes, first_nodes
from .deployments.steps import DeploymentSteps
from .features import FAULTS
from .life_cycle import properties
from .life_cycle.absence import Absences
from .life_cycle.backups import Backups
from .life_cycle.churn import CHURN_VERBS, Churn
from .life_cycle.claims import Claims
from .life_cycle.clients import Clients
from .life_cycle.moves import Moves, check_inventory
from .life_cycle.operator_steps import OPERATOR_VERBS, OperatorSteps
from .life_cycle.outboxes import Outboxes
from .life_cycle.patterns import check_patterns
from .life_cycle.proofs import check_files, check_proofs
from .life_cycle.reads import Reader, compare_replicas, is_modelled
from .life_cycle.settling import SWEEP_S, Settler
from .life_cycle.sources import Sources
from .recoveries.steps import recover
from .reference.model import Holdings, Model, Write
from .reference.policies import Policy
from .script import (
    DEPLOYMENT_VERBS,
    FOUNDER,
    GRANTED,
    NODES,
    RECOVERY_VERBS,
    RESTRICTED,
    Step,
    agent_name,
)
from .session import Mismatch, Report, Session
from .standbys.steps import STATE_VERBS, SharedState
from .unattended import UnattendedRunner
from .world import NotSettled, Scenario, World, run_world

STEP_S: Final = 0.05
"""The pause after a step, in which its write reaches the connected nodes."""
SKEW_S: Final = 12
"""Enough for a node to notice a jump, renew its records and sign a freshness statement."""
SHORT_TTL_S: Final = 5
ORDERER_RETRY_S: Final = 8
"""The longest pause before a node asks an orderer again. Until then, expiries erase no history."""
SHORT_TAIL_ROWS: Final = 4
"""With an odd seed, the search index puts even a script's few memories into segments."""
FEATURE_OF_FAULT: Final = {"offline": "partition", "restore-backup": "backup"}


def run_script(
    seed: int,
    script: Iterable[Step],
    *,
    is_unattended: bool = False,
    default: Deployment | None = None,
) -> Report:
    """`default` is the deployment of a script that names none."""
    rest = iter(script)
    first = list(islice(rest, 1))
    steps = chain(first, rest)
    deployment = Deployment.of(first, default)
    runner = UnattendedRunner if is_unattended else Runner
    setup = None if is_unattended else _SetUp(deployment)
    names = first_nodes(deployment)
    tail_rows = SHORT_TAIL_ROWS if seed % 2 else columns.TAIL_ROWS_MAX
    with patch.object(columns, "TAIL_ROWS_MAX", tail_rows):
        return run_checked(
            seed, lambda session: runner(session).run(steps), setup, names, deployment
        )


def run_checked(
    seed: int,
    run: Callable[[Session], Awaitable[None]],
    setup: Scenario[object] | None,
    names: tuple[str, ...] = NODES,
    deployment: Deployment | None = None,
) -> Report:
    """The seed decides the keys, the delays and the order of tasks."""
    report = Report()

    async def scenario(world: World) -> None:
        session = Session(world, report, deployment)
        began_ms = world.now_ms
        converged_us = None
        try:
            await run(session)
            converged_us = report.converged_us or world.last_settle_us
        finally:
            report.measurements = session.meter.measurements(converged_us)
            session.answers.update(world.fingerprint.encode())
            report.digest = session.answers.hexdigest()
            report.virtual_us = (world.now_ms - began_ms) * 1_000
            report.counts.update(session.pairs())

    is_governed = deployment is None or deployment.has_partners
    try:
        run_world(seed, scenario, setup=setup, names=names, is_governed=is_governed)
    except Mismatch as error:
        promise, node, text = error.promise, error.node, str(error)
    except NotSettled as error:
        promise, node, text = "P9", "", f"not settled: {error}"
    except Exception as error:  # noqa: BLE001 (a crash is a finding, and shrinks like any other)
        frame = traceback.extract_tb(error.__traceback__)[-1]
        place = f"{Path(frame.filename).name} line {frame.lineno}"
        promise, node, text = "P13", "", f"{type(error).__name__} in {place}: {error}"
    else:
        return report
    report.violations.append(Violation(promise, report.virtual_us, node, text))
    return report


@dataclass(frozen=True, slots=True)
class _SetUp:
    deployment: Deployment

    async def __call__(self, world: World) -> None:
        await add_nodes(world, self.deployment)
        for node in self.deployment.nodes:
            await _set_up_node(world, node)
        if self.deployment.has_partners:
            await world.settle()
            await world.call(FOUNDER, "policy_propose", source=Policy().text(GRANTED), approve=True)


async def _set_up_node(world: World, node: str) -> None:
    await _issue_agents(world, node)
    _configure(world, node)


async def _issue_agents(world: World, node: str) -> None:
    """A replacement may already have them from the standbys or from its predecessor."""
    await world.node(node).standbys.catch_up()
    grants = (await world.call(node, "capabilities", agent=""))["grants"]
    roles = {
        "temp": grants,
        "weak": [{**each, "actions": ["remember", "recall"]} for each in grants],
        "outsider": [{**grants[0], "prefix": f"{world.org_of(node)}/elsewhere"}],
    }
    for role, capabilities in roles.items():
        name = agent_name(role, node)
        if not world.node(node).agents.find(name):
            await world.call(node, "agent_issue", name=name, capabilities=capabilities)


def _configure(world: World, node: str) -> None:
    file = world.machines[node].home.config_file
    config.amend(file, quota_namespace_mib_max=1, refuse_credentials=("*",))


class Runner:
    def __init__(self, session: Session) -> None:
        self._session, self._world, self._clients = session, session.world, Clients(session)
        self._outboxes, self._claims = Outboxes(session), Claims(session)
        self._backups, self._settler = Backups(session), Settler(session, self._outboxes)
        self._operator = OperatorSteps(session, self._settler, self._outboxes, self._backups)
        self._churn = Churn(session, self._settler, self._backups, _set_up_node)
        self._moves = Moves(session, self._clients.revoked)
        self._nodes = session.deployment.nodes
        self._deployment = DeploymentSteps(session, self._settler.settle)
        self._self_reports = SelfReports(session, self._deployment.guarantees)
        self._hand_overs = HandOvers(session, self._settler, _configure)
        self._shared = SharedState(session, self._settler.settle)
        self._sources = Sources(session, self._clients)
        self._settler.on_converged.append(self._deployment.invite_restored_standbys)
        self._settler.on_settled.append(self._deployment.guarantees.check_settled)
        self._settler.on_settled += [self._shared.note_settled, self._sources.note_settled]
        session.observer.follows = is_modelled
        self._at_risk: set[Write] = set()
        """Writes of which a revert, a restore or a replacement destroyed the only copy."""

    async def run(self, script: Iterable[Step]) -> None:
        counts = self._session.report.counts
        await self._begin()
        for drawn in script:
            counts["steps"] += 1
            step = await self._route(drawn)
            with self._outboxes.following(step):
                counts[f"steps {await self._step(step)}"] += 1
            await self._world.advance(STEP_S)
            self._clients.check_commits()
            await self._self_reports.check()
        await self._conclude()
        await self._deployment.conclude()
        await self._shared.conclude()
        await self._moves.run()

    async def _begin(self) -> None:
        deployment = self._session.deployment
        if deployment.pool:
            await self._settler.settle()
        if deployment.partners == "vote":  # so either issuer can be restored, and destroyed
            await self._shared.prepare()
        elif deployment.partners == "share":
            await self._deployment.restrict_region()

    async def _route(self, step: Step) -> Step:
        """Sends a client's call to a node that can take it."""
        deployment = self._session.deployment
        if step.namespace.startswith(RESTRICTED):
            await self._deployment.restrict_region()
            if not deployment.may_write(step.node, RESTRICTED):
                step = replace(step, node=deployment.owners(RESTRICTED)[0])
        return self._session.balanced(step) if {"in", "of", "about"} & {*step.options} else step

    def _note_losses(self, step: Step) -> None:
        """Tells the checks what a step is about to destroy."""
        if step.node not in self._world.running:
            return  # the step is skipped
        is_restore = step.verb == "restore-backup" and self._backups.has_backup(step.node)
        is_replaced = step.verb == "replace" and step.node in self._session.deployment.own_nodes[1:]
        if is_restore or is_replaced or step.verb == "revert":
            self._deployment.guarantees.note_lost_disk(step.node, is_restored_in_place=is_restore)
            if is_restore:
                self._shared.note_restore(step.node)
            else:
                self._shared.note_lost_disk(step.node)
                self._sources.note_lost_disk(step.node)

    async def _step(self, step: Step) -> str:
        session = self._session
        world = self._world
        node = step.node
        if node not in self._nodes:
            return "skipped"
        self._note_losses(step)
        match step.verb:
            case verb if verb in DEPLOYMENT_VERBS:
                return await self._deployment.run(step)
            case verb if verb in STATE_VERBS:
                return await self._shared.run(step)
            case verb if verb in RECOVERY_VERBS:
                return await self._recover(step)
            case "hand-over":
                return await self._hand_over(step)
            case "sync":
                return await self._sources.run(step)
            case "settle":
                await self._settler.settle()
                await compare_replicas(session)
            case "wait":
                await world.advance(int(step.options["seconds"]))
                for each in world.running:
                    await Reader(session, each).check_listing()
            case "snapshot":
                await world.snapshot(node)
            case "restart":
                session.without_orderer.clear()
                await world.restart(node)
                await Reader(session, node).check_listing()
            case "move-org":
                self._moves.take_disks(node)
            case "coordinate":
                return await self._operator.coordinate(step.namespace)
            case _ if node not in world.running:
                return "skipped"
            case verb if verb in CHURN_VERBS:
                return await self._churn.run(step)
            case verb if verb in (*FAULTS, "offline", "restore-backup"):
                return await self._fault(step)
            case verb if verb in OPERATOR_VERBS:
                return await self._operator.run(step)
            case _ if not session.is_serving(node):
                return "skipped"
            case "erase-subject":
                return await self._sources.erase_subject(step)
            case "read":
                await Reader(session, node).check_all()
                await check_patterns(session, node)
            case "export":
                await properties.check_agreement(session, node)
            case "bundle":
                return await self._backups.pass_bundle(step)
            case "survey":
                return await properties.check_other_reads(session, step)
            case "snoop":
                return await properties.check_denied_reads(session, step)
            case "claim":
                return await self._claims.run(step)
            case _:
                return await self._clients.run(step)
        return "done"

    async def _recover(self, step: Step) -> str:
        """A recovery takes its backup from settled nodes, so the model's writes are not at risk."""
        if step.verb != "import-backup":
            self._claims.doubt_all()
            await self._settler.settle()
            self._shared.note_lost_disk(step.node)  # a new identity drops the open invites
        began_ms = self._world.now_ms
        outcome = await recover(self._session, self._settler, self._backups, step)
        if outcome == "done" and self._world.node(step.node).projects.disk_lost_ms >= began_ms:
            self._shared.end_invites_of(step.node)
        return outcome

    async def _hand_over(self, step: Step) -> str:
        """The operator first clears what would stop the retirement, as its plan asks."""
        if (node := self._hand_overs.node_of(step)) is None:
            return "skipped"
        await self._settler.settle()
        await self._settler.approve_all()
        await self._outboxes.discard_refused()
        if (await self._session.call(node, "cut_off_list"))["entries"]:
            await self._session.call(node, "cut_off_drop", all=True)
        if step.options["kill"] in ("disk", "stopped"):
            self._claims.doubt_all()
        self._deployment.guarantees.note_hand_over(node, step.options["kill"])
        self._backups.discard(node)
        await self._deployment.run(Step(step.number, node, "token"))  # to be revoked later
        await self._hand_overs.run(step, node, lambda: _issue_agents(self._world, node))
        await self._world.snapshot(node)
        self._moves.retake_disks()
        return "done"

    async def _fault(self, step: Step) -> str:
        session, world, node = self._session, self._world, step.node
        if step.verb == "restore-backup" and not self._backups.has_backup(node):
            return "skipped"
        session.is_calm = False
        before, feature = session.observer.model(node), FEATURE_OF_FAULT.get(step.verb, step.verb)
        affected = set(before.seen_by(None).readable)
        if feature not in ("crash", "partition"):
            self._claims.doubt_all()
        if step.verb == "crash":
            await world.crash(node)
        elif step.verb == "partition":
            world.partition(node)
        elif step.verb == "offline":
            await self._outboxes.go_offline(step)
        elif step.verb in ("revert", "restore-backup"):
            await (self._revert if step.verb == "revert" else self._backups.restore)(node)
            session.policies.doubt_all()
            after = session.observer.holdings(node)
            lost = before.holdings.logged - after.logged
            if step.verb == "revert":  # a restore keeps the outbox
                lost |= before.holdings.outbox - after.outbox
                self._backups.reverted |= lost
            held = (session.observer.model(each).readable for each in world.running)
            self._at_risk |= lost.difference(*held)
            affected &= lost if step.verb == "revert" else affected
        elif step.verb == "away":
            await self._settler.settle()
            await Absences(session, stride_days=365).run(step)
            await self._settler.settle()
        elif step.verb == "skew":
            machine, restart = world.machines[node], "at" in step.options
            await machine.set_clock(int(step.options["clock"]), restart=restart)
            await world.advance(SKEW_S)
            await machine.set_clock(0, restart=restart)
            await world.advance(SKEW_S)
            await self._settler.settle()
        elif step.verb == "revoke":
            try:
                await world.revoke_agent(node, agent := agent_name("temp", node))
            except HiveError:  # the issuer is down or expired, or knows no such valid agent
                return "refused"
            self._clients.revoked.add(agent)
            affected = {x for by, x in self._clients.acknowledged if self._is_revoked(by)}
        else:
            await world.jump(int(step.options["days"]))
            await self._settler.settle()
        session.note_fault(step.verb)
        session.touch(affected, feature)
        return "done"

    async def _revert(self, node: str) -> None:
        """The only voter must catch up before it orders anything, as docs/reference/recovery.md
        says."""
        if node == FOUNDER:
            await self._settler.converge()
        await self._world.revert(node)
        self._settler.note_lost_replica()
        if node == FOUNDER:  # an orderer may have lost changes
            self._session.keys.doubt(self._session.observer.writes.values())
            await self._settler.converge()

    def _is_revoked(self, step: Step) -> bool:
        return step.agent in self._clients.revoked

    async def _conclude(self) -> None:
        session, world = self._session, self._world
        healed_ms = world.now_ms
        await self._settler.settle()
        session.report.converged_us = (world.now_ms - healed_ms) * 1_000
        await self._settler.approve_all()
        await self._sources.sync_all()
        await self._settler.approve_all()
        self._clients.check_commits()
        left_s = [(x.expires_at_ms - world.now_ms) / 1e3 for x in session.observer.writes.values()]
        waits_s = [ORDERER_RETRY_S * bool(session.keys.prefixes)]
        await world.advance(max(waits_s + [x for x in left_s if x < SHORT_TTL_S]) + SWEEP_S)
        await self._settler.settle()
        for node in self._nodes:
            await Reader(session, node).check_all()
            await properties.check_agreement(session, node)
            await check_patterns(session, node)
        await compare_replicas(session)
        self._check_acknowledged()
        for node in world.names:
            await session.call(node, "compact")
            check_files(session, node)
            check_inventory(session, node)
            await Reader(session, node).check_listing()
        await self._outboxes.discard_refused()  # a receipt waits for a refused update
        for node in self._nodes:
            await check_proofs(session, node, must_be_complete=True)
        for namespace in sorted(session.keys.prefixes):
            await self._operator.end_and_resume_coordination(namespace)

    def _check_acknowledged(self) -> None:
        """The model follows what a node holds, so this check is what notices a lost write."""
        models = {node: self._session.observer.model(node) for node in self._nodes}
        writes = self._session.observer.writes.values()
        # A forget that is later lost or held back may already have erased the only body. So may
        # a later version that expired before it was lost or cut off.
        named = {id for each in writes if each.kind == "forget" for id in each.targets}
        signed = frozenset(each for each in writes if not each.is_provisional)
        expired = Model(Holdings(signed), self._world.now_ms).expired
        self._at_risk |= self._churn.destroyed
        for step, write in self._clients.acknowledged:
            model = models[step.node]
            if write in self._at_risk or model.is_retired(write.namespace):
                continue
            if write.is_provisional:
                if not (sent := [each for each in writes if write.id in each.origins]):
                    self._outboxes.check_reported(step, write)
                    continue
                write = sent[0]
            if write not in self._at_risk and not self._is_revoked(step):
                kept = model.find(write.id)
                lacks_body = kept in model.holdings.bodiless - model.erased - expired
                is_kept = kept is not None and not (
                    lacks_body and named.isdisjoint((write.id, *write.text_from))
                )
                is_kept |= write in self._session.observer.ever_set_aside
                self._session.expect("P8", step.node, f"write is kept: {step}", is_kept, True)
