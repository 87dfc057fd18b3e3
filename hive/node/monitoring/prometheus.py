"""A node's metrics in the Prometheus text format.

Names are `hive_<component>_<quantity>` with a unit, and counters end in `_total`. Label values come
from fixed sets, or are the names of member organisations.
"""

from __future__ import annotations

import resource
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import accumulate
from typing import Final

from hive import system
from hive.federation.renewal import ends_of
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.config import MIB
from hive.node.monitoring import backlog, health, progress
from hive.node.monitoring.currency import is_ready_for_reads
from hive.node.monitoring.federation import expiry, fleet, partners, renewals
from hive.node.monitoring.resources import custody
from hive.node.monitoring.resources.shares import held_back_flags
from hive.node.reporting.calls import BUCKETS_S, CallStatistics
from hive.node.reporting.findings import Code
from hive.protocol import events as ev
from hive.protocol.refusals import REASONS
from hive.protocol.state.place import Level
from hive.transport.datagrams.events import Drop
from hive.transport.tls.streams import StreamEnd

Labels = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class MetricFamily:
    """One counter, gauge or histogram, with a sample for each set of labels."""

    name: str
    kind: str
    help: str
    samples: tuple[tuple[Labels, int | float], ...]
    series: tuple[tuple[str, Labels, int | float], ...] = ()
    """A histogram's samples, each with the suffix of its name."""

    def text(self) -> str:
        """The family in the Prometheus text format."""
        lines = [f"# HELP {self.name} {_help(self.help)}", f"# TYPE {self.name} {self.kind}"]
        lines += [f"{self.name}{_labels(labels)} {value}" for labels, value in self.samples]
        lines += [
            f"{self.name}{suffix}{_labels(labels)} {value}" for suffix, labels, value in self.series
        ]
        return "\n".join(lines) + "\n"


def _help(text: str) -> str:
    return text.replace("\\", r"\\").replace("\n", r"\n")


def _labels(labels: Labels) -> str:
    if not labels:
        return ""
    pairs = ('{}="{}"'.format(name, _help(value).replace('"', r"\"")) for name, value in labels)
    return "{" + ",".join(pairs) + "}"


def one(name: str, kind: str, help: str, value: int | float) -> MetricFamily:
    """A metric without labels."""
    return MetricFamily(name, kind, help, (((), value),))


def by(name: str, kind: str, help: str, label: str, counts: Mapping[str, int]) -> MetricFamily:
    """A metric with one label."""
    samples = (((((label, key),)), count) for key, count in sorted(counts.items()))
    return MetricFamily(name, kind, help, tuple(samples))


def by_both(
    name: str,
    kind: str,
    help: str,
    labels: tuple[str, str],
    counts: Mapping[str, Mapping[str, int]],
) -> MetricFamily:
    """A metric with two labels."""
    first, second = labels
    samples = tuple(
        (((first, outer), (second, inner)), count)
        for outer, found in sorted(counts.items())
        for inner, count in sorted(found.items())
    )
    return MetricFamily(name, kind, help, samples)


def exposition(node: NodeParts) -> str:
    """All of the node's metrics in the Prometheus text format."""
    return "".join(family.text() for part in _PARTS for family in part(node))


def _health(node: NodeParts) -> Iterator[MetricFamily]:
    is_up = node.driver.datagrams is not None  # False if a command opened the store itself
    yield one("hive_up", "gauge", "1 if the node is running and listens for peers.", int(is_up))
    ready = int(is_up and health.is_ready(node))
    yield one("hive_ready", "gauge", "1 if the node is up and /readyz succeeds.", ready)
    reads = int(is_up and is_ready_for_reads(node))
    description = "1 if the node is up and /readyz?for=reads succeeds."
    yield one("hive_ready_for_reads", "gauge", description, reads)
    yield _findings(node)
    yield by(
        "hive_progress_stalled_seconds",
        "gauge",
        "How long waiting work has made no progress; 0 until it counts as stalled.",
        "work",
        progress.stalled_seconds(node),
    )


def _findings(node: NodeParts) -> MetricFamily:
    """The codes that alerts select are always exported, the others while they apply."""
    dependencies = {code.label: code.value.dependency for code in Code}
    counts = Counter({code.label: 0 for code in Code if code.value.is_always_exported})
    counts.update(found["code"] for found in health.findings(node) if found["severity"] != "info")
    samples = tuple(
        ((("code", code), ("dependency", dependencies.get(code, "none"))), count)
        for code, count in sorted(counts.items())
    )
    description = "The warnings and errors of `hive doctor`, by code."
    return MetricFamily("hive_health_findings", "gauge", description, samples)


def _roster(node: NodeParts) -> Iterator[MetricFamily]:
    absent, lost, use = fleet.absent(node), fleet.lost_voters(node), fleet.quota_use(node)
    yield one("hive_roster_absent", "gauge", "Members that are out of contact.", len(absent))
    yield one("hive_roster_voters_lost", "gauge", "Voters that are out of contact.", len(lost))
    yield by(
        "hive_roster_nodes",
        "gauge",
        "This organisation's active nodes, and its node quota.",
        "what",
        {"active": use.used, "quota": use.limit},
    )


def _ingress(node: NodeParts) -> Iterator[MetricFamily]:
    metrics = node.metrics
    refused = tuple(
        ((("step", str(reason.step)), ("reason", code)), metrics.refused[code])
        for code, reason in REASONS.items()
    )
    yield MetricFamily(
        "hive_ingress_refused_total",
        "counter",
        "Ingress refusals, by step and reason.",
        refused,
    )
    admitted = {name: metrics.counts[f"deltas_admitted_{name}"] for name in ("own", "peers")}
    yield by(
        "hive_ingress_admitted_total", "counter", "Deltas admitted, by origin.", "origin", admitted
    )
    forks = len(node.history.forks())
    yield one("hive_ingress_forks", "gauge", "Fork proofs stored.", forks)


def _waiting(node: NodeParts) -> Iterator[MetricFamily]:
    shed_count = node.metrics.counts["http_calls_shed"]
    yield one("hive_http_shed_total", "counter", "HTTP calls refused for load.", shed_count)
    waiting, orphans, drafts = node.facades.statistics.queues()
    yield one(
        "hive_waiting_arrivals",
        "gauge",
        "Received deltas waiting for a missing dependency.",
        waiting,
    )
    yield one(
        "hive_recordkeeping_orphans", "gauge", "Records waiting for their parent record.", orphans
    )
    yield one("hive_authorship_drafts", "gauge", "Local writes queued for ingress.", drafts)


def _governance(node: NodeParts) -> Iterator[MetricFamily]:
    log = node.governance
    yield one(
        "hive_governance_enabled", "gauge", "1 if governance is enabled.", int(log.is_enabled)
    )
    yield one(
        "hive_governance_index", "gauge", "Last certified entry of the log.", log.status().index
    )


def _custody(node: NodeParts) -> Iterator[MetricFamily]:
    devices = custody.status(node)
    down = {each["device"] for each in devices if each["state"] != "ready"}
    up = {each["device"]: int(each["device"] not in down) for each in devices}
    yield by("hive_custody_up", "gauge", "1 if the device's last request succeeded.", "device", up)
    for name, help in (("requests", "Requests to a device."), ("failures", "Failed requests.")):
        counts = {each["device"]: each[name] for each in devices}
        yield by(f"hive_custody_{name}_total", "counter", help, "device", counts)


def _costs(node: NodeParts) -> Iterator[MetricFamily]:
    statistics = node.facades.statistics
    budgets = [statistics.budget_of(each.peer) for each in node.network.contacts()]
    yield by(
        "hive_budget_accounts",
        "gauge",
        "Rate-limit accounts for peers, organisations and subnets.",
        "of",
        statistics.budget_accounts(),
    )
    shunned = sum(each.is_blocked for each in budgets)
    yield one("hive_budget_shunned", "gauge", "Contacts that are temporarily blocked.", shunned)
    left = min((each.left_permille for each in budgets), default=1_000)
    yield one("hive_budget_left_permille", "gauge", "Lowest remaining budget of any contact.", left)
    totals = [each.bytes_count for each in statistics.store_shares()]
    shares = {"guaranteed": statistics.guaranteed_bytes, "largest": max(totals, default=0)}
    yield by(
        "hive_quota_bytes",
        "gauge",
        "Guaranteed and largest per-organisation store share.",
        "share",
        shares,
    )
    yield one("hive_quota_orgs", "gauge", "Organisations with data in the store.", len(totals))
    yield MetricFamily(
        "hive_quota_held_back",
        "gauge",
        "1 for each organisation that is above its share of a resource that is short.",
        tuple(
            ((("org", org), ("resource", resource.value)), int(is_held))
            for (org, resource), is_held in held_back_flags(node).items()
        ),
    )


def _membership(node: NodeParts) -> Iterator[MetricFamily]:
    news = node.metrics.counts
    groups = {level.name.lower(): node.facades.statistics.group(level) for level in _GROUPS}
    members = {name: group.states for name, group in groups.items()}
    labels = ("level", "state")
    yield by_both("hive_membership_members", "gauge", "Members, by group.", labels, members)
    told = {
        name: news[f"members_{name}"] for name in ("alive", "suspect", "dead", "left", "reaped")
    }
    yield by("hive_membership_news_total", "counter", "Member state changes.", "state", told)
    yield by_both(
        "hive_membership_dropped_total",
        "counter",
        "Membership messages dropped, by reason; a ring's counts reset when this node joins it.",
        ("level", "reason"),
        {name: group.dropped for name, group in groups.items()},
    )
    scores = {name: group.health_score for name, group in groups.items()}
    yield by(
        "hive_membership_health", "gauge", "Local health score; 0 is healthy.", "level", scores
    )


def _hierarchy(node: NodeParts) -> Iterator[MetricFamily]:
    hierarchy = node.network.topology
    speaks = {"cell": int(hierarchy.is_super_peer), "cluster": int(hierarchy.is_region_peer)}
    yield by(
        "hive_hierarchy_speaks", "gauge", "1 if this node represents the group.", "for", speaks
    )
    rings = {level.name.lower(): int(hierarchy.is_in_ring(level)) for level in _GROUPS[1:]}
    yield by("hive_hierarchy_rings", "gauge", "1 if this node is in the ring.", "level", rings)


def _introduction(node: NodeParts) -> Iterator[MetricFamily]:
    known = node.network.contacts()
    states = {
        "known": len(known),
        "reached": sum(each.is_reached and not each.is_dead for each in known),
        "complete": sum(each.record is not None for each in known),
    }
    yield by("hive_introduction_contacts", "gauge", "Contacts, by state.", "state", states)


def _discovery(node: NodeParts) -> Iterator[MetricFamily]:
    discovery = node.facades.statistics.discovery()
    yield one(
        "hive_discovery_contacts",
        "gauge",
        "Contacts in the routing table.",
        discovery.contact_count,
    )
    yield by(
        "hive_discovery_directory_contacts",
        "gauge",
        "Contacts in the DHT of each residency region set that includes this node.",
        "regions",
        discovery.contacts_by_regions,
    )
    finished = discovery.finished_count
    yield one(
        "hive_discovery_errands_total", "counter", "Completed lookups, reads and writes.", finished
    )
    yield by(
        "hive_discovery_events_total",
        "counter",
        "Discovery failures and retries.",
        "event",
        discovery.events,
    )


def _providers(node: NodeParts) -> Iterator[MetricFamily]:
    providers = node.facades.statistics.providers()
    names, counts = providers.name_counts, providers.events
    yield by("hive_providers_names", "gauge", "Names provided and names looked up.", "what", names)
    yield by(
        "hive_providers_events_total",
        "counter",
        "Records signed and withdrawn, reads, and holders found.",
        "event",
        counts,
    )


def _replication(node: NodeParts) -> Iterator[MetricFamily]:
    replication = node.facades.statistics.replication()
    yield by_both(
        "hive_dissemination_neighbours",
        "gauge",
        "Peers in the partial views.",
        ("view", "part"),
        replication.neighbours,
    )
    yield by(
        "hive_dissemination_events_total",
        "counter",
        "Broadcast tree deliveries, prunes, grafts and drops.",
        "event",
        replication.push_events,
    )
    yield by(
        "hive_reconciliation_events_total",
        "counter",
        "Requests, refusals, drops and timeouts.",
        "event",
        replication.reconciliation_events,
    )
    received = node.metrics.counts["deltas_reconciled"]
    yield one(
        "hive_reconciliation_received_total",
        "counter",
        "Deltas received through reconciliation.",
        received,
    )


def _trust(node: NodeParts) -> Iterator[MetricFamily]:
    counts = node.metrics.counts
    outcomes = {name: counts[f"records_{name}"] for name in ("admitted", "refused")}
    yield by("hive_trust_records_total", "counter", "Trust records received.", "outcome", outcomes)
    asked = {name: counts[f"renewals_{name}"] for name in ("granted", "refused")}
    yield by(
        "hive_trust_renewals_total", "counter", "Requests to the issuer service.", "outcome", asked
    )
    known = node.trust.revocation_index
    yield one("hive_trust_revocations", "gauge", "Revocations known.", known)
    now = clocks.read()
    left = {
        record.LABEL: (end_ms * 1_000 - now.wall_us) // 1_000_000
        for record, end_ms in ends_of(node.trust, node.own.record, now.wall_us // 1_000)
    }
    if end_ms := renewals.schedule_end_ms(node, now.wall_us // 1_000):
        left["issuer_schedule"] = (end_ms * 1_000 - now.wall_us) // 1_000_000
    agents = tuple(expiry.watched_agents(node, now.wall_us // 1_000))
    for label, records in (("node", (node.own.record,)), ("agent", agents)):
        chains = filter(None, map(node.trust.chain_of, records))
        if ends := [each.not_after_ms for each in chains if not node.trust.is_revoked(each)]:
            left[label] = (min(ends) * 1_000 - now.wall_us) // 1_000_000
    yield by(
        "hive_trust_left_seconds", "gauge", "Time until the trust record expires.", "record", left
    )
    yield one(
        "hive_trust_partners_expiring",
        "gauge",
        "On a root holder, the other organisations that need `hive org extend` within 30 days.",
        len(partners.expiring(node, now.wall_us // 1_000)),
    )
    age_ms = node.network.freshness_age_ms()
    age_s = -1.0 if age_ms is None or node.driver.datagrams is None else age_ms / 1e3
    yield one(
        "hive_freshness_age_seconds",
        "gauge",
        "Age of this node's revocation information; -1 if it has none or is not up.",
        age_s,
    )


def _backlog(node: NodeParts) -> Iterator[MetricFamily]:
    found = backlog.measure(node)
    yield one(
        "hive_backlog_behind",
        "gauge",
        "1 while the node has a backlog of other nodes' writes.",
        int(found.is_behind),
    )
    yield one(
        "hive_backlog_writes",
        "gauge",
        "Writes that wait at peers. A batch of up to 64 memories can count as one.",
        found.waiting_count,
    )
    yield one(
        "hive_backlog_wait_seconds",
        "gauge",
        "How long the oldest queued message of a peer has waited here.",
        found.wait_ms / 1_000,
    )


def _inbox(node: NodeParts) -> Iterator[MetricFamily]:
    inbox = node.driver.inbox
    yield one("hive_transport_inbox_events", "gauge", "Events queued for the peer.", len(inbox))
    yield one(
        "hive_transport_inbox_drops_total",
        "counter",
        "Datagrams and relayed frames dropped unread because this node was overloaded.",
        inbox.dropped_count,
    )


def _transport(node: NodeParts) -> Iterator[MetricFamily]:
    datagrams, links = node.driver.datagrams, node.driver.links
    if datagrams is not None:
        drops = datagrams.machine.drops
        yield by(
            "hive_transport_datagrams_total",
            "counter",
            "Datagrams, by direction.",
            "direction",
            {"in": datagrams.received_count, "out": datagrams.sent_count},
        )
        yield by(
            "hive_transport_datagram_bytes_total",
            "counter",
            "Bytes of datagrams, by direction.",
            "direction",
            {"in": datagrams.received_bytes, "out": datagrams.sent_bytes},
        )
        yield by(
            "hive_transport_said_bytes_total",
            "counter",
            "Datagram payloads sent, by topic.",
            "kind",
            {name: datagrams.payload_bytes[kind] for kind, name in _KINDS.items()},
        )
        yield by(
            "hive_transport_datagram_drops_total",
            "counter",
            "Datagrams dropped, by reason.",
            "reason",
            {reason.value: drops[reason] for reason in Drop},
        )
    if links is not None:
        resting = links.resting_count
        states = {"open": len(links.peers) - resting, "resting": resting}
        yield by(
            "hive_transport_links",
            "gauge",
            "Peer links, with or without a stream.",
            "state",
            states,
        )
        yield by(
            "hive_transport_stream_drops_total",
            "counter",
            "Frames and streams dropped, by reason.",
            "reason",
            links.drops,
        )
    yield by(
        "hive_transport_stream_ends_total",
        "counter",
        "Accepted streams that ended early, by reason.",
        "reason",
        {end.value: node.networking.listener.streams.ends[end] for end in StreamEnd},
    )


def _store(node: NodeParts) -> Iterator[MetricFamily]:
    usage = node.store.usage()
    bytes_by = {"used": usage.bytes_used, "max": usage.bytes_max}
    yield by("hive_store_bytes", "gauge", "Store file size and limit.", "what", bytes_by)
    ended = node.facades.storage.status().expired_body_count
    yield one("hive_expiry_bodies_total", "counter", "Memory bodies that expired.", ended)
    collected = node.facades.storage.status().collected_record_count
    yield one("hive_collection_records_total", "counter", "Trust records collected.", collected)
    yield one("hive_store_rows_total", "counter", "Total rows written.", node.store.last_row())
    spaces: Iterable[str] = node.store.namespaces()
    yield one("hive_store_namespaces", "gauge", "Namespaces held.", len(tuple(spaces)))


def _calls(node: NodeParts) -> Iterator[MetricFamily]:
    calls = {name: CallStatistics() for name in _MAIN_OPERATIONS} | dict(node.metrics.calls)
    counts = {name: statistics.count for name, statistics in calls.items()}
    yield by("hive_calls_total", "counter", "Finished calls, failed ones too.", "operation", counts)
    yield by_both(
        "hive_calls_errors_total",
        "counter",
        "Failed calls, by whether the caller, the node or overload was the cause.",
        ("operation", "cause"),
        {name: statistics.errors for name, statistics in calls.items()},
    )
    yield MetricFamily(
        "hive_calls_duration_seconds",
        "histogram",
        "Durations of the calls that were not shed, including their wait for a turn.",
        (),
        tuple(sample for name in sorted(calls) for sample in _histogram(name, calls[name])),
    )
    yield one("hive_calls_queued", "gauge", "Calls waiting for a turn.", node.calls.queued_count)


def _connections(node: NodeParts) -> Iterator[MetricFamily]:
    slots = node.connections
    yield one("hive_connections_open", "gauge", "Connections of clients.", slots.count)
    yield one("hive_connections_limit", "gauge", "Limit of connections of clients.", slots.limit)
    description = "Requests refused for lack of a connection slot."
    yield one("hive_connections_refused_total", "counter", description, slots.refused_count)


def _histogram(operation: str, calls: CallStatistics) -> Iterator[tuple[str, Labels, int | float]]:
    label = ("operation", operation)
    for bound, count in zip((*BUCKETS_S, "+Inf"), accumulate(calls.buckets), strict=True):
        yield "_bucket", (label, ("le", str(bound))), count
    yield "_sum", (label,), round(calls.total_s, 4)
    yield "_count", (label,), sum(calls.buckets)


def _indexes(node: NodeParts) -> Iterator[MetricFamily]:
    backlogs = {"search": node.indexer.backlog_count, "graph": node.graph.backlog_count}
    if node.storage.postgres:
        backlogs["postgres"] = node.storage.postgres.backlog_count
    yield by("hive_index_backlog_rows", "gauge", "Stored rows not yet indexed.", "index", backlogs)
    limit_bytes = node.settings.search_limit_mib * MIB
    yield one("hive_index_limit_bytes", "gauge", "Memory limit of the search index.", limit_bytes)
    sizes = {"search": node.indexer.size_bytes, "graph": node.graph.size_bytes}
    yield by(
        "hive_index_bytes",
        "gauge",
        "The search index's memory, and the graph's files.",
        "index",
        sizes,
    )


def _disk(node: NodeParts) -> Iterator[MetricFamily]:
    size_bytes, free_bytes = node.store.volume_space()
    yield one("hive_disk_free_bytes", "gauge", "Free space on the store's volume.", free_bytes)
    yield one("hive_disk_size_bytes", "gauge", "Size of the store's volume.", size_bytes)


def _process(node: NodeParts) -> Iterator[MetricFamily]:
    """The help texts are Prometheus's standard ones. A textfile collector rejects others."""
    import psutil  # only a scrape needs it

    usage = resource.getrusage(resource.RUSAGE_SELF)
    cpu_s = round(usage.ru_utime + usage.ru_stime, 3)
    yield one(
        "process_cpu_seconds_total",
        "counter",
        "Total user and system CPU time spent in seconds.",
        cpu_s,
    )
    yield one(
        "process_resident_memory_bytes",
        "gauge",
        "Resident memory size in bytes.",
        system.resident_bytes(),
    )
    started_s = node.metrics.started_at_us // 1_000_000
    yield one(
        "process_start_time_seconds",
        "gauge",
        "Start time of the process since unix epoch in seconds.",
        started_s,
    )
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    yield one("process_max_fds", "gauge", "Maximum number of open file descriptors.", limit)
    process = psutil.Process()
    yield one("process_open_fds", "gauge", "Number of open file descriptors.", process.num_fds())
    yield one(
        "process_virtual_memory_bytes",
        "gauge",
        "Virtual memory size in bytes.",
        process.memory_info().vms,
    )


_MAIN_OPERATIONS: Final = ("get", "recall", "remember", "search")
"""Exported from the start. Another operation appears with its first call."""
_KINDS: Final = {
    ev.MEMBERSHIP: "membership",
    ev.DISCOVERY: "discovery",
    ev.SCOPED_DISCOVERY: "scoped_discovery",
    ev.INTRODUCTION: "introduction",
    ev.DISSEMINATION: "dissemination",
    ev.CLUSTER_RING: "cluster_ring",
    ev.REGION_RING: "region_ring",
    ev.SMALL_TALK: "small_talk",
}
_GROUPS: Final = (Level.CELL, Level.CLUSTER, Level.REGION)
_PARTS: Final[tuple[Callable[[NodeParts], Iterator[MetricFamily]], ...]] = (
    *(
        _health,
        _roster,
        _ingress,
        _waiting,
        _governance,
        _custody,
        _costs,
        _membership,
        _hierarchy,
        _introduction,
        _discovery,
        _providers,
    ),
    *(_calls, _connections, _indexes, _disk, _process),
    *(_replication, _trust, _backlog, _inbox, _transport, _store),
)
