groups:
  - name: hive
    rules:
      - alert: HiveDown
        expr: up{job="hive"} == 0 or hive_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The node is down or cannot be scraped. Check its log and the token.

      - alert: HiveNotReady
        expr: hive_ready == 0 and hive_up == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The node refuses writes, cannot search, or is in its first catch-up. Run `hive doctor`.

      # Postgres, a key device, the embedder, the disk, the voters or the issuer.
      - alert: HiveDependencyFailing
        expr: hive_health_findings{dependency!="none", code!~"renewal_declined|renewal_overdue|voter_lost"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The node has a problem with its {{ $labels.dependency }}. See {{ $labels.code }} in `hive doctor`."

      # Every other finding. The codes that this rule and the last one leave out have their own alerts.
      # `python docs/generate.py` writes both patterns from the table of findings.
      - alert: HiveDoctorWarns
        expr: hive_health_findings{dependency="none", code!~"behind|catching_up|claims_stalled|connections_near_limit|first_catch_up|issuer_ending|leases_stalled|node_quota_filling|org_ending|org_held_back|partner_expiring|pool_degraded|receipts_stalled|replication_stalled|root_ending|store_full"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "`hive doctor` reports {{ $labels.code }}, and has the remedy."

      - alert: HivePoolDegraded
        expr: hive_health_findings{code="pool_degraded"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A node of this pool is down or not ready. `hive status` names it.

      - alert: HiveIsolated
        expr: >-
          hive_introduction_contacts{state="reached"} == 0
          and max_over_time(hive_introduction_contacts{state="reached"}[1d]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The node has lost all its peers. Check the network and `hive peers`.

      - alert: HiveStalled
        expr: hive_progress_stalled_seconds > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Replication, receipts, leases or claims make no progress. `hive doctor` names the peer.

      - alert: HiveBehind
        expr: avg_over_time(hive_backlog_behind[5m]) > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The node stays behind the writes of its peers. Check its CPU, disk and network.

      - alert: HiveCallsSlow
        expr: >-
          histogram_quantile(0.9,
          rate(hive_calls_duration_seconds_bucket{operation=~"get|recall|remember|search"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over a tenth of the calls of this operation take more than a second. See `slow_call` in the log, and hive_index_backlog_rows.

      - alert: HiveCallsFailing
        expr: >-
          sum without (cause) (rate(hive_calls_errors_total{cause=~"node|overload"}[5m]))
          / rate(hive_calls_total[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over 5% of the calls of this operation fail because of the node or its load. Run `hive doctor`.

      - alert: HiveVoterLost
        expr: hive_roster_voters_lost > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A governance voter is out of contact. `hive doctor` names it, and says whether a quorum is left.

      - alert: HiveNodeQuotaFilling
        expr: hive_roster_nodes{what="active"} / ignoring (what) hive_roster_nodes{what="quota"} >= 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The organisation uses 80% or more of its node quota. Retire lost nodes, or run `hive org grant`.

      - alert: HiveOrganisationHeldBack
        expr: hive_quota_held_back > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.org }} exceeds its share of the {{ $labels.resource }}, so its new memories are missing here. Add disk space, or raise the limit that `hive doctor` names."

      - alert: HiveForkDetected
        expr: delta(hive_ingress_forks[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: An author signed conflicting entries, so its key may be stolen. Run `hive doctor`.

      - alert: HiveRenewalFailing
        expr: hive_trust_left_seconds{record=~"node|agent"} < 11 * 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A node or agent record is overdue for renewal. Check the issuer's node.

      - alert: HiveIssuerExpiring
        expr: hive_trust_left_seconds{record="issuer"} < 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The issuer record expires within 7 days. Run `hive org renew`.

      - alert: HiveCeremonyDue
        expr: hive_trust_left_seconds{record=~"org|root"} < 21 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The organisation or root record expires within 21 days. Arrange a signing ceremony.

      - alert: HivePartnerExpiring
        expr: hive_trust_partners_expiring > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A partner's record expires within 30 days. Run `hive org extend NAME`; `hive doctor` has the name.

      - alert: HiveStoreFilling
        expr: hive_store_bytes{what="used"} / ignoring (what) hive_store_bytes{what="max"} > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The store is over 80% of its limit. Raise `map_mib_max` or forget memories.

      - alert: HiveConnectionsFilling
        expr: hive_connections_open / hive_connections_limit >= 0.75 or rate(hive_connections_refused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Clients hold three quarters of the allowed connections, or keep being refused. See `hive status` and `hive doctor`.

      - alert: HiveNoLease
        expr: rate(hive_ingress_refused_total{reason="no_lease"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Writes under a policy are being refused. Run `hive governance status`.

      - alert: HivePeerBlocked
        expr: hive_budget_shunned > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A peer keeps being blocked for invalid traffic. See `hive peers` and the log.

      - alert: HiveOverloaded
        expr: rate(hive_transport_inbox_drops_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The node drops datagrams because it cannot keep up. Check its CPU and disk.
