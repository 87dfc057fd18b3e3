"""Adds an organisation's own memories and links from its backup to another home.

This is a move whose old home has no keys. The entries are reissued as in `copying`, so versions,
keys, expiries and old ids survive, and a repeated run writes only what is missing. Like a following
node, the home exchanges erasures with the backup: neither an older backup nor a newer one brings
back what the other, or the home, knows to be erased.
"""

from __future__ import annotations

import sys
from collections import Counter
from dataclasses import field
from pathlib import Path
from typing import Final

import trio

from hive.api.admin.moving import Survey, survey_of
from hive.api.admin.own_entries import read_own_entries
from hive.api.calls.call import OPERATOR, Call, SharedState
from hive.custody.passphrase import Passphrase
from hive.errors import HiveError, NotPermitted, StateError
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Kind
from hive.memory.namespaces import COMMONS
from hive.moving.backup_node import backup_node
from hive.moving.copying import Copier
from hive.moving.import_history import copy_import_history, rename_import_history
from hive.moving.plan import Offer, Plan
from hive.moving.policies import read_rules
from hive.moving.reissues import Reissues
from hive.moving.transfer import Progress, operator_call, require_private
from hive.node.config import NodeConfig
from hive.node.home import Home
from hive.node.inventory.items import Move
from hive.node.inventory.stored import meta_that_is
from hive.node.node import Node, running
from hive.node.reporting.logs import Log
from hive.store.backups.backup import blaming_backup
from hive.trust.capability import ALL_ACTIONS, REMEMBER, covers_namespace, is_narrower_place

_NAME_DESTINATION: Final = "or name the destination with --namespace"


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupImport:
    """What the user asked for."""

    backup: Path
    scratch: Path
    """An unused path for the backup's copy. The caller removes it."""
    namespace: str
    """Everything goes below it. If it is empty, namespaces keep their names where they can."""
    agent: str
    is_dry_run: bool
    is_online: bool


@dataclass(slots=True)
class Imported:
    """Counts of entries, and the new name of each namespace."""

    kinds: Counter[Kind] = field(default_factory=Counter)
    known_count: int = 0
    overtaken_count: int = 0
    """Values whose key has changed in the home since."""
    foreign_count: int = 0
    namespaces: dict[str, str] = field(default_factory=dict)


class _BackupPlan(Plan):
    """The importing agent signs everything, and no agent is issued."""

    queues_overtaken_values = False  # the backup still has them

    def __init__(
        self, importer: Call, survey: Survey, request: BackupImport, lost: NodeConfig
    ) -> None:
        self._importer = importer
        has_moved = lost.alias_of(lost.namespace) != lost.namespace
        self._moved_personal = lost.namespace if has_moved and not request.namespace else ""
        """Such as `bob/home`. Hosts find its projects only below the home's own namespace."""
        self._keeps_names = not request.namespace
        node = importer.node
        into = request.namespace or node.settings.namespace
        offer = Offer(
            node.federation.hex(),
            survey["org"],
            node.own.name,
            addresses=(),
            rights=((into, ALL_ACTIONS),),  # `Copier.require_allowed` checks the agent's own
            shared=(COMMONS,),
            is_new_org=True,
            has_org_moved=True,
        )
        super().__init__(offer, survey, into, request.agent)
        self.agents = {}

    def namespace(self, old: str) -> str:
        """A name is kept if the agent may write there, and no other organisation can read it."""
        if self._moved_personal and covers_namespace(self._moved_personal, old):
            return self.into + old.removeprefix(self._moved_personal)
        node = self._importer.node
        is_private = not covers_namespace(COMMONS, old) and all(
            org == node.own.org for org in node.access.receivers(old)
        )
        if self._keeps_names and is_private and self._importer.allows(REMEMBER, old):
            return old
        return super().namespace(old)


async def import_backup(
    home: Home, passphrase: Passphrase | None, request: BackupImport, shown: Progress
) -> Imported:
    """The home's node must be stopped. Every refusal comes before the first write."""
    log = Log(sys.stderr, "error")
    async with (
        backup_node(request.backup, request.scratch) as old,
        running(home, home.settings(), passphrase, is_online=request.is_online, log=log) as new,
    ):
        if old.own.org == new.own.org:
            raise StateError(
                "the backup is of this home's own organisation, so an import would duplicate it",
                hint="`hive repair --from BACKUP` adds the entries that this node lacks",
            )
        try:
            return await _import(old, new, request, shown)
        except HiveError as error:
            error.hint = error.hint.replace("--into", "--namespace")  # a move's name for it
            raise


async def _import(old: Node, new: Node, request: BackupImport, shown: Progress) -> Imported:
    importer = Call(new, SharedState(new), OPERATOR, request.agent, read_only=False)
    with blaming_backup():
        entries = await read_own_entries(operator_call(old))
    plan = _BackupPlan(importer, await survey_of(old, entries), request, old.settings)
    copier = Copier(old, new, plan, entries)
    await copier.wait_until_ready(*plan.destinations)
    if any(missed := await copier.erasures.missed()):
        entries = await read_own_entries(operator_call(old), missed)
        copier = Copier(old, new, plan, entries)
    require_private(new, plan)
    if not request.namespace:
        _require_same_limits(old, new, plan)
        _require_same_readers(old, new, plan)
    await copier.require_allowed()
    copier.require_retained()

    reissues = Reissues(old, new, plan)
    moving = entries.moving_by_id()
    missing = [id for id in moving if not reissues.of(id)]
    result = Imported(
        known_count=len(moving) - len(missing),
        foreign_count=entries.foreign_count,
        namespaces={name: plan.namespace(name) for name in plan.survey["namespaces"]},
    )
    if not request.is_dry_run:
        with shown(len(entries.stored)) as advance:
            await copier.run(advance)
        await _carry_histories(old, importer, plan)
        await copier.wait_until_durable()
        result.overtaken_count = copier.overtaken_count
        missing = [id for id in missing if reissues.of(id)]
    result.kinds.update(Kind(moving[id].kind) for id in missing)
    return result


def _require_same_limits(old: Node, new: Node, plan: Plan) -> None:
    """Raises if a memory would be stored in more regions, or for longer, than it was allowed."""
    before = old.access.rules
    here = new.access.rules
    for name in plan.survey["namespaces"]:
        destination = plan.namespace(name)
        regions = before.regions(name)
        if not is_narrower_place(here.regions(destination), regions):
            raise NotPermitted(
                f"{name} was kept in {' and '.join(regions)}, unlike {destination} here; "
                "nothing was imported",
                hint=f"set `residency` for {destination} in config.toml, {_NAME_DESTINATION}",
            )
        limit_ms = before.retention_ms(name)
        if limit_ms and not 0 < here.retention_ms(destination) <= limit_ms:
            raise NotPermitted(
                f"{name} had a retention period of {limit_ms // 1_000} s, unlike {destination} "
                "here; nothing was imported",
                hint=f"set `retention` for {destination} in config.toml, {_NAME_DESTINATION}",
            )


def _require_same_readers(old: Node, new: Node, plan: Plan) -> None:
    """Raises if a memory would lose a policy's read rule or its read log."""
    for name in plan.survey["namespaces"]:
        destination = plan.namespace(name)
        here = _read_restrictions(new, destination)
        if missing := [each for each in _read_restrictions(old, name) if each not in here]:
            raise NotPermitted(
                f"a policy restricted reads of {name}, unlike {destination} here; nothing was "
                "imported",
                hint=f"give {destination} a policy with the following, {_NAME_DESTINATION}:\n"
                + "\n".join(missing),
            )


def _read_restrictions(node: Node, namespace: str) -> list[str]:
    """As a policy file has them."""
    policies = node.access.policies.of(namespace).in_force[-1].policies
    audited = ["audit_reads = true"] if any(policy.audit_reads for policy in policies) else []
    return [*audited, *(rule for policy in policies for rule in read_rules(policy))]


async def _carry_histories(old: Node, importer: Call, plan: Plan) -> None:
    """Lets later imports and coding agents continue where the lost home was."""
    new = importer.node
    agents = {agent["inception"]: importer.agent.hex() for agent in plan.survey["agents"]}
    await trio.to_thread.run_sync(rename_import_history, old, plan, agents)
    await trio.to_thread.run_sync(copy_import_history, old, new.home.path, plan)
    kept = meta_that_is(old.store, Move.KEPT)
    missing = [write for write in kept if new.store.meta(write.name) is None]
    await trio.to_thread.run_sync(new.store.apply, missing)
    if plan.namespace(old.settings.namespace) == new.settings.namespace:
        await new.projects.carry_from(old.projects, plan.namespace)
