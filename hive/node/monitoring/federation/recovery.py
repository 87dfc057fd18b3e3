"""Doctor findings about steps that wait for more knowledge or for the operator."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from itertools import islice
from typing import Final

from hive.errors import HiveError
from hive.federation.file import current_orgs, holds_root
from hive.memory.deltas.delta import Delta, Kind
from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.credentials.tokens import CONFIRM_STEPS, REVERTED_HINT
from hive.node.erasure.remains import undecided_copies
from hive.node.presentation.labels import NodeLabels, listed_names
from hive.node.reporting.findings import READS, WRITES, Code, Finding, sentence, stopping
from hive.protocol.ports import all_cut_offs
from hive.trust.identity.clones import sources_of
from hive.trust.records import NodeRecord
from hive.wire.clock import iso_time
from hive.wire.ids import Inception

_NAMED_COUNT_MAX: Final = 5
_HELD_REMEDY: Final = (
    "Read them with `hive cut-off list`. Keep one with `hive cut-off restore ID`, or erase it "
    "with `hive cut-off drop ID`."
)


def clock_findings(node: NodeParts) -> list[Finding]:
    """A warning while a jump of the clock postpones erasures."""
    jump_ms, remaining_ms = node.retention.clock_jump()
    if jump_ms <= 0:
        return []
    now_ms = clocks.read().wall_us // 1_000
    return [
        Code.CLOCK_UNCONFIRMED.finding(
            cause="The clock has jumped ahead, or the machine was off. What expired in the gap "
            "is hidden, but not erased.",
            remedy="If the clock is wrong, correct it before you write. If it is right, run "
            "`hive confirm-clock`. A peer with the same time also confirms it, as do "
            f"{-(-remaining_ms // 3_600_000)} more hours of running time.",
            detail=f"it shows {iso_time(now_ms)}; confirmed up to {iso_time(now_ms - jump_ms)}",
        )
    ]


def own_identities(node: NodeParts) -> set[bytes]:
    """This node's identity, and those that it had before it was restored or copied."""
    signed = node.trust.signed(node.own.record)
    sources = sources_of(signed.record) if signed and isinstance(signed.record, NodeRecord) else []
    return {node.own.inception, *(source.inception for source in sources)}


def unconfirmed_members(node: NodeParts) -> tuple[list[str], list[str]]:
    """The nodes and the organisations that a restored node does not renew yet, by name."""
    trust, state = node.trust, node.access.confirmation
    if not state.restored_ms:
        return [], []
    records = (each.record for each in trust.records_of(NodeRecord))
    own = {x.inception for x in records if isinstance(x, NodeRecord) and x.org == node.own.org}
    others = sorted(own - own_identities(node))
    chains = (trust.node_chain(Inception(each)) for each in others)
    labels = NodeLabels(trust)
    nodes = [
        labels.of(x) for x in chains if x and state.doubts(x) and not trust.is_locally_revoked(x)
    ]
    orgs = [each.record for each in current_orgs(trust)] if holds_root(trust, node.keyring) else []
    partners = (
        x.name for x in orgs if x.inception != node.own.org and state.is_in_doubt(x.inception)
    )
    return sorted(nodes), sorted(partners)


def _not_renewed(nodes: list[str], orgs: list[str]) -> str:
    return f"not renewed: {listed_names([*nodes, *orgs])}" if nodes or orgs else ""


def revert_findings(node: NodeParts) -> list[Finding]:
    """The node is not ready while it refuses a token or a workload that it would have accepted."""
    if not node.tokens.doubted_before_ms:
        return []
    found = Code.REVOCATIONS_UNCONFIRMED.finding(
        cause="This home was reverted, restored or copied, and may lack later revocations and "
        "forgets. It refuses the tokens, invites and workload rules that it had then.",
        remedy=sentence(REVERTED_HINT),
        detail=_not_renewed(*unconfirmed_members(node)),
    )
    try:
        refuses_calls = node.tokens.has_doubted_token() or bool(node.workloads.rules.active)
    except HiveError:  # a table that cannot be read accepts nobody
        refuses_calls = True
    return [stopping(found, READS, WRITES) if refuses_calls else found]


def revocation_findings(node: NodeParts) -> list[Finding]:
    """A finding while a restored node renews nobody else, or not everybody."""
    if node.tokens.doubted_before_ms:  # `revert_findings` says more
        return []
    nodes, orgs = unconfirmed_members(node)
    is_in_doubt = node.access.confirmation.is_in_doubt(node.own.org)
    if not (is_in_doubt or nodes or orgs):
        return []
    return [
        Code.REVOCATIONS_UNCONFIRMED.finding(
            cause="This home was restored, copied or reverted, and may lack later revocations. "
            "It renews an earlier node or organisation only after a peer of another "
            "organisation than that one has confirmed them.",
            remedy=f"Start this node and such a peer. If there is none, {CONFIRM_STEPS}.",
            detail=_not_renewed(nodes, orgs),
            severity="warning" if is_in_doubt or nodes else "info",
        )
    ]


def contact_findings(node: NodeParts) -> list[Finding]:
    """A warning once the offline window for other organisations' data has ended."""
    contact = node.identity.last_contact
    now_ms = clocks.read().wall_us // 1_000
    if not contact.has_window_ended(now_ms) or node.facades.departure.is_out:
        return []
    return [
        Code.OFFLINE_WINDOW_ENDED.finding(
            cause="This node has had no contact with the federation for longer than "
            "`offline_recall_days`. Its agents cannot read what other organisations wrote.",
            remedy="Check the clock, and run `hive up` while another organisation's node is "
            "reachable. If they are gone for good, run `hive init --move`.",
            detail=f"last contact: {iso_time(contact.at_ms)}",
        )
    ]


def void_record_findings(node: NodeParts) -> list[Finding]:
    """A warning while a void record of this organisation has rights that its valid ones lack."""
    now_ms = clocks.read().wall_us // 1_000
    void = [x for x in node.trust.uncovered_records(node.own.org) if x.not_after_ms > now_ms]
    own = (x.record for x in current_orgs(node.trust) if x.record.inception == node.own.org)
    if not void or (valid := next(own, None)) is None:
        return []
    assertions = sorted({x for each in void for x in each.assertions} - set(valid.assertions))
    regions = sorted({x for each in void for x in each.regions} - set(valid.regions))
    command = ["hive", "org", "grant", valid.name]
    for option, values in (("--assertion", assertions), ("--region", regions)):
        command += (word for value in values for word in (option, value))
    if (quota := max(each.node_quota for each in void)) > valid.node_quota:
        command += "--nodes", str(quota)
    return [
        Code.VOID_RECORD.finding(
            cause="A root that had been replaced gave this organisation rights. Other nodes "
            "accept nothing that was written under that record, nor later entries of those logs.",
            remedy=f"Ask the root holders to give the same rights again: `{shlex.join(command)}`"
            ". The writes then replicate by themselves.",
            detail=f"signed at {iso_time(min(each.not_before_ms for each in void))}",
        )
    ]


def _held_edit_findings(copies: Sequence[Delta]) -> list[Finding]:
    if not copies:
        return []
    ids = ", ".join(copy.id.hex()[:12] for copy in copies[:_NAMED_COUNT_MAX])
    return [
        Code.WRITES_CUT_OFF.finding(
            cause="A forget by filter erased memories while another node edited them. The edits "
            "are hidden, and erasure receipts stay pending until you decide.",
            remedy=_HELD_REMEDY,
            detail=f"edits: {len(copies)}, starting with {ids}",
        )
    ]


def cut_off_findings(node: NodeParts, count_max: int | None = None) -> list[Finding]:
    """A warning while acknowledged writes or forgets are beyond a seal.

    It reads at most `count_max` cut-off entries.
    """
    history = node.history
    kept = list(filter(history.awaits_restore, islice(all_cut_offs(node.store), count_max)))
    writes = [each for each in kept if each.delta.header.kind != Kind.FORGET]
    forgets = [each for each in kept if history.open_targets(each.delta)]
    held = undecided_copies(node.store, count_max)
    if not (writes or forgets):
        return _held_edit_findings(held)
    detail = f"writes: {len(writes)}, forgets: {len(forgets)}"
    if ends_ms := list(filter(None, map(history.kept_until_ms, writes + forgets))):
        detail += f"; kept until {iso_time(min(ends_ms))}"
    remedy = (
        "Read them with `hive cut-off list`. If no thief wrote them, run `hive "
        "cut-off restore --all`; otherwise `hive cut-off drop ID`."
    )
    if held:
        detail += f"; edits of forgotten memories: {len(held)}"
        remedy += f" That leaves those with the cause `forget`. {_HELD_REMEDY}"
    return [
        Code.WRITES_CUT_OFF.finding(
            cause="A revocation cut off entries of this organisation. Such writes are hidden, "
            "and such forgets hold only on some nodes.",
            remedy=remedy,
            detail=detail,
        )
    ]
