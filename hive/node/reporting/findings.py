"""The table of findings, from which `hive doctor`, the metrics and the shipped alerts follow.

To add a finding, give it a row in `Code`, build it with `Code.NAME.finding` in a check of
`hive.node.monitoring.health`, and run `python docs/generate.py`.

Each reason in `hive.protocol.refusals` can also be a finding. It needs a row only for a dependency,
an alert or a text of its own.
"""

from __future__ import annotations

from enum import Enum
from typing import Final, Literal, NamedTuple, NotRequired, TypedDict

from hive.protocol import refusals

Severity = Literal["error", "warning", "info"]
"""An `info` finding is not exported, and so raises no alert."""
Dependency = Literal["none", "disk", "embedder", "issuer", "key_device", "postgres", "voters"]
Calls = Literal["reads", "writes"]

READS: Final = "reads"
WRITES: Final = "writes"
DEPENDENCY_ALERT: Final = "HiveDependencyFailing"
DEFAULT_ALERT: Final = "HiveDoctorWarns"


class Finding(TypedDict):
    """One entry of `hive doctor --json`."""

    code: str
    step: int
    severity: Severity
    cause: str
    remedy: str
    detail: str
    stops: NotRequired[list[Calls]]
    """The calls that should go to another node. Such a finding makes the node not ready."""


class Row(NamedTuple):
    """What all findings of one code have in common."""

    label: str
    step: int = -1
    """The ingress step that the finding concerns, or -1."""
    dependency: Dependency = "none"
    alert: str = ""
    """Its own rule in `examples/deploy/alerts.yml`, which replaces `general_alert`."""
    is_scraped: bool = True
    """False if only `hive doctor` checks for it, or it is always `info`. It then has no alert."""
    exports_zero: bool = False

    @property
    def general_alert(self) -> str:
        return DEFAULT_ALERT if self.dependency == "none" else DEPENDENCY_ALERT

    @property
    def is_always_exported(self) -> bool:
        """Whether `hive_health_findings` has a sample of 0 while there is no such finding."""
        return self.exports_zero or self.dependency != "none"


class Code(Enum):
    """Every finding of a node."""

    ALIAS_HIDES_NAMESPACE = Row("alias_hides_namespace", step=0, is_scraped=False)
    ALONE = Row("alone", step=0)
    BEHIND = Row("behind", step=0, alert="HiveBehind")
    CAPTURE_FAILED = Row("capture_failed", step=13)
    CELL_FULL = Row("cell_full", step=0)
    CLAIMS_STALLED = Row("claims_stalled", step=0, alert="HiveStalled")
    CLOCK_BEHIND = Row("clock_behind", step=6)
    CLOCK_UNCONFIRMED = Row("clock_unconfirmed", step=6)
    CONNECTIONS_NEAR_LIMIT = Row("connections_near_limit", step=0, alert="HiveConnectionsFilling")
    COORDINATION_TABLE_DAMAGED = Row("coordination_table_damaged", step=13)
    COORDINATION_TABLE_LOST = Row("coordination_table_lost", step=13)
    CUSTODY_LOCKED = Row("custody_locked", step=9, dependency="key_device")
    CUSTODY_TOKEN_EXPIRING = Row("custody_token_expiring", step=9, dependency="key_device")
    CUSTODY_UNAVAILABLE = Row("custody_unavailable", step=9, dependency="key_device")
    DAMAGED_ENTRIES = Row("damaged_entries", step=13)
    DEAD_RULE = Row("dead_rule", step=12)
    DEFECT = Row("defect", step=0, exports_zero=True)
    DEPARTED = Row("departed", step=8)
    DISK_FULL = Row("disk_full", dependency="disk")
    DISK_LOW = Row("disk_low", dependency="disk")
    DISPUTED_FORGET = Row("disputed_forget", step=5, is_scraped=False)
    EMBEDDER_UNAVAILABLE = Row("embedder_unavailable", dependency="embedder")
    ENROLLED_FROM_COPY = Row("enrolled_from_copy", step=9)
    ERASURE_FAILED = Row("erasure_failed", step=13)
    FIRST_CATCH_UP = Row("first_catch_up", step=0, alert="HiveNotReady")
    FOREIGN_DATA = Row("foreign_data", step=5, is_scraped=False)
    FORGETS_MISSING = Row("forgets_missing", step=11)
    GOVERNANCE_FORKED = Row("governance_forked", step=5)
    GRAPH_INDEX_FAILING = Row("graph_index_failing")
    HELD_OUTSIDE_RESIDENCY = Row("held_outside_residency", step=5, is_scraped=False)
    HTTP_CERTIFICATE_EXPIRING = Row("http_certificate_expiring")
    HTTP_CERTIFICATE_INVALID = Row("http_certificate_invalid")
    HOME_IN_TILDE_FOLDER = Row("home_in_tilde_folder", is_scraped=False)
    INCONSISTENT = Row("inconsistent", step=13, is_scraped=False)
    INTEREST_EXCEEDED = Row("interest_exceeded", step=0, is_scraped=False)
    ISSUER_ENDING = Row("issuer_ending", step=6, alert="HiveIssuerExpiring")
    ISSUER_ROTATED = Row("issuer_rotated", step=9)
    ISSUER_SCHEDULE_EXPIRING = Row("issuer_schedule_expiring", step=6)
    ISSUER_UNREACHABLE = Row("issuer_unreachable", step=0, dependency="issuer")
    KEY_BACKUP_OUTDATED = Row("key_backup_outdated")
    KEY_FILE_UNUSABLE = Row("key_file_unusable", step=9)
    LAN_IN_PUBLIC = Row("lan_in_public", step=0)
    LAPSED_WRITES_WITHHELD = Row("lapsed_writes_withheld", step=5, is_scraped=False)
    LEASES_STALLED = Row("leases_stalled", step=0, alert="HiveStalled")
    NAME_UNRESOLVED = Row("name_unresolved", step=0)
    NO_AGENT = Row("no_agent", step=5)
    NO_LEASE = Row("no_lease", step=refusals.NO_LEASE.step, dependency="voters")
    NODE_QUOTA_FILLING = Row("node_quota_filling", step=0, alert="HiveNodeQuotaFilling")
    NODE_REMOVED = Row("node_removed", step=0)
    NODES_ABSENT = Row("nodes_absent", step=0)
    NOT_FRESH = Row("not_fresh", step=refusals.NOT_FRESH.step, dependency="issuer")
    OFFLINE_WINDOW_ENDED = Row("offline_window_ended", step=8)
    OLD_PROTOCOL = Row("old_protocol", step=5, is_scraped=False)
    ORG_ENDING = Row("org_ending", step=6, alert="HiveCeremonyDue")
    ORG_HELD_BACK = Row("org_held_back", step=13, alert="HiveOrganisationHeldBack")
    ORG_KEY_OUTDATED = Row("org_key_outdated")
    OUTBOX_REFUSED = Row("outbox_refused", step=13)
    OUTBOX_WAITING = Row("outbox_waiting", step=13)
    PARTNER_EXPIRING = Row("partner_expiring", step=6, alert="HivePartnerExpiring")
    POOL_DEGRADED = Row("pool_degraded", alert="HivePoolDegraded", exports_zero=True)
    POOL_DISK_FAILING = Row("pool_disk_failing")
    POOL_FORMING = Row("pool_forming")
    POOL_MISFIT = Row("pool_misfit")
    POOL_NO_MAJORITY = Row("pool_no_majority")
    POOL_NOT_CURRENT = Row("pool_not_current")
    POOL_NEEDS_VOTER = Row("pool_needs_voter")
    POOL_SETTINGS_DIFFER = Row("pool_settings_differ")
    POOL_TOO_SMALL = Row("pool_too_small")
    POSTGRES_CANNOT_ERASE = Row("postgres_cannot_erase", step=13, dependency="postgres")
    POSTGRES_FAILED = Row("postgres_failed", step=13, dependency="postgres")
    PROXY_FAILED = Row("proxy_failed", step=0)
    READ_FAILED = Row("read_failed", is_scraped=False)
    RECEIPTS_STALLED = Row("receipts_stalled", step=0, alert="HiveStalled")
    RELOCATION_DELAYED = Row("relocation_delayed", step=0)
    RENEWAL_OVERDUE = Row("renewal_overdue", dependency="issuer", alert="HiveRenewalFailing")
    REPLACED_STORES = Row("replaced_stores", step=13, is_scraped=False)
    REPLICATION_STALLED = Row("replication_stalled", step=0, alert="HiveStalled")
    RESTART_NEEDED = Row("restart_needed", is_scraped=False)
    REVOCATIONS_UNCONFIRMED = Row("revocations_unconfirmed", step=8)
    RIGHTS_NOT_ISSUED = Row("rights_not_issued", step=9)
    ROOT_ENDING = Row("root_ending", step=6, alert="HiveCeremonyDue")
    ROOT_KEY_OUTDATED = Row("root_key_outdated")
    SEAL_UNKNOWN = Row("seal_unknown", step=refusals.SEAL_UNKNOWN.step)
    SEARCH_FAILING = Row("search_failing")
    SEARCH_INDEX_DAMAGED = Row("search_index_damaged", is_scraped=False)
    SEARCH_INDEX_FILLING = Row("search_index_filling")
    SEARCH_INDEX_OVER_LIMIT = Row("search_index_over_limit")
    SHARING_PAUSED = Row("sharing_paused", step=0)
    SINGLE_COPY = Row("single_copy", is_scraped=False)
    STANDBY_KEY_MISSING = Row("standby_key_missing", step=9)
    STANDBY_STATE_FAILED = Row("standby_state_failed")
    STANDBY_UNREACHED = Row("standby_unreached")
    STOPPING = Row("stopping")
    STORE_FAILED = Row("store_failed", step=refusals.STORE_FAILED.step, dependency="disk")
    STORE_FULL = Row("store_full", step=refusals.STORE_FULL.step, alert="HiveStoreFilling")
    TCP_FALLBACK = Row("tcp_fallback", step=0, is_scraped=False)
    TOKEN_REVOCATIONS_BLOCKED = Row("token_revocations_blocked")
    TOKEN_REVOCATIONS_UNSAVED = Row("token_revocations_unsaved")
    UDP_BUFFER_SMALL = Row("udp_buffer_small", step=0, is_scraped=False)
    VERSIONS_APART = Row("versions_apart", step=0, is_scraped=False)
    VOID_RECORD = Row("void_record", step=8)
    VOTER_LOST = Row("voter_lost", step=0, dependency="voters", alert="HiveVoterLost")
    WRITES_CUT_OFF = Row("writes_cut_off", step=8)
    WRITES_HELD = Row("writes_held", step=12)

    @property
    def label(self) -> str:
        """The code in JSON and in metrics."""
        return self.value.label

    def finding(
        self, cause: str, remedy: str, detail: str = "", severity: Severity = "warning"
    ) -> Finding:
        return Finding(
            code=self.label,
            step=self.value.step,
            severity=severity,
            cause=cause,
            remedy=remedy,
            detail=detail,
        )


def from_reason(severity: Severity, reason: refusals.Reason, detail: str) -> Finding:
    """The finding for an ingress refusal."""
    return Finding(
        code=reason.code,
        step=reason.step,
        severity=severity,
        cause=reason.cause,
        remedy=reason.remedy,
        detail=detail,
    )


def stopping(finding: Finding, *calls: Calls) -> Finding:
    """Marks a finding as the reason why `READS` or `WRITES` fail on this node."""
    return {**finding, "stops": [*finding.get("stops", ()), *calls]}


def sentence(hint: str) -> str:
    """An error's hint as a remedy."""
    return f"{hint[:1].upper()}{hint[1:]}."
