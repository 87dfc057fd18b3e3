"""Theoretical expectations to compare with measurements.

Membership: SWIM (Das et al. 2002, sections 3 and 4) and Lifeguard (Dadgar et al. 2018, section 4).
Dissemination: Eugster et al. 2004 and Leitao et al. 2007. Lookups: Maymounkov and Mazieres 2002,
section 3. A measurement that beats a bound points to an error in one of them.
"""

from __future__ import annotations

import math

from hive.protocol.settings.membership import SwimConfig


def first_suspicion_s(config: SwimConfig) -> float:
    """The mean time to the first suspicion: 7/12 of an interval to a probe, and one for it to fail.

    One member probes the victim in each interval T, each at its own phase. So the gaps g between
    probes have the mean T and the variance T^2 / 6, and the mean wait is E[g^2] / (2 E[g]).
    """
    return (7 / 12 + 1) * config.probe_interval_us / 1e6


def shortest_suspicion_s(members: int, config: SwimConfig) -> float:
    """How long a fully confirmed suspicion waits: multiplier * max(1, log10 n) intervals."""
    interval_s = config.probe_interval_us / 1e6
    scaled = config.suspicion_multiplier_milli / 1_000 * max(1.0, math.log10(members)) * interval_s
    return max(config.suspicion_floor_us / 1e6, scaled)


def declared_s(members: int, config: SwimConfig) -> float:
    """The mean time to the first death verdict, if helpers confirm the suspicion at once."""
    return first_suspicion_s(config) + shortest_suspicion_s(members, config)


def spread_rounds(members: int, fanout: int) -> float:
    """Rounds of push gossip until (nearly) all know: log_{1+f} n + ln(n) / f."""
    return math.log(members, 1 + fanout) + math.log(members) / fanout


def everybody_knows_s(members: int, config: SwimConfig) -> float:
    """The mean time until all members know: the first verdict, plus the time to gossip it."""
    spread = spread_rounds(members, config.gossip_fanout) * config.gossip_interval_us / 1e6
    return declared_s(members, config) + spread


def false_suspicions_per_hour(loss: float, config: SwimConfig) -> float:
    """The expected false suspicions of one member per hour, from packet loss alone.

    Every direct ping and every helper must fail, which has the probability (1 - q^2)^tries * (1 -
    q^4)^helpers per interval, where q = 1 - loss.
    """
    kept = 1 - loss
    chance = (1 - kept**2) ** config.ping_attempts * (1 - kept**4) ** config.helpers
    return chance * 3_600e6 / config.probe_interval_us


def hops_at_least(nodes: int, active: int) -> float:
    """The fewest hops that reach n nodes if each forwards to D - 1 others: log_{D-1} n."""
    return math.log(nodes, max(2, active - 1)) if nodes > 1 else 0.0


def lookup_hops_at_most(peers: int, k: int) -> float:
    """An upper bound on a lookup's hops, each of which halves the distance: log2(n / k) + 1."""
    return max(1.0, math.log2(max(2, peers) / k) + 1)
