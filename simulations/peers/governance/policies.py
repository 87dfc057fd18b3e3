"""A policy change that races with one writer, and the check of P6.

Random faults rarely hit the few seconds of an activation. So each seed also draws a *race*: faults
that strike the last node just as its organisation replaces a policy. P6 holds if every acknowledged
write was judged by the newest epoch that any node holds active at that instant.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from hive.policy.actions import PROPOSE, VOTE
from hive.policy.epochs import FIRST_EPOCH
from hive.protocol.commands import Answer, Authored
from hive.protocol.consensus.service import Propose
from hive.protocol.policy.leases import LEASE_WAIT_US
from hive.protocol.policy.proposals import policy_proposal, signed_vote
from hive.wire.clock import SECOND_US
from hive.wire.randomness import Stream

from ...engine.link_faults import Cut, Delay
from ..faults.catalogue import Disk, Fault, NetworkFault, Processor
from ..invariants.guarantees import Guarantees
from ..world.disks import SYNC_US
from ..world.nodes import Node
from .cluster import Cluster
from .past import write

RACES: Final = ("partition", "stalled disk", "late lease", "suspend", "slow signer", "no fault")
RACE_US: Final = LEASE_WAIT_US + 3 * SECOND_US
"""The duration of the race, which runs at the end of the inject phase."""
RACE_PHASE_S_MIN: Final = RACE_US // SECOND_US + 4
LEASE_DELAY_US: Final = 4_500_000


def race_of(seed: bytes, races: tuple[str, ...]) -> str:
    """The race that a seed draws."""
    return Stream(seed, "policy race").sample(races, 1)[0]


def race_faults(race: str, node_count: int, end_us: int) -> list[Fault]:
    """The faults of a race."""
    writer, others, at_us = node_count - 1, tuple(range(node_count - 1)), end_us - RACE_US
    if race in ("slow signer", "no fault"):
        return []
    cut = Cut(sources=(writer,), destinations=others)
    faults: list[Fault] = [
        NetworkFault(name="partition", at_us=at_us, for_us=RACE_US, disturbance=cut)
    ]
    for_us = RACE_US - SECOND_US
    if race == "stalled disk":
        slow = for_us // SYNC_US
        faults += [Disk(name="slow disk", at_us=at_us, for_us=for_us, node=writer, slowness=slow)]
    elif race == "suspend":
        faults += [Processor(name="pause", at_us=at_us, for_us=for_us, node=writer, is_pause=True)]
    elif race == "late lease":
        # The requests get through, and the answers take almost until the request's timeout.
        delay = Delay(sources=others, destinations=(writer,), delay_us=LEASE_DELAY_US)
        began_us = at_us - 2 * SECOND_US
        faults = [
            NetworkFault(name="delay", at_us=began_us, for_us=2 * SECOND_US, disturbance=delay)
        ]
        delay = Delay(sources=others, destinations=(writer,), delay_us=RACE_US)
        faults += [NetworkFault(name="delay", at_us=at_us, for_us=RACE_US, disturbance=delay)]
    return faults


def enact(cluster: Cluster, node: Node, source: str, approvers: Sequence[str] = ()) -> None:
    """Proposes a policy on a node, and approves it as these organisations or as the node's own."""
    if not node.is_up:
        return
    orgs = [cluster.world.federation.orgs[name] for name in approvers or (node.identity.org,)]
    core, now = node.machine.core, cluster.world.now(node)
    issuers = [(chain, x.issuer_key) for x in orgs if (chain := core.live_chain(x.issuer.id, now))]
    if not issuers:
        return
    proposal = policy_proposal(core, source, now)

    def approve(answer: Answer) -> None:
        for issuer, key in issuers:
            vote = Propose(VOTE, signed_vote(proposal.id, issuer, key).to_body())
            cluster.ask(node, vote, lambda answer: None)

    cluster.ask(node, Propose(PROPOSE, proposal.to_body()), approve)


class PolicyRace:
    """Enacts two policies for one namespace while its owner's nodes write to it."""

    def __init__(self, cluster: Cluster, guarantees: Guarantees, race: str) -> None:
        self._cluster, self._world, self._race = cluster, cluster.world, race
        self._expect = guarantees.expect
        self._writer = self._world.nodes[-1]
        self._org = self._world.federation.orgs[self._writer.identity.org]
        self._owners = [each for each in self._world.nodes if each.identity.org == self._org.name]
        self._prefix = f"{self._org.name}/governed"
        """The prefix is public, because its policy is in the log.

        The namespace below it is not (P15).
        """
        self._namespace = f"{self._prefix}/notes"
        self._active = FIRST_EPOCH

    def actions(self, first_us: int, last_us: int) -> list[tuple[int, Callable[[], None]]]:
        """Schedules one policy shortly before the faults, and another as the race starts."""
        writes = range(first_us, last_us, 3 * SECOND_US)
        return [
            (max(first_us * 2 // 3, self._world.now_us), self._propose),
            (last_us - RACE_US, self._begin_race),
            *((at_us, partial(self._write, self._writer)) for at_us in writes),
        ]

    def _begin_race(self) -> None:
        self._world.note(f"policy race: {self._race}")
        if self._race == "slow signer":
            self._writer.agent_sign_us = 3 * SECOND_US
        self._write(self._writer)
        self._propose()

    def _propose(self) -> None:
        source = f'namespace = "{self._prefix}"\ndescription = "at {self._world.now_us}"\n'
        enact(self._cluster, self._owners[0], source)

    def applied(self, node: Node) -> None:
        """Checks for an activation on a node.

        If there is one, all the owner's nodes write at once.
        """
        epoch = self._cluster.peers[node.number].core.policies.of(self._namespace).epochs[0]
        if epoch > self._active:
            self._world.note(
                "policy activated" if self._active == FIRST_EPOCH else "policy replaced"
            )
            self._active = epoch
            for each in self._owners:
                self._write(each)

    def _write(self, node: Node) -> None:
        def check(answer: Answer) -> None:
            if isinstance(answer, Authored) and (held := node.store.delta(answer.ids[0])):
                epochs = held.delta.header.epochs
                text = f"a write was acknowledged under {epochs} while {self._active} is active"
                self._expect("P6", max(epochs) >= self._active, node, text)

        self._cluster.ask(node, write(node, self._namespace, f"at {self._world.now_us}"), check)
