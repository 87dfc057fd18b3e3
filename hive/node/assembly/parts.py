"""The attributes of a node, and the methods that its services receive as callbacks."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

import trio

from hive.addresses import format_address
from hive.custody.file import FileKeyring
from hive.errors import HiveError, ResourceError
from hive.node.approvals.held_review import HeldReview
from hive.node.concurrency.answer_budget import AnswerBudget
from hive.node.concurrency.connections import ConnectionSlots, file_limit
from hive.node.concurrency.turns import CallQueue
from hive.node.config import NodeConfig
from hive.node.coordination.claim_names import ClaimNames
from hive.node.coordination.key_order import KeyOrder
from hive.node.coordination.outcomes import Outcomes
from hive.node.credentials.tokens import TokenTable
from hive.node.erasure.places import Places
from hive.node.facades.all import Facades
from hive.node.facades.approvals import Approvals
from hive.node.facades.governance import Governance
from hive.node.facades.history import History
from hive.node.facades.network import Network
from hive.node.facades.privacy import PrivacyBudgets
from hive.node.facades.records import Records
from hive.node.facades.rendering import Renderer
from hive.node.facades.retention import Retention
from hive.node.facades.writes import Writes
from hive.node.home import Home
from hive.node.identity.agent_directory import AgentDirectory
from hive.node.identity.agents import Agents
from hive.node.identity.records import Identity, find
from hive.node.identity.renewer import Renewer
from hive.node.identity.services import IdentityServices
from hive.node.identity.sessions import Sessions
from hive.node.issuer.seal_replication import secure_copy
from hive.node.listener import NetworkServices
from hive.node.memories.lives import Lives
from hive.node.outbox.queue import Outbox
from hive.node.outbox.search import OutboxSearch
from hive.node.outbox.sender import OutboxSender
from hive.node.pool.service import Pool
from hive.node.postponed import PostponedSteps
from hive.node.projects.deliveries import Deliveries
from hive.node.projects.projects import Projects
from hive.node.projects.relocator import Relocator
from hive.node.reporting.logs import Log
from hive.node.reporting.metrics import Metrics
from hive.node.retirement.gate import WriteGate
from hive.node.retirement.holdings import HoldingsService
from hive.node.retirement.service import RetirementService
from hive.node.reverts import RevertWatch
from hive.node.runtime.driver import Driver
from hive.node.runtime.followers.graph_indexer import GraphIndexer
from hive.node.runtime.followers.indexer import Indexer
from hive.node.standbys.agents.reports import AgentReports
from hive.node.standbys.kinds.all import SharedKinds
from hive.node.standbys.revocation_state import RevocationState
from hive.node.standbys.service import Standbys
from hive.node.storage.services import StorageServices
from hive.node.trust.signers import Signers
from hive.node.workloads.service import Workloads
from hive.protocol.commands import AdmitRecords, Declined, RecordsTaken
from hive.protocol.core import OwnNode
from hive.protocol.peer import Peer
from hive.protocol.roster.nodes import NodeRoster
from hive.protocol.state.access_policy import AccessPolicy
from hive.store.lmdb.store import LmdbStore
from hive.trust.verification.state import TrustState
from hive.wire.ids import FederationId, Inception, RecordId

if TYPE_CHECKING:
    from hive.search.index import SearchIndex


class NodeParts:
    """The base of `Node`. The steps in this package set the attributes that are declared here."""

    # The peer and its facades.
    signers: Signers
    is_copy: bool
    peer: Peer
    federation: FederationId
    own: OwnNode
    trust: TrustState
    access: AccessPolicy
    driver: Driver
    facades: Facades
    approvals: Approvals
    budgets: PrivacyBudgets
    governance: Governance
    history: History
    roster: NodeRoster
    network: Network
    records: Records
    render: Renderer
    retention: Retention
    writes: Writes

    # Identity.
    renewer: Renewer
    sessions: Sessions
    agents: Agents
    agent_directory: AgentDirectory
    tokens: TokenTable
    reverts: RevertWatch
    write_gate: WriteGate
    workloads: Workloads

    # The organisation's other nodes.
    standbys: Standbys
    revocation_state: RevocationState
    kinds: SharedKinds
    agent_reports: AgentReports
    holdings: HoldingsService
    retirement: RetirementService

    # Storage.
    indexer: Indexer
    calls: CallQueue
    answer_budget: AnswerBudget
    graph: GraphIndexer
    claim_names: ClaimNames
    key_outcomes: Outcomes
    key_order: KeyOrder
    lives: Lives
    outbox: Outbox
    outbox_search: OutboxSearch
    held_review: HeldReview
    projects: Projects
    deliveries: Deliveries
    relocator: Relocator
    outbox_sender: OutboxSender
    places: Places

    opened_us: int
    """When the last part was built, on the monotonic clock."""

    def __init__(
        self,
        home: Home,
        settings: NodeConfig,
        keyring: FileKeyring,
        store: LmdbStore,
        log: Log,
        nursery: trio.Nursery,
    ) -> None:
        self.home = home
        self.settings = settings
        self.keyring = keyring
        self.store = store
        self.log = log
        self.nursery = nursery
        self.identity = IdentityServices()
        self.storage = StorageServices()
        self.networking = NetworkServices()
        self.metrics = Metrics()
        self.postponed = PostponedSteps()
        self.connections = ConnectionSlots(file_limit(), settings.connections_max)
        self.editing = trio.Lock()
        """Serialises updates, forgets and approved writes, so that none misses a new version."""
        self.api_state: object = None
        """What all `Api` objects of this node share. It is kept here to be freed with the node."""
        self.stop = trio.Event()
        self.on_reload: list[Callable[[], None]] = []
        """Called in order on SIGHUP. Each logs its own failure."""
        self.has_new_identity = False
        self.started_as_copy = False
        self.pool: Pool | None = None
        """The pool that this node has joined, in `Node.start_pool`. A command joins none."""

    def find_identity(self, boot: int) -> Identity:
        """The identity whose key the keyring has. Raises `StateError` if the store has none."""
        return find(self.home, self.store, self.keyring, boot)

    def request_stop(self) -> None:
        """Sets `stop`. A node of a pool first hands its work over."""
        if self.pool is None:
            self.stop.set()
        else:
            self.nursery.start_soon(self._drain_and_stop, self.pool)

    async def _drain_and_stop(self, pool: Pool) -> None:
        await pool.drain()
        self.stop.set()

    def revocation_obstacle(self) -> HiveError | None:
        """See `RevocationState.obstacle`."""
        return self.revocation_state.obstacle()

    def require_current_revocations(self) -> None:
        """Raises a retryable error while this node must accept no token."""
        if error := self.revocation_obstacle():
            raise ResourceError(f"this node accepts no token: {error}", hint=error.hint)

    def own_writers(self) -> list[Inception]:
        """The nodes whose logs may hold a write that was made through this one. It comes last."""
        writers = self.pool.writers() if self.pool else ()
        own = self.own.inception
        return [*(writer for writer in writers if writer != own), own]

    def empty_index(self) -> SearchIndex:
        """An index in memory with this node's embedder. Call it in a worker thread."""
        from hive.search.index import SearchIndex

        return SearchIndex(None, *self.storage.embedding.for_index())

    @property
    def address(self) -> tuple[str, int] | None:
        """The advertised UDP address; None while the node is offline."""
        return self.networking.addresses.udp

    @property
    def tls_address(self) -> tuple[str, int] | None:
        """The advertised TLS address; None while the node is offline."""
        return self.networking.addresses.tls

    def org_peer_addresses(self) -> list[str]:
        """Routes to the organisation's other nodes: current, saved, bootstrap and relayed."""
        direct = self.networking.org_peers.addresses(self.tls_address)
        if self.identity.issuer_service.is_open:
            return direct
        return self.identity.router.issuer_routes(direct)

    async def admit(self, envelopes: Sequence[bytes]) -> tuple[str, ...]:
        """Submits trust records to the peer. Each outcome is "admitted", "waiting" or a refusal."""
        if not envelopes:
            return ()
        answer = await self.driver.ask(AdmitRecords(tuple(envelopes)))
        if isinstance(answer, Declined):  # the commit failed
            return (answer.refusal.reason.code,) * len(envelopes)
        assert isinstance(answer, RecordsTaken)
        return answer.outcomes

    async def secure_seal(self, revocation: RecordId) -> list[str]:
        """Waits until another node has the pages of a paged seal. Returns warnings."""
        if revocation not in self.trust.seal_pages.roots:
            return []
        own_org = self.networking.org_peers.addresses(self.tls_address)
        addresses = dict.fromkeys((*self.identity.org_requests.addresses.all(), *own_org))
        own = format_address(self.tls_address) if self.tls_address else ""
        others = [address for address in addresses if address != own]
        return await secure_copy(self.facades, revocation, others, self.settings.outbound_proxy)

    async def admits(self, envelopes: Sequence[bytes]) -> bool:
        """Submits a chain of records. True if the last one was admitted."""
        return (await self.admit(envelopes))[-1:] == ("admitted",)
