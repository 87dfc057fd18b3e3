"""The governance log at age: what a newcomer fetches and verifies, and what agents add to the log.

Two complete peers run in the simulator, and one of them votes. The log is padded with probes. The
newcomer joins half a checkpoint interval after a checkpoint, which is the average case.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from typing import Final

from hive.errors import StateError
from hive.protocol.certified_log.application import Probe
from hive.protocol.certified_log.charter import ENABLE
from hive.protocol.certified_log.entries import Certified
from hive.protocol.commands import AdmitRecords, Answer, Authored, Command
from hive.protocol.consensus.history.checkpoint import TrustedCheckpoint
from hive.protocol.consensus.service import Propose
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import Inception, PeerId
from hive.wire.schema import label_of_untrusted

from ...peers.faults.catalogue import start_again
from ...peers.governance.cluster import Cluster
from ...peers.governance.past import write
from ...peers.world.nodes import Node
from ...sweeps.scenario import SCENARIOS, of_plain
from ...sweeps.trial import Trial, case_of

TOLERANCE: Final = 1.05
"""Larger numbers take more bytes to encode, so the costs cannot be exactly equal."""
FEW_AGENT_COUNT: Final = 10
ROUND_COUNT: Final = 2
PATIENCE_US: Final = 600 * SECOND_US


@dataclass(frozen=True, slots=True)
class Join:
    """The governance frames that a newcomer received, and the certificate signatures it checked."""

    entry_count: int
    received_bytes: int
    signature_count: int


@dataclass(frozen=True, slots=True)
class LedgerReport:
    """The result of `hive bench ledger`.

    `log_bytes` has, by number of agents, the growth of the log while each wrote once per round.
    """

    unpruned: Join
    short: Join
    long: Join
    agent_count: int
    few_log_bytes: int
    many_log_bytes: int

    @property
    def goal_met(self) -> bool:
        """Whether neither the log's age nor the number of agents adds more than 5%."""
        return (
            self.long.received_bytes <= TOLERANCE * self.short.received_bytes
            and self.long.signature_count <= TOLERANCE * self.short.signature_count
            and self.many_log_bytes <= TOLERANCE * self.few_log_bytes
        )

    def as_dict(self) -> dict[str, object]:
        """Plain values."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """One line for each measurement."""
        joins = (self.unpruned, ", as an archive"), (self.short, ""), (self.long, "")
        lines = [
            f"join at {each.entry_count:,} entries{note}: {each.received_bytes:,} bytes, "
            f"{each.signature_count:,} signature checks"
            for each, note in joins
        ]
        growth = (FEW_AGENT_COUNT, self.few_log_bytes), (self.agent_count, self.many_log_bytes)
        lines += [f"log growth with {count:,} agents: {size:,} bytes" for count, size in growth]
        return "\n".join(lines)


class _Federation:
    """A voter, and a second node that is not started yet."""

    def __init__(self, checkpoint_entries: int, *, is_archive: bool = False) -> None:
        data = {"world": {"nodes": 2, "orgs": ["acme"], "network": "lan"}}
        self.world = world = Trial(case_of(of_plain(data, "ledger", SCENARIOS), 1)).world
        timers = GovernanceConfig(checkpoint_entries=checkpoint_entries, is_archive=is_archive)
        vars(world)["_config"] = replace(vars(world)["_config"], governance=timers)
        self.cluster = Cluster(world)
        self.voter, self.newcomer = world.nodes
        start_again(world, self.voter)
        self.log = self.cluster.log(self.voter)
        self._received_bytes = self._signature_count = 0
        self.cluster.submit(self.voter, ENABLE, [self.voter])
        self.until(lambda: self.log.members.nodes)
        self.run(30 * SECOND_US)

    def run(self, duration_us: int) -> None:
        self.world.run(self.world.now_us + duration_us)

    def until(self, condition: Callable[[], object]) -> None:
        end_us = self.world.now_us + PATIENCE_US
        while not condition():
            if self.world.now_us > end_us:
                raise StateError("the simulated log made no progress", hint="report this as a bug")
            self.run(MILLISECOND_US)

    def ask(self, *commands: Command) -> list[Answer]:
        requests = [self.world.ask(self.voter, each) for each in commands]
        self.until(lambda: all(each in self.voter.answers for each in requests))
        return [self.voter.answers.pop(each) for each in requests]

    def delivered(self, node: Node, sender: PeerId, payload: bytes) -> None:
        if node is self.newcomer and label_of_untrusted(payload).startswith("gov-"):
            self._received_bytes += len(payload)

    def join(self, entry_count: int) -> Join:
        log, half = self.log, self.log.config.checkpoint_entries // 2
        while log.index < entry_count or log.index - log.ledger.position.checkpoint != half:
            self.ask(Propose(Probe.name, b""))
        entry_count = log.index
        if invited := TrustedCheckpoint.of(log.ledger):
            self.newcomer.disk.store.apply([invited.to_write()])
        self.world.listeners.append(self)
        start_again(self.world, self.newcomer)
        joined = self.cluster.log(self.newcomer)
        for name in ("_verify", "backfill"):
            vars(joined.ledger)[name] = self._counted(getattr(joined.ledger, name))
        self.until(lambda: joined.index >= entry_count and not joined.sync.is_backfilling)
        return Join(entry_count, self._received_bytes, self._signature_count)

    def _counted(self, verify: Callable[..., None]) -> Callable[..., None]:
        def counted(certified: Certified, *arguments: object) -> None:
            self._signature_count += len(certified.certificate)
            verify(certified, *arguments)

        return counted

    def growth_bytes(self, agent_count: int) -> int:
        org, voter = self.world.federation.orgs[self.voter.identity.org], self.voter
        agents = [org.agent(f"writer-{number}") for number in range(agent_count)]
        for agent in agents:
            voter.custody.by_digest[agent.record.key.digest] = org.key(agent.record.name)
            self.ask(AdmitRecords((agent.to_bytes(),)))
        anchoring, first = self.cluster.peers[voter.number].governance.anchoring, self.log.index + 1
        command, interval_us = write(voter, "commons/notes", "a note"), self.log.config.anchor_us
        for _ in range(ROUND_COUNT):
            self.run(-self.world.now_us % (10 * interval_us))  # the same phase in every round
            for start in range(0, agent_count, 100):
                ids = (Inception(each.record.inception) for each in agents[start : start + 100])
                answers = self.ask(*(replace(command, agent=each) for each in ids))
                if refused := [each for each in answers if not isinstance(each, Authored)]:
                    raise StateError(f"a write failed: {refused[0]}", hint="use fewer agents")
            self.run(30 * SECOND_US)
        if anchoring.roots.index.own_log_count != agent_count:
            raise StateError("some logs were not anchored", hint="report this as a bug")
        added = range(first, self.log.index + 1)
        return sum(len(self.log.ledger.load(each).to_body()) for each in added)


def measure(
    short_count: int = 1_000,
    long_count: int = 20_000,
    agent_count: int = 1_000,
    checkpoint_entries: int = 256,
) -> LedgerReport:
    """Joins logs of at least `short_count` and `long_count` entries, then lets agents write."""
    return LedgerReport(
        _Federation(checkpoint_entries, is_archive=True).join(short_count),
        _Federation(checkpoint_entries).join(short_count),
        _Federation(checkpoint_entries).join(long_count),
        agent_count,
        _Federation(checkpoint_entries).growth_bytes(FEW_AGENT_COUNT),
        _Federation(checkpoint_entries).growth_bytes(agent_count),
    )
