"""Operator operations on the governance log."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Annotated, Final, Literal, NotRequired, TypedDict

import trio

from hive.api.admin.postgres import follow_archived_log
from hive.api.calls.arguments import Encoded
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.past import ARCHIVE_HINT
from hive.api.calls.results import Warned
from hive.api.calls.schema import Range
from hive.api.charters import draft_charter, find_voter, is_in_force, org_names, unchosen_namesakes
from hive.api.governance import POLL_S, decide, propose, read_index
from hive.api.namesakes import also_fits
from hive.errors import ConfigError, QuorumNotMet, StateError
from hive.federation.file import issuers_of
from hive.federation.governance_files import (
    CharterFile,
    LogHeader,
    SegmentHeader,
    encode_line,
    roots_of,
)
from hive.node.concurrency.waiting import until
from hive.node.monitoring.federation.clones import absent_holders
from hive.node.presentation.labels import NodeLabels, listed_names
from hive.node.trust import signing
from hive.protocol.certified_log.application import Probe
from hive.protocol.certified_log.charter import RESET, SignedCharter, verify_charter
from hive.protocol.certified_log.entries import Certified, Voter
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX, quorum_size
from hive.protocol.consensus.service import SubmitCharter, TransferLeadership
from hive.trust.records import NodeRecord
from hive.wire.ids import Inception

PROBE_S: Final = 1.5
TRANSFER_S: Final = 5


class VoterView(TypedDict):
    """A voter or learner."""

    name: str
    label: str
    org: str
    region: str
    peer: str
    node: Annotated[str, "The node's id."]
    has_known_key: Annotated[bool, "Whether this node has that node's record with the voter's key."]
    role: Literal["leader", "voter", "learner", "leaving"]
    connected: bool


class GovernanceStatus(TypedDict):
    """The log as one node sees it. `available`: a quorum just confirmed that it is current."""

    enabled: bool
    available: bool
    role: str
    generation: int
    index: int
    head: str
    term: int
    faults: int
    quorum: int
    voters: list[VoterView]
    changing: bool
    charter_index: Annotated[int, "The entry that chose the present voters."]
    former_voters: Annotated[list[str], "The ids of the nodes that were voters before."]
    issuers: Annotated[list[str], "The organisations that issue freshness statements."]
    checkpoint: Annotated[str, "What protects a newcomer from a forged log; empty if none yet."]
    nodes: int
    frontier_ms: int
    protocol: int
    orderers: Annotated[dict[str, list[str]], "By coordinated prefix: the orderer, then backups."]
    first: Annotated[int, "The oldest entry from which this node holds all later ones."]
    archive: Annotated[bool, "Whether this node keeps the whole log."]
    warnings: list[str]


class CommandView(TypedDict):
    """One command of an entry."""

    kind: str
    node: str
    org: str


class EntryView(TypedDict):
    """One certified entry."""

    index: int
    generation: int
    term: int
    at_ms: int
    hash: str
    kind: str
    commands: list[CommandView]
    signatures: int


class LogPage(TypedDict):
    """Entries, newest first."""

    entries: list[EntryView]
    warnings: NotRequired[list[str]]


class ExportPage(TypedDict):
    """Lines of an exported log that ends at entry `count`."""

    header: str
    count: int
    lines: list[str]


class Drafted(Warned):
    """The text of a charter file."""

    charter: str
    is_applied: Annotated[bool, "The log has these terms already, so applying it changes nothing."]


class Position(TypedDict):
    """The entry at which a change took effect."""

    generation: int
    index: int
    changed: NotRequired[Annotated[bool, "False if the log had the charter's terms already."]]


async def _is_available(call: Call) -> bool:
    if call.node.governance.is_enabled:
        with trio.move_on_after(PROBE_S), suppress(QuorumNotMet):
            await read_index(call.node)
            return True
    return False


@operation(read_only=True, cost=Cost.ANSWER)
async def governance_status(call: Call) -> GovernanceStatus:
    """Show the governance log's voters and position, and whether a quorum answers."""
    is_available, governance = await _is_available(call), call.node.governance
    log = governance.status()
    views = [_voter_view(call, each) for each in log.voters]
    own = (each["role"] for each in views if each["peer"] == call.node.own.peer.hex())
    configuration = log.configuration
    return {
        "enabled": governance.is_enabled,
        "available": is_available,
        "role": next(own, "replica") if log.is_voting else "replica",
        "generation": log.generation,
        "index": log.index,
        "head": log.head.hex(),
        "term": log.term,
        "faults": configuration.faults,
        "quorum": quorum_size(len(configuration.voters), configuration.faults) if views else 0,
        "voters": views,
        "changing": log.is_changing,
        "charter_index": log.target.index,
        "former_voters": _former_voters(call),
        "issuers": _freshness_issuers(call),
        "checkpoint": governance.checkpoint().hex(),
        "nodes": len(governance.members()),
        "frontier_ms": log.frontier_ms,
        "protocol": log.protocol,
        "orderers": call.node.governance.orderers(),
        "first": log.first,
        "archive": log.keeps_history,
        "warnings": governance.warnings(),
    }


def _former_voters(call: Call) -> list[str]:
    log = call.node.governance.status()
    changes = call.node.governance.milestones(log.index + 1)
    sets = (voters for change in changes for voters in change.entry.voters)
    ever = {voter.node.hex() for voters in sets for voter in voters.members}
    return sorted(ever - {voter.node.hex() for voter in log.voters})


def _freshness_issuers(call: Call) -> list[str]:
    trust, names = call.node.trust, org_names(call.node)
    orgs = {signed.record.inception: signed.record.org for signed in issuers_of(trust)}
    return sorted({names.get(orgs.get(id, b""), id.hex()[:16]) for id in trust.freshness_issuers})


def _has_known_key(call: Call, voter: Voter) -> bool:
    records = (signed.record for signed in call.node.trust.members_of(voter.key, voter.org))
    return any(isinstance(each, NodeRecord) and each.inception == voter.node for each in records)


def _voter_view(call: Call, voter: Voter) -> VoterView:
    log, peer = call.node.governance.status(), voter.peer
    configuration = log.configuration
    view: VoterView = {
        "name": voter.name,
        "label": NodeLabels(call.node.trust).label(voter.org, voter.name, voter.node),
        "org": org_names(call.node).get(voter.org, voter.org.hex()[:12]),
        "region": voter.region,
        "peer": peer.hex(),
        "node": voter.node.hex(),
        "has_known_key": _has_known_key(call, voter),
        "role": "learner" if peer in configuration.learners else "leaving",
        "connected": call.node.network.is_connected(peer),
    }
    if peer in configuration.voters:
        view["role"] = "leader" if peer == log.leader and view["connected"] else "voter"
    return view


@operation(read_only=True, cost=Cost.ANSWER)
async def governance_log(
    call: Call,
    count: Annotated[int, Range(1, 1_000)] = 20,
    before: Annotated[int, "List entries below this index; 0 starts at the newest."] = 0,
) -> LogPage:
    """List the certified entries of the governance log, newest first."""
    governance, entries = call.node.governance, []
    log, names = governance.status(), {each.node: each.name for each in governance.members()}
    last, orgs = min(before - 1, log.index) if before else log.index, org_names(call.node)
    for index in range(last, max(0, last - count), -1):
        if certified := governance.entry(index):
            entries.append(_entry_view(certified, names, orgs))
        await trio.lowlevel.checkpoint()
    if len(entries) < min(count, last) and not log.keeps_history:
        call.warnings.append(f"{_pruned(log.first)}: {ARCHIVE_HINT}")
    return {"entries": entries}


def _pruned(first: int) -> str:
    return f"the entries before {first} need an archive, because this node prunes the log"


def _entry_view(
    certified: Certified, nodes: Mapping[Inception, str], orgs: dict[bytes, str]
) -> EntryView:
    entry = certified.entry
    kind = "voter change" if entry.voters else "commands" if entry.commands else "new leader"
    commands: list[CommandView] = [
        {
            "kind": each.kind,
            "node": nodes.get(each.node, each.node.hex()[:12]),
            "org": orgs.get(each.org, each.org.hex()[:12]),
        }
        for each in entry.commands
    ]
    return {
        "index": entry.index,
        "generation": entry.generation,
        "term": entry.term,
        "at_ms": entry.at_ms,
        "hash": entry.hash.hex(),
        "kind": SignedCharter.of(certified).charter.action if entry.charter else kind,
        "commands": commands,
        "signatures": len(certified.certificate),
    }


@operation(read_only=True, cost=Cost.ANSWER)
async def governance_export(
    call: Call,
    after: Annotated[int, Range(0, 2**62)] = 0,
    first: Annotated[int, Range(1, 2**62), "The first entry of a segment."] = 1,
    last: Annotated[int, Range(0, 2**62), "The last entry of a segment; 0 for the newest."] = 0,
) -> ExportPage:
    """Export one page of the governance log with its certificates."""
    governance, log = call.node.governance, call.node.governance.status()
    if not governance.is_enabled:
        raise StateError("governance is not enabled", hint="run `hive governance enable`")
    if first < log.first and not log.keeps_history:
        raise StateError(
            _pruned(log.first), hint=f"export with `--first {log.first}`, or {ARCHIVE_HINT}"
        )
    if first < log.first and (missing := governance.missing_history()):
        raise missing
    if not log.index or first < log.first:
        raise StateError("this node is still fetching the log", hint="try again later")
    last = last or log.index
    if not first <= last <= log.index:
        raise ConfigError(
            f"the log has no segment from entry {first} to entry {last}",
            hint=f"choose entries from {log.first} to {log.index}, the lower one first",
        )
    roots, milestones = roots_of(call.node.trust), governance.milestones(first)
    segment = SegmentHeader(roots, first, last, len(milestones))
    header = (LogHeader(roots, last),) if first == 1 else (segment, *milestones)
    page = governance.page(range(max(after + 1, first), last + 1))
    return {
        "header": "\n".join(map(encode_line, header)),
        "count": last,
        "lines": [encode_line(each) for each in page],
    }


@operation(cost=Cost.ANSWER)
async def governance_draft(
    call: Call,
    action: Literal["enable", "voters", "reset"],
    voters: Annotated[Sequence[str], "Nodes, each as NAME, ORG/NAME or id."] = (),
    faults: Annotated[int, Range(0, VOTER_COUNT_MAX)] | None = None,
    issuers: Annotated[Sequence[str], "Organisations that issue freshness statements."] = (),
) -> Drafted:
    """Draft a charter for the root's holders. It is signed if this node holds a root key."""
    if action == RESET:
        await _prepare_reset(call)
    draft = partial(draft_charter, call.node, action, voters, faults, issuers)
    file = await signing.run(draft)
    if is_in_force(call.node, file.signed.charter):
        await read_index(call.node)  # this node may lack a later change
        file = await signing.run(draft)
    for name in voters:
        if others := unchosen_namesakes(call.node, name, file.signed.charter.voters):
            call.warnings.append(also_fits(name, others))
    is_applied = is_in_force(call.node, file.signed.charter)
    return {"charter": file.to_text().decode(), "is_applied": is_applied}


async def _prepare_reset(call: Call) -> None:
    """A reset drops the entries that this node lacks, so it first fetches those that it can."""
    await follow_archived_log(call)
    if lost := _policies_of_other_branch(call):
        call.warnings.append(
            "the log has forked, and a reset drops the other branch's policies of "
            f"{listed_names(lost)}. Propose them again first, or their read rules end"
        )
    if await _is_available(call):  # brings this node level with the voters that still answer
        return
    if absent := absent_holders(call.node):
        call.warnings.append(
            f"out of contact: {listed_names(absent)}. A reset drops the policies that only they "
            "know, and writes under those are hidden until `hive cut-off restore`. Start them and "
            "this node first"
        )


def _policies_of_other_branch(call: Call) -> list[str]:
    """The namespaces whose policy in the other branch of a forked log is not active here."""
    policies = call.node.access.policies
    others = policies.other_branch.versions if policies.other_branch else ()
    return [
        policy.namespace
        for policy in (version.policy for version in others)
        if policy.source not in policies.of(policy.namespace).active.values("source")
    ]


@operation(destructive=True, cost=Cost.ANSWER)
async def governance_apply(call: Call, charter: Encoded) -> Position:
    """Put a fully signed charter into effect, unless the log has its terms already."""
    signed = CharterFile.read(charter.encode(errors="replace")).signed
    verify_charter(signed, call.node.trust)
    node = call.node
    terms = signed.charter
    # The second comparison follows a catch-up, because this node may lack a later change.
    if is_in_force(node, terms) and await _is_available(call) and is_in_force(node, terms):
        index = node.governance.status().target.index
        return {"generation": terms.generation, "index": index, "changed": False}
    index = await decide(node, SubmitCharter(signed.to_body()))
    return {"generation": terms.generation, "index": index, "changed": True}


@operation(cost=Cost.ANSWER)
async def governance_probe(call: Call) -> Position:
    """Commit a command without effect, to check that the log works."""
    index = await propose(call.node, Probe.name, b"")
    return {"generation": call.node.governance.status().generation, "index": index}


@operation(cost=Cost.ANSWER)
async def governance_transfer(call: Call, voter: str) -> VoterView:
    """Hand this node's leadership to another voter."""
    log = call.node.governance.status()
    target = find_voter(call.node, voter, log.voters)
    if target.peer not in log.configuration.voters:
        raise ConfigError(f"{voter!r} is not a voter", hint="see `hive governance voters`")
    await decide(call.node, TransferLeadership(target.peer))
    if await until(lambda: call.node.governance.status().leader == target.peer, POLL_S, TRANSFER_S):
        return _voter_view(call, target)
    raise QuorumNotMet(f"{voter!r} did not take over", hint="see `hive governance status`")
