"""Mutants: the shipped state machines with one planted fault, which a sweep must catch.

They exist only here; no setting of the product can omit a check.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from hive.memory.deltas.log import State
from hive.memory.namespaces import COMMONS
from hive.protocol import events as ev
from hive.protocol.core import Effects
from hive.protocol.ingress import checks
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.peer import Peer
from hive.protocol.ports import PutDelta, PutForget, PutFork, PutRun, Truncate, Write
from hive.protocol.reach.asker import Gathered
from hive.protocol.reconciliation.messages import WantChains
from hive.protocol.seals.head_collection import CollectedHeads, CollectHeads
from hive.protocol.state.holders import Holders
from hive.wire.clock import Now
from hive.wire.ids import Inception, PeerId
from hive.wire.schema import label_of_untrusted
from simulations.peers.world.nodes import Machine, Node
from simulations.peers.world.simulation import PeerFactory, World
from simulations.peers.world.wrapped import Wrapped
from simulations.sweeps.scenario import Scenario, load, with_settings
from simulations.sweeps.trial import Alter, Case, Outcome, Trial, case_of
from tests.support.simulations import governance_defects as defects
from tests.support.simulations.governance_defects import returning

Around = Callable[[Peer, Node, World], Machine]


class NeverSyncs(Wrapped):
    """Acknowledges writes before they are durable."""

    def __init__(self, peer: Peer, node: Node, world: World) -> None:
        super().__init__(peer, node, world)
        node.disk.lie()


class NeverForgets(Wrapped):
    """Stores a forget but does not erase its targets."""

    def twist(self, effects: Effects) -> Effects:
        return [_without(effect, PutForget) for effect in effects]


class DestroysWhatItCuts(Wrapped):
    """Discards the deltas that a seal or a fork cuts off, instead of keeping them aside."""

    def twist(self, effects: Effects) -> Effects:
        return [_destroying(effect) for effect in effects]


class SealsItsOwnView(Wrapped):
    """Waits for no holder before a revocation, and names none as missing."""

    def __init__(self, peer: Peer, node: Node, world: World) -> None:
        super().__init__(peer, node, world)
        self._roster = peer.governance.log.roster

    def handle(self, event: ev.Event, now: Now) -> Effects:
        if isinstance(event, ev.Asked) and isinstance(event.command, CollectHeads):
            everybody = tuple(self._roster.members())
            return [ev.Reply(event.request, CollectedHeads(answered=everybody))]
        return super().handle(event, now)


class LosesBodies(Wrapped):
    """Stores replicated deltas as void."""

    def twist(self, effects: Effects) -> Effects:
        return [_voided(effect) for effect in effects]


class KeepsForksQuiet(Wrapped):
    """Detects forks, but neither stores nor exchanges their proofs."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        if isinstance(event, ev.FrameReceived) and b"forks" in event.untrusted_payload[:8]:
            return []
        return super().handle(event, now)

    def twist(self, effects: Effects) -> Effects:
        told = [effect for effect in effects if not _is_frame(effect, b"forks")]
        return [_without(effect, PutFork) for effect in told]


class NeverReconciles(Wrapped):
    """Ignores reconciliation frames, so it never fetches the deltas that it missed."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        if isinstance(event, ev.FrameReceived) and b"deltas" not in event.untrusted_payload[:14]:
            kept = (b"records", b"interest", b"revocation", b"forks")
            if not any(name in event.untrusted_payload[:24] for name in kept):
                return []
        return super().handle(event, now)


class TellsNoRevocations(Wrapped):
    """Sends no trust records or revocations to other peers."""

    def twist(self, effects: Effects) -> Effects:
        return [e for e in effects if not _is_frame(e, b"records") and not _is_frame(e, b"revoc")]


class RepeatsItself(Wrapped):
    """Sends every datagram four times once a stream has broken, like a retry that never ends."""

    _is_repeating = False

    def handle(self, event: ev.Event, now: Now) -> Effects:
        self._is_repeating |= isinstance(event, ev.StreamClosed)
        effects = super().handle(event, now)
        datagrams = [each for each in effects if isinstance(each, ev.SendDatagram)]
        return [*effects, *datagrams * 3] if self._is_repeating else effects


class ChokesOnGarbage(Wrapped):
    """Raises an exception on malformed input."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        effects = super().handle(event, now)
        for effect in effects:
            if isinstance(effect, ev.RefusedNews) and effect.refusal.reason.code == "malformed":
                raise ValueError("an exception of the codec escaped")
        return effects


class RemembersRefusals(Wrapped):
    """Keeps an unbounded list of the deltas that it refused."""

    def __init__(self, peer: Peer, node: Node, world: World) -> None:
        super().__init__(peer, node, world)
        self.refused: list[ev.RefusedNews] = []

    def twist(self, effects: Effects) -> Effects:
        for effect in effects:
            if isinstance(effect, ev.RefusedNews):
                self.refused += [effect] * effect.count
        return effects


class AnswersNoPing(Wrapped):
    """Ignores all membership datagrams."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        if isinstance(event, ev.DatagramOpened) and event.kind == ev.MEMBERSHIP:
            return []
        return super().handle(event, now)


class KnowsNoRegions(Wrapped):
    """Treats every peer as being in its own region, so it sends restricted data everywhere."""

    def __init__(self, peer: Peer, node: Node, world: World) -> None:
        super().__init__(peer, node, world)
        peer.core.contacts.regions = _Here(peer.core.own.region)


class KnowsNoOwners(Wrapped):
    """Sends every namespace to every organisation."""

    def __init__(self, peer: Peer, node: Node, world: World) -> None:
        super().__init__(peer, node, world)
        peer.core.access.holders = _Everybody(peer.core.trust, peer.core.access.rules)


class ServesWhoeverAsks(Wrapped):
    """Offers nothing private, but checks no owner when it is asked for a log."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        holders = self.core.access.holders
        payload = event.untrusted_payload if isinstance(event, ev.FrameReceived) else b""
        if label_of_untrusted(payload) == WantChains.LABEL:
            self.core.access.holders = _Everybody(self.core.trust, self.core.access.rules)
        effects = super().handle(event, now)
        self.core.access.holders = holders
        return effects


class _Everybody(Holders):
    def of(self, namespace: str) -> tuple[Inception, ...]:
        return super().of(COMMONS)


class _Here(BoundedMap[PeerId, str]):
    def __init__(self, region: str) -> None:
        super().__init__(1)
        self._region = region

    def get(self, key: PeerId) -> str | None:
        return self._region


class ClaimsCompleteness(Wrapped):
    """Reports a federation-wide answer as complete, whatever failed or was withheld."""

    def twist(self, effects: Effects) -> Effects:
        for effect in effects:
            if isinstance(effect, ev.Reply) and isinstance(effect.answer, Gathered):
                for branch in effect.answer.branches.values():
                    branch.reason = "ok" if branch.reason else ""
        return effects


def _without(effect: ev.Effect, kind: type[Write]) -> ev.Effect:
    if not isinstance(effect, ev.Store):
        return effect
    return replace(effect, writes=tuple(w for w in effect.writes if not isinstance(w, kind)))


def _destroying(effect: ev.Effect) -> ev.Effect:
    if not isinstance(effect, ev.Store):
        return effect
    writes = [replace(w, keep_at_ms=0) if isinstance(w, Truncate) else w for w in effect.writes]
    return replace(effect, writes=tuple(writes))


def _voided(effect: ev.Effect) -> ev.Effect:
    if not isinstance(effect, ev.Store):
        return effect
    writes: list[Write] = []
    for write in effect.writes:
        if isinstance(write, PutRun):
            writes += [PutDelta(delta, State.VOID) for delta in write.run.deltas]
        elif isinstance(write, PutDelta) and write.delta.receipt:
            writes.append(replace(write, state=State.VOID))
        else:
            writes.append(write)
    return replace(effect, writes=tuple(writes))


def _is_frame(effect: ev.Effect, name: bytes) -> bool:
    return isinstance(effect, ev.SendFrame) and name in effect.payload[:14]


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant:
    """A planted defect, the scenario that exposes it, and the guarantees that must catch it."""

    name: str
    promises: tuple[str, ...]
    left_out: tuple[str, ...] = ()
    around: Around | None = None
    settings: tuple[tuple[str, str], ...] = ()
    is_everybody: bool = True
    scenario_name: str = "mutants"

    def make(self) -> PeerFactory:
        """The constructor of its peers."""
        if not self.left_out:
            return Peer
        steps = tuple(step for step in checks.STEPS if step.name not in self.left_out)
        return partial(Peer, steps=steps)

    def alter(self) -> Alter | None:
        """Returns a function that wraps the honest nodes: all of them, or only node 1."""
        around = self.around
        if around is None:
            return None

        def alter(world: World) -> None:
            for node in world.nodes if self.is_everybody else world.nodes[1:2]:
                if node.number not in world.wraps:
                    world.wraps[node.number] = lambda peer, node: around(peer, node, world)

        return alter

    def scenario(self) -> Scenario:
        """The scenario that should expose the defect."""
        return with_settings(load(self.scenario_name), dict(self.settings))

    def run(self, seed: int) -> Outcome:
        """Runs one seed with the defect."""
        return self.judge(self.case(seed))

    def case(self, seed: int) -> Case:
        """The case that a seed draws in the mutant's scenario."""
        return case_of(self.scenario(), seed)

    def judge(self, case: Case) -> Outcome:
        """Runs any case with the defect. `Shrinker` calls this."""
        return Trial(case, make=self.make(), alter=self.alter()).run()

    def is_caught(self, outcome: Outcome) -> bool:
        """Whether the run violated one of the guarantees that should catch the defect."""
        return any(violation.promise in self.promises for violation in outcome.violations)


def _lie(kind: str) -> tuple[tuple[str, str], ...]:
    return (("liars.count", "2"), ("liars.kinds", f'["{kind}"]'))


_PARTIAL_VIEW: Final = (("faults.partial-view revocation", "1"), ("users.writes", "40"))
_HEALING: Final = (("world.nodes", "3"), ("phases.idle_s", "10"), ("phases.converge_s", "20"))
_BOUND: Final = (("residency.commons/bound", '["eu"]'),)


def _governed(name: str, promise: str, around: Around | None, **section: object) -> Mutant:
    """A mutant in the governance scenario, with no random faults and with these settings."""
    quiet = {"voter_changes": 0, "races": []}
    section = {"liars": int("lies" in section), **quiet} | section
    settings = [(f"governance.{key}", json.dumps(value)) for key, value in section.items()]
    return Mutant(
        name=name,
        promises=(promise,),
        around=around,
        settings=(("faults.all", "0"), *settings),
        scenario_name="governance",
    )


def _spending(name: str, around: Around) -> Mutant:
    return Mutant(name=name, promises=("P16",), around=around, scenario_name="aggregates")


def _reading(name: str, around: Around) -> Mutant:
    return Mutant(name=name, promises=("P18",), around=around, scenario_name="audit")


def _racing(name: str, around: Around, race: str) -> Mutant:
    return _governed(name, "P6", around, races=[race], operations=0)


_GOVERNANCE: Final = (
    _racing("ignores leases since an earlier change", defects.reuses_first_wait, "partition"),
    _racing(
        "does not wait for leases", returning(True, "policy.activation.is_wait_over"), "partition"
    ),
    _racing(
        "does not recheck the lease",
        returning(True, "core.access.gate.lease_holds_at_ack"),
        "stalled disk",
    ),
    _racing("does not re-judge writes in flight", defects.never_rejudges, "slow signer"),
    _racing("confirms a policy before switching", defects.confirms_before_switching, "no fault"),
    _racing("counts a lease from its receipt", defects.counts_from_receipt, "late lease"),
    _racing("stops its clock in suspend", defects.ClockStopsInSuspend, "suspend"),
    _governed(
        "reads without a quorum",
        "G1",
        returning(True, "governance.log.requests.is_confirmed"),
        races=["partition"],
    ),
    _governed("trusts the leader", "G1", defects.trusts_the_leader, lies=["forged command"]),
    _governed(
        "accepts any certificate",
        "G1",
        returning(None, "governance.log.ledger._verify"),
        lies=["short certificate"],
    ),
    _governed(
        "uses a majority despite a liar", "G1", None, voters=3, faults=0, lies=["equivocation"]
    ),
    _governed(
        "adds late writes to the past",
        "P10",
        returning((), "governance.anchoring.finality._late"),
        backdated_writes=6,
    ),
    _governed(
        "obeys a backdated forget",
        "P6",
        returning(None, "watermark_check.required_watermark"),
        operations=0,
    ),
    _governed(
        "omits heads from a branch",
        "P10",
        defects.omits_heads,
    ),
    _spending("answers before the charge commits", defects.answers_before_charging),
    _spending("accepts a voucher twice", returning(False, "aggregates.budgets.is_used")),
    _reading("answers before the read is recorded", defects.answers_before_recording),
    _reading("records no remote reads", returning([], "reach_holder._unrecorded")),
    _spending("refunds at a reset", returning(None, "aggregates.budgets.generation_started")),
)

_OTHER_OPERATOR_FAULTS: Final = "crash", "cloned node", "damaged entries", "partial-view revocation"

MUTANTS: Final = (
    Mutant(
        name="signatures are not checked",
        promises=("P1",),
        left_out=("author's signature",),
        settings=_lie("bad signature"),
    ),
    Mutant(
        name="capabilities are not checked",
        promises=("P3",),
        left_out=("capability",),
        settings=_lie("overreach"),
    ),
    Mutant(
        name="receipts are anybody's",
        promises=("P1",),
        left_out=("receipt by writer", "receipt's signature", "author's signature"),
        settings=_lie("stolen name"),
    ),
    Mutant(
        name="any encoding will do",
        promises=("P2",),
        left_out=("canonical form",),
        settings=_lie("malleable bytes"),
    ),
    Mutant(
        name="answers before the disk",
        promises=("P8",),
        around=NeverSyncs,
        settings=(("world.nodes", "1"), ("world.orgs", '["acme"]'), ("faults.crash", "1")),
    ),
    Mutant(name="never carries out a forget", promises=("P11",), around=NeverForgets),
    Mutant(
        name="voids what is good",
        promises=("P8", "P9"),
        around=LosesBodies,
        is_everybody=False,
    ),
    Mutant(
        name="keeps forks quiet",
        promises=("P5",),
        around=KeepsForksQuiet,
        settings=_lie("equivocation"),
    ),
    Mutant(name="never reconciles", promises=("P9",), around=NeverReconciles, is_everybody=False),
    Mutant(name="tells no revocations", promises=("P4",), around=TellsNoRevocations),
    Mutant(
        name="takes what revoked authors write",
        promises=("P4",),
        left_out=("revocations and seals", "7 and 8 again"),
        settings=(*_lie("revoked author"), ("users.revokes", "6")),
    ),
    Mutant(
        name="writes on though it hears of no revocation",
        promises=("P4",),
        left_out=("freshness", "7 and 8 again"),
        around=returning(None, "authoring._lapse"),
        settings=(
            *_lie("eclipse"),
            *(("phases.inject_s", "100"), ("users.writes", "120"), ("faults.long partition", "1")),
        ),
    ),
    Mutant(
        name="chokes on garbage",
        promises=("P13",),
        around=ChokesOnGarbage,
        settings=(*_lie("garbage"), ("phases.inject_s", "60")),
    ),
    Mutant(
        name="remembers all that it refused",
        promises=("P13",),
        around=RemembersRefusals,
        settings=_lie("flood"),
    ),
    Mutant(
        name="keeps what is bound elsewhere",
        promises=("P7",),
        left_out=("own region",),
        settings=(*_lie("residency breach"), *_BOUND),
    ),
    Mutant(
        name="believes a residency that is no law",
        promises=("P7",),
        left_out=("residency by law",),
        settings=(*_lie("residency stripped"), *_BOUND),
    ),
    Mutant(name="knows no regions", promises=("P7",), around=KnowsNoRegions, settings=_BOUND),
    Mutant(
        name="hides failed holders",
        promises=("P12",),
        around=ClaimsCompleteness,
        settings=(("users.questions", "30"), ("faults.partition", "1")),
    ),
    Mutant(
        name="hides what was withheld",
        promises=("P12",),
        around=ClaimsCompleteness,
        settings=(("users.questions", "10"), *_BOUND),
    ),
    Mutant(name="knows no owners", promises=("P15",), around=KnowsNoOwners),
    Mutant(
        name="serves whoever asks",
        promises=("P15",),
        around=ServesWhoeverAsks,
        settings=_lie("asks for everything"),
    ),
    Mutant(
        name="stores foreign data",
        promises=("P15",),
        left_out=("own organisation",),
        settings=_lie("spills private data"),
    ),
    Mutant(name="answers no ping", promises=("M1",), around=AnswersNoPing, is_everybody=False),
    Mutant(
        name="destroys what it cuts",
        promises=("P17",),
        around=DestroysWhatItCuts,
        settings=(("users.revokes", "2"), ("faults.partial-view revocation", "0")),
        scenario_name="operations",
    ),
    Mutant(
        name="seals its own view",
        promises=("P8",),
        around=SealsItsOwnView,
        settings=_PARTIAL_VIEW,
        scenario_name="operations",
    ),
    Mutant(
        name="does not re-issue after a rollback",
        promises=("P8",),
        around=returning([], "authoring.reissue"),
        settings=(
            ("faults.store rollback", "1"),
            *((f"faults.{name}", "0") for name in _OTHER_OPERATOR_FAULTS),
            ("world.orgs", '["acme"]'),
        ),
        scenario_name="operations",
    ),
    Mutant(
        name="leaves damaged entries",
        promises=("P8",),
        around=returning([], "repairs._round_of_entries"),
        settings=(("faults.damaged entries", "1"), ("phases.converge_s", "20")),
        scenario_name="operations",
    ),
    Mutant(
        name="spares the copies of a revoked node",
        promises=("P4",),
        around=returning([], "record_sync.clones_to_revoke"),
        settings=(("faults.cloned node", "1"), ("phases.converge_s", "20")),
        scenario_name="operations",
    ),
    Mutant(
        name="hears no issuer",
        promises=("H1",),
        around=returning(False, "core.freshness.hear"),
        settings=_HEALING,
    ),
    Mutant(name="never stops retrying", promises=("H2",), around=RepeatsItself, settings=_HEALING),
    *_GOVERNANCE,
    *(
        Mutant(name=name, promises=("P8",), around=around, scenario_name="durability")
        for name, around in (
            ("acknowledges before the receipts", returning(("local",), "receipts.classes")),
            ("signs a receipt before the disk", returning(1, "receipts.signer.synced_row")),
        )
    ),
)


def seeds_to_catch(mutant: Mutant, seeds: Iterable[int]) -> int | None:
    """The number of seeds that it took to catch the mutant, or None if none caught it."""
    for count, seed in enumerate(seeds, 1):
        case, make, alter = mutant.case(seed), mutant.make(), mutant.alter()
        if mutant.is_caught(Trial(case, make=make, alter=alter, stop_at=mutant.promises).run()):
            return count
    return None
