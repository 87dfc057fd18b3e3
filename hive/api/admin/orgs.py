"""Operator operations on organisations: invites, and requests to the root's holders."""

from __future__ import annotations

import base64
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Annotated, Final

import trio

from hive.api.admin.revocations import cut_off_count
from hive.api.admin.root_terms import is_satisfied, require_no_renewal_wanted
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Pattern, Range
from hive.api.charters import describe_change
from hive.api.hosts.invites import warn_of_personal_memories
from hive.api.standby_delivery import deliver_to_standbys
from hive.errors import ConfigError, HiveError, MalformedFrame, NotFound, NotPermitted, StateError
from hive.federation.cards import Card
from hive.federation.file import Founded, lineage, newest
from hive.federation.invites import (
    ATTEMPT_MAX,
    ORG,
    OrgInvite,
    invite_digest,
    pinned_secret,
    write_token,
)
from hive.federation.requests import (
    APPROVED,
    EXPEL,
    EXPIRED,
    GRANT,
    JOIN,
    OPPOSED,
    PENDING,
    REASON_BYTES_MAX,
    REJECTED,
    RENEW,
    ROOT,
    VOTERS,
    Request,
    Tally,
    Vote,
    charter_of,
    expulsion_of,
    fingerprint_of,
    is_same_fingerprint,
    member,
    org_fingerprint,
    org_of,
    owners_of,
    require_available,
)
from hive.federation.rights import NODE_QUOTA_MAX, CoOwnership, Rights, read_grant
from hive.memory.namespaces import COMMONS
from hive.node import clocks
from hive.node.captures.privacy import exposure_warnings
from hive.node.clocks import now_ms
from hive.node.concurrency.waiting import until
from hive.node.home import require_org
from hive.node.issuer.service import HOUR_MS, INVITE_HOURS_MAX
from hive.node.monitoring.federation.membership import departure_view
from hive.node.node import Node
from hive.node.orgs.survey import Located
from hive.node.placement import CELL, ZONE, require_place
from hive.node.presentation.views import View
from hive.node.standbys.kinds.org_requests import OrgRequests
from hive.node.trust import signing
from hive.node.trust.servers import server_in
from hive.trust.capability import REGION_COUNT_MAX
from hive.trust.identity.departures import departures
from hive.trust.identity.invite import SECRET_BYTES, with_checkpoint
from hive.trust.identity.issuing import NODE_QUOTA, NodePlace
from hive.trust.records import PagedRevocation, RootRecord

GOSSIP_WAIT_S: Final = 10
POLL_S: Final = 0.01

At = Annotated[str, "Ask only the node at this host:port, or at RELAY_HOST:PORT/PEER_ID."]
Id = Annotated[str, Pattern("^([0-9a-f]{64})?$")]
Hex = Annotated[str, Pattern("^([0-9a-f]{2}){0,256}$")]


@operation(cost=Cost.ANSWER)
async def org_invite(
    call: Call,
    name: str,
    namespaces: Annotated[Sequence[str], "Its private namespaces. Default: its name."] = (),
    shared: Annotated[
        Sequence[str] | None, "Our namespaces that it will own too. Default: commons."
    ] = None,
    region: str = "",
    assertions: Sequence[str] = (),
    nodes: int = NODE_QUOTA,
    hours: int = 24,
    regions: Annotated[Sequence[str], Range(0, REGION_COUNT_MAX), "Further regions."] = (),
    id: Annotated[
        Id, "Accept only the organisation with this id. The invite is then no secret."
    ] = "",
    attempt: Annotated[
        int, Range(1, ATTEMPT_MAX), "With `id`: each number gives a different invite."
    ] = 1,
    checkpoint: Annotated[
        Hex, "With `id`: the governance log's checkpoint in the newcomer's invite."
    ] = "",
) -> View:
    """Invite an organisation to ask the root's holders for membership."""
    node, ledger = call.node, call.node.identity.org_requests.ledger
    if not node.networking.addresses.invite_addresses:
        raise StateError("this node is not listening on any address", hint="start it: `hive up`")
    if not node.identity.issuer_service.is_open:
        hint = "run this on the node that holds your organisation's issuer key"
        raise node.identity.issuer_service.closed or NotPermitted(
            "this node holds no issuer key", hint=hint
        )
    if not 1 <= hours <= INVITE_HOURS_MAX or not 1 <= nodes <= 10**6:
        hint = f"use 1 to {INVITE_HOURS_MAX} hours and 1 to 1000000 nodes"
        raise ConfigError("hours or nodes is out of range", hint=hint)
    regions = sorted({*regions, region} if region else set(regions))
    if len(regions) > REGION_COUNT_MAX:
        raise ConfigError("too many regions", hint=f"give at most {REGION_COUNT_MAX}")
    for each in regions:
        require_place(NodePlace(each, ZONE, CELL))
    if id:
        node.governance.require_checkpoint(bytes.fromhex(checkpoint))
    if shared is None:
        own = member(ledger.founded, ledger.org_name).record.namespaces
        shared = [COMMONS] if COMMONS in own else []
    owned = tuple(dict.fromkeys((*(namespaces or [name]), *shared)))
    require_org(name, owned, assertions)
    require_available(ledger.founded, name, namespaces or [name], (), ledger.org_name)
    require_available(ledger.founded, name, shared, shared, ledger.org_name)
    reachable = node.kinds.invites.with_standbys(node.identity.relays.for_invite())
    if id:
        secret = pinned_secret(node.federation, bytes.fromhex(id), attempt)
        reachable = reachable._replace(relays=())  # only a random secret can name relays
    else:
        secret = reachable.secret(clocks.entropy(SECRET_BYTES))
    invite = OrgInvite(
        federation=call.node.federation,
        addresses=reachable.addresses,
        name=name,
        namespaces=owned,
        shared=tuple(dict.fromkeys(shared)),
        regions=tuple(regions),
        assertions=tuple(sorted(set(assertions))),
        node_quota=nodes,
        secret=secret,
        not_after_ms=now_ms() + hours * HOUR_MS,
    )
    await ledger.invite(invite)
    await node.standbys.flush()
    node.networking.server_dialler.invited()
    warn_of_personal_memories(call, name, shared)
    call.warnings += exposure_warnings(node, shared, name)
    return {
        "invite": write_token(ORG, with_checkpoint(invite.to_body(), node.governance.checkpoint())),
        "name": name,
        "kind": ORG,
        "hours": hours,
        "namespaces": list(owned),
        "shared": list(invite.shared),
        "addresses": list(invite.addresses),
        "relays": list(reachable.relays),
        "upgraded": not node.governance.is_switching,
    }


@operation(read_only=True, cost=Cost.ANSWER)
async def org_list(
    call: Call, records: Annotated[bool, "Also return their trust records."] = False
) -> View:
    """List the federation's organisations and the root's holders."""
    founded, trust = call.node.identity.org_requests.ledger.founded, call.node.trust
    root, gone = founded.root.record, departures(trust)
    found: View = {
        "federation": trust.federation.hex(),
        "holders": [entry.holder for entry in root.keys],
        "threshold": root.threshold,
        "root": founded.root.id.hex(),
        "root_expires_ms": root.not_after_ms,
        "earlier_roots": _earlier_roots(founded),
        "organisations": [
            {
                "name": org.record.name,
                "id": org.record.inception.hex(),
                "namespaces": list(org.record.namespaces),
                "expires_ms": chain.not_after_ms,
                "is_revoked": trust.is_revoked(chain),
                "regions": list(org.record.regions),
                "assertions": list(org.record.assertions),
                "nodes": org.record.node_quota,
                "departure": departure_view(gone.get(chain.org)),
            }
            for org in newest(founded.orgs, now_ms())
            if (chain := trust.chain_of(org.id))
        ],
    }
    if own := gone.get(call.node.own.org):
        found["notice"] = f"This node's organisation is revoked: {own}. See `hive doctor`."
    if records:
        found["records"] = [base64.b64encode(r).decode() for r in lineage(trust, None, now_ms())]
    return found


def _earlier_roots(founded: Founded) -> list[View]:
    """Each combination of holders and threshold that a root before the present one had."""
    terms = dict.fromkeys(
        (tuple(sorted(entry.holder for entry in root.keys)), root.threshold)
        for signed in founded.state.records_of(RootRecord)
        if isinstance(root := signed.record, RootRecord) and signed.id != founded.root.id
    )
    return [{"holders": list(holders), "threshold": threshold} for holders, threshold in terms]


@operation(read_only=True, cost=Cost.ANSWER)
async def org_requests(call: Call, at: At = "", closed: bool = False) -> View:
    """List pending requests to the root's holders and, if `closed`, this node's decided ones."""
    node = call.node
    pending, silent = await pending_requests(node, at)
    shown = [request_view(node, each) for each in pending]
    for entry in () if at else await node.identity.org_requests.ledger.entries():
        sponsor = node.identity.org_requests.ledger.org_name
        if entry.request and closed and not entry.is_open:
            shown.append(request_view(node, Located(entry.request, sponsor)))
        elif (invite := entry.unused_invite) and (closed or entry.is_open):
            state = "invited" if entry.is_open else EXPIRED
            view = {"name": invite.name, "kind": JOIN, "state": state, "sponsor": sponsor}
            if invite.attempt:
                view["pinned"] = invite_digest(invite)
            shown.append({**view, "expires_ms": invite.not_after_ms})
    return {"requests": shown, "unanswered": silent}


@operation(read_only=True, cost=Cost.ANSWER)
async def org_request(call: Call, name: str, fingerprint: str = "", at: At = "") -> View:
    """Return one pending request with its proposal, for signing outside the node."""
    located = _oldest_first(await _find(call.node, name, fingerprint, at))[0]
    return {
        "request": request_view(call.node, located),
        "terms": base64.b64encode(located.request.to_body()).decode(),
        "proposal": _tally(call.node, located).proposal.decode(),
    }


@operation(cost=Cost.ANSWER)
async def org_approve(
    call: Call,
    name: str,
    fingerprint: str,
    at: At = "",
    vote: Annotated[str, "A vote in base64, if the keys are not this node's."] = "",
) -> View:
    """Approve the pending request that has this name and fingerprint."""
    node = call.node
    if not fingerprint:
        raise ConfigError("the fingerprint is empty", hint="ask the request's author for it")
    equal = _oldest_first(await _find(node, name, fingerprint, at))
    located = equal[0]
    tally = _tally(node, located)
    terms = request_view(node, located)
    if located.request.kind in (JOIN, GRANT) and name != node.identity.org_requests.ledger.org_name:
        gained = terms.get("adds", terms).get("namespaces", ())
        call.warnings += exposure_warnings(node, gained, name)
    if vote:
        try:
            given = Vote.from_body_untrusted(base64.b64decode(vote, validate=True))
        except ValueError:
            raise ConfigError("the vote is not base64", hint="use `hive org approve`") from None
        tally.with_vote(given, now_ms())  # raises for a wrong signature
        after = await _send(node, located, replace(given, request=located.request.id))
        return request_view(node, after)
    tally.require_voter(node.keyring)
    counting, failures = await _approve_all(node, equal)
    if not counting:
        raise failures[0]
    call.warnings += map(str, failures)
    return request_view(node, counting[0])


@operation(destructive=True, cost=Cost.ANSWER)
async def org_reject(
    call: Call, name: str, reason: str = "", fingerprint: str = "", at: At = ""
) -> View:
    """Vote against a pending request, or withdraw our own request or unused invite."""
    node = call.node
    if not reason.isprintable() or len(reason.encode()) > REASON_BYTES_MAX:
        raise ConfigError("invalid reason", hint=f"use one line of up to {REASON_BYTES_MAX} bytes")
    if not at and not fingerprint and await node.identity.org_requests.ledger.withdraw(name):
        await deliver_to_standbys(call, OrgRequests.name, "the invite may still work there")
        return {"name": name, "kind": JOIN, "state": "withdrawn", "reason": reason}
    located, *others = await _find(node, name, fingerprint, at)
    if others and located.address:
        hint = "choose one from `hive org requests` with --at"
        raise StateError(f"{1 + len(others)} requests are named {name!r}", hint=hint)
    vote = Vote(request=located.request.id, reason=reason)
    located = await _send(node, located, vote, REJECTED)
    ledger = node.identity.org_requests.ledger
    if located.sponsor != ledger.org_name and located.request.kind in (JOIN, GRANT, ROOT, VOTERS):
        await ledger.record_opposition(located.request)
    await deliver_to_standbys(call, OrgRequests.name)
    return request_view(node, located)


@operation(cost=Cost.ANSWER)
async def org_extend(call: Call, name: str) -> View:
    """Ask the root's holders to renew an organisation's record, and approve if this node can."""
    return await open_request(call.node, call.node.identity.org_requests.ledger.draft(RENEW, name))


@operation(cost=Cost.ANSWER)
async def org_grant(
    call: Call,
    name: str,
    assertions: Annotated[Sequence[str], "Further assertions that it may give its agents."] = (),
    regions: Annotated[Sequence[str], Range(0, REGION_COUNT_MAX), "Further regions."] = (),
    nodes: Annotated[int, Range(0, NODE_QUOTA_MAX), "A higher node quota."] = 0,
) -> View:
    """Ask the root's holders to give an organisation more rights, and approve if this node can."""
    ledger = call.node.identity.org_requests.ledger
    org = member(ledger.founded, name).record
    if not (assertions or regions or nodes):
        raise ConfigError("no right was given", hint="give an assertion, a region or a node quota")
    if 0 < nodes < org.node_quota:
        hint = "a grant only adds rights: give a higher number"
        raise ConfigError(f"{name} already has a quota of {org.node_quota} nodes", hint=hint)
    require_org(name, (), assertions)
    for region in regions:
        require_place(NodePlace(region, ZONE, CELL))
    rights = Rights(tuple(sorted(set(assertions))), tuple(sorted(set(regions))), nodes)
    if server_in(org.assertions) and not server_in(rights.added_to(org).assertions):
        hint = "use the form hive.server=HOST:PORT"
        raise ConfigError(f"the new address of the server {name} is invalid", hint=hint)
    request = replace(ledger.draft(GRANT, name), card=rights.to_body())
    if rights.added_to(org) == org:
        return _in_force(call.node, request)
    return await open_request(call.node, request)


@operation(destructive=True, cost=Cost.ANSWER)
async def org_holders(
    call: Call,
    holders: Sequence[str],
    threshold: int,
    renew: Annotated[bool, "Replace the root keys even if the terms stay the same."] = False,
    collect: Annotated[bool, "Open a request here even if another node has an equal one."] = False,
    root: Annotated[Id, "Fail unless `org_list` still returns this `root`."] = "",
) -> View:
    """Ask for a new root with these holders, and approve if this node can.

    If the root has these terms and over 100 days left, nothing happens and `changed` is false.
    """
    node, ledger = call.node, call.node.identity.org_requests.ledger
    request = replace(ledger.draft(ROOT, ROOT), holders=tuple(sorted(holders)), threshold=threshold)
    if root not in ("", request.root.hex()):
        raise StateError("the root has changed meanwhile", hint="see `hive org list`")
    if renew or not is_satisfied(request, ledger.founded.root.record):
        try:
            return await open_request(node, request, collect=collect)
        except StateError:
            present = ledger.founded.root  # another holder may have just completed this change
            if present.id == request.root or not is_satisfied(request, present.record):
                raise
            return _in_force(node, request)
    pending, _ = await pending_requests(node, "")
    renewals = _with_terms_of(node, request, pending)
    require_no_renewal_wanted(node, request, sorted({located.sponsor for located in renewals}))
    return _in_force(node, request) | _rivals(node, request, pending)


def _in_force(node: Node, request: Request) -> View:
    """The answer to a request that asks for nothing new."""
    sponsor = node.identity.org_requests.ledger.org_name
    return request_view(node, Located(replace(request, state=APPROVED), sponsor)) | {
        "changed": False
    }


async def check_request(node: Node, request: Request) -> list[Located]:
    """Raises unless the request may be opened. Returns all pending requests."""
    _tally(node, Located(request, node.identity.org_requests.ledger.org_name))
    pending, _ = await pending_requests(node, "")
    equal = _with_terms_of(node, request, pending)
    for other in pending:
        if other in equal or other.request.kind != request.kind:
            continue
        if request.kind == EXPEL and request.name == other.request.name and not equal:
            if not (shown := request_view(node, other).get("fingerprint")):
                continue  # an invalid request must not block this one
            raise StateError(
                f"{other.sponsor} has already asked to expel {request.name}",
                hint=f"review it with `hive org requests`, then run `hive org approve "
                f"{request.name} --fingerprint {shown}` or `hive org reject {request.name}`",
            )
        if request.kind == ROOT and not other.address:
            hint = "finish it, or withdraw it with `hive org reject root`"
            raise StateError("another change of the root is pending", hint=hint)
    return pending


def _with_terms_of(node: Node, request: Request, pending: Sequence[Located]) -> list[Located]:
    """The valid requests with the same terms, oldest first."""
    fingerprint = fingerprint_of(request, node.identity.org_requests.ledger.founded)
    same_kind = (located for located in pending if located.request.kind == request.kind)
    return _oldest_first(
        located
        for located in same_kind
        if request_view(node, located).get("fingerprint") == fingerprint
    )


def _oldest_first(requests: Iterable[Located]) -> list[Located]:
    """All holders vote in this order, so that the same request is the first to be approved."""
    return sorted(requests, key=lambda located: (located.request.expires_ms, located.request.id))


def _rivals(node: Node, request: Request, pending: Sequence[Located]) -> View:
    """Another node's request only warns: otherwise any member could block every root change."""
    fingerprint = fingerprint_of(request, node.identity.org_requests.ledger.founded)
    rivals = [
        {key: view[key] for key in ("sponsor", "holders", "threshold", "fingerprint")}
        for view in (request_view(node, each) for each in pending if each.request.kind == ROOT)
        if request.kind == ROOT and view.get("fingerprint", fingerprint) != fingerprint
    ]
    return {"competes_with": rivals} if rivals else {}


async def open_request(node: Node, request: Request, *, collect: bool = False) -> View:
    """Votes on every pending request with these terms. Opens one if none of them counts the vote.

    It does not always open one, because two equal requests can both be approved, and one of the
    two records is then void. With `collect`, it opens one unless this node has one.
    """
    ledger = node.identity.org_requests.ledger
    pending = await check_request(node, request)
    rivals = _rivals(node, request, pending)
    equal = _with_terms_of(node, request, pending)
    counting, failures = await _approve_all(node, equal)
    is_approved = any(located.request.state == APPROVED for located in counting)
    is_collected = any(not (collect and located.address) for located in counting)
    if not (is_approved or is_collected):
        await ledger.open(request)
        counting = [await approve_request(node, Located(request, ledger.org_name))]
    done = request_view(node, counting[0]) | rivals
    done["changed"] = any(located not in equal for located in counting)
    return done | ({"warnings": [str(error) for error in failures]} if failures else {})


async def _approve_all(
    node: Node, equal: Sequence[Located]
) -> tuple[list[Located], list[HiveError]]:
    """Votes on requests with equal terms, and stops at the first that is approved.

    Returns that one alone, or else those that count the vote. The errors are those of other nodes.
    """
    counting: list[Located] = []
    failures: list[HiveError] = []
    for located in equal:
        try:
            after = await approve_request(node, located)
            if after.request.state == APPROVED:
                return [after], failures
            if located.address:
                _require_counted(node, after)
            counting.append(after)
        except HiveError as error:
            if not located.address:
                raise
            failures.append(error)
    return counting, failures


def _require_counted(node: Node, located: Located) -> None:
    """Raises `StateError` if the collecting node dropped our vote, or withholds the result."""
    tally = _tally(node, located)
    if tally.is_approved or tally.voter(node.keyring) in tally.waiting_for:
        hint = "run the command that makes the request, which opens one on this node"
        raise StateError(f"{located.sponsor} does not act on the votes for its request", hint=hint)


async def approve_request(node: Node, located: Located) -> Located:
    """Votes with this node's keys, in both rounds if its vote completes the first."""
    for _ in range(2):
        if located.request.state != PENDING:
            break
        tally = _tally(node, located)
        if (voter := tally.voter(node.keyring)) not in tally.waiting_for:
            break
        vote = await signing.in_thread(tally.vote, voter, node.keyring, clocks.entropy)
        located = await _send(node, located, vote)
        if vote.signatures:
            break
    return located


async def _send(node: Node, located: Located, vote: Vote, wanted: str = APPROVED) -> Located:
    after = await node.identity.org_requests.vote(located, vote)
    if after.request.state not in (PENDING, wanted):
        hint = "see `hive org list` and `hive org requests`"
        raise StateError(f"the request is already {after.request.state}", hint=hint)
    if (after.request.kind, after.request.state) == (GRANT, APPROVED):
        await _take_up(node, after.request)
    if (after.request.kind, after.request.state) == (ROOT, APPROVED):
        # Until the new root arrives, repeating the command would open another request.
        founded = node.identity.org_requests.ledger.founded
        await until(lambda: founded.root.id != after.request.root, POLL_S, GOSSIP_WAIT_S)
    return after


async def _take_up(node: Node, grant: Request) -> None:
    """Waits briefly for our new record and renews the issuer, for the operator's next command."""
    ledger, rights = node.identity.org_requests.ledger, read_grant(grant.card)
    if grant.name != ledger.org_name:
        return
    with trio.move_on_after(GOSSIP_WAIT_S):
        while rights.added_to(org := member(ledger.founded, grant.name).record) != org:  # noqa: ASYNC110
            await trio.sleep(POLL_S)
    await node.renewer.renew_what_is_due()


def _tally(node: Node, located: Located) -> Tally:
    return Tally(
        located.request, node.identity.org_requests.ledger.founded, located.sponsor, now_ms()
    )


async def pending_requests(node: Node, at: str) -> tuple[list[Located], list[str]]:
    """The requests at all nodes, or only at `at`, and the nodes that did not answer."""
    await node.standbys.settled()
    found, silent = (
        (await node.identity.org_requests.ask(at), [])
        if at
        else await node.identity.org_requests.survey()
    )
    ledger = node.identity.org_requests.ledger
    own: list[Located] = []
    copies: list[Located] = []
    for entry in () if at else await ledger.entries():
        if entry.request:
            is_current = ledger.is_responsible(entry) or not entry.is_open
            (own if is_current else copies).append(Located(entry.request, ledger.org_name))
    # Several of the sponsor's standbys can have a request. Votes go to the responsible one.
    distinct: dict[tuple[str, bytes], Located] = {}
    for located in (*own, *found, *copies):
        distinct.setdefault((located.sponsor, located.request.id), located)
    return [located for located in distinct.values() if located.request.state == PENDING], silent


async def _find(node: Node, name: str, fingerprint: str, at: str) -> list[Located]:
    """The pending requests with this name, which all have the same terms. Our own comes first."""
    pending, silent = await pending_requests(node, at)
    named = [each for each in pending if each.request.name == name]
    if not named:
        raise NotFound(
            f"no request named {name!r} is pending"
            + (f"; no answer from {', '.join(silent[:8])}" if silent else ""),
            hint="see `hive org requests --all`, and `hive org list` for what was approved. A "
            "request stays on the node that invited or asked, which must be on now; if this node "
            "is connected neither to it nor to one of its peers, pass --at HOST:PORT",
        )
    if fingerprint:
        named = [each for each in named if _has_fingerprint(node, each, fingerprint)]
    if not named:
        raise NotPermitted(
            f"the request of {name} has a different fingerprint; nothing was signed",
            hint="compare it again. If it still differs, somebody else made this request: run "
            f"`hive org reject {name}`",
        )
    if fingerprint and len(named) > 1:
        named = [each for each in named if "problem" not in request_view(node, each)] or named
    # A join is answered by the node that invited, so two of them are not interchangeable.
    is_join = any(each.request.kind == JOIN for each in named)
    if len(named) > 1 and (not fingerprint or (is_join and named[0].address)):
        hint = "choose one from `hive org requests` with --fingerprint or --at"
        raise StateError(f"{len(named)} requests are named {name!r}", hint=hint)
    return named[:1] if is_join else named


def _has_fingerprint(node: Node, located: Located, typed: str) -> bool:
    with suppress(HiveError):  # an invalid request has none
        return is_same_fingerprint(
            fingerprint_of(located.request, node.identity.org_requests.ledger.founded), typed
        )
    return False


def _additions(grant: Rights | CoOwnership) -> View:
    if isinstance(grant, CoOwnership):
        return {"namespaces": [grant.namespace]}
    added = {"assertions": list(grant.assertions), "regions": list(grant.regions)}
    return {k: v for k, v in (added | {"nodes": grant.node_quota}).items() if v}


def request_view(node: Node, located: Located) -> View:
    """A request's terms as this node derives them, and its votes."""
    request, founded = located.request, node.identity.org_requests.ledger.founded
    view: View = {"name": request.name, "kind": request.kind, "state": request.state}
    view |= {"sponsor": located.sponsor} | ({"at": located.address} if located.address else {})
    if request.rejected_by or request.reason:
        view |= {"rejected_by": list(request.rejected_by), "reason": request.reason}
    if request.kind == ROOT:
        view |= {"holders": list(request.holders), "threshold": request.threshold}
    if request.kind == GRANT:
        with suppress(MalformedFrame):  # reported as the `problem` below
            view["adds"] = _additions(read_grant(request.card))
    if request.kind == JOIN and request.state in (REJECTED, OPPOSED):
        with suppress(MalformedFrame):  # another node's request can be invalid
            card = Card.from_body_untrusted(request.card)
            view["rejected_fingerprint"] = org_fingerprint(founded.state.federation, card)
    if request.state != PENDING:
        return view
    try:
        tally = _tally(node, located)
    except HiveError as error:
        return view | {"problem": str(error)}
    if request.kind == ROOT:
        view["round"] = 2 if tally.proposal else 1
    elif request.kind == VOTERS:
        view |= describe_change(node, charter_of(request).charter)
    elif request.kind == EXPEL:
        draft, subject = expulsion_of(request), member(founded, request.name).record
        view["cause"] = draft.reason
        if not isinstance(draft, PagedRevocation):  # its pages are only on the drafting node
            view["writes_cut_off"] = cut_off_count(node, subject, draft)
    else:
        org = org_of(request, founded)
        view |= {
            "namespaces": list(org.namespaces),
            "shares": [
                {"namespace": each, "with": owners}
                for each in org.namespaces
                if (owners := [name for name in owners_of(founded, each) if name != org.name])
            ],
            "regions": list(org.regions) or ["all"],
            "assertions": list(org.assertions),
            "nodes": org.node_quota,
        }
    newcomers = 0 if tally.proposal else len(tally.newcomers)
    return view | {
        "fingerprint": fingerprint_of(request, founded),
        "approvals_needed": founded.root.record.threshold + newcomers,
        "approved_by": tally.approved_by,
        "waiting_for": tally.waiting_for,
        "expires_ms": request.expires_ms,
    }
