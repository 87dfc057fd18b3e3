"""Revokes with the issuer's key, or proposes a revocation for several signers.

The seal names the head of each of the subject's logs, on this node or on a holder that was asked;
deltas up to there stay valid. A proposal is signed in a ceremony, and any node can admit it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, TypeAlias, cast

from hive.api.admin.agents import admit_own
from hive.custody.signer import Signer
from hive.errors import ConfigError, NotPermitted, StateError
from hive.federation.ceremony import propose_revocation
from hive.federation.file import (
    current_issuers,
    current_orgs,
    issuers_of,
    orgs_of,
    what_rests_under,
)
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.log import Head
from hive.node import clocks
from hive.node.issuer.head_collector import WAIT_S
from hive.node.issuer.standby import STANDBY_META
from hive.node.node import Node
from hive.node.presentation.labels import NodeLabels, full_label
from hive.node.presentation.views import View
from hive.node.trust import signing
from hive.node.trust.seals import (
    NOT_COLLECTED,
    all_heads,
    heads_signed_by,
    heads_to_seal,
    sized,
)
from hive.protocol.seals.head_collection import CollectedHeads
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed, page_envelopes, sign_record
from hive.trust.identity.clones import Source, descends, keeping, sources_of
from hive.trust.records import (
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    RootRecord,
    SealEntry,
    sealed_count,
)
from hive.trust.revocation import make_revocation
from hive.wire.clock import hlc_wall_ms, iso_time
from hive.wire.ids import Inception, RecordId

REASONS: Final = ("compromised", "retired", "forked")
MEMBER, ISSUER, ORG = "member", "issuer", "org"
PREVIOUS: Final = "previous-"
KINDS: Final = (MEMBER, ISSUER, ORG, PREVIOUS + ISSUER, PREVIOUS + ORG)
KEEPERS, HOLDERS = SIGNERS = ("keepers", "holders")

Ended: TypeAlias = AgentRecord | NodeRecord | IssuerRecord | OrgRecord


# What stays good.


def _heads_of(node: Node, subject: Ended) -> list[Head]:
    """The logs that the end of the subject reaches: what it signed, or what rests on it."""
    if isinstance(subject, AgentRecord | NodeRecord):
        return heads_to_seal(node.store, subject)
    inception = Inception(subject.inception)
    return [head for head in all_heads(node.store) if node.records.rests_on(head, inception)]


def cut_off_count(node: Node, subject: Ended, revocation: RevocationRecord) -> int:
    """How many of the subject's deltas on this node a drafted revocation would cut off."""
    ends = {e.chain: e.last_sequence - (not any(e.head)) for e in revocation.seal}
    return sum(max(0, h.sequence - ends.get(h.chain, 0)) for h in _heads_of(node, subject))


# At once.


async def revoke(
    node: Node,
    name: str,
    reason: str,
    *,
    is_dry_run: bool,
    kept: Sequence[bytes] = (),
    wait_s: int = WAIT_S,
    is_drained: bool = False,
) -> View:
    """Ends one agent or node of this organisation. `kept` are clones of it that stay valid."""
    _require_reason(reason)
    subject = find_member(node, name)
    signer_for(node, subject)  # raises before anybody is asked
    collected = await node.identity.head_collector.collect(subject, reason, wait_s, kept)
    subject = find_member(node, subject.inception.hex())  # it may have rotated meanwhile
    signer, held = signer_for(node, subject)
    collector = node.identity.head_collector
    seal = [*await collector.seal(subject, collected), *keeping(kept)]
    revocation, pages = await sized(
        len(seal), lambda: collector.fitted(_revocation(subject, signer.id, reason, seal))
    )
    shown = {
        **_shown(subject, revocation),
        "stops_here": _what_stops_here(node, subject) + _unseen(node, collected),
        **node.identity.head_collector.report(collected),
    }
    if not is_drained:
        shown["warnings"] += await sized(len(seal), lambda: _unreplicated(node, subject, collected))
    elif any(member.node == subject.inception for member in collected.answered):
        shown["warnings"] = []  # no absent holder has more of its logs than the node itself
    if is_dry_run:
        return shown
    signed = await signing.run(sign_record, revocation, held)
    carried = await sized(len(seal), lambda: page_envelopes(signed.id, pages))
    await admit_own(node, [signed.to_bytes(), *carried])
    if node.pool and isinstance(subject, AgentRecord):  # its next call may be faster than gossip
        await node.pool.spreading.confirm(records=[signed.to_bytes()])
    shown["warnings"] += await node.secure_seal(signed.id)
    return {"revocation": signed.id.hex(), **shown}


def _unseen(node: Node, collected: CollectedHeads) -> list[str]:
    """What the operator must confirm, if holders are missing and this node is likely to lag."""
    if not collected.unanswered and not collected.unconfirmed_count:
        return []
    lagging = "cut off on every node: what it wrote that has not reached this standby issuer"
    return ([lagging] if node.store.meta(STANDBY_META) else []) + [
        f"cut off on every node: what it wrote in {name} that no holder has confirmed"
        for name in node.access.policies.prefixes
        if node.own.org in node.access.holders.owners(name)
        and not node.access.may_reside(node.own.peer, name)
    ]


def _unreplicated(
    node: Node, subject: AgentRecord | NodeRecord, collected: CollectedHeads
) -> list[str]:
    """A warning for another node, whose own heads are not trusted."""
    if isinstance(subject, AgentRecord) or subject.inception == node.own.inception:
        return []
    stamps = [head.hlc for head in (*heads_signed_by(node.store, subject), *collected.heads)]
    newest = iso_time(hlc_wall_ms(max(stamps))) if stamps else "none"
    label = NodeLabels(node.trust).label(subject.org, subject.name, subject.inception)
    return [
        f"the writes of {label} that no other node has received are cut off "
        f"(newest received: {newest}; peers connected: {node.network.connected_count})"
    ]


def _what_stops_here(node: Node, subject: AgentRecord | NodeRecord) -> list[str]:
    """What this home needs the subject for."""
    if subject.inception == node.own.inception:
        stops = ["writes on this node, by any agent"]
        if node.identity.issuer_service.is_open:
            stops.append(
                "issuing and renewing records on this node for the organisation's other nodes"
            )
        return stops
    is_own = node.settings.agent in (subject.name, subject.inception.hex())
    return ["writes and recall on this node, unless another agent is specified"] if is_own else []


def signer_for(
    node: Node, subject: AgentRecord | NodeRecord
) -> tuple[Signed[IssuerRecord] | Signed[NodeRecord], Signer]:
    """Who ends a member here; raises `NotPermitted` where nobody does."""
    found = node.identity.issuer_service.signer_for(subject)
    if found is None:
        raise node.identity.issuer_service.closed or NotPermitted(
            "this node holds no valid issuer key",
            hint="run this on the node that holds your organisation's issuer key; if there is "
            "none, the keepers can revoke jointly with `hive org revoke`",
        )
    return found


def _require_reason(reason: str) -> None:
    if reason not in REASONS:
        raise ConfigError(f"{reason!r} is not a valid reason", hint=f"one of {', '.join(REASONS)}")


def _revocation(
    subject: Ended, signer: RecordId, reason: str, seal: Sequence[SealEntry]
) -> RevocationRecord:
    return make_revocation(
        federation=subject.federation,  # type: ignore[arg-type]
        org=Inception(subject.inception if isinstance(subject, OrgRecord) else subject.org),
        signer_record=signer,
        subject=Inception(subject.inception),
        generation=subject.generation,
        reason=reason,
        at_ms=clocks.read().wall_us // 1_000,
        seal=seal,
    )


def _shown(subject: Ended, revocation: RevocationRecord) -> View:
    return {
        "subject": subject.inception.hex(),
        "kind": subject.LABEL,
        "name": "" if isinstance(subject, IssuerRecord) else subject.name,
        "generation": subject.generation,
        "sealed_chains": sealed_count(revocation),
    }


# Proposed.


@dataclass(frozen=True, slots=True)
class _Voice:
    """Who signs a revocation: the record whose keys count, and these keys."""

    record: RecordId
    keys: tuple[PublicKey, ...]
    threshold: int


async def propose_after_asking(
    node: Node, name: str, kind: str, reason: str, by: str, *, keep_nothing: bool, wait_s: int
) -> View:
    """`propose` with the holders' heads."""
    subject, _ = _subject_and_voice(node, name, kind, reason, by)
    collected, seal = NOT_COLLECTED, list[SealEntry]()
    if not keep_nothing:
        collected = await node.identity.head_collector.collect(subject, reason, wait_s)
        seal = await node.identity.head_collector.seal(subject, collected)
    write = _proposal_writer(node, name, kind, reason, by, seal, collected)
    return await sized(len(seal), write)


def _subject_and_voice(
    node: Node, name: str, kind: str, reason: str, by: str
) -> tuple[Ended, _Voice]:
    _require_reason(reason)
    if kind not in KINDS or by not in SIGNERS:
        raise ConfigError(
            f"{kind!r} cannot be revoked by {by!r}",
            hint=f"{', '.join(KINDS)}; by {' or '.join(SIGNERS)}",
        )
    subject = _FINDERS[kind.removeprefix(PREVIOUS)](node, name)
    if kind.startswith(PREVIOUS):
        subject = _previous(node, subject, reason)
    return subject, _voice(node, subject, by)


def _proposal_writer(
    node: Node,
    name: str,
    kind: str,
    reason: str,
    by: str,
    seal: list[SealEntry],
    collected: CollectedHeads,
) -> Callable[[], View]:
    """Reads the trust state now, and returns the rest of the work, which a thread may do."""
    subject, voice = _subject_and_voice(node, name, kind, reason, by)
    seal = [*seal, *keeping(own_if_clone(node, subject, reason))]
    cited = [voice.record, _record_of(subject)]
    if kind.startswith(PREVIOUS):  # the successor shows a signer that only an earlier key ends
        cited.append(_record_of(_FINDERS[kind.removeprefix(PREVIOUS)](node, name)))
    evidence = what_rests_under(node.trust, cited)
    report = node.identity.head_collector.report(collected)

    def write() -> View:
        draft = _revocation(subject, voice.record, reason, seal)
        revocation, pages = node.identity.head_collector.fitted(draft)
        proposal = propose_revocation(revocation, voice.keys, evidence, pages)
        return {
            "proposal": proposal.decode("ascii"),
            "signatures_needed": voice.threshold,
            **_shown(subject, revocation),
            **report,
        }

    return write


def _previous(node: Node, current: Ended, reason: str) -> Ended:
    """The generation before a rotation, once no valid node or agent depends on it."""
    if reason == "retired":
        raise ConfigError("retiring ends every generation", hint="omit --reason")
    now = clocks.read()
    records: list[Ended] = [each.record for each in orgs_of(node.trust)]
    records += [each.record for each in issuers_of(node.trust)]
    wanted = current.inception, current.generation - 1
    found = next((each for each in records if (each.inception, each.generation) == wanted), None)
    if found is None:
        raise StateError(
            f"this {current.LABEL} key was never rotated", hint="see `hive org rotate`"
        )
    if node.agents.is_leaving_former_issuer:
        raise StateError(
            "this node's idle agents may still depend on the previous key",
            hint="leave the node running: it renews 256 of them a minute",
        )
    members = [*node.trust.records_of(NodeRecord), *node.trust.records_of(AgentRecord)]
    if stored := node.trust.stored:  # the agents of other nodes are not all in memory
        for series in stored.series_held(lambda key: True):
            members += stored.current(series, now.wall_us // 1_000, node.trust.chain_of)
    old, renewed = {}, set()
    for chain in filter(None, (node.records.live_chain(each.id, now) for each in members)):
        if any(s.inception == wanted[0] and s.generation <= wanted[1] for s in chain.subjects):
            old[chain.identity] = chain.name
        else:
            renewed.add(chain.identity)
    if waiting := sorted(name for identity, name in old.items() if identity not in renewed):
        raise StateError(
            f"{len(waiting)} members still depend on the previous key: {', '.join(waiting[:8])}",
            hint="running nodes renew within 12 hours; to hurry, run `hive keys rotate node` and "
            "`hive agent renew NAME` on each, or revoke them",
        )
    return found


def own_if_clone(node: Node, subject: Ended, reason: str) -> list[bytes]:
    """This node's inception if it is a clone of the subject: a restored node revokes its past."""
    own = node.trust.signed(node.own.record)
    if own is None or not isinstance(own.record, NodeRecord):
        return []
    source = Source(subject.inception, subject.generation)
    return [own.record.inception] if descends(own.record, source, reason, ()) else []


def find_member(node: Node, name: str) -> AgentRecord | NodeRecord:
    """The newest generation of the member with this name, label or inception.

    A revoked member counts only if no other has the name.
    A name that a node shares only with its clones means the original. On a restored node it means
    the former identity even after that was revoked, so that repeating a command keeps this node.
    Raises `StateError` if the name fits unrelated members.
    """
    trust, own = node.trust, node.own
    found: dict[bytes, AgentRecord | NodeRecord] = {}
    if node.standbys.is_member and (local := node.agents.signed(name)):
        name = name if local.record.name == name else local.record.inception.hex()
    plain, _, digits = name.partition("#")
    for signed in trust.named(plain, clocks.read().wall_us // 1_000):
        record, before = signed.record, found.get(signed.record.inception)
        is_meant = record.org == own.org and record.inception.hex().startswith(digits)
        if is_meant and (before is None or record.generation >= before.generation):
            found[record.inception] = record
    standing = {
        k: v for k, v in found.items() if not trust.is_signer_locally_revoked(_record_of(v))
    }
    if list(standing) == [own.inception] and isinstance(this := found[own.inception], NodeRecord):
        former = [source.inception for source in sources_of(this) if source.inception in found]
        standing = {id: found[id] for id in former[-1:]} or standing
    found = standing or found
    found = {
        inception: member
        for inception, member in found.items()
        if isinstance(member, AgentRecord)
        or all(source.inception not in found for source in sources_of(member))
    }
    if len(found) > 1:
        labels = ", ".join(_described(node, member) for member in found.values())
        raise StateError(
            f"{len(found)} identities are named {name!r}; nothing was revoked",
            hint=f"give one of these labels as the name: {labels}",
        )
    hint = (
        "see `hive agent list` and `hive peers` for names, or use a hexadecimal inception id; if "
        "the node that issued an agent has not reported it yet, revoke it there"
    )
    return cast("AgentRecord | NodeRecord", _only(list(found.values()), name, hint))


def _described(node: Node, member: AgentRecord | NodeRecord) -> str:
    label = full_label(member.name, member.inception)
    if isinstance(member, NodeRecord):
        return f"{label} ({'this' if member.inception == node.own.inception else 'another'} node)"
    if local_name := node.agents.name_of(Inception(member.inception)):
        return f"{label} (this node's agent {local_name})"
    return f"{label} (an agent of another node)"


def _issuer_named(node: Node, name: str) -> IssuerRecord:
    """An issuer of this organisation that stands: by its inception, or the only one."""
    trust, own = node.trust, node.own.org
    names = [org.record.name for org in orgs_of(trust) if org.record.inception == own]
    standing = []
    for issuer in current_issuers(trust):
        chain = trust.chain_of(issuer.id)
        if issuer.record.org == own and chain is not None and not trust.is_locally_revoked(chain):
            standing.append(issuer.record)
    if name not in names:
        standing = [record for record in standing if record.inception.hex() == name]
    hint = f"identify an unrevoked issuer by its organisation's name: {', '.join(names)}"
    return cast("IssuerRecord", _only(standing, name, hint))


def _org_named(node: Node, name: str) -> OrgRecord:
    """An organisation of the federation, by name or inception."""
    orgs = [org.record for org in current_orgs(node.trust)]
    found = [org for org in orgs if name in (org.name, org.inception.hex())]
    hint = f"organisations are {', '.join(org.name for org in orgs)}"
    return cast("OrgRecord", _only(found, name, hint))


_FINDERS: Final[dict[str, Callable[[Node, str], Ended]]] = {
    MEMBER: find_member,
    ISSUER: _issuer_named,
    ORG: _org_named,
}


def _only(found: Sequence[Ended], name: str, hint: str) -> Ended:
    if len(found) == 1:
        return found[0]
    if found:
        known = ", ".join(record.inception.hex() for record in found)
        raise StateError(
            f"{len(found)} identities are named {name!r}",
            hint=f"select one by its inception id: {known}",
        )
    raise StateError(f"this node cannot revoke any identity named {name!r}", hint=hint)


def _record_of(subject: Ended) -> RecordId:
    """The id of the record that was found."""
    return RecordId(subject.id_of(subject.to_body()))


def _voice(node: Node, subject: Ended, by: str) -> _Voice:
    if by == HOLDERS:
        return _holders(node, subject)
    trust, own = node.trust, node.own.org
    if own not in (subject.inception, getattr(subject, "org", b"")):
        raise NotPermitted(
            "keepers can revoke only within their own organisation",
            hint="only the root holders can revoke another organisation: `--by holders`",
        )
    org = next(org for org in current_orgs(trust) if org.record.inception == own)
    _require_living(org)
    return _Voice(org.id, org.record.keys, org.record.threshold)


def _holders(node: Node, subject: Ended) -> _Voice:
    root = node.trust.root
    if root is None or not isinstance(subject, OrgRecord):
        raise NotPermitted(
            "the root holders can revoke only whole organisations",
            hint="an organisation's keepers revoke its members and issuers: `--by keepers`",
        )
    _require_living(root)
    keys = tuple(entry.key for entry in root.record.keys)
    return _Voice(root.id, keys, root.record.threshold)


def _require_living(signer: Signed[OrgRecord] | Signed[RootRecord]) -> None:
    """A revocation is dated within the life of the record whose keys sign it."""
    if clocks.read().wall_us // 1_000 > signer.record.not_after_ms:
        raise StateError(
            f"the {signer.record.LABEL} record of {signer.record.name} has expired",
            hint="renew it first: `hive org propose --renew`, or `hive found renew` for a root",
        )
