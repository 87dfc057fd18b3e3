# promtool test rules alerts.test.yml
# Each alert must fire for the instance `bad` and not for `good`. Samples are a minute apart.

rule_files:
  - alerts.yml

tests:
  - interval: 1m
    input_series:
      - {series: 'up{instance="bad", job="hive"}', values: "0+0x60"}
      - {series: 'up{instance="good", job="hive"}', values: "1+0x60"}
    alert_rule_test:
      - alertname: HiveDown
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical, job: hive}
            exp_annotations:
              summary: The node is down or cannot be scraped. Check its log and the token.

  - interval: 1m
    input_series:
      - {series: 'hive_ready{instance="bad"}', values: "0+0x60"}
      - {series: 'hive_ready{instance="good"}', values: "1+0x58 0 0"}
      - {series: 'hive_up{instance="bad"}', values: "1+0x60"}
      - {series: 'hive_up{instance="good"}', values: "1+0x60"}
    alert_rule_test:
      - alertname: HiveNotReady
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations:
              summary: The node refuses writes, cannot search, or is in its first catch-up. Run `hive doctor`.

  - interval: 1m
    input_series:
      - {series: 'hive_health_findings{instance="bad", code="pool_degraded"}', values: "1+0x60"}
      - {series: 'hive_health_findings{instance="good", code="pool_degraded"}', values: "0+0x58 1 1"}
    alert_rule_test:
      - alertname: HivePoolDegraded
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, code: pool_degraded}
            exp_annotations:
              summary: A node of this pool is down or not ready. `hive status` names it.

  - interval: 1m
    input_series:
      - {series: 'hive_introduction_contacts{instance="bad", state="reached"}', values: "3+0x30 0+0x30"}
      - {series: 'hive_introduction_contacts{instance="good", state="reached"}', values: "0+0x60"}
    alert_rule_test:
      - alertname: HiveIsolated
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical, state: reached}
            exp_annotations:
              summary: The node has lost all its peers. Check the network and `hive peers`.

  - interval: 1m
    input_series:
      - {series: 'hive_ingress_forks{instance="bad"}', values: "0+0x30 1+0x30"}
      - {series: 'hive_ingress_forks{instance="good"}', values: "1+0x60"}
    alert_rule_test:
      - alertname: HiveForkDetected
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: critical}
            exp_annotations:
              summary: An author signed conflicting entries, so its key may be stolen. Run `hive doctor`.

  - interval: 1m
    input_series:
      - {series: 'hive_trust_left_seconds{instance="bad", record="node"}', values: "40000-60x60"}
      - {series: 'hive_trust_left_seconds{instance="good", record="node"}', values: "46800-60x60"}
    alert_rule_test:
      - alertname: HiveRenewalFailing
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, record: node}
            exp_annotations:
              summary: A node or agent record is overdue for renewal. Check the issuer's node.

  - interval: 1m
    input_series:
      - {series: 'hive_trust_left_seconds{instance="bad", record="issuer"}', values: "600000+0x60"}
      - {series: 'hive_trust_left_seconds{instance="good", record="issuer"}', values: "610000+0x60"}
    alert_rule_test:
      - alertname: HiveIssuerExpiring
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, record: issuer}
            exp_annotations:
              summary: The issuer record expires within 7 days. Run `hive org renew`.

  - interval: 1m
    input_series:
      - {series: 'hive_trust_left_seconds{instance="bad", record="root"}', values: "1800000+0x60"}
      - {series: 'hive_trust_left_seconds{instance="good", record="root"}', values: "1820000+0x60"}
    alert_rule_test:
      - alertname: HiveCeremonyDue
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, record: root}
            exp_annotations:
              summary: The organisation or root record expires within 21 days. Arrange a signing ceremony.

  - interval: 1m
    input_series:
      - {series: 'hive_trust_partners_expiring{instance="bad"}', values: "1+0x60"}
      - {series: 'hive_trust_partners_expiring{instance="good"}', values: "0+0x60"}
    alert_rule_test:
      - alertname: HivePartnerExpiring
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: A partner's record expires within 30 days. Run `hive org extend NAME`; `hive doctor` has the name.

  - interval: 1m
    input_series:
      - {series: 'hive_store_bytes{instance="bad", what="used"}', values: "81+0x60"}
      - {series: 'hive_store_bytes{instance="good", what="used"}', values: "79+0x60"}
      - {series: 'hive_store_bytes{instance="bad", what="max"}', values: "100+0x60"}
      - {series: 'hive_store_bytes{instance="good", what="max"}', values: "100+0x60"}
    alert_rule_test:
      - alertname: HiveStoreFilling
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: The store is over 80% of its limit. Raise `map_mib_max` or forget memories.

  - interval: 1m
    input_series:
      - {series: 'hive_ingress_refused_total{instance="bad", reason="no_lease"}', values: "0+1x60"}
      - {series: 'hive_ingress_refused_total{instance="good", reason="no_lease"}', values: "0+0x57 9+0x2"}
    alert_rule_test:
      - alertname: HiveNoLease
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, reason: no_lease}
            exp_annotations:
              summary: Writes under a policy are being refused. Run `hive governance status`.

  - interval: 1m
    input_series:
      - {series: 'hive_budget_shunned{instance="bad"}', values: "1+0x60"}
      - {series: 'hive_budget_shunned{instance="good"}', values: "0+0x55 1+0x4"}
    alert_rule_test:
      - alertname: HivePeerBlocked
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: A peer keeps being blocked for invalid traffic. See `hive peers` and the log.

  - interval: 1m
    input_series:
      - {series: 'hive_transport_inbox_drops_total{instance="bad"}', values: "0+5x60"}
      - {series: 'hive_transport_inbox_drops_total{instance="good"}', values: "500+0x60"}
    alert_rule_test:
      - alertname: HiveOverloaded
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: The node drops datagrams because it cannot keep up. Check its CPU and disk.

  - interval: 1m
    input_series:
      - {series: 'hive_backlog_behind{instance="bad"}', values: "1+0x58 0 1"}
      - {series: 'hive_backlog_behind{instance="good"}', values: "0+0x58 1 1"}
    alert_rule_test:
      - alertname: HiveBehind
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: The node stays behind the writes of its peers. Check its CPU, disk and network.

  - interval: 1m
    input_series:
      - {series: 'hive_progress_stalled_seconds{instance="bad", work="claims"}', values: "60+60x60"}
      - {series: 'hive_progress_stalled_seconds{instance="good", work="claims"}', values: "0+0x59 60"}
    alert_rule_test:
      - alertname: HiveStalled
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, work: claims}
            exp_annotations:
              summary: Replication, receipts, leases or claims make no progress. `hive doctor` names the peer.

  - interval: 1m
    input_series:
      - {series: 'hive_calls_duration_seconds_bucket{instance="bad", operation="recall", le="1"}', values: "0+80x60"}
      - {series: 'hive_calls_duration_seconds_bucket{instance="bad", operation="recall", le="2.5"}', values: "0+100x60"}
      - {series: 'hive_calls_duration_seconds_bucket{instance="bad", operation="recall", le="+Inf"}', values: "0+100x60"}
      - {series: 'hive_calls_duration_seconds_bucket{instance="good", operation="recall", le="1"}', values: "0+95x60"}
      - {series: 'hive_calls_duration_seconds_bucket{instance="good", operation="recall", le="2.5"}', values: "0+100x60"}
      - {series: 'hive_calls_duration_seconds_bucket{instance="good", operation="recall", le="+Inf"}', values: "0+100x60"}
      - {series: 'hive_calls_duration_seconds_bucket{instance="good", operation="changes", le="1"}', values: "0+0x60"}
      - {series: 'hive_calls_duration_seconds_bucket{instance="good", operation="changes", le="2.5"}', values: "0+100x60"}
      - {series: 'hive_calls_duration_seconds_bucket{instance="good", operation="changes", le="+Inf"}', values: "0+100x60"}
    alert_rule_test:
      - alertname: HiveCallsSlow
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, operation: recall, severity: warning}
            exp_annotations:
              summary: Over a tenth of the calls of this operation take more than a second. See `slow_call` in the log, and hive_index_backlog_rows.

  - interval: 1m
    input_series:
      - {series: 'hive_calls_total{instance="bad", operation="recall"}', values: "0+100x60"}
      - {series: 'hive_calls_total{instance="good", operation="recall"}', values: "0+100x60"}
      - {series: 'hive_calls_errors_total{instance="bad", operation="recall", cause="node"}', values: "0+3x60"}
      - {series: 'hive_calls_errors_total{instance="bad", operation="recall", cause="overload"}', values: "0+3x60"}
      - {series: 'hive_calls_errors_total{instance="good", operation="recall", cause="node"}', values: "0+3x60"}
      - {series: 'hive_calls_errors_total{instance="good", operation="recall", cause="caller"}', values: "0+90x60"}
    alert_rule_test:
      - alertname: HiveCallsFailing
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, operation: recall, severity: warning}
            exp_annotations:
              summary: Over 5% of the calls of this operation fail because of the node or its load. Run `hive doctor`.

  - interval: 1m
    input_series:
      - {series: 'hive_connections_open{instance="bad"}', values: "80+0x60"}
      - {series: 'hive_connections_limit{instance="bad"}', values: "100+0x60"}
      - {series: 'hive_connections_open{instance="good"}', values: "70+0x60"}
      - {series: 'hive_connections_limit{instance="good"}', values: "100+0x60"}
      - {series: 'hive_connections_refused_total{instance="good"}', values: "9+0x60"}
      - {series: 'hive_connections_refused_total{instance="refusing"}', values: "0+1x60"}
    alert_rule_test:
      - alertname: HiveConnectionsFilling
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: Clients hold three quarters of the allowed connections, or keep being refused. See `hive status` and `hive doctor`.
          - exp_labels: {instance: refusing, severity: warning}
            exp_annotations:
              summary: Clients hold three quarters of the allowed connections, or keep being refused. See `hive status` and `hive doctor`.

  - interval: 1m
    input_series:
      - {series: 'hive_roster_voters_lost{instance="bad"}', values: "1+0x60"}
      - {series: 'hive_roster_voters_lost{instance="good"}', values: "0+0x58 1 1"}
    alert_rule_test:
      - alertname: HiveVoterLost
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: A governance voter is out of contact. `hive doctor` names it, and says whether a quorum is left.

  - interval: 1m
    input_series:
      - {series: 'hive_quota_held_back{org="bell", resource="disk"}', values: "1+0x60"}
      - {series: 'hive_quota_held_back{org="cora", resource="disk"}', values: "0+0x60"}
    alert_rule_test:
      - alertname: HiveOrganisationHeldBack
        eval_time: 1h
        exp_alerts:
          - exp_labels: {org: bell, resource: disk, severity: warning}
            exp_annotations:
              summary: "bell exceeds its share of the disk, so its new memories are missing here. Add disk space, or raise the limit that `hive doctor` names."

  - interval: 1m
    input_series:
      - {series: 'hive_roster_nodes{instance="bad", what="active"}', values: "52+0x60"}
      - {series: 'hive_roster_nodes{instance="bad", what="quota"}', values: "64+0x60"}
      - {series: 'hive_roster_nodes{instance="good", what="active"}', values: "51+0x60"}
      - {series: 'hive_roster_nodes{instance="good", what="quota"}', values: "64+0x60"}
    alert_rule_test:
      - alertname: HiveNodeQuotaFilling
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning}
            exp_annotations:
              summary: The organisation uses 80% or more of its node quota. Retire lost nodes, or run `hive org grant`.

  - interval: 1m
    input_series:
      - {series: 'hive_health_findings{instance="bad", code="postgres_failed", dependency="postgres"}', values: "1+0x60"}
      - {series: 'hive_health_findings{instance="good", code="postgres_failed", dependency="postgres"}', values: "0+0x58 1 1"}
      - {series: 'hive_health_findings{instance="good", code="voter_lost", dependency="voters"}', values: "1+0x60"}
    alert_rule_test:
      - alertname: HiveDependencyFailing
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, code: postgres_failed, dependency: postgres}
            exp_annotations:
              summary: "The node has a problem with its postgres. See postgres_failed in `hive doctor`."

  - interval: 1m
    input_series:
      - {series: 'hive_health_findings{instance="bad", code="erasure_failed", dependency="none"}', values: "1+0x60"}
      - {series: 'hive_health_findings{instance="good", code="erasure_failed", dependency="none"}', values: "0+0x58 1 1"}
      - {series: 'hive_health_findings{instance="good", code="leases_stalled", dependency="none"}', values: "1+0x60"}
    alert_rule_test:
      - alertname: HiveDoctorWarns
        eval_time: 1h
        exp_alerts:
          - exp_labels: {instance: bad, severity: warning, code: erasure_failed, dependency: none}
            exp_annotations:
              summary: "`hive doctor` reports erasure_failed, and has the remedy."
