"""The one definition of a node's health: its findings. Call these on the event loop.

Each reader gets as many of them as it can afford, and each set includes the one before:

- `outages` are the findings that stop reads or writes. `/readyz` and `hive_ready` follow them, and
  load balancers and clients with several URLs follow `/readyz`. They come from
  `currency.obstacles`.
- `findings` are all that need no scan of the store. Each is a sample of `hive_health_findings`,
  on which the shipped alerts fire.
- `hive.node.monitoring.doctor` adds the scans, and checks every agent.

The checks only read what the node has recorded, so a dependency that hangs cannot block them. The
Postgres follower and the device monitor poll; `retry_disk` and `watch_endpoint` cover the rest.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import itemgetter
from typing import Final

from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.monitoring import (
    backlog,
    coordination,
    currency,
    network_checks,
    outbox,
    own_record,
    pool,
    progress,
    projects,
)
from hive.node.monitoring.federation import (
    clones,
    expiry,
    fleet,
    membership,
    partners,
    policy_checks,
    recovery,
    renewals,
    seals,
    shared_state,
)
from hive.node.monitoring.refused_writes import write_findings
from hive.node.monitoring.resources import (
    connections,
    custody,
    disk,
    embedder,
    erasure,
    http_certificate,
    key_backups,
    postgres,
    search,
    shares,
    store,
)
from hive.node.reporting.findings import READS, WRITES, Code, Finding, since_start
from hive.wire.clock import SECOND_US

CUT_OFF_COUNT_MAX: Final = 256
ENDPOINT_TRIAL_US: Final = 60 * SECOND_US
_EXPLAINS: Final = {
    Code.ORG_HELD_BACK.label: (Code.WRITES_OVER_QUOTA.label,),
    Code.RENEWAL_DECLINED.label: (
        Code.ISSUER_UNREACHABLE.label,
        Code.NODES_ABSENT.label,
        Code.RENEWAL_OVERDUE.label,
        Code.VOTER_LOST.label,
    ),
}
"""Peers refuse an expired node, so a declined renewal also looks like a fault of the network."""


def outages(node: NodeParts, *, for_reads: bool = False) -> list[Finding]:
    """The findings that make the node not ready; with `for_reads`, only those that stop reads."""
    found = currency.obstacles(node, READS)
    if not for_reads:
        found += [finding for finding in currency.obstacles(node, WRITES) if finding not in found]
    return [finding for finding in found if "stops" in finding]


def is_ready(node: NodeParts) -> bool:
    """Whether the node serves both reads and writes."""
    return not outages(node)


def findings(node: NodeParts) -> list[Finding]:
    """What a scrape reports. Where `hive doctor` scans, this has a bounded check instead."""
    found = [
        *common_findings(node, write_findings(node, all_agents=False)),
        *key_backups.backup_findings(node, all_agents=False),
        *store.known_damage_findings(node),
        *node.facades.diagnostics.fork_findings(),
        *recovery.cut_off_findings(node, CUT_OFF_COUNT_MAX),
    ]
    return membership.with_findings(node, found)


def common_findings(node: NodeParts, on_writes: Sequence[Finding]) -> list[Finding]:
    """The checks of both a scrape and `hive doctor`. A new check belongs here."""
    now_ms = clocks.read().wall_us // 1_000
    on_reads = currency.obstacles(node, READS)
    if not fleet.has_looked(node):  # a first catch-up is expected in a node's first seconds
        on_reads = [finding for finding in on_reads if finding["code"] != Code.FIRST_CATCH_UP.label]
    if any(READS in finding.get("stops", ()) for finding in on_writes):  # `revoked` says more
        on_reads = [finding for finding in on_reads if finding["code"] != Code.NODE_REMOVED.label]
    found = [
        *expiry.ending_findings(node, now_ms),
        *expiry.overdue_findings(node, now_ms),
        *own_record.declined_findings(node),
        *currency.write_obstacles(node, on_writes, on_reads),
        *partners.findings(node),
        *renewals.findings(node, now_ms),
        *on_reads,
        *postgres.findings(node),
        *disk.space_findings(node),
        *shares.findings(node),
        *connections.findings(node),
        *http_certificate.findings(node, now_ms),
        *erasure.findings(node),
        *custody.findings(node),
        *key_backups.signing_findings(node),
        *policy_checks.findings(node),
        *policy_checks.held_findings(node),
        *policy_checks.retirement_findings(node),
        *policy_checks.switch_findings(node),
        *clones.findings(node),
        *recovery.clock_findings(node),
        *recovery.revocation_findings(node),
        *recovery.contact_findings(node),
        *projects.findings(node),
        *recovery.void_record_findings(node),
        *seals.findings(node),
        *shared_state.findings(node),
        *network_checks.findings(node),
        *_defect_findings(node),
        *search.findings(node),
        *backlog.findings(node),
        *embedder.findings(node),
        *outbox.findings(node),
        *progress.findings(node),
        *fleet.findings(node),
        *projects.capture_findings(node.home.path),
        *coordination.findings(node),
        *pool.findings(node),
    ]
    return _without_consequences(found)


def _without_consequences(found: list[Finding]) -> list[Finding]:
    """Drops the findings that another one explains, and those that two checks have made."""
    explained = {code for finding in found for code in _EXPLAINS.get(finding["code"], ())}
    identity_of = itemgetter("code", "cause", "detail")
    distinct = {identity_of(finding): finding for finding in found}
    return [finding for finding in distinct.values() if finding["code"] not in explained]


def watch_endpoint(node: NodeParts) -> None:
    """Tries the embeddings endpoint in the background, so that an idle node notices its outage.

    Only scrapes call this: a node that nobody monitors should not pay for requests.
    """
    is_watched = node.address is not None and node.storage.embedding.is_remote
    if is_watched and node.metrics.take_trial("embedder", ENDPOINT_TRIAL_US):
        node.nursery.start_soon(embedder.try_model, node)


def _defect_findings(node: NodeParts) -> list[Finding]:
    count = node.metrics.counts["events_failed"]
    if not count:
        return []
    return [
        Code.DEFECT.finding(
            cause="An internal error occurred while handling a peer message or a user request; the "
            "node kept running.",
            remedy="Report the `event_failed` lines in the node's log, and restart the node.",
            detail=since_start(count),
        )
    ]
