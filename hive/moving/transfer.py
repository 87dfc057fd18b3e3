"""Fills the new home from the old one: settings, agents, tokens, memories and the originals."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager
from dataclasses import replace
from pathlib import Path
from typing import Final

from hive.api.admin.agents import issue_agent
from hive.api.admin.moving import Inventory, take_inventory
from hive.api.calls.call import OPERATOR, Call, SharedState, find_agent
from hive.api.calls.tokens import TABLE_FILE, TokenTable
from hive.custody.keyfile import write_private
from hive.custody.passphrase import Passphrase
from hive.importers.marks import Marks, marks_file
from hive.importers.model import destination
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta
from hive.memory.proofs.bundle import PART_BYTES_MAX, cited_records, needed_records, write_bundle
from hive.moving.copying import Copier
from hive.moving.plan import Plan, shared_error
from hive.moving.switch import Switch
from hive.node import config
from hive.node.config import NodeConfig
from hive.node.home import ORIGINALS, Home
from hive.node.logs import Log
from hive.node.node import Node, running

AGENT_HOURS: Final = 24
ORIGINALS_COUNT_MAX: Final = 16_384
"""Deltas in one file of originals."""
KEPT_SETTINGS: Final = (
    "map_mib_max",
    "refuse_credentials",
    "erase_within_s",
    "cut_off_keep_s",
    "embedder",
    "embedder_model",
    "embedder_url",
    "embedder_key_file",
    "embedder_query_prefix",
    "embedder_text_prefix",
    "rerank_count",
    "model_directory",
    "search_memory_mib_max",
    "http",
    "http_cert_file",
    "http_key_file",
    "http_behind_proxy",
    "http_hosts",
    "http_requests_per_s",
    "http_metrics_agent",
    "log_level",
)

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
        inventory = await take_inventory(Call(old, SharedState(old), OPERATOR, None, True))
        plan = Plan(plan.offer, inventory.survey, plan.into, plan.default_agent)
        _write_settings(switch.old, switch.new, plan, network)
        for stale in switch.new.path.glob(f"{TABLE_FILE}*"):  # some may be revoked by now
            stale.unlink()
        settings = switch.new.settings(model_directory=str(_models(old)))
        async with running(switch.new, settings, passphrase, is_online=True, log=log) as new:
            copier = Copier(old, new, plan, inventory)
            await copier.wait_until_ready(*plan.destinations)
            _require_private(new, plan)
            if plan.is_following:
                await copier.wait_for_copies()
            await copier.require_allowed()
            copier.require_retained()
            switch.fix_destination(plan.into)
            await _issue_agents(new, plan)
            with shown(len(inventory.ids) + len(inventory.queued)) as advance:
                await copier.run(advance)
            await copier.wait_until_durable()
            copier.require_retained()  # a policy may have arrived meanwhile
            agents = {
                each["inception"]: find_agent(new, each["name"]).hex()
                for each in inventory.survey["agents"]
                if each["name"] in plan.agents
            }
        await _copy_tokens(switch.old.path, switch.new.path, agents)
        _keep_originals(old, inventory, switch.new)
        _keep_import_marks(old, plan, agents)
        switch.commit()  # while the old store is locked, so that no write is left behind
    return plan


def _models(old: Node) -> Path | str:
    return folder.absolute() if (folder := old.settings.model_folder(old.home.path)) else ""


def _write_settings(old: Home, new: Home, plan: Plan, network: NodeConfig) -> None:
    before, joined = (config.load(each.config_file, environment={}) for each in (old, new))
    earlier = (each.partition("=") for each in before.namespace_aliases)
    aliases = plan.aliases(before.namespace) | {old: plan.namespace(x) for old, _, x in earlier}
    settings = replace(
        joined,
        listen=network.listen,
        advertise=network.advertise,
        proxy=network.proxy,
        outbox=before.outbox or network.outbox,
        udp_port=network.udp_port,
        tls_port=network.tls_port,
        namespace=plan.namespace(before.namespace) if before.namespace else plan.into,
        namespace_aliases=tuple(map("=".join, aliases.items())),
        retention=tuple(
            f"{plan.namespace(prefix)}={life_ms // config.DAY_MS}"
            for prefix, life_ms in before.lives_ms.items()
        ),
        **{name: getattr(before, name) for name in KEPT_SETTINGS},
    )
    config.write(new.config_file, settings)


def _require_private(new: Node, plan: Plan) -> None:
    """Raises if another organisation can read a destination. The invite does not reveal that."""
    for name in plan.destinations:
        readers = (org for each in new.access.policies.of(name).in_force for org in each.readers)
        if any(org != new.own.org for org in (*new.access.holders.of(name), *readers)):
            raise shared_error(name)


async def _issue_agents(new: Node, plan: Plan) -> None:
    for name, capabilities in plan.agents.items():
        if new.agents.signed(name) is None:
            await issue_agent(new, name, capabilities, AGENT_HOURS)


async def _copy_tokens(old: Path, new: Path, agents: Mapping[str, str]) -> None:
    tokens = [each for each in TokenTable(old).all() if each["inception"] in agents]
    for each in tokens:
        each["inception"] = agents[each["inception"]]
    if tokens:
        await TokenTable(new).add(*tokens)


def _keep_originals(old: Node, inventory: Inventory, new: Home) -> None:
    """Keeps the old headers and signatures as bundles. `hive.memory.moved` rebuilds the bodies."""
    for stale in new.originals:
        stale.unlink()
    for number, part in enumerate(_parts(old, inventory), 1):
        records = needed_records(old.trust, cited_records(part), old.store.record)
        write_private(new.path / ORIGINALS.format(f"{number:04}"), write_bundle(records, part))


def _parts(old: Node, inventory: Inventory) -> Iterator[list[Delta]]:
    """The old deltas, in groups that fit a bundle. Only forgets and read logs keep their bodies."""
    part, size = list[Delta](), 0
    for delta in (held.delta for held in map(old.store.delta, inventory.ids) if held):
        if len(part) == ORIGINALS_COUNT_MAX or size > PART_BYTES_MAX:
            yield part
            part, size = [], 0
        part.append(delta if delta.header.kind in PERMANENT_KINDS else replace(delta, body=b""))
        size += len(delta.to_bytes())
    if part:
        yield part


def _keep_import_marks(old: Node, plan: Plan, agents: Mapping[str, str]) -> None:
    """Moves the import history, so that importing again neither duplicates nor revives memories."""
    if not (file := marks_file(old.home.path)).exists():
        return
    heads = (head for name in old.store.namespaces() for head in old.store.heads(name))
    with Marks(file) as marks:
        marks.rename(
            (destination(name, author), destination(plan.namespace(name), agents[author]))
            for name, author in ((head.namespace, head.author.hex()) for head in heads)
            if author in agents
        )
