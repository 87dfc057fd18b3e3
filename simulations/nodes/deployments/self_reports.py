"""Compares what each node says about itself with what its callers get (guarantee H3).

1. A node that is ready serves a valid call, with current data or with a warning.
2. A call that a node's state refuses has a finding.
3. A finding has a cause in the simulated world.

`check` runs after every step, and `Session.call` reports every refusal. The checks write nothing,
because a model would have to follow those writes. `misreports` tries writes too.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from hive.errors import HiveError, Refused, ResourceError
from hive.node.monitoring import currency, health, network_checks
from hive.node.reporting.findings import READS, WRITES, Code, Finding
from hive.protocol import refusals
from hive.wire.clock import SECOND_US

from ..machine import Machine
from ..session import Session
from .guarantees import PRIVATE_APP, Guarantees, Order

GUARANTEE: Final = "H3"
STALE_US_MAX: Final = 50 * SECOND_US
"""A node needs up to 40 s without a freshness statement to notice that it is cut off."""
RECOVERY_US_MAX: Final = 45 * SECOND_US
"""How long a finding may outlast its cause."""

_STATE_REFUSALS: Final = frozenset(
    reason.code
    for reason in (
        *(refusals.CLOCK_AHEAD, refusals.LOG_AHEAD, refusals.NO_LEASE, refusals.NOT_FRESH),
        *(refusals.STORE_FAILED, refusals.STORE_FULL, refusals.WRITER_NOT_VALID),
    )
)
_DISK_CODES: Final = (
    *(Code.DISK_FULL.label, Code.DISK_HUNG.label),
    *(Code.STORE_FAILED.label, Code.POOL_DISK_FAILING.label),
)
_LASTING_CODES: Final = (
    *(refusals.LOG_AHEAD.code, refusals.QUARANTINED.code, refusals.REVOKED.code),
    *(Code.REVOCATIONS_UNCONFIRMED.label, Code.OFFLINE_WINDOW_ENDED.label),
)
"""Only an operator ends these, so any earlier fault can be their cause."""


class SelfReports:
    """With `guarantees`, the application's orders and tokens are the data and the credentials."""

    def __init__(self, session: Session, guarantees: Guarantees | None = None) -> None:
        self._session = session
        self._world = session.world
        self._orders = guarantees.orders if guarantees else {}
        self._tokens = guarantees.tokens if guarantees else {}
        self._stale_since_us: dict[tuple[str, int], int] = {}
        """By node and order."""
        self._fault_count = 0
        self._disturbed_us = self._world.awake_us  # the nodes have just started
        session.on_refusal.append(self._check_refusal)
        self._world.on_add.append(self._watch)
        for machine in self._world.machines.values():
            self._watch(machine)

    def _watch(self, machine: Machine) -> None:
        machine.on_start.append(self._note_disturbance)

    def _note_disturbance(self) -> None:
        self._disturbed_us = self._world.awake_us

    async def check(self) -> None:
        session = self._session
        world = self._world
        fault_count = session.report.faults.total()
        if fault_count != self._fault_count or not (session.is_calm and world.is_connected):
            self._note_disturbance()
        self._fault_count = fault_count
        answers = {}
        for node in world.running:
            self._check_causes(node)
            self._check_tokens(node)
            if answer := await self._read(node):
                answers[node] = answer
        self._check_current(answers)

    # A ready node serves.

    def _is_ready(self, node: str) -> bool:
        return not health.outages(self._world.node(node), for_reads=True)

    async def _read(self, node: str) -> Mapping[str, Any] | None:
        """A pool's member without a lease is left out, because the read would wait for one."""
        world = self._world
        running = world.node(node)
        if not self._is_ready(node) or (running.pool and not running.pool.is_current()):
            return None
        if not running.agents.find(running.settings.agent):
            return None
        prefix = f"{world.org_of(node)}/app"
        try:
            return await world.call(node, "list", agent="", prefix=prefix, count=1_000)
        except HiveError as error:
            if self._is_ready(node) and not self._reports(node, error):
                self._session.expect(GUARANTEE, node, "a ready node refuses a read", str(error), "")
            return None

    def _reports(self, node: str, error: HiveError) -> bool:
        """Whether the refusal concerns only the default agent, and has a finding."""
        codes = (finding["code"] for finding in currency.obstacles(self._world.node(node), WRITES))
        return isinstance(error, Refused) and error.reason in codes

    def _check_tokens(self, node: str) -> None:
        api = self._world.machines[node].api
        problems = []
        for token in self._tokens.values() if self._is_ready(node) else ():
            try:
                api.authenticate(token.secret)
            except HiveError as error:  # it may also be unknown here, or revoked
                problems += [str(error)] * isinstance(error, ResourceError)
        self._session.expect(GUARANTEE, node, "a ready node refuses a token", problems, [])

    def _check_current(self, answers: Mapping[str, Mapping[str, Any]]) -> None:
        now_us = self._world.awake_us
        stale = list(self._unwarned_differences(answers))
        self._stale_since_us = {key: self._stale_since_us.get(key, now_us) for key in stale}
        for node in answers:
            late = [
                self._orders[number].marker
                for (name, number), since_us in self._stale_since_us.items()
                if name == node and now_us - since_us > STALE_US_MAX
            ]
            self._session.expect(GUARANTEE, node, "outdated data without a warning", late, [])

    def _unwarned_differences(
        self, answers: Mapping[str, Mapping[str, Any]]
    ) -> Iterator[tuple[str, int]]:
        """The orders that a node shows wrongly, although an issuer shows them correctly.

        A node that still reaches a part of its organisation cannot know what the rest writes.
        """
        world = self._world
        deployment = self._session.deployment
        own = [node for node in deployment.own_nodes if node in answers]
        for order in self._orders.values():
            if order.namespace != PRIVATE_APP or not (order.copies or order.erasure_copies):
                continue
            right = [node for node in own if _shows(answers[node], order) == bool(order.copies)]
            sources = [node for node in right if node in deployment.issuers]
            for node in own if sources else ():
                reached = {other for other in world.running if world.reaches(node, other)}
                reached &= set(deployment.own_nodes) - {node}
                can_know = not reached or not reached.isdisjoint(sources)
                if can_know and node not in right and not answers[node].get("warnings"):
                    yield node, order.number

    # A refusal has a finding.

    def _check_refusal(self, node: str, arguments: Mapping[str, Any], error: HiveError) -> None:
        """In a pool, the primary's state may have refused the call."""
        world = self._world
        if not (isinstance(error, Refused) and error.reason in _STATE_REFUSALS):
            return
        pool = self._session.deployment.pool
        names = [name for name in (pool if node in pool else (node,)) if name in world.running]
        found = []
        for running in map(world.node, names):
            found += currency.obstacles(running, WRITES, arguments.get("namespace") or "")
            found += health.findings(running)
        is_reported = any(each["code"] == error.reason or "stops" in each for each in found)
        unreported = "" if is_reported or not names else error.reason
        self._session.expect(GUARANTEE, node, "a refusal without a finding", unreported, "")

    # A finding has a cause.

    def _check_causes(self, node: str) -> None:
        running = self._world.node(node)
        found = [
            *currency.obstacles(running, READS),
            *currency.obstacles(running, WRITES),
            *(each for each in network_checks.findings(running) if each["severity"] != "info"),
        ]
        uncaused = [finding["code"] for finding in found if not self._has_cause(node, finding)]
        self._session.expect(GUARANTEE, node, "a finding without a cause", uncaused, [])

    def _has_cause(self, node: str, finding: Finding) -> bool:
        world = self._world
        faults = self._session.report.faults
        settings = world.node(node).settings
        volume = world.machines[node].home.volume
        is_recent = world.awake_us - self._disturbed_us <= RECOVERY_US_MAX
        match finding["code"]:
            case code if code in _DISK_CODES:
                had_fault = is_recent and faults["full-disk"] + faults["hung-disk"] > 0
                return volume.is_faulty or volume.size_bytes is not None or had_fault
            case Code.WRITES_OVER_QUOTA.label:
                return is_recent or volume.size_bytes is not None or self._lacks_writes(node)
            case code if code in _LASTING_CODES:
                return bool(faults) or node not in world.members
            case Code.NODE_REMOVED.label:
                return node not in world.members
            case Code.NAMESPACE_EXCLUDED.label:
                return bool(settings.residency)
            case Code.NO_AGENT.label:
                return not world.node(node).agents.find(settings.agent)
            case _:
                return is_recent or node not in world.members

    def _lacks_writes(self, node: str) -> bool:
        own = self._world.node(node)
        return any(
            not own.store.has(head.delta)
            for other in map(self._world.node, self._world.running)
            for namespace in other.store.namespaces()
            if own.access.may_hold(own.own.peer, namespace)
            for head in other.store.heads(namespace)
        )


def _shows(page: Mapping[str, Any], order: Order) -> bool:
    return any(memory["text"] == order.text for memory in page["memories"])
