# Alert rules for the authority and its sidecars. README.md says how to load them.
#
# forgeyard_doctor_severity is 0 for ok, 1 for warning, 2 if the check could not run, and 3 for
# critical. No rule fires for a routine restart.
groups:
  - name: forgeyard-ownership
    rules:
      - alert: ForgeyardTwoOwners
        expr: max by (job) (forgeyard_doctor_severity{check="two-owners"} == 3)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A scope has two owners."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-scope-has-two-owners
      - alert: ForgeyardOverCapacity
        expr: max by (job) (forgeyard_doctor_severity{check="two-owners"} == 1)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "More units of a scope are held than it has."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-scope-has-two-owners
      - alert: ForgeyardEpochFell
        expr: max by (job) (forgeyard_doctor_severity{check="epochs"} == 3)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "An epoch went backwards, so a fencing token can be issued twice."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#an-epoch-fell
      - alert: ForgeyardRuleDefect
        expr: increase(concurrency_rule_defects_total[30m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejected a change of its own that would have broken an invariant."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#the-authority-reports-a-defect
      - alert: ForgeyardHistoryCut
        expr: |-
          max by (job) (
            increase(forgeyard_time_pauses_total{cause="history-cut"}[15m]) > 0
            or (forgeyard_time_pauses_total{cause="history-cut"} > 0 and on (job, instance) time() - process_start_time_seconds < 900)
          )
        labels: {severity: critical}
        annotations:
          summary: "The database failed over or was restored, and may have lost grants."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#the-database-failed-over-or-was-restored
      - alert: ForgeyardDecisionsMayBeLost
        expr: max by (job) (forgeyard_doctor_severity{check="data-loss"} == 1)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "A revocation or a freeze may be lost, or would be after a restore."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#decisions-may-be-lost
      - alert: ForgeyardScopeBlocked
        expr: |-
          max by (job, scope) (
            concurrency_blocked_scope{scope!~"[^/]+/device:.+"}
            and on (job, instance) forgeyard_doctor_severity{check="unreconciled"} == 1
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.scope }} is blocked until an operator has checked it."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-scope-is-blocked
      - alert: ForgeyardScopeBlocked
        # A device, or a finding without a blocked scope, such as a lease that the sweeper has not ended.
        expr: |-
          (max by (job, scope) (concurrency_blocked_scope{scope=~"[^/]+/device:.+"}) and on (job) forgeyard_doctor_severity{check="unreconciled"} == 1)
          or (max by (job) (forgeyard_doctor_severity{check="unreconciled"} == 1) unless on (job) concurrency_blocked_scope)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.scope "A scope" }} is blocked until an operator has checked it.'
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-scope-is-blocked
      - alert: ForgeyardUnknownCall
        expr: max by (job) (forgeyard_doctor_severity{check="unknown-calls"} == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The outcome of a call to a provider is unknown."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-scope-is-blocked
      - alert: ForgeyardUnknownKey
        expr: max by (job) (forgeyard_doctor_severity{check="unknown-keys"} == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The outcome of a request with an idempotency key is unknown."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#nobody-knows-what-became-of-a-request
      - alert: ForgeyardAuditBroken
        expr: max by (job) (forgeyard_doctor_severity{check="audit-chain"} == 3)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The audit log differs from its chain of hashes."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#the-audit-chain-lags-or-is-broken
      - alert: ForgeyardAuditLags
        expr: max by (job) (forgeyard_doctor_severity{check="audit-chain"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "New lines of the audit log are not chained."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#the-audit-chain-lags-or-is-broken

  - name: forgeyard-devices
    rules:
      - alert: ForgeyardDeviceDown
        # The range bridges a restart of the authority, after which the series is missing for a moment.
        # If the scan of the devices fails, the doctor still gives one alert without these labels.
        expr: |-
          max by (job, scope, nodes) (max_over_time(concurrency_device_down[2m]))
          or on (job) max by (job) (forgeyard_doctor_severity{check="resets"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.scope "A device" }} on {{ or $labels.nodes "any node" }} cannot work: its reset keeps failing, it is quarantined, or its host is down.'
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-device-is-down

  - name: forgeyard-queues
    rules:
      - alert: ForgeyardLongWait
        expr: max by (job) (forgeyard_doctor_severity{check="long-wait"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A request has waited for longer than doctor.long_wait."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/queues.md#jobs-wait-too-long
      - alert: ForgeyardQueueGrows
        expr: max by (job) (forgeyard_doctor_severity{check="growing-queue"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A queue keeps growing, or is nearly full."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/queues.md#a-queue-grows
      - alert: ForgeyardOrphanedWaiter
        expr: max by (job) (forgeyard_doctor_severity{check="orphaned-waiters"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A request stays in a queue that it should have left."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/queues.md#a-request-is-orphaned
      - alert: ForgeyardOrphanedReservation
        expr: max by (job) (forgeyard_doctor_severity{check="orphaned-reservations"} == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A reservation is not used, or cannot be used."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/queues.md#a-reservation-is-orphaned

  # No lease is renewed while one of these holds for every replica, and the grace of an installed sidecar
  # ends after 134 s. They wait for as long as a usual failover of 35 s can be seen, and no longer.
  - name: forgeyard-outages
    interval: 15s
    rules:
      - alert: ForgeyardAuthorityDown
        expr: max by (job) (up{job=~"forgeyard-authority.*"}) == 0 or absent(up{job=~"forgeyard-authority.*"})
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "No replica of the authority responds. Running jobs end when their grace is over."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-replica-is-stuck
      - alert: ForgeyardStoreFails
        expr: max by (job, check) (forgeyard_doctor_severity{check=~"store|idempotency-store"} == 3)
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: "The check {{ $labels.check }} fails: the store does not respond, rejects writes or is too slow."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#the-store-fails-or-is-slow
      - alert: ForgeyardReplicaServesNoNode
        expr: forgeyard_site_serves_nodes == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} renews no session, because its site does not know what it owns."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#a-replica-serves-no-node

  - name: forgeyard-authority
    rules:
      - alert: ForgeyardReplicaDown
        expr: up{job=~"forgeyard-authority.*"} == 0 and on (job) max by (job) (up) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.instance }} does not respond."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-replica-is-stuck
      - alert: ForgeyardReplicaSilent
        expr: max by (job) (forgeyard_doctor_severity{check="replicas"} == 1) unless on (job) up == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A replica no longer commits, and was not stopped cleanly."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-replica-is-stuck
      - alert: ForgeyardStoreSlow
        expr: max by (job, check) (forgeyard_doctor_severity{check=~"idempotency-store|store"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The check {{ $labels.check }} finds the store slow."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#the-store-fails-or-is-slow
      - alert: ForgeyardSweepsFail
        expr: increase(forgeyard_sweeps_total{result="sweep-failed"}[5m]) > 0 unless ignoring (result) increase(forgeyard_sweeps_total{result="sweep"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot sweep, so it ends no expired lease by itself."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#the-store-fails-or-is-slow
      - alert: ForgeyardPruningBehind
        expr: sum without (result) (increase(forgeyard_sweeps_total{result=~"prune-behind|prune-failed"}[5m])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not delete old records fast enough, so the store grows."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#the-store-fails-or-is-slow
      - alert: ForgeyardOverloaded
        expr: rate(forgeyard_engine_overloaded_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects requests, because too many wait for the store."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#the-store-fails-or-is-slow
      - alert: ForgeyardTimePausesRepeat
        expr: sum by (job, instance) (increase(forgeyard_time_pauses_total{cause=~"parted|stalled"}[30m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} begins one expiry pause after another, so no lease expires."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#nothing-expires
      - alert: ForgeyardClockWrong
        expr: max by (job) (forgeyard_doctor_severity{check="clocks"} % 2 == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of the store, of a replica or of a node is wrong."
          description: >-
            {{ range printf "max by (node) (forgeyard_node_findings{job=%q,check='clocks'})" $labels.job | query | sortByLabel "node" -}}
            Check node {{ .Labels.node }}. {{ end }}
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-clock-is-wrong
      - alert: ForgeyardStoreNotDurable
        expr: max by (job) (forgeyard_doctor_severity{check="durability"} == 3)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "A setting of the store lets a crash lose grants."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#a-setting-of-the-database-is-unsuitable
      - alert: ForgeyardFailoverNotLossless
        expr: max by (job) (forgeyard_doctor_severity{check="failover"} == 3)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "store.failover is lossless, but commits wait for no standby."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#a-setting-of-the-database-is-unsuitable
      - alert: ForgeyardDatabaseSetting
        expr: max by (job, check) (forgeyard_doctor_severity{check=~"standby|failover|vacuum|notifications"} == 1)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The check {{ $labels.check }} finds the database or its pooler set up unsuitably."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#a-setting-of-the-database-is-unsuitable
      - alert: ForgeyardDiskFilling
        expr: max by (job) (forgeyard_doctor_severity{check="disk"} == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of the store is nearly full."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#the-disk-is-full
      - alert: ForgeyardDiskFull
        expr: max by (job) (forgeyard_doctor_severity{check="disk"} == 3)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of the store is full."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/store.md#the-disk-is-full
      - alert: ForgeyardVersionsDiffer
        expr: max by (job) (forgeyard_doctor_severity{check="versions"} == 1)
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "Replicas, sidecars or the schema have incompatible versions."
          description: >-
            {{ range printf "max by (node) (forgeyard_node_findings{job=%q,check='versions'})" $labels.job | query | sortByLabel "node" -}}
            Check node {{ .Labels.node }}. {{ end }}
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#versions-do-not-fit
      - alert: ForgeyardCertificateExpires
        expr: max by (job) (forgeyard_doctor_severity{check="certificates"} == 1)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A certificate expires soon."
          description: >-
            {{ range printf "max by (node) (forgeyard_node_findings{job=%q,check='certificates'})" $labels.job | query | sortByLabel "node" -}}
            Check node {{ .Labels.node }}. {{ end }}
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-certificate-expires
      - alert: ForgeyardCertificateExpiresNow
        expr: max by (job) (forgeyard_doctor_severity{check="certificates"} == 3)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "A certificate of the authority expires within days, or has expired."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-certificate-expires
      - alert: ForgeyardEnrolmentsRefused
        expr: sum by (job) (increase(forgeyard_enrolments_refused_total[15m])) > 2
        labels: {severity: warning}
        annotations:
          summary: "The authority refuses the tokens of nodes. New jobs cannot start, and running ones lose their certificates."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#nodes-cannot-join
      - alert: ForgeyardWebhookFails
        expr: max by (job) (forgeyard_doctor_severity{check="webhooks"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A webhook fails, is slow, or has dropped an event."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-webhook-is-not-delivered
      - alert: ForgeyardReloadRefused
        expr: max by (job, instance) (forgeyard_policy_refused > 0 or forgeyard_rights_refused > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has rejected its new configuration, and keeps the former one."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-reload-was-refused
      - alert: ForgeyardCheckCannotRun
        expr: |-
          count by (job, instance) (forgeyard_doctor_severity == 2)
          unless on (job, instance) forgeyard_doctor_severity{check=~"store|idempotency-store"} == 3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Health checks of {{ $labels.instance }} cannot run."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-check-cannot-run

  - name: forgeyard-sites
    rules:
      - alert: ForgeyardDomainWaits
        expr: max by (job) (forgeyard_doctor_severity{check="domains"} == 3)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The site grants nothing in a domain until another site has responded."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#a-domain-waits-for-an-answer
      - alert: ForgeyardSiteNotHeard
        expr: max by (job) (forgeyard_doctor_severity{check="sites"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A site that shares a domain with this one is unreachable."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#a-site-is-not-heard
      - alert: ForgeyardHandoverNotFetched
        expr: max by (job) (forgeyard_doctor_severity{check="handovers"} == 3)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A domain was handed over, and its new owner has not fetched it."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#a-handover-is-stuck
      - alert: ForgeyardHandoverStands
        expr: max by (job) (forgeyard_doctor_severity{check="handovers"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A handover has lasted for longer than doctor.long_wait."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#a-handover-is-stuck
      - alert: ForgeyardDomainUnseen
        expr: max by (job) (forgeyard_doctor_severity{check="domains"} == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A domain stays closed after a takeover until an operator has checked it."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#a-domain-is-closed-after-a-takeover
      - alert: ForgeyardDomainLost
        expr: |-
          max by (job) (
            increase(forgeyard_site_events_total{action="domain-lost"}[1h]) > 0
            or (forgeyard_site_events_total{action="domain-lost"} > 0 and on (job, instance) time() - process_start_time_seconds < 3600)
          )
        labels: {severity: warning}
        annotations:
          summary: "Another site has taken a domain of this one."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#a-domain-was-lost
      - alert: ForgeyardSitesTied
        expr: max by (job) (forgeyard_doctor_severity{check="generations"} == 3)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Two sites claimed a domain with the same generation."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#two-sites-claimed-one-generation
      - alert: ForgeyardGenerationAhead
        expr: max by (job) (forgeyard_doctor_severity{check="generations"} == 1)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The generation of a domain lies more than a day ahead of the clock."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#a-generation-is-ahead-of-the-clock
      - alert: ForgeyardSiteWithoutMemory
        expr: max by (job) (forgeyard_doctor_severity{check="site-memory"} == 1)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "After a restore, this site would wait for every other site."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/sites.md#the-domains-have-no-outside-memory

  # These must fire while the grace of a node lasts, so they do not wait. They do not page, because most
  # scopes of a lost node need no operator. The authority names no node while its store commits nothing,
  # nor one that has had no time to renew since an outage.
  - name: forgeyard-uncertain-nodes
    interval: 15s
    rules:
      - alert: ForgeyardNodeUncertain
        expr: min by (job, node, tenants) (forgeyard_unwell_node_lease_end_timestamp_seconds)
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} does not renew its leases. The first one ends at {{ $value | humanizeTimestamp }}."
          description: >-
            {{- $node := printf "{job=%q,node=%q,tenants=%q}" $labels.job $labels.node $labels.tenants -}}
            {{ range printf "max(forgeyard_unwell_node_uncertain_since_timestamp_seconds%s)" $node | query -}}
            It is uncertain since {{ .Value | humanizeTimestamp }}.{{ end }}
            {{ range printf "max(forgeyard_unwell_node_session_end_timestamp_seconds%s)" $node | query -}}
            Its jobs without a grace are lost by {{ .Value | humanizeTimestamp }}.{{ end }}
            {{ range printf "max(forgeyard_unwell_node_leases%s)" $node | query -}}
            Leases: {{ .Value }}.{{ end }}
            {{- range printf "max by (scope) (forgeyard_unwell_node_lease_end_timestamp_seconds%s)" $node | query | sortByLabel "scope" }}
            {{ .Labels.scope }} ends at {{ .Value | humanizeTimestamp }}.{{ end }}
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-is-uncertain
      - alert: ForgeyardManyNodesUncertain
        expr: max by (job) (forgeyard_unwell_omitted{what="nodes-at-risk"}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} more nodes do not renew their leases than the metrics can name."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-is-uncertain

  - name: forgeyard-nodes
    rules:
      - alert: ForgeyardNodesRenewLate
        # Peer 0.9: its replicas have no series for a node, so they give one alert without that label.
        expr: |-
          (max by (job, node, tenants) (forgeyard_node_findings{check="renewals"}) and on (job) forgeyard_doctor_severity{check="renewals"} == 1)
          or on (job) max by (job) (forgeyard_doctor_severity{check="renewals"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ or $labels.node "A node" }} keeps renewing slowly, was uncertain or has crashed several times, or cannot run jobs.'
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-renews-late
      - alert: ForgeyardNodeCannotRunJobs
        expr: max by (job, node, tenants, condition) (forgeyard_unwell_node_leases{condition=~"disk-full|disk-failing|wrong-clock|cannot-run-jobs"})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} cannot run jobs. Its health is {{ $labels.condition }}."
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-cannot-run-jobs
      - alert: ForgeyardNodeFlaps
        # A sidecar cannot tell a failing store, or an outage of all nodes, from its own network.
        # The doctor tells a harmless step of the clock from a machine that sleeps.
        expr: |-
          sum by (job, instance) (increase(forgeyard_sidecar_uncertain_periods_total{cause!~"failover|clock-event"}[30m])) > 2
          unless on () max_over_time(forgeyard_doctor_severity{check="store"}[32m]) == 3
          unless on () max_over_time(forgeyard_shared_outage_end_timestamp_seconds[32m]) > time() - 32 * 60
          or sum by (job, instance) (increase(forgeyard_sidecar_uncertain_periods_total{cause!~"failover|clock-event|authority-unreachable"}[30m])) > 2
        # The query finds the latest name of the node, also if its sidecar is down. It runs only for active alerts.
        labels: &sidecar-labels
          severity: warning
          node: >-
            {{ range printf "topk(1, last_over_time(forgeyard_sidecar_start_timestamp_seconds{job=%q,instance=%q}[7d]))" $labels.job $labels.instance | query -}}
            {{ .Labels.node }}{{ else }}{{ $labels.node }}{{ end }}
        annotations:
          summary: >-
            The sidecar {{ range printf "topk(1, last_over_time(forgeyard_sidecar_start_timestamp_seconds{job=%q,instance=%q}[7d]))" $labels.job $labels.instance | query -}}
            of node {{ .Labels.node }} {{ end -}}
            at {{ $labels.instance }} repeatedly fails to renew its leases in time.
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-flaps
      - alert: ForgeyardSidecarCannotRenew
        expr: |-
          (forgeyard_sidecar_confirmed_seconds_ago > 60 or forgeyard_sidecar_confirmed_seconds_ago == -1)
          unless on () min by (job) (forgeyard_doctor_severity{check="store"}) == 3
        for: 5m
        labels: *sidecar-labels
        annotations:
          summary: >-
            The sidecar {{ range printf "topk(1, last_over_time(forgeyard_sidecar_start_timestamp_seconds{job=%q,instance=%q}[7d]))" $labels.job $labels.instance | query -}}
            of node {{ .Labels.node }} {{ end -}}
            at {{ $labels.instance }} has no session, so its jobs cannot start.
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-renews-late
      - alert: ForgeyardSidecarDown
        expr: up{job=~"forgeyard-sidecar.*"} == 0
        for: 15m
        labels: *sidecar-labels
        annotations:
          summary: >-
            The sidecar {{ range printf "topk(1, last_over_time(forgeyard_sidecar_start_timestamp_seconds{job=%q,instance=%q}[7d]))" $labels.job $labels.instance | query -}}
            of node {{ .Labels.node }} {{ end -}}
            at {{ $labels.instance }} does not respond.
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-node-died
      - alert: ForgeyardSidecarDiskErrors
        expr: increase(forgeyard_sidecar_cache_write_errors_total[10m]) > 0
        labels: *sidecar-labels
        annotations:
          summary: >-
            The sidecar {{ range printf "topk(1, last_over_time(forgeyard_sidecar_start_timestamp_seconds{job=%q,instance=%q}[7d]))" $labels.job $labels.instance | query -}}
            of node {{ .Labels.node }} {{ end -}}
            at {{ $labels.instance }} cannot write to its disk.
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-sidecar-cannot-write
      - alert: ForgeyardKillTimerBroken
        expr: forgeyard_sidecar_kill_timer_works == 0
        for: 15m
        labels: *sidecar-labels
        annotations:
          summary: >-
            The sidecar {{ range printf "topk(1, last_over_time(forgeyard_sidecar_start_timestamp_seconds{job=%q,instance=%q}[7d]))" $labels.job $labels.instance | query -}}
            of node {{ .Labels.node }} {{ end -}}
            at {{ $labels.instance }} can send requests after its lease if it is frozen.
          runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#the-kill-timer-does-not-work
