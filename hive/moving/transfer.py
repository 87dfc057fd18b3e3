"""Fills the new home from the old one: settings, agents, memories, policies and the originals."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import replace
from pathlib import Path
from typing import Final

import trio

from hive.api.admin.agents import all_rights, issue_agent
from hive.api.admin.moving import require_movable, survey_of
from hive.api.admin.own_entries import OwnEntries, read_own_entries
from hive.api.admin.revocations import revoke
from hive.api.calls.call import OPERATOR, Call, SharedState, find_agent
from hive.custody.keyfile import write_private
from hive.custody.passphrase import Passphrase
from hive.errors import ConfigError
from hive.federation.file import current_issuers, current_orgs, orgs_of
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, Kind
from hive.memory.deltas.expiry import replaced_by
from hive.memory.proofs.bundle import PART_BYTES_MAX, cited_records, needed_records, write_bundle
from hive.moving.copying import Copier
from hive.moving.import_history import rename_import_history
from hive.moving.merging import fit_to_organisation
from hive.moving.plan import Plan, shared_error
from hive.moving.policies import MovedPolicies
from hive.moving.revocations import (
    CarriedRevocations,
    carry_revocations,
    has_colleague_moved,
    offer_missed_revocations,
    wait_for_revocations,
)
from hive.moving.settings import moved_settings
from hive.moving.succession import grant_succession
from hive.moving.switch import Switch
from hive.node import config
from hive.node.config import NodeConfig
from hive.node.credentials.tokens import TABLE_FILE, TokenTable
from hive.node.former_trees import add_former_trees, former_trees
from hive.node.home import ORIGINALS, Home
from hive.node.identity.records import compact
from hive.node.inventory.items import Move
from hive.node.inventory.stored import meta_that_is
from hive.node.node import Node, running
from hive.node.postponed import Feature
from hive.node.presentation import views
from hive.node.reporting.logs import Log
from hive.node.standbys.kinds.moved_agents import MovedAgent, MovedAgents
from hive.protocol.ports import PutMeta
from hive.trust.capability import covers_namespace
from hive.trust.revocation import COMPROMISED, RETIRED
from hive.wire.ids import Inception, RecordId

AGENT_HOURS: Final = 24
ORIGINALS_COUNT_MAX: Final = 16_384
"""Deltas in one file of originals."""

Progress = Callable[[int], AbstractContextManager[Callable[[int], object]]]
"""Takes a total, and yields a function that reports further steps."""


async def transfer(
    switch: Switch, plan: Plan, network: NodeConfig, passphrase: Passphrase | None, shown: Progress
) -> Plan:
    """Completes the joined home and commits the switch. Returns the plan that it carried out.

    The old node must be stopped. `network` has the addresses that the new node listens on.
    """
    log = Log(sys.stderr, "error")
    async with running(
        switch.old, switch.old.settings(), passphrase, is_online=False, log=log
    ) as old:
        await old.postponed.finish(Feature.TOKENS)
        await require_movable(operator_call(old))
        entries, left = await read_own_entries(operator_call(old)), list[Delta]()
        must_be_vacant = plan.must_be_vacant
        plan = Plan(plan.offer, await survey_of(old, entries), plan.into, plan.default_agent)
        settings = _write_settings(switch.old, switch.new, plan, network)
        for stale in switch.new.path.glob(f"{TABLE_FILE}*"):  # some may be revoked by now
            stale.unlink()
        settings = replace(settings, model_directory=str(_models(old)))
        async with running(switch.new, settings, passphrase, is_online=True, log=log) as new:
            await new.outbox.discard(list(new.outbox.entries))  # left by an interrupted run
            if plan.offer.involves_standby(plan.survey):
                plan = await fit_to_organisation(old, new, plan)
                _write_settings(switch.old, switch.new, plan, network)  # names may have changed
            copier = Copier(old, new, plan, entries)
            await copier.wait_until_ready(*plan.destinations)
            if not (plan.is_following or plan.offer.is_new_org) and has_colleague_moved(old, new):
                plan = _as_follower(plan, has_default_destination=must_be_vacant)
                must_be_vacant = False
                _write_settings(switch.old, switch.new, plan, network)
                copier = Copier(old, new, plan, entries)
                await copier.wait_until_ready(*plan.destinations)
            require_private(new, plan)
            if must_be_vacant:
                await _require_vacant(new, plan)
            if plan.is_following:
                await copier.wait_for_earlier_reissues()
                entries = await _with_missed(old, new, plan, entries)
                plan, entries, left = await _without_revoked(old, new, plan, entries)
                copier = Copier(old, new, plan, entries)
            policies = MovedPolicies(old, new, plan)
            await copier.require_allowed()
            copier.require_retained()
            await policies.restrict_reads()
            switch.fix_destination(plan.into)
            if plan.is_following:
                await offer_missed_revocations(old, new)
            unknown = await carry_revocations(old, new, plan)
            plan.unknown_revocations = unknown if plan.is_following else []
            if plan.unknown_revocations:  # the issuer's statements do not cover them yet
                await copier.wait_until_ready(*plan.destinations)
            await _issue_agents(new, plan)
            with shown(len(entries.stored)) as advance:
                await copier.run(advance)
            await copier.wait_until_durable()
            copier.require_retained()  # a policy may have arrived meanwhile
            await policies.restrict_all()
            agents = {
                each["inception"]: find_agent(new, each["name"]).hex()
                for each in plan.survey["agents"]
                if each["name"] in plan.agents
            }
            await _carry_defaults(old, new, plan, agents)
            plan.unsent_count = len(new.outbox.entries)
            kept = [*meta_that_is(old.store, Move.KEPT), copier.erasures.holders_left_behind()]
            kept += await grant_succession(old)
            kept += _moved_agents(old, plan, agents)
            if trees := former_trees(old.store):
                kept.append(add_former_trees(new.store, map(plan.namespace, trees)))
            await trio.to_thread.run_sync(new.store.apply, kept)
            await new.projects.carry_from(old.projects, plan.namespace)
            fetched = _outside_interest(old, new, plan)
        if fetched:
            await trio.to_thread.run_sync(compact, switch.new, fetched)
        await _copy_tokens(switch.old.path, switch.new.path, agents, plan)
        _keep_revoked_writes(left, switch.old, switch.new)
        _keep_originals(old, entries, switch.new)
        rename_import_history(old, plan, agents)
        switch.commit()  # while the old store is locked, so that no write is left behind
    return plan


def _as_follower(plan: Plan, *, has_default_destination: bool) -> Plan:
    """The plan for a sole root holder's node whose organisation has moved before it.

    Until it has joined, such a home looks like a personal one, which would copy everything again.
    """
    offer = replace(plan.offer, has_org_moved=True)
    into = offer.default_prefix("") if has_default_destination else plan.into
    return Plan(offer, plan.survey, into, plan.default_agent)


def operator_call(node: Node) -> Call:
    return Call(node, SharedState(node), OPERATOR, None, True)


async def _with_missed(old: Node, new: Node, plan: Plan, entries: OwnEntries) -> OwnEntries:
    """Applies the erasures that the old home had missed, if the organisation has moved here."""
    missed = await Copier(old, new, plan, entries).erasures.missed()
    if any(missed):
        entries = await read_own_entries(operator_call(old), missed)
    Copier(old, new, plan, entries).require_same_move()
    if any(missed) and entries.queued:
        await old.outbox.apply_missed(missed.forgotten, missed.retired)
        entries = await read_own_entries(operator_call(old), missed)
    return entries


def _models(old: Node) -> Path | str:
    return folder.absolute() if (folder := old.settings.model_folder(old.home.path)) else ""


def _write_settings(old: Home, new: Home, plan: Plan, network: NodeConfig) -> NodeConfig:
    """Returns the settings for the transfer, which needs all of the destination."""
    before, joined = (config.load(each.config_file, environment={}) for each in (old, new))
    config.write(new.config_file, moved_settings(before, joined, network, plan), old.config_file)
    settings = new.settings()
    return replace(settings, interest=(plan.into,)) if settings.interest else settings


async def _without_revoked(
    old: Node, new: Node, plan: Plan, entries: OwnEntries
) -> tuple[Plan, OwnEntries, list[Delta]]:
    """Applies the revocations that the old home had missed. Also returns the writes left out."""
    await wait_for_revocations(old, new)
    if not (revoked := CarriedRevocations(old, new)):
        return plan, entries, []
    queued = (each.held.delta for each in old.outbox.entries.values())
    if forgets := [x.id for x in queued if x.header.kind == Kind.FORGET and revoked.refuses(x)]:
        await old.outbox.discard(forgets)
        entries = await read_own_entries(operator_call(old), entries.missed)
    left = [each.held.delta for each in entries.queued if revoked.refuses(each.held.delta)]
    for held in filter(None, map(old.store.delta, entries.stored)):
        left += [held.delta] if revoked.cuts_off(held.delta) else []
        await trio.lowlevel.checkpoint()
    ids = {each.id for each in left}
    forgotten = {
        id
        for id in entries.forgotten
        if not (made := old.store.forgets_of(id)) or any(x.forgetting not in ids for x in made)
    }
    # Nor may the expiry of a version that is left out end what other nodes have.
    cut_off = [await old.lives.of(x.id, whole=True) for x in left if replaced_by(x.header)]
    spared = {each.id for life in cut_off for each in life.versions}
    survey = plan.survey.copy()
    survey["agents"] = [
        {**each, "revoked": each["revoked"] or bool(revoked.of(bytes.fromhex(each["record"])))}
        for each in survey["agents"]
    ]
    return (
        Plan(plan.offer, survey, plan.into, plan.default_agent),
        replace(
            entries,
            ended=entries.ended - spared,
            without_effect=entries.without_effect - spared,
            erased=entries.erased | ids,
            forgotten=forgotten,
        ),
        [x for x in left if x.id not in entries.erased and x.header.kind not in PERMANENT_KINDS],
    )


def _keep_revoked_writes(left: Sequence[Delta], old: Home, new: Home) -> None:
    """Saves them as text, because only a deliberate erasure may destroy it (P17)."""
    new.revoked_writes.unlink(missing_ok=True)
    rows = (
        {"namespace": each.header.namespace, **views.body_view(views.body_of(each))}
        for each in left
    )
    earlier = old.revoked_writes.read_bytes() if old.revoked_writes.exists() else b""
    if lines := earlier + "".join(json.dumps(each) + "\n" for each in rows).encode():
        write_private(new.revoked_writes, lines)


def _outside_interest(old: Node, new: Node, plan: Plan) -> tuple[str, ...]:
    """The namespaces that the new node fetched only for the transfer."""
    interest = new.home.settings().interest
    held = set(map(plan.namespace, old.store.namespaces()))
    return tuple(
        name
        for name in (new.store.namespaces() if interest else ())
        if name not in held and not any(covers_namespace(each, name) for each in interest)
        if all(head.writer != new.own.inception for head in new.store.heads(name))
    )


def require_private(new: Node, plan: Plan) -> None:
    """Raises if another organisation can read a destination. The invite does not reveal that."""
    for name in plan.destinations:
        if any(org != new.own.org for org in new.access.receivers(name)):
            raise shared_error(name)


async def _require_vacant(new: Node, plan: Plan) -> None:
    """Raises `ConfigError` if another personal home may have the same destination.

    That is so if another node has written there. A node of the same name may only write later.
    """
    trust = new.trust
    org = next(signed.record for signed in orgs_of(trust) if signed.record.inception == new.own.org)
    unfetched = (await new.identity.head_collector.collect(org, RETIRED)).heads
    stored = (head for name in new.store.namespaces(plan.into) for head in new.store.heads(name))
    trees = (new.settings.namespace, *plan.aliases("").values(), *plan.destinations[1:])
    is_written = any(
        head.writer != new.own.inception and covers_namespace(tree, head.namespace)
        for head in (*stored, *unfetched)
        for tree in trees
    )
    has_namesake = any(
        record.inception != new.own.inception and record.org == new.own.org
        for record in trust.nodes_named(new.own.name)
        if not trust.is_ever_revoked(record.org, record.inception)
    )
    if is_written or has_namesake:
        raise ConfigError(
            f"{plan.into} may be another person's: "
            + ("it has memories" if is_written else f"another node is called {new.own.name}"),
            hint=f"choose your own with --into {plan.into}/NAME. If that home is yours too, "
            f"--into {plan.into} merges the two",
        )


async def _issue_agents(new: Node, plan: Plan) -> None:
    for name, capabilities in plan.agents.items():
        if new.agents.signed(name) is None:
            is_complete = capabilities or name in plan.with_default_rights
            rights = capabilities if is_complete else all_rights(new)
            await issue_agent(new, name, rights, AGENT_HOURS)
    if plan.offer.is_standby:  # an agent with the name of a revoked one may be the organisation's
        return
    for each in plan.survey["agents"]:  # an interrupted run may have issued it
        is_ended = each["revoked"] and each["name"] != plan.default_agent
        made = new.agents.signed(each["name"]) if is_ended else None
        if made and not new.records.is_revoked(made.id):
            await revoke(new, made.record.inception.hex(), COMPROMISED, is_dry_run=False)


async def _carry_defaults(old: Node, new: Node, plan: Plan, agents: Mapping[str, str]) -> None:
    """The agents' derived defaults, under their new names. They replace those of the reissue."""
    moved = {}
    for old_agent, new_agent in agents.items():
        if default := old.kinds.default_namespaces.stored(bytes.fromhex(old_agent)):
            namespace = plan.namespace(default.namespace)
            signed = new.agents.newest_record(Inception(bytes.fromhex(new_agent)))
            rights = signed.record.capabilities if signed else ()
            if any(covers_namespace(right.prefix, namespace) for right in rights):
                moved[bytes.fromhex(new_agent)] = default._replace(namespace=namespace)
    await new.kinds.default_namespaces.save(moved)


def _moved_agents(old: Node, plan: Plan, agents: Mapping[str, str]) -> list[PutMeta]:
    """The write that lets the first node apply the revocations that its followers bring."""
    if plan.is_following or plan.offer.is_standby:
        return []
    moved = {
        each["inception"]: MovedAgent(chain.generation, agents[each["inception"]])
        for each in plan.survey["agents"]
        if each["inception"] in agents
        if (chain := old.trust.chain_of(RecordId(bytes.fromhex(each["record"]))))
    }
    own = old.own.org
    signers = [x.to_bytes().hex() for x in current_orgs(old.trust) if x.record.inception == own]
    signers += [x.to_bytes().hex() for x in current_issuers(old.trust) if x.record.org == own]
    return [MovedAgents(moved, signers).to_write()]


async def _copy_tokens(old: Path, new: Path, agents: Mapping[str, str], plan: Plan) -> None:
    kept = agents.keys() - plan.agents_without_tokens
    tokens = [each for each in TokenTable(old).all() if each["inception"] in kept]
    for each in tokens:
        each["inception"] = agents[each["inception"]]
    if tokens:
        await TokenTable(new).add(*tokens)
    if revoked := list(TokenTable(old).revoked()):  # a standby that moves later may have them
        await TokenTable(new).revoke(revoked)


def _keep_originals(old: Node, entries: OwnEntries, new: Home) -> None:
    """Keeps the old headers and signatures as bundles. `hive.memory.moved` rebuilds the bodies."""
    for stale in new.originals:
        stale.unlink()
    for number, part in enumerate(_parts(old, entries), 1):
        records = needed_records(old.trust, cited_records(part), old.store.record)
        write_private(new.path / ORIGINALS.format(f"{number:04}"), write_bundle(records, part))


def _parts(old: Node, entries: OwnEntries) -> Iterator[list[Delta]]:
    """The old deltas, in groups that fit a bundle. Only forgets and read logs keep their bodies."""
    part, size = list[Delta](), 0
    for delta in (held.delta for held in map(old.store.delta, entries.stored) if held):
        if len(part) == ORIGINALS_COUNT_MAX or size > PART_BYTES_MAX:
            yield part
            part, size = [], 0
        part.append(delta if delta.header.kind in PERMANENT_KINDS else replace(delta, body=b""))
        size += len(delta.to_bytes())
    if part:
        yield part
