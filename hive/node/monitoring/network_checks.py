"""Doctor checks for isolation, blocked UDP, the proxy, versions, full cells and LAN settings."""

from __future__ import annotations

from collections import Counter
from ipaddress import ip_address
from typing import Final

from hive.addresses import is_numeric
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.monitoring.federation.recovery import own_identities
from hive.node.network.fallback import UDP
from hive.node.network.reachability import isolation
from hive.node.presentation.labels import listed_names
from hive.node.reporting.findings import Code, Finding, sentence
from hive.node.reporting.logs import described
from hive.transport.datagrams.udp import UdpConfig
from hive.trust.identity.departures import departures
from hive.wire.version import OWN, UPGRADE_HINT

ADDRESSES_SHOWN_MAX: Final = 4


def findings(node: NodeParts) -> list[Finding]:
    """All findings about the network, in no particular order."""
    checks = (
        _alone,
        _udp_blocked,
        _proxy_failed,
        _unresolved,
        _apart,
        _crowded,
        _exposed,
        _small_buffer,
        _beyond_interest,
    )
    return [finding for check in checks for finding in check(node)]


def paths(node: NodeParts) -> dict[str, int]:
    """How many live peers are reached by each path: `udp`, `tcp` or `proxy`."""
    return dict(sorted(Counter(path for _, path in _live_paths(node)).items()))


def release_advice(node: NodeParts) -> list[str]:
    """Names the peers that were last seen with an older release."""
    older = [
        f"{each.chain.org_name}/{each.chain.name} (protocol {each.version})"
        for each in node.network.contacts()
        if 0 < each.version < OWN.newest
    ]
    text = f"This release speaks protocol {OWN.newest}. These nodes run an older one:"
    return [f"{text} {listed_names(older)}."] if older else []


def _live_paths(node: NodeParts) -> list[tuple[str, str]]:
    """The name and path of each live peer."""
    live = [each for each in node.network.contacts() if each.is_reached and not each.is_dead]
    return [(each.chain.name, node.networking.listener.path_of(each.peer)) for each in live]


def _udp_blocked(node: NodeParts) -> list[Finding]:
    tunnelled = [f"{name} by {path}" for name, path in _live_paths(node) if path not in (UDP, "")]
    if not tunnelled:
        return []
    return [
        Code.TCP_FALLBACK.finding(
            cause="UDP does not reach some peers, so this node uses TCP for all their traffic.",
            remedy="None is needed. If UDP is allowed on the nodes' ports, they return to it by "
            "themselves, and each saves one connection per peer.",
            detail=f"{len(tunnelled)} in all: {', '.join(tunnelled[:ADDRESSES_SHOWN_MAX])}",
            severity="info",
        )
    ]


def _proxy_failed(node: NodeParts) -> list[Finding]:
    if (error := node.networking.listener.streams.proxy_error) is None:
        return []
    return [
        Code.PROXY_FAILED.finding(
            cause="The last connection through the proxy failed.",
            remedy=f"{sentence(error.hint)} Restart the node if you change `proxy` "
            "or `no_proxy` in config.toml.",
            detail=str(error),
        )
    ]


def _alone(node: NodeParts) -> list[Finding]:
    """Reports a node that reaches none of its peers, unless an invalid own record explains it."""
    counts = node.records.live_chain(node.own.record, clocks.read()) is not None
    is_online = node.driver.datagrams is not None
    if not (counts and is_online and node.network.is_alone):
        return []
    greeted = node.networking.peer_cache.greeted
    if (not greeted and not _knows_others(node)) or _is_last_node(node):
        return []
    remedy = (
        "Check the network and firewalls, and that the other nodes are running. If their "
        "addresses changed, set `bootstrap` in config.toml or run `hive up --bootstrap HOST:PORT`. "
        "If this network requires a proxy, set `proxy`. Peers also ignore a retired node, which "
        "must join again in a new home. `hive retire NAME --from OLD_HOME` takes its last writes."
    )
    if _apart(node):
        remedy = f"A peer has no protocol version in common, so {UPGRADE_HINT}. {remedy}"
    hosts = [each.rpartition(":")[0].strip("[]") for each in greeted]
    hosts = list(filter(is_numeric, hosts)) or hosts
    is_proxied = any(map(node.networking.listener.streams.is_proxied, hosts))
    if not is_proxied and (reason := isolation(node.settings.hosts, hosts)):
        remedy = (
            f"The node cannot send to these addresses, because {reason}. Change `listen` in "
            "config.toml, for example to 0.0.0.0 for IPv4 or :: for IPv6, and restart it."
        )
    return [
        Code.ALONE.finding(
            cause="This node cannot reach any peer, so its writes are not being replicated.",
            remedy=remedy,
            detail=f"tried: {', '.join(greeted[:ADDRESSES_SHOWN_MAX]) or 'no addresses'}",
        )
    ]


def _is_last_node(node: NodeParts) -> bool:
    """Whether every partner and every other node was removed, although their addresses remain."""
    own = node.own
    gone_count = len(departures(node.trust))
    others = [
        entry
        for entry in node.roster.entries()
        if entry.member.org == own.org and entry.member.node != own.inception
    ]
    knows_all = node.trust.org_count - gone_count == 1 and node.identity.issuer_service.is_open
    return knows_all and bool(others or gone_count) and all(entry.is_removed for entry in others)


def _knows_others(node: NodeParts) -> bool:
    """Whether the federation has other nodes with valid records."""
    active = node.roster.active(clocks.read().wall_us // 1_000)
    own = own_identities(node)
    return any(member.node not in own for member in active)


def _unresolved(node: NodeParts) -> list[Finding]:
    if not (reason := node.networking.addresses.lookup_error):
        return []
    return [
        Code.NAME_UNRESOLVED.finding(
            cause="The advertised name does not resolve, so peers may be told a wrong address.",
            remedy="Correct the DNS record, or change `advertise` in config.toml and restart.",
            detail=f"{node.settings.advertise}: {reason}",
        )
    ]


def _apart(node: NodeParts) -> list[Finding]:
    apart = None if node.driver.datagrams is None else node.driver.datagrams.apart
    if apart is None:
        return []
    return [
        Code.VERSIONS_APART.finding(
            cause="A peer was refused because it has no protocol version in common with this node.",
            remedy=f"{UPGRADE_HINT[0].upper()}{UPGRADE_HINT[1:]}.",
            detail=described(apart),
            severity="info",
        )
    ]


def _crowded(node: NodeParts) -> list[Finding]:
    cell = node.network.topology.cell
    if not cell.is_full:
        return []
    return [
        Code.CELL_FULL.finding(
            cause="This node's cell is full: failure detection will not cover additional members.",
            remedy="Put new nodes in another cell: `hive join --cell CLUSTER/CELL`.",
            detail=f"{len(cell.view)} members, {cell.view.live_count} of them live",
        )
    ]


def _beyond_interest(node: NodeParts) -> list[Finding]:
    interest = node.network.interest
    extra = list(filter(node.settings.is_outside_strict_interest, interest))
    if not extra:
        return []
    return [
        Code.INTEREST_EXCEEDED.finding(
            cause="This node replicates namespaces outside its strict interest, because it has "
            "written to them and must deliver those writes.",
            remedy="Add them to `interest`, or replace this node with a new one.",
            detail=f"{len(extra)} in all: {', '.join(extra[:ADDRESSES_SHOWN_MAX])}",
            severity="info",
        )
    ]


def _small_buffer(node: NodeParts) -> list[Finding]:
    datagrams, wanted = node.driver.datagrams, UdpConfig().buffer_bytes
    granted = datagrams.receive_buffer_bytes if datagrams else None
    if granted is None or granted >= wanted:
        return []
    if all(ip_address(host).is_loopback for host in node.settings.hosts):
        return []  # the default limit of most systems is enough for one machine
    return [
        Code.UDP_BUFFER_SMALL.finding(
            cause="The kernel limits the UDP receive buffer, so bursts of gossip may be lost.",
            remedy=f"Run `sysctl -w net.core.rmem_max={wanted} net.core.wmem_max={wanted}` on the "
            "host, and restart the node.",
            detail=f"{granted} of {wanted} bytes",
            severity="info",
        )
    ]


def _exposed(node: NodeParts) -> list[Finding]:
    if node.settings.network != "lan":
        return []
    hosts = {each.endpoint.host for each in node.network.contacts() if each.is_reached}
    public = sorted(host for host in hosts if is_numeric(host) and ip_address(host).is_global)
    if not public:
        return []
    return [
        Code.LAN_IN_PUBLIC.finding(
            cause="This node has peers at public addresses but uses LAN settings: a single subnet "
            "can fill its tables and streams, and its timeouts assume low latency.",
            remedy='Unless all peers are at one site, set `network = "internet"` in config.toml on '
            "every node in this cell, and restart them.",
            detail=f"{len(public)} public: {', '.join(public[:ADDRESSES_SHOWN_MAX])}",
        )
    ]
