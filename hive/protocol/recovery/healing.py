"""Decides whether a fork of one of this node's logs came from a revert, and drives its repair.

It came from a revert if both deltas of the proof carry this node's receipt, and the one that the
store lacked is older than this process. A delta without the receipt was made with the agent's key
elsewhere. One from the lifetime of this process was made by a second holder of the node's key. In
both cases the author stays in quarantine.

Both branches are hidden during the repair, and the agent's writes wait for up to 10 s.

During a repair:

- A write that is still waiting for storage receipts when its branch is withdrawn fails with exit
  code 7. It is re-issued all the same.
- A forget from one period also erases the memory's versions from the other, by the usual life-cycle
  rules.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from hive.memory.deltas.delta import Delta, Header
from hive.memory.proofs.fork import ForkProof
from hive.memory.proofs.withdrawal import SignedWithdrawal, Withdrawal, Withdrawn
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.dispatch import Dispatcher
from hive.protocol.machine import Sign, Token, earliest
from hive.protocol.ports import PutMeta, all_cut_offs
from hive.protocol.reconcile_events import ReconcileRequested
from hive.protocol.recovery.branches import BranchFetcher
from hive.protocol.recovery.catch_up import CatchUp
from hive.protocol.recovery.replay import Replay, Step
from hive.protocol.recovery.withdrawals import Withdrawals
from hive.trust.records import chain_digest
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now, hlc_at, hlc_wall_ms
from hive.wire.ids import Digest, Inception, PeerId

STEP_US: Final = 20 * MILLISECOND_US
BRANCH_SEARCH_MS: Final = 30 * 86_400_000
"""For this long after a healed fork, each start asks the peers for more of its branches."""
REVIEW_US: Final = SECOND_US // 4
PAUSE_US_MAX: Final = 30 * SECOND_US
GRACE_US: Final = SECOND_US // 2
"""The delay between a withdrawal and the first re-issue, so that peers can report more deltas."""
SEARCH_US: Final = 20 * SECOND_US
"""How long reconciliation may look for an earlier fork of the same two branches."""
HOLD_US_MAX: Final = 10 * SECOND_US
"""How long local writes wait for the repair of their log."""
CLOCK_JUMP_US: Final = 5 * SECOND_US
PIN_COUNT: Final = 8


class Healing(Component):
    """Repairs this node's forked logs. `holders` ranks the nodes that hold a namespace."""

    has_upkeep = True

    def __init__(
        self,
        core: Core,
        dispatcher: Dispatcher,
        holders: Callable[[str, Now], list[PeerId]],
        may_reissue: Callable[[Header], bool],
    ) -> None:
        super().__init__(core)
        self._dispatcher, self._holders = dispatcher, holders
        self.withdrawals = Withdrawals(
            core, dispatcher.write_queue, dispatcher.fork_proofs, self._withdrawn
        )
        self.branches = BranchFetcher(core, dispatcher.write_queue, self._found)
        self._catch_up = CatchUp(core, dispatcher.replication.reconciler)
        self.replay = Replay(core, dispatcher, self._must_wait, may_reissue)
        self._forks: dict[Digest, tuple[ForkProof, int]] = {}
        """For each local log that may be healed: its earliest fork's proof, and arrival time."""
        self._seen_version = 0
        self._signing: dict[Token, Withdrawal] = {}
        self._repairing: dict[Digest, int] = {}
        """Local logs that await replay after a withdrawal, each with the time of the withdrawal."""
        self._steps: Iterator[Step] | None = None
        self._pass_at_us: int | None = None
        self._pause_us = REVIEW_US
        self._step_at_us = self._review_at_us = self._pin_count = 0
        self._awake: Now | None = None
        self._now: Now | None = None

    def recover(self, now: Now) -> None:
        self._awake = self._now = now
        withdrawn = self.core.quarantine.withdrawn.by_id.values()
        if withdrawn:
            self._pass_at_us = now.monotonic_us
        since_ms = now.wall_us // MILLISECOND_US - BRANCH_SEARCH_MS
        if any(
            self._is_own(each.header) and hlc_wall_ms(each.last_hlc) > since_ms
            for each in withdrawn
        ):
            self.branches.start(now)

    def _is_own(self, header: Header) -> bool:
        return header.writer == self.core.own.inception

    # Local writes.

    def delays(self, author: Inception, namespace: str, now: Now) -> bool:
        """Whether a write to this log should wait."""
        chain, now_us = chain_digest(author, self.core.own.inception, namespace), now.monotonic_us
        self._notice_forks(now)
        waits = [at for proof, at in self._forks.values() if proof.first.header.author == author]
        waits = waits if self.core.connected else []
        waits += [self._repairing[chain]] if chain in self._repairing else []
        if any(now_us < at + HOLD_US_MAX for at in waits):
            return True
        return self._catch_up.is_behind(chain, now)

    def is_repairing(self, now: Now) -> bool:
        """Whether one of this node's logs has forked, and is not yet replayed."""
        self._notice_forks(now)
        return bool(self._forks or self._repairing)

    def _must_wait(self, header: Header) -> bool:
        now, chain = self._now, header.chain
        assert now is not None
        is_early = now.monotonic_us < self._repairing.get(chain, -GRACE_US) + GRACE_US
        if is_early or chain in self._forks or self.branches.is_busy(now):
            return True
        return self._catch_up.is_behind(chain, now)

    # Timers.

    @property
    def deadline(self) -> MonotonicUs | None:
        if self._seen_version != self.core.quarantine.version:
            return MonotonicUs(0)
        is_stepping = self._steps is not None or self._dispatcher.authoring.has_delayed
        return earliest(
            self._step_at_us if is_stepping else None,
            self._pass_at_us if self._steps is None else None,
            self._review_at_us if self._forks else None,
        )

    def ticked(self, now: Now) -> Effects:
        self._follow_clock(now)
        self._notice_forks(now)
        effects = (
            self._review(now) if self._forks and now.monotonic_us >= self._review_at_us else []
        )
        if now.monotonic_us >= self._step_at_us or self._steps is None:
            self._step_at_us = now.monotonic_us + STEP_US
            effects += self._advance(now)
        if self._dispatcher.authoring.has_delayed:
            if self._catch_up.is_comparing(now):  # at once, instead of after the usual jitter
                for peer in tuple(self._dispatcher.replication.reconciler.uncompared):
                    effects += self._dispatcher.replication.reconcile(ReconcileRequested(peer), now)
            effects += self._dispatcher.authoring.resume_delayed(now)
        return effects

    def _follow_clock(self, now: Now) -> None:
        """Treats a jump of the wall clock as a restart: a VM snapshot may have been restored."""
        last, self._now = self._now or now, now
        jump_us = (now.wall_us - last.wall_us) - (now.monotonic_us - last.monotonic_us)
        if abs(jump_us) > CLOCK_JUMP_US:
            self._awake = now

    # From the fork to the withdrawal.

    def _notice_forks(self, now: Now) -> None:
        quarantine = self.core.quarantine
        if self._seen_version == quarantine.version:
            return
        self.reschedule()
        self._seen_version = quarantine.version
        before, self._forks = self._forks, {}
        for proof in sorted(quarantine.proofs(), key=lambda each: -each.sequence):
            if self._is_own(proof.first.header) and not self.core.reader.meta(_verdict(proof)):
                known = before.get(proof.chain)
                is_known = known is not None and known[0] == proof
                self._forks[proof.chain] = (
                    known if known and is_known else (proof, now.monotonic_us)
                )
        if any(before.get(chain) != fork for chain, fork in self._forks.items()):
            self._review_at_us = now.monotonic_us
            self.branches.start(now)
        if not self._forks:
            self._dispatcher.replication.pins.keep(self, ())

    def _found(self, delta: Delta, now: Now) -> bool:
        """Decides whether to keep a delta with this node's receipt that a peer returned."""
        self._follow_clock(now)
        assert self._awake is not None
        fork = self._forks.get(delta.header.chain)
        if fork and self._awake.wall_us // MILLISECOND_US <= hlc_wall_ms(delta.header.hlc):
            proof = fork[0]
            if delta.id in (proof.first.id, proof.second.id):
                self._dispatcher.write_queue.retry_later(
                    [PutMeta(_verdict(proof), b"equivocation")]
                )
                del self._forks[proof.chain]
                return False
        self._review_at_us = min(self._review_at_us, now.monotonic_us + REVIEW_US)
        self._replay_soon(now)
        return True

    def _review(self, now: Now) -> Effects:
        core, now_us, effects = self.core, now.monotonic_us, Effects()
        age_us = now_us - max(at for _, at in self._forks.values())
        self._review_at_us = now_us + min(max(REVIEW_US, age_us // 8), PAUSE_US_MAX)
        if core.pending.cuts or self._signing or self.branches.is_busy(now):
            return []
        is_searching, unproven = False, list[str]()
        for proof, at_us in self._forks.values():
            one, other = proof.first.header, proof.second.header
            if one.previous != other.previous and now_us < at_us + SEARCH_US:
                is_searching = True
            elif not (core.reader.cut_off(proof.first.id) and core.reader.cut_off(proof.second.id)):
                unproven += [one.namespace] if now_us > at_us + HOLD_US_MAX else []
            elif core.quarantine.withdrawn.has_room(proof.chain, core.own.org):
                effects += self._withdraw(proof, now)
        if unproven:
            self._seek_holders(unproven, now)
        if is_searching:
            effects += self._dispatcher.replication.reconcile(ReconcileRequested(None), now)
        return effects

    def _seek_holders(self, namespaces: list[str], now: Now) -> None:
        """Connects to a few more holders, because the other branch may not be at a neighbour."""
        ranked = self._holders(namespaces[self._pin_count % len(namespaces)], now)
        start = self._pin_count // len(namespaces) * PIN_COUNT % max(1, len(ranked))
        self._pin_count += 1
        self._dispatcher.replication.pins.keep(self, (ranked[start:] + ranked[:start])[:PIN_COUNT])

    def _withdraw(self, proof: ForkProof, now: Now) -> Effects:
        core = self.core
        first_hlc = max(proof.first.header.hlc, proof.second.header.hlc)
        now_hlc = hlc_at(now.wall_us)
        ahead = all_cut_offs(core.reader, (now_hlc, b""))
        stamps = (each.delta.header.hlc for each in ahead if each.delta.header.chain == proof.chain)
        withdrawal = Withdrawal(proof.to_bytes(), max(first_hlc, now_hlc, *stamps), core.own.record)
        token = core.tokens.fresh()
        self._signing[token] = withdrawal
        return [core.sign(self, Sign(token, Withdrawal.LABEL, withdrawal.id))]

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        withdrawal = self._signing.pop(token)
        if not signature:
            return []
        signed = SignedWithdrawal(withdrawal.to_body(), signature)
        return self.withdrawals.apply(Withdrawn.of_untrusted(signed), now)

    # Replaying the log after the withdrawal.

    def _withdrawn(self, withdrawn: Withdrawn, now: Now) -> Effects:
        chain, replication = withdrawn.proof.chain, self._dispatcher.replication
        if self._is_own(withdrawn.header):
            self._repairing[chain] = now.monotonic_us
            self._catch_up.reset(chain)
            self.branches.start(now)
        self._steps = None
        self._replay_soon(now)
        replication.reconciler.reconsider(chain)
        return replication.reconcile(ReconcileRequested(None), now)

    def _replay_soon(self, now: Now) -> None:
        self._pass_at_us, self._pause_us = now.monotonic_us + STEP_US, REVIEW_US
        self.reschedule()

    def _advance(self, now: Now) -> Effects:
        """Runs the next step of the replay. Passes repeat with backoff until one finds no work."""
        if self._steps is None:
            if self._pass_at_us is None or now.monotonic_us < self._pass_at_us:
                return []
            self._steps, self._pass_at_us = self.replay.steps(), None
        if not self.replay.is_ready:
            return []
        if (step := next(self._steps, None)) is not None:
            return step(now)
        self._steps, unfinished = None, self.replay.unfinished
        self._repairing = {
            chain: at_us
            for chain, at_us in self._repairing.items()
            if chain in unfinished or now.monotonic_us < at_us + GRACE_US
        }
        if self._pass_at_us is None and (unfinished or self._repairing):
            self._pass_at_us = now.monotonic_us + self._pause_us
            self._pause_us = min(self._pause_us * 5 // 4, PAUSE_US_MAX)
        return []


def _verdict(proof: ForkProof) -> str:
    """The metadata key that marks a fork as not caused by a revert."""
    return f"equivocation/{proof.id.hex()}"
