"""Keeps the import paths of earlier releases working.

An old path gives the very module that replaced it, with renamed classes under their old names too.
Where the old path is in use again, usually as a package, names that it lacks are looked up in the
replacement. Nothing is imported before it is asked for.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType
from typing import Any, Final, TypeVar

# Released module -> (current module, {released name: current name}).
# A current name is "module:name" if it lives in a different module.
MOVED: Final[dict[str, tuple[str, dict[str, str]]]] = {
    "hive.cli.bench.damage": ("hive.cli.bench.fixtures.mutation", {"Damage": "Mutator"}),
    "hive.cli.bench.calibration": ("hive.cli.calibration", {}),
    "hive.cli.bench.docstrings": ("hive.cli.docstrings", {}),
    "hive.cli.bench.homes": ("hive.cli.bench.fixtures.homes", {}),
    "hive.cli.bench.nonsense": (
        "hive.cli.bench.fixtures.random_messages",
        {"Nonsense": "RandomMessages"},
    ),
    "hive.cli.bench.pace": ("hive.cli.bench.fixtures.in_process_peer", {}),
    "hive.cli.bench.realm": (
        "hive.cli.bench.fixtures.federation",
        {"Realm": "BenchFederation", "Scribe": "DeltaWriter"},
    ),
    "hive.cli.bench.resident": (
        "hive.cli.bench.fixtures.in_process_peer",
        {"Resident": "InProcessPeer"},
    ),
    "hive.cli.bench.station": ("hive.cli.bench.fixtures.stored_peer", {"Station": "StoredPeer"}),
    "hive.cli.bench.street": ("hive.cli.bench.fixtures.socket_dht", {"Street": "SocketDht"}),
    "hive.cli.bench.village": ("hive.cli.bench.fixtures.virtual_dht", {"Village": "VirtualDht"}),
    "hive.cli.findings": ("hive.cli.simulation.failures", {}),
    "hive.cli.importing": (
        "hive.importers.files",
        {
            "batches": "hive.importers.writing:batches",
            "destination": "hive.importers.model:destination",
        },
    ),
    "hive.cli.marks": ("hive.importers.marks", {}),
    "hive.cli.moments": ("hive.cli.times", {}),
    "hive.cli.reports": ("hive.cli.simulation.reports", {}),
    "hive.cli.simulator": ("hive.cli.simulation.options", {}),
    "hive.cli.twins": ("hive.cli.simulation.kernels", {}),
    "hive.law": ("hive.policy", {}),
    "hive.law.durability": ("hive.policy.durability", {}),
    "hive.law.epochs": ("hive.policy.epochs", {}),
    "hive.law.rules": ("hive.policy.rules", {}),
    "hive.node.acquaintances": ("hive.node.network.peer_cache", {"Acquaintances": "PeerCache"}),
    "hive.node.agents": ("hive.api.admin.agents", {}),
    "hive.node.alarm": ("hive.node.runtime.alarm", {}),
    "hive.node.allowance": (
        "hive.node.issuer.rate_limit",
        {"Allowance": "IssuanceLimit", "AllowanceConfig": "IssuanceLimitConfig"},
    ),
    "hive.client.client": (
        "hive.client.client",
        {
            "CHUNK_BYTES": "hive.client.remote:CHUNK_BYTES",
            "CONNECT_S": "hive.client.remote:CONNECT_S",
            "PATIENCE_S_MAX": "hive.client.remote:PATIENCE_S_MAX",
            "SILENCE_S": "hive.client.remote:SILENCE_S",
        },
    ),
    "hive.node.api": (
        "hive.api.service",
        {
            "ITEM_COUNT_MAX": "hive.api.arguments:ITEM_COUNT_MAX",
            "RECALL_COUNT_MAX": "hive.api.reading:RECALL_COUNT_MAX",
            "LOG_COUNT_MAX": "hive.api.log:LOG_COUNT_MAX",
            "IMPORT_COUNT": "hive.api.admin.data:IMPORT_COUNT",
            "FIRST_STATEMENT_LOOKS": "hive.api.admin.monitoring:FIRST_STATEMENT_LOOKS",
            "LOOK_S": "hive.api.admin.monitoring:LOOK_S",
        },
    ),
    "hive.api.versions": (
        "hive.api.versions",
        {"mark_invalidated": "hive.api.graph.evidence:mark_invalidated"},
    ),
    "hive.node.arguments": (
        "hive.api.arguments",
        {
            "HINT": "hive.api._released:HINT",
            "require_count": "hive.api._released:require_count",
            "require_fitting": "hive.api._released:require_fitting",
            "require_items": "hive.api._released:require_items",
        },
    ),
    "hive.node.book": ("hive.node.network.trust_lookup", {"Book": "TrustLookup"}),
    "hive.node.cards": ("hive.federation.cards", {}),
    "hive.node.ceremony": ("hive.federation.ceremony", {}),
    "hive.node.control": ("hive.server.control", {}),
    "hive.node.cosigning": ("hive.node.issuer.cosigning", {}),
    "hive.node.datagrams": ("hive.node.network.datagrams", {}),
    "hive.node.desk": ("hive.node.issuer.service", {"Desk": "IssuerService"}),
    "hive.node.drafting": (
        "hive.api.drafts",
        {"memory": "hive.api._released:memory", "memories": "hive.api._released:memories"},
    ),
    "hive.node.driver": ("hive.node.runtime.driver", {}),
    "hive.node.enrolment": ("hive.node.issuer.enrolment", {}),
    "hive.node.errands": ("hive.node.issuer.client", {}),
    "hive.node.exports": ("hive.api.exports", {}),
    "hive.node.exposition": ("hive.node.monitoring.prometheus", {"Family": "MetricFamily"}),
    "hive.node.family": ("hive.node.monitoring.prometheus", {"Family": "MetricFamily"}),
    "hive.node.founded": ("hive.federation.file", {}),
    "hive.node.governance": ("hive.api.admin.identities", {}),
    "hive.node.household": ("hive.node.identity.renewal", {"Household": "SoloRenewal"}),
    "hive.node.identity": ("hive.node.identity.records", {}),
    "hive.node.inbox": ("hive.node.runtime.inbox", {}),
    "hive.node.kin": (
        "hive.node.network.peer_cache",
        {"Acquaintances": "PeerCache", "Kin": "OrgPeers"},
    ),
    "hive.node.leaf": ("hive.node.identity.certificate", {"Leaf": "NodeCertificate"}),
    "hive.node.link": ("hive.node.network.links", {}),
    "hive.node.links": ("hive.node.network.links", {}),
    "hive.node.member": ("hive.node.first_node", {}),
    "hive.node.newcomers": ("hive.api.admin.agents", {}),
    "hive.node.paperwork": ("hive.node.issuer.messages", {}),
    "hive.node.parentage": ("hive.node.issuer.agent_signer", {}),
    "hive.node.precedence": ("hive.node.runtime.scheduling", {"Precedence": "Scheduler"}),
    "hive.node.projector": ("hive.node.runtime.indexer", {"Projector": "Indexer"}),
    "hive.node.rebirth": ("hive.node.identity.restore", {}),
    "hive.node.reception": ("hive.node.issuer.server", {"Reception": "IssuerServer"}),
    "hive.node.renewal": ("hive.federation.renewal", {}),
    "hive.node.repeats": ("hive.api.idempotency", {"Turns": "LogLocks"}),
    "hive.node.reports": ("hive.node.monitoring.status", {}),
    "hive.node.revocations": ("hive.api.admin.revocations", {}),
    "hive.node.seals": ("hive.node.issuer.seals", {}),
    "hive.node.sessions": ("hive.node.identity.sessions", {}),
    "hive.node.succession": ("hive.node.identity.rotation", {}),
    "hive.node.surroundings": ("hive.node.monitoring.network_checks", {}),
    "hive.node.tree": ("hive.node.monitoring.topology", {}),
    "hive.node.upkeep": (
        "hive.node.identity.renewal",
        {"Upkeep": "RecordRenewal", "Household": "SoloRenewal"},
    ),
    "hive.node.whereabouts": (
        "hive.node.identity.addresses",
        {"Whereabouts": "AdvertisedAddresses"},
    ),
    "hive.node.workers": ("hive.node.runtime.workers", {}),
    "hive.protocol.accusations": (
        "hive.protocol.attestation.fork_proofs",
        {"Accusations": "ForkProofs"},
    ),
    "hive.protocol.authorship": (
        "hive.protocol.authoring",
        {"Authorship": "Authoring", "AuthorshipConfig": "AuthoringConfig"},
    ),
    "hive.protocol.bounded": ("hive.protocol.limits.bounded", {}),
    "hive.protocol.budget": ("hive.protocol.limits.rate_limits", {}),
    "hive.protocol.capacity": ("hive.protocol.ingress.checks", {}),
    "hive.protocol.consequences": ("hive.protocol.dispatch", {"Consequences": "Dispatcher"}),
    "hive.protocol.cuts": ("hive.protocol.state.log_cuts", {"Cuts": "LogCuts"}),
    "hive.protocol.discovery.errand": ("hive.protocol.discovery.queries", {"Errand": "Query"}),
    "hive.protocol.discovery.errands": (
        "hive.protocol.discovery.queries",
        {"Errands": "Queries", "Errand": "Query"},
    ),
    "hive.protocol.expiry": ("hive.protocol.persistence.expiry", {}),
    "hive.protocol.flights": ("hive.protocol.ingress.batches", {"Flight": "IngressBatch"}),
    "hive.protocol.freshness": ("hive.protocol.state.freshness", {}),
    "hive.protocol.greetings": ("hive.protocol.connections.bootstrap", {"Greetings": "Bootstrap"}),
    "hive.protocol.ingress": ("hive.protocol.ingress.checks", {}),
    "hive.protocol.intake": ("hive.protocol.ingress.pipeline", {"Intake": "IngressPipeline"}),
    "hive.protocol.introductions": (
        "hive.protocol.connections.handshake",
        {
            "Introductions": "Handshakes",
            "IntroductionConfig": "HandshakeConfig",
            "Known": "KnownPeer",
        },
    ),
    "hive.protocol.judgement": ("hive.protocol.ingress.verdicts", {}),
    "hive.protocol.known": (
        "hive.protocol.connections.handshake",
        {"IntroductionConfig": "HandshakeConfig", "Known": "KnownPeer"},
    ),
    "hive.protocol.landing": ("hive.protocol.ingress.batches", {"Landing": "Committer"}),
    "hive.protocol.leaves": (
        "hive.protocol.persistence.record_retention",
        {"Leaves": "RecordRetention"},
    ),
    "hive.protocol.locality": ("hive.protocol.ingress.checks", {}),
    "hive.protocol.membership.judge": (
        "hive.protocol.membership.statements",
        {"Judge": "StatementHandler"},
    ),
    "hive.protocol.membership.outlines": (
        "hive.protocol.membership.summaries",
        {"Outlines": "GroupSummaries"},
    ),
    "hive.protocol.membership.strangers": (
        "hive.protocol.membership.unknown_peers",
        {"Strangers": "UnknownPeers"},
    ),
    "hive.protocol.outcomes": ("hive.protocol.ingress.outcomes", {}),
    "hive.protocol.own_flights": (
        "hive.protocol.ingress.local_batches",
        {"OwnFlights": "LocalBatches"},
    ),
    "hive.protocol.pauses": ("hive.protocol.limits.backoff", {"Pauses": "Backoff"}),
    "hive.protocol.peer_config": ("hive.protocol.config", {}),
    "hive.protocol.pending": ("hive.protocol.state.pending", {}),
    "hive.protocol.providers": ("hive.protocol.connections.providers", {}),
    "hive.protocol.quarantine": ("hive.protocol.state.quarantine", {}),
    "hive.protocol.quota": ("hive.protocol.limits.quota", {"Shares": "StorageQuotas"}),
    "hive.protocol.recollection": ("hive.protocol.recall", {"Recollection": "RecallHandler"}),
    "hive.protocol.reconciliation.shelves": (
        "hive.protocol.reconciliation.offers",
        {"Shelves": "Offers"},
    ),
    "hive.protocol.recordkeeping": (
        "hive.protocol.attestation.record_sync",
        {"Recordkeeping": "RecordSync", "RecordkeepingConfig": "RecordSyncConfig"},
    ),
    "hive.protocol.smalltalk": ("hive.protocol.events", {}),
    "hive.protocol.statements": (
        "hive.protocol.attestation.freshness_gossip",
        {"Statements": "FreshnessGossip"},
    ),
    "hive.protocol.stores": ("hive.protocol.persistence.write_queue", {"Stores": "WriteQueue"}),
    "hive.protocol.tolls": ("hive.protocol.connections.metering", {"Tolls": "Metering"}),
    "hive.protocol.truncation": ("hive.protocol.persistence.truncation", {}),
    "hive.protocol.waiting": (
        "hive.protocol.ingress.deferred",
        {"WaitingRoom": "DeferredQueue", "WaitingConfig": "DeferredConfig"},
    ),
    "hive.store.blocks": ("hive.store.lmdb.blocks", {}),
    "hive.store.columns": ("hive.search.columns", {}),
    "hive.store.consistency": ("hive.store.lmdb.consistency", {}),
    "hive.store.copying": ("hive.store.lmdb.compaction", {}),
    "hive.store.embedder": ("hive.search.embedders.static", {}),
    "hive.store.embedders": (
        "hive.search.models",
        {"MODEL_PACKAGE": "hive.search.legacy.constants:MODEL_PACKAGE"},
    ),
    "hive.store.entries": ("hive.store.lmdb.entries", {}),
    "hive.store.faults": ("hive.store.errors", {}),
    "hive.store.forgotten": ("hive.search.tombstones", {"ForgottenLog": "TombstoneLog"}),
    "hive.store.graph": ("hive.search.hnsw", {"Graph": "HnswGraph"}),
    "hive.store.integrity": ("hive.store.lmdb.integrity", {}),
    "hive.store.layout": ("hive.store.lmdb.schema", {}),
    "hive.store.ledger": ("hive.store.lmdb.transaction", {"Ledger": "WriteTransaction"}),
    "hive.store.leftovers": ("hive.store.lmdb.compaction", {}),
    "hive.store.lmdb_reader": ("hive.store.lmdb.reader", {}),
    "hive.store.lmdb_store": ("hive.store.lmdb.store", {}),
    "hive.store.minilm": (
        "hive.search.embedders.minilm",
        {
            "HINT": "hive.search.models:MINILM_HINT",
            "WEIGHTS_FILE": "hive.search.legacy.constants:WEIGHTS_FILE",
            "WEIGHTS_SHA256": "hive.search.legacy.constants:WEIGHTS_SHA256",
            "VOCABULARY_FILE": "hive.search.legacy.constants:VOCABULARY_FILE",
            "VOCABULARY_SHA256": "hive.search.legacy.constants:VOCABULARY_SHA256",
            "GRAPH_FILE": "hive.search.legacy.constants:GRAPH_FILE",
            "GRAPH_SHA256": "hive.search.legacy.constants:GRAPH_SHA256",
            "OPENING": "hive.search.legacy.constants:OPENING",
            "CLOSING": "hive.search.legacy.constants:CLOSING",
            "PIECES_MAX": "hive.search.legacy.constants:PIECES_MAX",
        },
    ),
    "hive.store.minilm_graph": (
        "hive.search.embedders.minilm_onnx",
        {"LAYERS": "hive.search.legacy.constants:LAYERS"},
    ),
    "hive.store.outlook": ("hive.store.memory_store", {"Outlook": "BatchValidator"}),
    "hive.store.paths": ("hive.store.lmdb.audit_paths", {}),
    "hive.store.projection": (
        "hive.search.index",
        {"Projection": "SearchIndex", "ProjectionConfig": "SearchIndexConfig"},
    ),
    "hive.store.snapshots": ("hive.search.snapshots", {}),
    "hive.store.vectors": ("hive.search.vectors", {}),
    "hive.store.word_pieces": ("hive.search.legacy.wordpiece", {}),
    "hive.store.words": (
        "hive.search.legacy.fulltext",
        {"WordIndex": "FullTextIndex", "WordsConfig": "FullTextConfig"},
    ),
    "hive.store.writer": ("hive.store.lmdb.writer", {}),
    "hive.simulations.calibration": ("hive.simulations.engine.calibration", {}),
    "hive.simulations.cell_figures": ("hive.simulations.components.membership_figures", {}),
    "hive.simulations.cells": ("hive.simulations.components.membership", {}),
    "hive.simulations.checkpoints": ("hive.simulations.runs.checkpoints", {}),
    "hive.simulations.clocks": ("hive.simulations.world.clocks", {}),
    "hive.simulations.collector": ("hive.simulations.fleet.shards", {}),
    "hive.simulations.compare": ("hive.simulations.report.compare", {}),
    "hive.simulations.convergence": ("hive.simulations.invariants.convergence", {}),
    "hive.simulations.dask_pool": ("hive.simulations.runs.dask_pool", {}),
    "hive.simulations.deliveries": ("hive.simulations.fleet.deliveries", {}),
    "hive.simulations.disks": ("hive.simulations.world.disks", {}),
    "hive.simulations.disturbances": ("hive.simulations.engine.link_faults", {}),
    "hive.simulations.draws": ("hive.simulations.engine.randomness", {}),
    "hive.simulations.engine": ("hive.simulations.engine.scheduler", {}),
    "hive.simulations.experiments": ("hive.simulations.experiments.catalogue", {}),
    "hive.simulations.faults": ("hive.simulations.faults.catalogue", {}),
    "hive.simulations.federation": ("hive.simulations.world.federation", {}),
    "hive.simulations.fleet": ("hive.simulations.fleet.simulation", {}),
    "hive.simulations.fleet_parts": ("hive.simulations.fleet.shards", {}),
    "hive.simulations.fleet_report": ("hive.simulations.fleet.report", {}),
    "hive.simulations.fleet_run": ("hive.simulations.fleet.runner", {}),
    "hive.simulations.gossip": ("hive.simulations.components.gossip", {}),
    "hive.simulations.gossip_figures": ("hive.simulations.components.gossip_figures", {}),
    "hive.simulations.groves": (
        "hive.simulations.components.overlay",
        {"Grove": "Overlay", "GroveConfig": "OverlayConfig"},
    ),
    "hive.simulations.happenings": ("hive.simulations.world.events", {}),
    "hive.simulations.hierarchies": ("hive.simulations.components.hierarchy", {}),
    "hive.simulations.kernels.sayings": ("hive.simulations.kernels.statements", {}),
    "hive.simulations.lasting": ("hive.simulations.experiments.long_studies", {}),
    "hive.simulations.liars": ("hive.simulations.faults.byzantine", {"Liar": "ByzantinePeer"}),
    "hive.simulations.lines": ("hive.simulations.sweeps.line_numbers", {}),
    "hive.simulations.links": ("hive.simulations.world.links", {}),
    "hive.simulations.lookups": ("hive.simulations.components.lookups", {}),
    "hive.simulations.mutants": ("hive.simulations.sweeps.mutants", {}),
    "hive.simulations.network": ("hive.simulations.engine.network", {}),
    "hive.simulations.nodes": ("hive.simulations.world.nodes", {}),
    "hive.simulations.objects": ("hive.simulations.fleet.message_modes", {}),
    "hive.simulations.origin": ("hive.simulations.runs.provenance", {}),
    "hive.simulations.parts": ("hive.simulations.world.case_fields", {}),
    "hive.simulations.plots": ("hive.simulations.report.plots", {}),
    "hive.simulations.pool": ("hive.simulations.runs.pool", {}),
    "hive.simulations.promises": (
        "hive.simulations.invariants.guarantees",
        {"Promises": "Guarantees"},
    ),
    "hive.simulations.report": ("hive.simulations.report.document", {}),
    "hive.simulations.report_figures": ("hive.simulations.report.components", {}),
    "hive.simulations.report_kernels": ("hive.simulations.report.kernels", {}),
    "hive.simulations.report_pages": ("hive.simulations.report.pages", {}),
    "hive.simulations.report_scaling": ("hive.simulations.report.scaling", {}),
    "hive.simulations.report_worlds": ("hive.simulations.report.worlds", {}),
    "hive.simulations.residency": ("hive.simulations.invariants.residency", {}),
    "hive.simulations.results": ("hive.simulations.runs.rows", {}),
    "hive.simulations.roster": ("hive.simulations.fleet.roster", {}),
    "hive.simulations.scenario": ("hive.simulations.sweeps.scenario", {}),
    "hive.simulations.settled": ("hive.simulations.components.membership_trace", {}),
    "hive.simulations.settlement": (
        "hive.simulations.fleet.warm_start",
        {"Settlement": "WarmStart"},
    ),
    "hive.simulations.shrinking": ("hive.simulations.sweeps.shrinking", {}),
    "hive.simulations.signatures": ("hive.simulations.world.signatures", {}),
    "hive.simulations.situations": (
        "hive.simulations.invariants.coverage",
        {"Situations": "Coverage"},
    ),
    "hive.simulations.statistics": ("hive.simulations.runs.statistics", {}),
    "hive.simulations.storms": ("hive.simulations.world.livelock", {}),
    "hive.simulations.studies": ("hive.simulations.experiments.studies", {}),
    "hive.simulations.swarm": ("hive.simulations.faults.swarm", {}),
    "hive.simulations.sweep": ("hive.simulations.sweeps.sweep", {}),
    "hive.simulations.tables": ("hive.simulations.invariants.table_sizes", {}),
    "hive.simulations.theory": ("hive.simulations.report.theory", {}),
    "hive.simulations.timeline": ("hive.simulations.sweeps.timeline", {}),
    "hive.simulations.topology": ("hive.simulations.engine.topology", {}),
    "hive.simulations.trees": ("hive.simulations.components.gossip_trace", {}),
    "hive.simulations.trees_run": ("hive.simulations.experiments.dissemination_kernel", {}),
    "hive.simulations.trial": ("hive.simulations.sweeps.trial", {}),
    "hive.simulations.truth": (
        "hive.simulations.invariants.ground_truth",
        {"Truth": "GroundTruth"},
    ),
    "hive.simulations.twin_run": ("hive.simulations.experiments.membership_kernel", {}),
    "hive.simulations.users": ("hive.simulations.world.workload", {}),
    "hive.simulations.windows": ("hive.simulations.engine.parallel", {}),
    "hive.simulations.world": ("hive.simulations.world.simulation", {}),
    "hive.simulations.wrapped": ("hive.simulations.world.wrapped", {}),
    "hive.wire.brisk": ("hive._moved", {}),
}

# The names of `hive.wire.brisk`, a class decorator that changed only speed.
T = TypeVar("T")
FEW_COUNT: Final = 4


def brisk(cls: type[T]) -> type[T]:
    return cls


def _resolve(old: str, name: str) -> Any:
    current, renamed = MOVED[old]
    module, _, attribute = renamed.get(name, name).rpartition(":")
    return getattr(import_module(module or current), attribute)


class _AliasLoader(SourceFileLoader):
    """Loads a path that no longer exists."""

    def exec_module(self, module: ModuleType) -> None:
        current, renamed = MOVED[self.name]
        target = import_module(current)
        for name in renamed:
            vars(target).setdefault(name, _resolve(self.name, name))
        sys.modules[self.name] = target

    def get_code(self, fullname: str) -> CodeType | None:
        """Lets `python -m OLD_PATH` run the replacement."""
        run = f"import runpy; runpy.run_module({MOVED[self.name][0]!r}, run_name='__main__')"
        return self.source_to_code(run, "<moved>")


class _FallbackLoader(SourceFileLoader):
    """Loads a path that still exists but has lost some of its names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        current, renamed = MOVED[self.name]
        folders = getattr(module, "__path__", [])

        def released(name: str) -> Any:
            if name in renamed:
                return _resolve(self.name, name)
            if current != self.name:
                if name == "__all__":
                    names = (*vars(module), *vars(import_module(current)), *renamed)
                    return [each for each in names if not each.startswith("_")]
                if not name.startswith("_") and PathFinder.find_spec(name, folders) is None:
                    return _resolve(self.name, name)
            raise AttributeError(f"module {self.name!r} has no attribute {name!r}")

        vars(module)["__getattr__"] = released


class MovedFinder:
    """The `sys.meta_path` entry that serves `MOVED`."""

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name not in MOVED:
            return None
        # The package `hive.law` is an alias, so its search path leads to the current files.
        parent = name.rpartition(".")[0]
        is_below_alias = getattr(sys.modules.get(parent), "__name__", parent) != parent
        spec = None if is_below_alias else PathFinder.find_spec(name, path)
        if spec is None or spec.origin is None:
            return ModuleSpec(name, _AliasLoader(name, __file__))
        spec.loader = _FallbackLoader(name, spec.origin)
        return spec
