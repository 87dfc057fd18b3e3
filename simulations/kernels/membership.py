"""A compiled kernel that produces the same trace as `membership_trace`.

Cells are independent, so they run one after another in the same tables. A million members therefore
need no more memory than one cell of 512.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Final

import numpy as np

from hive.errors import ConfigError
from hive.protocol.settings.membership import SwimConfig
from hive.wire.clock import SECOND_US

from ..engine.network import NetworkConfig
from ..engine.randomness import Draws, entity_key
from ..engine.scheduler import digest_of
from ..engine.topology import TopologyConfig
from ..peers.components.membership import (
    INCARNATION,
    LIE_PERIOD_US,
    SLOW_PERIOD_US,
    introduction_of,
)
from ..peers.components.membership_trace import (
    SECONDS_MAX,
    STARTS_WITHIN_US,
    ZONES,
    SettledConfig,
    Verdict,
)
from . import layout as t
from .authoring import add_statement
from .compiled import compiled
from .events import post
from .machine import run_cell
from .streams import Array
from .views import make_root

Cell = t.Cell
Tables = t.Tables
_NARROW_MAX: Final = 1 << 31


@dataclass(slots=True)
class TwinRun:
    """The results of a run. `traces` and `bytes_sent` are in the order of member numbers."""

    traces: list[int] = field(default_factory=list)
    event_count: int = 0
    bytes_sent: list[int] = field(default_factory=list)
    notes: list[Array] = field(default_factory=list)
    """One table of verdicts per cell, with the columns time, observer, kind and subject."""
    crashed_at: dict[int, int] = field(default_factory=dict)

    @property
    def verdicts(self) -> list[Verdict]:
        """`notes` as a flat list of objects."""
        return [Verdict(*noted) for table in self.notes for noted in table.tolist()]

    def digest(self) -> str:
        """The hash of the run's history, computed like `Engine.digest`."""
        return digest_of(self.traces)


def settings_of(config: SettledConfig) -> list[int]:
    """The settings, indexed by `layout`'s `S_` constants.

    Raises `ConfigError` if one is too big.
    """
    swim, topology = config.swim, TopologyConfig()
    _check(swim)
    if config.org_count > t.ORGS_MAX:
        raise ConfigError(f"the kernel supports at most {t.ORGS_MAX} organisations")
    return [
        swim.probe_interval_us,
        swim.ping_timeout_us,
        swim.ping_retry_us,
        swim.ping_attempts,
        swim.helpers,
        swim.nack_timeout_us,
        swim.health_max,
        swim.suspicion_multiplier_milli,
        swim.suspicion_floor_us,
        swim.suspicion_maximum_factor,
        swim.confirmations,
        swim.accusers_per_org_max,
        swim.accusations_burst,
        swim.accusation_refill_us,
        swim.flap_half_life_us,
        swim.flap_limit_milli,
        swim.flap_reuse_milli,
        swim.flap_ceiling_milli,
        swim.gossip_interval_us,
        swim.gossip_fanout,
        swim.gossip_multiplier,
        swim.queue_max,
        swim.digest_interval_us,
        swim.exchange_burst,
        swim.exchange_refill_us,
        swim.signatures_max,
        swim.relays_max,
        topology.in_zone_us,
        topology.between_zones_us,
        NetworkConfig().spread_ppm,
        config.loss_ppm,
        INCARNATION,
        0,
        swim.answers_burst,
        swim.answer_refill_us,
    ]


def _check(swim: SwimConfig) -> None:
    longest = max(
        swim.accusations_burst * swim.accusation_refill_us,
        swim.exchange_burst * swim.exchange_refill_us,
        swim.answers_burst * swim.answer_refill_us,
        swim.suspicion_floor_us * swim.suspicion_maximum_factor,
    )
    if longest + SECONDS_MAX * SECOND_US >= _NARROW_MAX:
        raise ConfigError("a membership timeout is too long for the kernel's tables")
    if swim.helpers > t.HELPERS_MAX:
        raise ConfigError(f"the kernel supports at most {t.HELPERS_MAX} helpers")
    if swim.relays_max > t.RELAYS_MAX:
        raise ConfigError(f"the kernel relays at most {t.RELAYS_MAX} pings")


class Twin:
    """Runs converged cells with the membership kernel."""

    def __init__(self, config: SettledConfig, seed: bytes) -> None:
        self.config = config
        self._seed = seed
        self._settings = settings_of(config)
        self._tables = Tables()

    def run(
        self,
        until_us: int,
        cells: Iterable[int] | None = None,
        on_cell: Callable[[int], object] = lambda _: None,
    ) -> TwinRun:
        """Runs `cells`, by default all, until `until_us`.

        Raises `Overflow` if a table is too small.
        """
        if until_us > SECONDS_MAX * SECOND_US:
            raise ConfigError(f"at most {SECONDS_MAX} virtual seconds")
        done = TwinRun()
        for cell in range(self.config.cell_count) if cells is None else cells:
            tables = self.settle(cell)
            run_cell(tables.record, until_us)
            self._collect(tables, done)
            on_cell(cell)
        return done

    def settle(self, cell: int) -> Tables:
        """Builds a cell's tables in their initial state."""
        numbers = self.config.numbers(cell)
        c = self._empty(len(numbers))
        ranks = self._identify(c, numbers)
        c.s[:] = self._settings
        c.s[t.S_MEMBERS] = len(numbers)
        c.g[t.G_FIRST] = numbers[0]
        c.g[t.G_ARENA] = c.arena.size
        settle_members(c.record)
        draws = {number: self._begin(c, rank, number) for number, rank in ranks.items()}
        for number, rank in ranks.items():
            post(c.record, draws[number].below(STARTS_WITHIN_US), rank, rank, t.TICK)
        faulty = self.config.faults(cell, self._seed)
        for at_us, number in faulty.crashes:
            post(c.record, at_us, ranks[number], ranks[number], t.CRASH)
        for number in faulty.slow:
            wait = draws[number].waits(SLOW_PERIOD_US)
            post(c.record, wait, ranks[number], ranks[number], t.STALL)
        for number in faulty.half_connected:
            luck = Draws(self._seed, "disturbance half", entity_key(number))
            c.m[ranks[number], t.IS_HALF] = 1
            c.m[ranks[number], t.HALF_LUCK] = signed_64(luck.state)
        c.victims[: len(faulty.victims)] = [ranks[number] for number in faulty.victims]
        for number in faulty.liars if faulty.victims else ():
            post(c.record, LIE_PERIOD_US, ranks[number], ranks[number], t.LIE)
        for number, rank in ranks.items():
            c.m[rank, t.DRAWS] = signed_64(draws[number].state)
        return c

    def _empty(self, count: int) -> Tables:
        """Clears the parts of the tables that a cell of `count` members uses."""
        c = self._tables
        c.g[:] = 0
        c.pair[:count, :count] = 0
        for table in (c.m, c.orgs, c.answers, c.dirty):
            table[:count] = 0
        return c

    def _identify(self, c: Tables, numbers: range) -> dict[int, int]:
        """Fills in the members' identities, and returns the rank of each member number."""
        orgs = self.config.org_count
        peers = [introduction_of(number, number % orgs).peer for number in numbers]
        order = sorted(range(len(peers)), key=peers.__getitem__)
        for rank, at in enumerate(order):
            number, peer = numbers[at], peers[at]
            c.who[rank] = number, number % orgs, number % ZONES, peer[0] * t.BUCKETS >> 8
            c.octets[rank] = np.frombuffer(peer, np.uint8)
            c.keys[rank] = stream_key(self._seed, "membership ", peer)
            c.ranks[4, at] = rank
        return {number: int(c.ranks[4, at]) for at, number in enumerate(numbers)}

    def _begin(self, c: Tables, rank: int, number: int) -> Draws:
        """Seeds a member's random streams, and returns the one for its start time and faults."""
        key = entity_key(number)
        c.m[rank, t.LATENCY] = signed_64(Draws(self._seed, "latency", key).state)
        c.m[rank, t.LUCK] = signed_64(Draws(self._seed, "disturbance loss", key).state)
        return Draws(self._seed, "settled", key)

    def _collect(self, c: Tables, done: TwinRun) -> None:
        count = int(c.s[t.S_MEMBERS])
        order = c.ranks[4, :count]
        done.traces += c.m[order, t.TRACE].tolist()
        done.bytes_sent += c.m[order, t.BYTES].tolist()
        done.event_count += int(c.g[t.G_EVENTS])
        done.notes.append(c.notes[: int(c.g[t.G_NOTES])].copy())
        for rank in np.flatnonzero(c.m[:count, t.CRASHED_AT] >= 0):
            done.crashed_at[int(c.who[rank, t.NUMBER])] = int(c.m[rank, t.CRASHED_AT])


@compiled
def settle_members(c: Cell) -> None:
    """Makes every member see every other as alive, with that member's statement as the proof."""
    count, at = c.s[t.S_MEMBERS], c.s[t.S_INCARNATION]
    for j in range(count):
        add_statement(c, j, j, t.SAYS_ALIVE, at)
    for i in range(count):
        m = c.m[i]
        m[t.UP], m[t.INCARNATION], m[t.LIVE_COUNT] = 1, at, count
        for column in (t.TICK_AT, t.GOSSIP_AT, t.STARTS_AT, t.OFFERS_AT, t.SUSPICION_AT):
            m[column] = t.NONE
        m[t.HELPER_COUNT] = m[t.CRASHED_AT] = t.NONE
        for j in range(count):
            c.pair[i, j, t.SEEN], c.pair[i, j, t.PROOF] = at, j
            c.lists[i, t.LIVE, j] = j
            c.orgs[i, c.who[j, t.ORG]] += 1
            m[t.ORGS_LIVE] += c.orgs[i, c.who[j, t.ORG]] == 1
    c.dirty[0, :] = 1
    make_root(c, 0)
    for i in range(1, count):
        c.digests[i] = c.digests[0]


def stream_key(seed: bytes, purpose: str, entity: bytes) -> Any:
    """The key of a `Stream` as eight words."""
    key = len(seed).to_bytes(2, "big") + seed + purpose.encode() + b"\0" + entity
    return np.frombuffer(hashlib.sha256(key).digest(), ">u4").astype(np.uint32)


def signed_64(value: int) -> int:
    """Reinterprets an unsigned 64-bit integer as signed."""
    return value - (1 << 64) if value >> 63 else value
