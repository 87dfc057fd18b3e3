"""Joins a federation with an invite.

The joiner creates its keys and sends one request encrypted with the invite's secret. It accepts the
reply only if it decrypts, names the invite's root and verifies. Resending the request does not
count as a second use.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final, cast

import trio

from hive.custody.device import require_ready
from hive.custody.file import FileKeyring
from hive.custody.folder import is_keyring
from hive.custody.keyfile import read_private, write_private
from hive.custody.passphrase import Passphrase
from hive.custody.signer import HeldKey
from hive.errors import ConfigError, NotPermitted, StateError, TransportError
from hive.federation.file import newest, remedy_of
from hive.federation.invites import (
    WRITER,
    OrgInvite,
    checkpoint_of,
    parse_invite,
    read_token,
    rules_of,
)
from hive.memory.namespaces import COMMONS
from hive.node import clocks
from hive.node.config import load, proxy_before_home
from hive.node.home import (
    AGENT_PREFIX,
    DATAGRAM,
    ISSUER,
    NODE,
    Home,
    Made,
    datagram_key,
    first_settings,
    make_datagram_key,
    make_folder,
    make_pair,
    require_unused_store,
    settle,
)
from hive.node.issuer.handover import Handover, HandoverRequest
from hive.node.issuer.inviter import ask_inviter
from hive.node.issuer.messages import EnrolmentLetter, EnrolmentReply
from hive.node.issuer.own_machines import personal_namespace
from hive.node.issuer.standby import STANDBY_META
from hive.node.issuer.standby_role import KeyRecipient, StoredRole
from hive.node.placement import CELL, ZONE, require_place
from hive.node.relay.routes import invite_routes
from hive.protocol.consensus.history.checkpoint import start_from
from hive.protocol.policy.vouching import ENFORCES_POLICIES, READS_NEW_FORMATS
from hive.protocol.ports import PutMeta
from hive.transport.tls.proxy import Proxy
from hive.trust.capability import (
    ISSUE_AGENT,
    Capability,
    covers_namespace,
    default_prefix,
    without_assertions,
)
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.identity.invite import (
    EnrolmentAnswer,
    EnrolmentRequest,
    Invite,
    open_answer,
    open_request,
    prove_possession,
    require_unexpired,
    seal_request,
)
from hive.trust.identity.issuing import NodePlace, issue_agent
from hive.trust.identity.standbys import has_standby_mark
from hive.trust.links import issuable_of
from hive.trust.records import AgentRecord, IssuerRecord, NodeRecord
from hive.trust.verdicts import Admitted, TrustRefusal
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import DIGEST_BYTES, FederationId, RecordId, digest

LETTER_FILE: Final = "join.letter"
"""The enrolment request, kept until it is answered."""


def join(
    path: Path,
    invite_text: str,
    *,
    name: str = "",
    zone: str = "",
    cell: str = "",
    listen: str = "127.0.0.1:0",
    advertise: str = "",
    passphrase: Passphrase | None = None,
    region: str = "",
    agent_name: str = "",
    custody: str = "",
    proxy: str = "",
    run: Callable[..., Any] = trio.run,
) -> Made:
    """Creates a home and enrols its node with the invite.

    A single-use invite's name overrides `name`. With a reusable invite, the inviter numbers a name
    that is missing or taken. If neither the invite nor `cell` names a cell, the inviter
    chooses one that has room. With an invite made by `--writer`, or an `agent_name`, the node
    issues its first agent. A standby gets the inviter's keys, settings and default agent, and any
    other node the invite's storage rules.
    `proxy` is used for the request and saved as the node's setting.
    `run` performs the request; in a worker thread of trio, pass `trio.from_thread.run`.
    """
    invite = read_node_invite(invite_text, path)
    meta = [*start_from(checkpoint_of(invite_text))]
    is_standby = has_standby_mark(invite.capabilities)
    has_agent = is_standby or bool(agent_name) or read_token(invite_text)[0] == WRITER
    _require_fitting(invite, invite.name or name, NodePlace(region, zone, cell), has_agent)
    settings = first_settings(invite.name or name, agent_name, listen, advertise, invite.addresses)
    rules = rules_of(invite_text)
    settings = replace(
        settings,
        proxy=proxy,
        residency=rules.residency,
        retention=rules.retention,
        interest=rules.interest,
        strict_interest=bool(rules.interest),
    )
    via = joining_proxy(Home(path), proxy)
    if custody and not has_agent:
        hint = "omit --custody, or ask for an invite made with --writer"
        raise ConfigError("this node joins without an agent, and its own key is a file", hint=hint)
    require_ready(custody)
    home = Home(path)
    keyring = joining_keyring(home, passphrase)
    if agent_name:
        keyring.ensure(AGENT_PREFIX + agent_name, custody)
    request = node_request(invite, keyring, name, zone, cell)
    records, federation, leaf = run(enrol, path / LETTER_FILE, invite, request, via)
    node = cast("Signed[NodeRecord]", parse_untrusted(records[-1]))
    made = node.record
    rights: Sequence[Capability] = ()
    personal = personal_namespace(invite.capabilities)
    parent: Signed[NodeRecord] | Signed[IssuerRecord] = node
    agent_records: tuple[bytes, ...] = ()
    if is_standby:
        issuer = _newest_issuer(records, invite)
        handover = run(
            fetch_keys, invite, HandoverRequest(keyring.signer(NODE), issuer.record.key), via
        )
        meta += _become_standby(keyring, handover, invite)
        settings = replace(settings, **handover.settings.by_name())
        agent_records = () if custody else _take_default_agent(keyring, handover, agent_name)
        if isinstance(keyring.signer(ISSUER), HeldKey):  # a device may not be unlocked here yet
            parent = issuer
    if has_agent and not agent_records:
        name = agent_name or _default_agent(made.name)
        agent_records = (_first_agent(keyring, parent, name, custody).to_bytes(),)
    if agent_records:
        agent = cast("AgentRecord", parse_untrusted(agent_records[-1]).record)
        agent_name = agent.name
        records = tuple(dict.fromkeys((*records, *agent_records)))
        rights = agent.capabilities
    # Only the inviter knows which other namespaces are private. It has put those first.
    prefix = default_prefix(rights, lambda name: not covers_namespace(COMMONS, name))
    settings = replace(
        settings,
        name=made.name,
        agent=agent_name,
        federation=federation.hex(),
        namespace=personal or settings.namespace or prefix,
        outbox=settings.outbox or bool(personal),
    )
    write_private(home.leaf, leaf)
    settle(home, settings, records, meta)
    (path / LETTER_FILE).unlink()
    return Made(
        path=path,
        federation=settings.federation,
        name=made.name,
        org=invite.org,
        place=NodePlace(made.region, made.zone, made.cell),
        agent=agent_name,
        namespaces=tuple(dict.fromkeys(right.prefix for right in rights)),
        custody_class=keyring.custody_class,
    )


async def fetch_keys(invite: Invite, request: HandoverRequest, proxy: Proxy | None) -> Handover:
    """Asks the inviter for the keys of a standby that it has just enrolled."""
    routes = invite_routes(invite.addresses, invite.secret)
    reply = await ask_inviter(routes, request.letter, proxy, request.open)
    if not reply.sealed:
        hint = "check that it still has its keys (`hive keys list` there), then repeat this command"
        raise NotPermitted("the inviting node did not hand over its keys", hint=hint)
    return request.open(reply.sealed)


def _newest_issuer(records: Sequence[bytes], invite: Invite) -> Signed[IssuerRecord]:
    issuers = (
        cast("Signed[IssuerRecord]", signed)
        for signed in map(parse_untrusted, records)
        if isinstance(signed.record, IssuerRecord) and signed.record.inception == invite.issuer
    )
    if not (found := newest(issuers)):
        raise NotPermitted("the response names another issuer", hint="do not trust this node")
    return found[0]


def _become_standby(keyring: FileKeyring, handover: Handover, invite: Invite) -> list[PutMeta]:
    """Stores the keys of a new home, and returns the writes that record its role."""
    for series in handover.keys:
        keyring.put(series)
    personal = personal_namespace(invite.capabilities)
    inviter = KeyRecipient(handover.sender, bool(personal))
    role = StoredRole(personal, recipients=(inviter,), redeemed=invite.id)
    return [role.write(), PutMeta(STANDBY_META, b"1")]


def _take_default_agent(keyring: FileKeyring, handover: Handover, wanted: str) -> tuple[bytes, ...]:
    """Stores the key of the inviter's agent and returns its records, unless another is wanted."""
    for series in handover.agent_key:
        if not wanted or series.name == AGENT_PREFIX + wanted:
            keyring.put(series)
            return handover.agent_records
    return ()


def read_node_invite(untrusted: str, home: Path) -> Invite:
    """An unexpired invite for a node, from its one-line or its armoured form.

    It may have expired if `home` has sent a request with it: only the answer may have been lost.
    """
    invite = parse_invite(untrusted)
    if isinstance(invite, OrgInvite):
        raise StateError("this invite is for an organisation", hint="use `hive join`")
    if not _earlier_letter(home / LETTER_FILE, invite):
        _require_unexpired(invite)
    if invite.kind != "node":
        raise StateError("this invite is for an agent", hint="use `hive agent join` on a node")
    return invite


def _require_unexpired(invite: Invite) -> None:
    require_unexpired(invite.not_after_ms, clocks.read().wall_us // 1_000)


def _default_agent(node_name: str) -> str:
    """NODE-agent. A long name keeps its end, where the nodes of a reusable invite differ."""
    short = node_name if len(node_name) <= 51 else node_name[:45] + node_name[-6:]
    return re.sub("[./]", "-", short) + "-agent"


def _first_agent(
    keyring: FileKeyring, parent: Signed[NodeRecord] | Signed[IssuerRecord], name: str, custody: str
) -> Signed[AgentRecord]:
    pair = make_pair(keyring, AGENT_PREFIX + name, custody)
    return issue_agent(
        parent,
        keyring.signer(NODE if isinstance(parent.record, NodeRecord) else ISSUER),
        name=name,
        key=pair.key.public,
        next_key_digest=pair.next_key_digest,
        custody_class=keyring.signer(AGENT_PREFIX + name).custody_class,
        capabilities=without_assertions(issuable_of(parent.record)),
        not_before_ms=clocks.read().wall_us // 1_000,
    )


def _require_fitting(invite: Invite, name: str, place: NodePlace, has_agent: bool) -> None:
    """Raises `ConfigError`, before anything is written, for what the invite does not allow."""
    require_place(NodePlace(invite.region, place.zone or ZONE, place.cell or CELL))
    if has_agent and not any(each.actions & ISSUE_AGENT for each in invite.capabilities):
        hint = f"omit --agent, or ask for `hive invite {name} --writer`"
        raise ConfigError("the invite does not let this node issue agents", hint=hint)
    for what, wanted, bound in (
        ("region", place.region, invite.region),
        ("zone", place.zone, invite.zone),
        ("cell", place.cell, invite.cell),
    ):
        if wanted and bound and wanted != bound:
            raise ConfigError(
                f"the invite requires the {what} {bound}, not {wanted}",
                hint=f"omit --{what}, or ask for another invite",
            )


async def enrol(
    letter: Path, invite: Invite, request: EnrolmentRequest, proxy: Proxy | None = None
) -> tuple[tuple[bytes, ...], FederationId, bytes]:
    """Redeems the invite. Returns the verified records, the federation and the TLS certificate.

    The request stays in the file `letter` until the caller removes it.
    """
    message = EnrolmentLetter(_letter(letter, invite, request))
    routes = invite_routes(invite.addresses, invite.secret)
    try:
        reply = await ask_inviter(routes, message, proxy, partial(open_answer, invite.secret))
    except TransportError:
        _require_unexpired(invite)
        raise
    records, federation = _verified(invite, _opened(invite, reply))
    return records, federation, reply.leaf


def joining_proxy(home: Home, flag: str) -> Proxy | None:
    """The proxy for joining: from the flag, the environment or settings that were written first."""
    if home.is_unfinished and home.exists and not flag:
        return load(home.config_file).outbound_proxy
    return proxy_before_home(flag)


def joining_keyring(home: Home, passphrase: Passphrase | None) -> FileKeyring:
    """Creates the keyring, or opens the one that an unanswered attempt left."""
    require_unused_store(home)  # before an invite is spent
    is_begun = not home.exists and is_keyring(home.keys)
    return home.open_keyring(passphrase) if is_begun else make_folder(home.path, passphrase)


def _letter(path: Path, invite: Invite, request: EnrolmentRequest) -> bytes:
    """The encrypted request, identical to the earlier one if this invite was tried before.

    The earlier answer may have been lost, and a different request would count as a second use.
    """
    if earlier := _earlier_letter(path, invite):
        sent = open_request(invite.secret, earlier)
        for what in ("zone", "cell") if invite.name else ("name", "zone", "cell"):
            if (before := getattr(sent, what)) != getattr(request, what):
                option = f"with --{what} {before}" if before else f"without --{what}"
                hint = "repeat that, or ask for a new invite"
                raise ConfigError(f"this invite was already tried {option}", hint=hint)
        return earlier
    sealed = seal_request(invite.secret, request, clocks.entropy(NONCE_BYTES))
    write_private(path, _letter_mark(invite) + sealed)
    return sealed


def _earlier_letter(path: Path, invite: Invite) -> bytes:
    """The request that the file holds for this invite; empty if it holds none."""
    kept = read_private(path) if path.exists() else b""
    return kept[DIGEST_BYTES:] if kept[:DIGEST_BYTES] == _letter_mark(invite) else b""


def _letter_mark(invite: Invite) -> bytes:
    return digest("hive/join", invite.secret)


def node_request(
    invite: Invite, keyring: FileKeyring, name: str, zone: str, cell: str
) -> EnrolmentRequest:
    if NODE not in keyring.names():
        make_pair(keyring, NODE)
    if DATAGRAM not in keyring.names():
        make_datagram_key(keyring)
    held = keyring.signer(NODE)
    return EnrolmentRequest(
        kind="node",
        name=name or invite.name,
        key=held.public,
        next_key_digest=keyring.next_signer(NODE).public.digest,
        datagram_key=datagram_key(keyring.signer(DATAGRAM)).public,
        region=invite.region,
        zone=zone,
        cell=cell,
        storage_backends=("lmdb", ENFORCES_POLICIES, READS_NEW_FORMATS),
        custody_class=keyring.custody_class,
        possession=prove_possession(invite.secret, held.key),
    )


def _opened(invite: Invite, reply: EnrolmentReply) -> EnrolmentAnswer:
    if not reply.sealed:
        _require_unexpired(invite)
        raise NotPermitted(
            "the inviting node refused: it does not know the invite",
            hint="ask for a new invite. A restored node forgets its invites",
        )
    answer = open_answer(invite.secret, reply.sealed)
    if answer.refusal:
        is_spent = answer.refusal.startswith("the invite ")
        hint = "ask for a new invite" if is_spent else "contact that node's operator"
        raise NotPermitted(f"the inviting node refused: {answer.refusal}", hint=hint)
    return answer


def _verified(invite: Invite, answer: EnrolmentAnswer) -> tuple[tuple[bytes, ...], FederationId]:
    """Verifies the records in order, under the federation and root that the invite names."""
    federation = FederationId(invite.federation)
    trust = TrustState(federation, TrustConfig())
    now_ms = clocks.read().wall_us // 1_000
    for envelope in answer.records:
        verdict = trust.admit(envelope, now_ms)
        if isinstance(verdict, TrustRefusal):
            why = f"{verdict.reason}: {verdict.detail}"
            hint = remedy_of(why, "do not trust this node")
            raise NotPermitted(f"the response does not verify: {why}", hint=hint)
        if not isinstance(verdict, Admitted):
            raise NotPermitted(
                "the response has an incomplete trust chain", hint="do not trust this node"
            )
    if not trust.reign_ends_ms(RecordId(invite.root)):  # the root may have been renewed since
        raise NotPermitted(
            "the root in the response does not match the invite", hint="do not trust this node"
        )
    last = parse_untrusted(answer.records[-1]).record
    if not isinstance(last, NodeRecord | AgentRecord):
        raise NotPermitted(
            "the response contains no record for this key", hint="ask for a new invite"
        )
    return answer.records, federation
