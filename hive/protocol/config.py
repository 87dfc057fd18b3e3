"""The settings of a peer and the ports that it depends on."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Header
from hive.memory.deltas.log import Held
from hive.protocol.attestation.record_sync import RecordSyncConfig
from hive.protocol.authoring import AuthoringConfig
from hive.protocol.connections.link_requests import LinkRequest
from hive.protocol.core import CustodyPort
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.erasure.expiry import ExpiryConfig
from hive.protocol.erasure.receipts import Progress
from hive.protocol.gc.collection import CollectionConfig
from hive.protocol.ingress.deferred import DeferredConfig
from hive.protocol.ingress.verdicts import IngressConfig
from hive.protocol.limits.quota import QuotaConfig
from hive.protocol.limits.rate_limits import BudgetConfig
from hive.protocol.limits.space import Space
from hive.protocol.machine import Token
from hive.protocol.membership.view import View
from hive.protocol.ports import DurabilityPort, EpochPort, LawPort, StoreReader
from hive.protocol.refusals import Refusal
from hive.protocol.settings.connections import HandshakeConfig, ProviderConfig
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.protocol.settings.dissemination import DisseminationConfig
from hive.protocol.settings.governance import GovernanceConfig
from hive.protocol.settings.membership import HierarchyConfig, SwimConfig
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.protocol.state.freshness import FreshnessConfig
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import Digest, PeerId


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerConfig:
    """The limits and intervals of a peer, by component."""

    trust: TrustConfig = field(default_factory=TrustConfig)
    ingress: IngressConfig = field(default_factory=IngressConfig)
    budget: BudgetConfig = field(default_factory=BudgetConfig)
    quota: QuotaConfig = field(default_factory=QuotaConfig)
    expiry: ExpiryConfig = field(default_factory=ExpiryConfig)
    collection: CollectionConfig = field(default_factory=CollectionConfig)
    waiting: DeferredConfig = field(default_factory=DeferredConfig)
    freshness: FreshnessConfig = field(default_factory=FreshnessConfig)
    authorship: AuthoringConfig = field(default_factory=AuthoringConfig)
    recordkeeping: RecordSyncConfig = field(default_factory=RecordSyncConfig)
    introduction: HandshakeConfig = field(default_factory=HandshakeConfig)
    membership: SwimConfig = field(default_factory=SwimConfig.for_lan)
    hierarchy: HierarchyConfig = field(default_factory=HierarchyConfig.for_lan)
    discovery: DiscoveryConfig = field(default_factory=DiscoveryConfig.for_lan)
    providers: ProviderConfig = field(default_factory=ProviderConfig)
    dissemination: DisseminationConfig = field(default_factory=DisseminationConfig.for_lan)
    reconciliation: ReconciliationConfig = field(default_factory=ReconciliationConfig.for_lan)
    governance: GovernanceConfig = field(default_factory=GovernanceConfig)
    interest: tuple[str, ...] = ("",)
    """Namespace prefixes that this node keeps, beside what its agents write to; "" is everything it
    may hold. A super-peer that links its cell to others also keeps what the cell's members want.
    """
    strict_interest: bool = False
    """Queries and super-peer duty do not widen `interest`. A namespace in which the node has a log
    is still kept, so that no write is stranded; the API refuses new writes outside `interest`.
    """


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerPorts:
    """What a peer needs from its host. `law` holds the residency and retention settings.

    `trust` and `members` give it an initial state. The simulator uses them to share one trust
    state and one base view among many peers.
    """

    reader: StoreReader
    custody: CustodyPort
    epochs: EpochPort
    law: LawPort
    durability: DurabilityPort
    trust: TrustState | None = None
    members: View | None = None
    is_copy: bool = False
    """Whether the store was restored or cloned: another instance may have voted as this node."""
    erasure_progress: Callable[[Held], Progress]
    """How far a forgotten body is erased from the node's files."""
    draft_progress: Callable[[bytes], Progress]
    """The same for the drafts of a pending write, by the id of its action."""
    handover_progress: Callable[[str], Progress]
    """The same for a whole namespace that the node may no longer hold."""
    erase_handed_over: Callable[[], None]
    """Called when a handover has removed entries from the store, to start an erasure pass."""
    has_remnants: Callable[[], bool]
    """Whether the node's files may have content that is in none of its logs."""
    check_edits: Callable[[Token, Held], None] | None
    """Asks whether the edits that repeat an erased text are gone. `EditsChecked` must follow."""
    wake_reviewer: Callable[[], None] | None
    """Called while writes are held, if the host checks them before they are carried out."""
    serve_request: Callable[[PeerId, LinkRequest], bool]
    """Starts to answer a request from a link. If it returns True, `AnswerOverLink` must follow."""
    is_index_awaited: Callable[[], bool]
    """Whether a query waits for the search index to load or catch up. Long scans then slow down."""
    measure_space: Callable[[], Space]
    """The room on the volume and in the search index."""
    is_past_window: Callable[[str, int], bool]
    """Whether the offline window has ended, by that time, for others' entries in a namespace."""
    may_reissue: Callable[[Header], bool]
    """Whether the repair of a fork may write this node's delta again in its namespace."""
    drain_refusal: Callable[[], Refusal | None]
    """Refuses all new writes, also the node's own, while the node is being retired."""
    is_in_doubt: Callable[[Digest], bool]
    """Whether another node of a pool may store a batch of this log that was refused here."""
    pool_regions: Callable[[str], tuple[str, ...]]
    """The regions to which the settings of this pool's other nodes restrict a namespace."""
    has_queued_pushes: Callable[[PeerId | None], bool]
    """Whether pushes of a peer, or with None of any peer, wait in the driver's inbox."""
    make_discovery: Callable[..., Discovery] = Discovery
    """Builds the machine of the global DHT. A simulated fleet supplies one without traffic."""
