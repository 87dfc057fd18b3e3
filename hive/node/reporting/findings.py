"""The table of findings, from which `hive doctor`, the metrics and the shipped alerts follow.

To add a finding, give it a row in `Code`, build it with `Code.NAME.finding` in a check of
`hive.node.monitoring.health`, and run `python docs/generate.py`. If its remedy names a command,
write a test that runs it. Otherwise add it to `docs/manual_remedies.py`.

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
Harm = Literal["data", "service", "degraded", "none"]
"""What a finding costs its owner. Its severity only says whether the default write is refused."""

DATA: Final = "data"
"""Data or keys may be lost, or somebody may read or do what they must not."""
SERVICE: Final = "service"
"""Some calls fail now."""
DEGRADED: Final = "degraded"
"""Calls work, but less well, with less redundancy, or only for a limited time."""
NO_HARM: Final = "none"

READS: Final = "reads"
WRITES: Final = "writes"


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
    harm: NotRequired[Harm]
    """Only in the report of `hive doctor`."""


class Row(NamedTuple):
    """What all findings of one code have in common."""

    label: str
    harm: Harm
    """That of a warning which stops no calls. See `harm_of`."""
    step: int = -1
    """The ingress step that the finding concerns, or -1."""
    dependency: Dependency = "none"
    alert: str = ""
    """Its own rule in `examples/deploy/alerts.yml`, which replaces the general one."""
    is_scraped: bool = True
    """False if only `hive doctor` checks for it, or it is always `info`. It then has no alert."""
    exports_zero: bool = False

    @property
    def is_always_exported(self) -> bool:
        """Whether `hive_health_findings` has a sample of 0 while there is no such finding."""
        return self.exports_zero or self.dependency != "none"


class Code(Enum):
    """Every finding of a node."""

    AGENT_KEY_OUTDATED = Row("agent_key_outdated", NO_HARM, is_scraped=False)
    AGENT_KEY_STOLEN = Row("agent_key_stolen", DATA, step=9, is_scraped=False)
    ALIAS_HIDES_NAMESPACE = Row("alias_hides_namespace", NO_HARM, step=0, is_scraped=False)
    ALONE = Row("alone", DATA, step=0)
    BEHIND = Row("behind", DEGRADED, step=0, alert="HiveBehind")
    CAPTURE_FAILED = Row("capture_failed", SERVICE, step=13)
    CATCHING_UP = Row("catching_up", DEGRADED, step=0, alert="HiveNotReady")
    CELL_FULL = Row("cell_full", DEGRADED, step=0)
    CLAIMS_STALLED = Row("claims_stalled", SERVICE, step=0, alert="HiveStalled")
    CLOCK_BEHIND = Row("clock_behind", SERVICE, step=6)
    CLOCK_UNCONFIRMED = Row("clock_unconfirmed", DEGRADED, step=6)
    CONNECTIONS_NEAR_LIMIT = Row(
        "connections_near_limit", DEGRADED, step=0, alert="HiveConnectionsFilling"
    )
    COORDINATION_TABLE_DAMAGED = Row("coordination_table_damaged", DATA, step=13)
    COORDINATION_TABLE_LOST = Row("coordination_table_lost", DATA, step=13)
    CUSTODY_LOCKED = Row("custody_locked", SERVICE, step=9, dependency="key_device")
    CUSTODY_TOKEN_EXPIRING = Row(
        "custody_token_expiring", DEGRADED, step=9, dependency="key_device"
    )
    CUSTODY_UNAVAILABLE = Row("custody_unavailable", SERVICE, step=9, dependency="key_device")
    DAMAGED_ENTRIES = Row("damaged_entries", DATA, step=13)
    DEAD_RULE = Row("dead_rule", DATA, step=12)
    DEFECT = Row("defect", DEGRADED, step=0, exports_zero=True)
    DEPARTED = Row("departed", SERVICE, step=8)
    DISK_FULL = Row("disk_full", SERVICE, dependency="disk")
    DISK_HUNG = Row("disk_hung", SERVICE, dependency="disk")
    DISK_LOW = Row("disk_low", DEGRADED, dependency="disk")
    DISPUTED_FORGET = Row("disputed_forget", DATA, step=5, is_scraped=False)
    EMBEDDER_UNAVAILABLE = Row("embedder_unavailable", DEGRADED, dependency="embedder")
    ENROLLED_FROM_COPY = Row("enrolled_from_copy", DATA, step=9)
    ERASURE_FAILED = Row("erasure_failed", DATA, step=13)
    FIRST_CATCH_UP = Row("first_catch_up", DEGRADED, step=0, alert="HiveNotReady")
    FOREIGN_DATA = Row("foreign_data", DATA, step=5, is_scraped=False)
    FORGETS_MISSING = Row("forgets_missing", DATA, step=11)
    FORMATS_PENDING = Row("formats_pending", DEGRADED, step=0)
    GOVERNANCE_FORKED = Row("governance_forked", DATA, step=5)
    GRAPH_INDEX_FAILING = Row("graph_index_failing", SERVICE)
    HELD_OUTSIDE_RESIDENCY = Row("held_outside_residency", DATA, step=5, is_scraped=False)
    HTTP_CERTIFICATE_EXPIRING = Row("http_certificate_expiring", DEGRADED)
    HTTP_CERTIFICATE_INVALID = Row("http_certificate_invalid", SERVICE)
    HOME_IN_TILDE_FOLDER = Row("home_in_tilde_folder", DATA, is_scraped=False)
    INCONSISTENT = Row("inconsistent", DATA, step=13, is_scraped=False)
    INTEREST_EXCEEDED = Row("interest_exceeded", NO_HARM, step=0, is_scraped=False)
    ISSUER_ENDING = Row("issuer_ending", DEGRADED, step=6, alert="HiveIssuerExpiring")
    ISSUER_KEY_STOLEN = Row("issuer_key_stolen", DATA, step=9, is_scraped=False)
    ISSUER_ROTATED = Row("issuer_rotated", DEGRADED, step=9)
    ISSUER_SCHEDULE_EXPIRING = Row("issuer_schedule_expiring", DEGRADED, step=6)
    ISSUER_UNREACHABLE = Row("issuer_unreachable", DEGRADED, step=0, dependency="issuer")
    KEY_BACKUP_OUTDATED = Row("key_backup_outdated", DATA)
    KEY_FILE_UNUSABLE = Row("key_file_unusable", DATA, step=9)
    LAN_IN_PUBLIC = Row("lan_in_public", DEGRADED, step=0)
    LEASES_STALLED = Row("leases_stalled", SERVICE, step=0, alert="HiveStalled")
    NAME_UNRESOLVED = Row("name_unresolved", DEGRADED, step=0)
    NAMESPACE_EXCLUDED = Row("namespace_excluded", SERVICE, step=5)
    NO_AGENT = Row("no_agent", SERVICE, step=5)
    NO_LEASE = Row("no_lease", SERVICE, step=refusals.NO_LEASE.step, dependency="voters")
    NODE_QUOTA_FILLING = Row("node_quota_filling", DEGRADED, step=0, alert="HiveNodeQuotaFilling")
    NODE_REMOVED = Row("node_removed", SERVICE, step=0)
    NODES_ABSENT = Row("nodes_absent", DEGRADED, step=0)
    NOT_FRESH = Row("not_fresh", SERVICE, step=refusals.NOT_FRESH.step, dependency="issuer")
    OFFLINE_WINDOW_ENDED = Row("offline_window_ended", SERVICE, step=8)
    ORG_ENDING = Row("org_ending", DEGRADED, step=6, alert="HiveCeremonyDue")
    ORG_HELD_BACK = Row("org_held_back", SERVICE, step=13, alert="HiveOrganisationHeldBack")
    ORG_KEY_OUTDATED = Row("org_key_outdated", DATA)
    OUT_OF_CONTACT = Row("out_of_contact", DEGRADED, step=0, is_scraped=False)
    ORG_KEY_STOLEN = Row("org_key_stolen", DATA, step=9, is_scraped=False)
    OUTBOX_REFUSED = Row("outbox_refused", SERVICE, step=13)
    OUTBOX_WAITING = Row("outbox_waiting", DEGRADED, step=13)
    PARTNER_EXPIRING = Row("partner_expiring", DEGRADED, step=6, alert="HivePartnerExpiring")
    POLICIES_PENDING = Row("policies_pending", SERVICE, step=7)
    POLICY_UNREADABLE = Row("policy_unreadable", SERVICE, step=refusals.POLICY_UNREADABLE.step)
    POOL_DEGRADED = Row("pool_degraded", DEGRADED, alert="HivePoolDegraded", exports_zero=True)
    POOL_DISK_FAILING = Row("pool_disk_failing", DATA)
    POOL_FORMING = Row("pool_forming", DEGRADED)
    POOL_MISFIT = Row("pool_misfit", DEGRADED)
    POOL_NO_MAJORITY = Row("pool_no_majority", SERVICE)
    POOL_NOT_CURRENT = Row("pool_not_current", DEGRADED)
    POOL_NEEDS_VOTER = Row("pool_needs_voter", DEGRADED)
    POOL_SETTINGS_DIFFER = Row("pool_settings_differ", DEGRADED)
    POOL_TOO_SMALL = Row("pool_too_small", DEGRADED)
    POSTGRES_CANNOT_ERASE = Row("postgres_cannot_erase", DATA, step=13, dependency="postgres")
    POSTGRES_FAILED = Row("postgres_failed", DEGRADED, step=13, dependency="postgres")
    PROXY_FAILED = Row("proxy_failed", DEGRADED, step=0)
    READ_FAILED = Row("read_failed", NO_HARM, is_scraped=False)
    RECEIPTS_STALLED = Row("receipts_stalled", SERVICE, step=0, alert="HiveStalled")
    RELOCATION_DELAYED = Row("relocation_delayed", DEGRADED, step=0)
    RENEWAL_DECLINED = Row(
        "renewal_declined", DEGRADED, dependency="issuer", alert="HiveRenewalFailing"
    )
    RENEWAL_OVERDUE = Row(
        "renewal_overdue", DEGRADED, dependency="issuer", alert="HiveRenewalFailing"
    )
    REPLACED_STORES = Row("replaced_stores", DATA, step=13, is_scraped=False)
    REPLICATION_STALLED = Row("replication_stalled", SERVICE, step=0, alert="HiveStalled")
    RESTART_NEEDED = Row("restart_needed", DEGRADED, is_scraped=False)
    RETIREMENT_DROPPED = Row("retirement_dropped", DATA, step=5)
    REVOCATIONS_UNCONFIRMED = Row("revocations_unconfirmed", DATA, step=8)
    RIGHTS_NOT_ISSUED = Row("rights_not_issued", DEGRADED, step=9)
    ROOT_ENDING = Row("root_ending", DEGRADED, step=6, alert="HiveCeremonyDue")
    ROOT_KEY_OUTDATED = Row("root_key_outdated", DATA)
    ROOT_KEY_STOLEN = Row("root_key_stolen", DATA, step=9, is_scraped=False)
    RULES_DIFFER = Row("rules_differ", NO_HARM, is_scraped=False)
    SEAL_UNKNOWN = Row("seal_unknown", DEGRADED, step=refusals.SEAL_UNKNOWN.step)
    SEARCH_FAILING = Row("search_failing", SERVICE)
    SEARCH_INDEX_DAMAGED = Row("search_index_damaged", NO_HARM, is_scraped=False)
    SEARCH_INDEX_FILLING = Row("search_index_filling", DEGRADED)
    SEARCH_INDEX_OVER_LIMIT = Row("search_index_over_limit", DEGRADED)
    SHARING_PAUSED = Row("sharing_paused", DEGRADED, step=0)
    SINGLE_COPY = Row("single_copy", DATA, is_scraped=False)
    STANDBY_KEY_MISSING = Row("standby_key_missing", DEGRADED, step=9)
    STANDBY_STATE_FAILED = Row("standby_state_failed", DEGRADED)
    STANDBY_UNREACHED = Row("standby_unreached", DEGRADED)
    STOPPING = Row("stopping", SERVICE)
    STORE_FAILED = Row("store_failed", SERVICE, step=refusals.STORE_FAILED.step, dependency="disk")
    STORE_FULL = Row(
        "store_full", DEGRADED, step=refusals.STORE_FULL.step, alert="HiveStoreFilling"
    )
    TCP_FALLBACK = Row("tcp_fallback", NO_HARM, step=0, is_scraped=False)
    TOKEN_REVOCATIONS_BLOCKED = Row("token_revocations_blocked", SERVICE)
    TOKEN_REVOCATIONS_UNSAVED = Row("token_revocations_unsaved", DATA)
    UDP_BUFFER_SMALL = Row("udp_buffer_small", NO_HARM, step=0, is_scraped=False)
    VERSIONS_APART = Row("versions_apart", NO_HARM, step=0, is_scraped=False)
    VOID_RECORD = Row("void_record", DATA, step=8)
    VOTER_LOST = Row("voter_lost", DEGRADED, step=0, dependency="voters", alert="HiveVoterLost")
    WRITES_CUT_OFF = Row("writes_cut_off", DATA, step=8)
    WRITES_HELD = Row("writes_held", DATA, step=12)
    WRITES_OVER_QUOTA = Row("writes_over_quota", SERVICE, step=13)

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


_HARMS: Final[dict[str, Harm]] = {code.label: code.value.harm for code in Code}


def harm_of(finding: Finding) -> Harm:
    """The harm of its row, but none for an `info`, and at least `SERVICE` if calls fail.

    A finding without a row is a refusal, so some write fails.
    """
    if finding["severity"] == "info":
        return NO_HARM
    harm = _HARMS.get(finding["code"], SERVICE)
    is_failing = finding["severity"] == "error" or "stops" in finding
    return SERVICE if is_failing and harm != DATA else harm


def from_reason(severity: Severity, reason: refusals.Reason, detail: str) -> Finding:
    """The finding for a refusal."""
    return Finding(
        code=reason.code,
        step=reason.step,
        severity=severity,
        cause=reason.cause,
        remedy=reason.remedy,
        detail=detail,
    )


def since_start(count: int) -> str:
    """The detail of a finding about a counter."""
    return f"{'once' if count == 1 else f'{count} times'} since this process started"


def stopping(finding: Finding, *calls: Calls) -> Finding:
    """Marks a finding as the reason why `READS` or `WRITES` fail on this node."""
    return {**finding, "stops": [*finding.get("stops", ()), *calls]}


def sentence(hint: str) -> str:
    """An error's hint as a remedy."""
    return f"{hint[:1].upper()}{hint[1:]}."
