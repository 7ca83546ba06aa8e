# Run with: promtool test rules alerts_test.yaml
#
# Each test lists every alert that fires, so it also shows that no other one does.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a routine restart of a replica and of a sidecar fires nothing
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x29 0 0 1x30}
      - {series: 'up{job="forgeyard-authority",instance="authority-2"}', values: 1x62}
      - {series: 'up{job="forgeyard-sidecar",instance="node-a"}', values: 1x29 0 0 1x30}
      - {series: 'process_start_time_seconds{job="forgeyard-authority",instance="authority-1"}', values: 0x29 stale _ 1920x30}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="store"}', values: 0x29 stale _ 2 0x29}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="two-owners"}', values: 0x29 stale _ 2 0x29}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="renewals"}', values: 0x29 stale _ 2 1 0x28}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0x29 stale _ 2 1 1 1 0x26}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="versions"}', values: 0x29 stale _ 2 1x29}
      - {series: 'forgeyard_time_pauses_total{job="forgeyard-authority",instance="authority-1",cause="start"}', values: 1x29 stale _ 1x30}
      - {series: 'forgeyard_time_pauses_total{job="forgeyard-authority",instance="authority-1",cause="stalled"}', values: 2x29 stale _ 0 1x29}
      - {series: 'forgeyard_time_pauses_total{job="forgeyard-authority",instance="authority-1",cause="history-cut"}', values: 0x29 stale _ 0x30}
      - {series: 'forgeyard_sweeps_total{job="forgeyard-authority",instance="authority-1",result="sweep"}', values: 0+60x29 stale _ 0+60x30}
      - {series: 'forgeyard_sweeps_total{job="forgeyard-authority",instance="authority-1",result="sweep-failed"}', values: 0x28 1 stale _ 0x30}
      - {series: 'forgeyard_sidecar_confirmed_seconds_ago{job="forgeyard-sidecar",instance="node-a"}', values: 1x28 70 stale _ -1 1x29}
      - {series: 'forgeyard_sidecar_uncertain_periods_total{job="forgeyard-sidecar",instance="node-a",cause="authority-unreachable"}', values: 0x29 stale _ 0 1x29}
      - {series: 'forgeyard_sidecar_kill_timer_works{job="forgeyard-sidecar",instance="node-a"}', values: 1x29 stale _ 0 1x29}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 1h, exp_samples: []}

  - name: ForgeyardTwoOwners
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="two-owners"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardTwoOwners"}', value: 1}]

  - name: ForgeyardOverCapacity
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x65}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="two-owners"}', values: 0 1x65}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{alertname="ForgeyardOverCapacity"}', value: 1}]

  - name: ForgeyardEpochFell
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="epochs"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardEpochFell"}', value: 1}]

  - name: ForgeyardRuleDefect
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'concurrency_rule_defects_total{job="forgeyard-authority",instance="authority-1"}', values: 0x5 1x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardRuleDefect"}', value: 1}]

  - name: ForgeyardHistoryCut
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_time_pauses_total{job="forgeyard-authority",instance="authority-1",cause="history-cut"}', values: _x5 1x10}
      - {series: 'process_start_time_seconds{job="forgeyard-authority",instance="authority-1"}', values: _x5 300x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardHistoryCut"}', value: 1}]

  - name: ForgeyardScopeBlocked
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked"}', value: 1}]

  - name: ForgeyardScopeBlocked fires once for each scope, after its own two minutes
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x30}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0 1x30}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-2",check="unreconciled"}', values: 0 1x30}
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/environment:billing",state="blocked"}', values: _ 1x30}
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-2",scope="acme/environment:billing",state="blocked"}', values: _ 1x30}
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/environment:prod",state="blocked"}', values: _x10 1x20}
    alert_rule_test:
      - alertname: ForgeyardScopeBlocked
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: forgeyard-authority, scope: "acme/environment:billing", severity: critical}
            exp_annotations:
              summary: "acme/environment:billing is blocked until an operator has checked it."
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-scope-is-blocked
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked"}', value: 2}]

  - name: ForgeyardDeviceDown names the device and its host, and outlasts a restart of the authority
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x50}
      - {series: 'concurrency_device_down{job="forgeyard-authority",instance="authority-1",scope="acme/device:b1",nodes="lab-1"}', values: 1x19 stale 1x19 stale}
      # The host of this one only reboots.
      - {series: 'concurrency_device_down{job="forgeyard-authority",instance="authority-1",scope="acme/device:b2",nodes="lab-2"}', values: 1x5 stale}
    alert_rule_test:
      - alertname: ForgeyardDeviceDown
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: forgeyard-authority, scope: "acme/device:b1", nodes: lab-1, severity: warning}
            exp_annotations:
              summary: "acme/device:b1 on lab-1 cannot work: its reset keeps failing, it is quarantined, or its host is down."
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-device-is-down
      - {alertname: ForgeyardDeviceDown, eval_time: 44m, exp_alerts: []}
    promql_expr_test:
      # It fires at each of the 30 evaluations.
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[29m30s]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="ForgeyardDeviceDown"}', value: 30}]

  - name: ForgeyardDeviceDown is the only alert of an overdue reset
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="resets"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ForgeyardDeviceDown"}', value: 1}]

  - name: ForgeyardUnknownCall
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unknown-calls"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ForgeyardUnknownCall"}', value: 1}]

  - name: ForgeyardUnknownKey
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unknown-keys"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ForgeyardUnknownKey"}', value: 1}]

  - name: ForgeyardAuditBroken
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="audit-chain"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardAuditBroken"}', value: 1}]

  - name: ForgeyardAuditLags
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="audit-chain"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardAuditLags"}', value: 1}]

  - name: ForgeyardLongWait
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="long-wait"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardLongWait"}', value: 1}]

  - name: ForgeyardQueueGrows
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="growing-queue"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardQueueGrows"}', value: 1}]

  - name: ForgeyardOrphanedWaiter
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="orphaned-waiters"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardOrphanedWaiter"}', value: 1}]

  - name: ForgeyardOrphanedReservation
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="orphaned-reservations"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ForgeyardOrphanedReservation"}', value: 1}]

  - name: ForgeyardAuthorityDown
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x5 0x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardAuthorityDown"}', value: 1}]

  - name: ForgeyardReplicaDown
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1 0x15}
      - {series: 'up{job="forgeyard-authority",instance="authority-2"}', values: 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardReplicaDown"}', value: 1}]

  - name: ForgeyardReplicaSilent
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="replicas"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardReplicaSilent"}', value: 1}]

  - name: ForgeyardNodeCannotRunJobs
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_unwell_node_leases{job="forgeyard-authority",instance="authority-1",node="node-a",tenants="acme",condition="disk-full"}', values: 0x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardNodeCannotRunJobs"}', value: 1}]

  - name: a node that cannot confine its jobs is named
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_unwell_node_leases{job="forgeyard-authority",instance="authority-1",node="node-a",tenants="acme",condition="cannot-run-jobs"}', values: 0x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardNodeCannotRunJobs"}', value: 1}]

  - name: outages that most nodes have shared blame no node, until they are old
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x55}
      - {series: 'forgeyard_shared_outage_end_timestamp_seconds{job="forgeyard-authority",instance="authority-1"}', values: 60x55}
      - {series: 'forgeyard_sidecar_uncertain_periods_total{job="forgeyard-sidecar",instance="node-a",cause="authority-unreachable"}', values: 0+1x55}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: [{labels: '{alertname="ForgeyardNodeFlaps"}', value: 1}]

  - name: a store that fails blames no node
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="store"}', values: 0 3x15}
      - {series: 'forgeyard_sidecar_uncertain_periods_total{job="forgeyard-sidecar",instance="node-a",cause="authority-unreachable"}', values: 0+1x15}
      - {series: 'forgeyard_sidecar_confirmed_seconds_ago{job="forgeyard-sidecar",instance="node-a"}', values: 0+60x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardStoreFails"}', value: 1}]

  - name: a store that fails hides no node that is paused
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="store"}', values: 0 3x15}
      - {series: 'forgeyard_sidecar_uncertain_periods_total{job="forgeyard-sidecar",instance="node-a",cause="stood-still"}', values: 0+1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardStoreFails"}', value: 1}, {labels: '{alertname="ForgeyardNodeFlaps"}', value: 1}]

  - name: ForgeyardStoreFails
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="store"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardStoreFails"}', value: 1}]

  - name: ForgeyardStoreSlow
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="idempotency-store"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardStoreSlow"}', value: 1}]

  - name: ForgeyardSweepsFail
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_sweeps_total{job="forgeyard-authority",instance="authority-1",result="sweep-failed"}', values: 0+60x15}
      - {series: 'forgeyard_sweeps_total{job="forgeyard-authority",instance="authority-1",result="sweep"}', values: 7x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardSweepsFail"}', value: 1}]

  - name: ForgeyardPruningBehind
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x70}
      - {series: 'forgeyard_sweeps_total{job="forgeyard-authority",instance="authority-1",result="prune-behind"}', values: 0+10x70}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="ForgeyardPruningBehind"}', value: 1}]

  - name: ForgeyardOverloaded
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_engine_overloaded_total{job="forgeyard-authority",instance="authority-1"}', values: 0+5x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardOverloaded"}', value: 1}]

  - name: ForgeyardTimePausesRepeat
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_time_pauses_total{job="forgeyard-authority",instance="authority-1",cause="stalled"}', values: 0x5 1+1x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardTimePausesRepeat"}', value: 1}]

  - name: ForgeyardClockWrong
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="clocks"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardClockWrong"}', value: 1}]

  - name: ForgeyardStoreNotDurable
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="durability"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardStoreNotDurable"}', value: 1}]

  - name: ForgeyardFailoverNotLossless
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="failover"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardFailoverNotLossless"}', value: 1}]

  - name: ForgeyardDatabaseSetting
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x35}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="standby"}', values: 0 1x35}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="ForgeyardDatabaseSetting"}', value: 1}]

  - name: ForgeyardDiskFilling
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="disk"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ForgeyardDiskFilling"}', value: 1}]

  - name: ForgeyardDiskFull
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="disk"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardDiskFull"}', value: 1}]

  - name: ForgeyardVersionsDiffer
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x245}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="versions"}', values: 0 1x245}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 245m
        exp_samples: [{labels: '{alertname="ForgeyardVersionsDiffer"}', value: 1}]

  - name: ForgeyardCertificateExpires
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x65}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="certificates"}', values: 0 1x65}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 65m
        exp_samples: [{labels: '{alertname="ForgeyardCertificateExpires"}', value: 1}]

  - name: ForgeyardCertificateExpiresNow
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="certificates"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardCertificateExpiresNow"}', value: 1}]

  - name: ForgeyardEnrolmentsRefused
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_enrolments_refused_total{job="forgeyard-authority",instance="authority-1"}', values: 0x4 1x4 2+1x5}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardEnrolmentsRefused"}', value: 1}]

  - name: ForgeyardWebhookFails
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="webhooks"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardWebhookFails"}', value: 1}]

  - name: ForgeyardReloadRefused
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_rights_refused{job="forgeyard-authority",instance="authority-1",part="roles"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardReloadRefused"}', value: 1}]

  - name: ForgeyardCheckCannotRun
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="epochs"}', values: 0 2x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardCheckCannotRun"}', value: 1}]

  - name: ForgeyardNodesRenewLate
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="renewals"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardNodesRenewLate"}', value: 1}]

  - name: ForgeyardNodeFlaps
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_sidecar_uncertain_periods_total{job="forgeyard-sidecar",instance="node-a",cause="stood-still"}', values: 0x5 1 1 2 2 3x6}
      - {series: 'forgeyard_sidecar_uncertain_periods_total{job="forgeyard-sidecar",instance="node-b",cause="failover"}', values: 0x5 1 1 2 2 3x6}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardNodeFlaps"}', value: 1}]

  - name: ForgeyardSidecarCannotRenew
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_sidecar_confirmed_seconds_ago{job="forgeyard-sidecar",instance="node-a"}', values: 1+60x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardSidecarCannotRenew"}', value: 1}]

  - name: ForgeyardSidecarDown
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20}
      - {series: 'up{job="forgeyard-sidecar",instance="node-a"}', values: 1 0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ForgeyardSidecarDown"}', value: 1}]

  - name: ForgeyardSidecarDiskErrors
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_sidecar_cache_write_errors_total{job="forgeyard-sidecar",instance="node-a"}', values: 0x10 2x6}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardSidecarDiskErrors"}', value: 1}]

  - name: ForgeyardKillTimerBroken
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20}
      - {series: 'forgeyard_sidecar_kill_timer_works{job="forgeyard-sidecar",instance="node-a"}', values: 0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ForgeyardKillTimerBroken"}', value: 1}]

  - name: ForgeyardDomainWaits
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="domains"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardDomainWaits"}', value: 1}]

  - name: ForgeyardReplicaServesNoNode
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_site_serves_nodes{job="forgeyard-authority",instance="authority-1"}', values: 1 0x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardReplicaServesNoNode"}', value: 1}]

  - name: ForgeyardSiteNotHeard
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="sites"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardSiteNotHeard"}', value: 1}]

  - name: ForgeyardHandoverNotFetched
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="handovers"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardHandoverNotFetched"}', value: 1}]

  - name: ForgeyardHandoverStands
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="handovers"}', values: 0 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardHandoverStands"}', value: 1}]

  - name: ForgeyardDomainUnseen
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="domains"}', values: 0 1x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ForgeyardDomainUnseen"}', value: 1}]

  - name: ForgeyardDomainLost
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_site_events_total{job="forgeyard-authority",instance="authority-1",action="domain-lost"}', values: 0x5 1x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardDomainLost"}', value: 1}]

  - name: ForgeyardSitesTied
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="generations"}', values: 0 3x15}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardSitesTied"}', value: 1}]

  - name: ForgeyardGenerationAhead
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x35}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="generations"}', values: 0 1x35}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="ForgeyardGenerationAhead"}', value: 1}]

  - name: ForgeyardDecisionsMayBeLost
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x35}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="data-loss"}', values: 0 1x35}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="ForgeyardDecisionsMayBeLost"}', value: 1}]

  - name: ForgeyardSiteWithoutMemory
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x35}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="site-memory"}', values: 0 1x35}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{labels: '{alertname="ForgeyardSiteWithoutMemory"}', value: 1}]

  - name: a domain that is lost before the first scrape fires too
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x15}
      - {series: 'forgeyard_site_events_total{job="forgeyard-authority",instance="authority-1",action="domain-lost"}', values: _x5 1x10}
      - {series: 'process_start_time_seconds{job="forgeyard-authority",instance="authority-1"}', values: _x5 290x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ForgeyardDomainLost"}', value: 1}]

  - name: a restart of a site and months without a site that shares nothing fire nothing
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x60}
      - {series: 'forgeyard_site_serves_nodes{job="forgeyard-authority",instance="authority-1"}', values: 1x9 0 stale 0 1x50}
      - {series: 'forgeyard_site_heard_seconds_ago{job="forgeyard-authority",instance="authority-1",peer="west"}', values: 9000000+60x60}
      - {series: 'forgeyard_site_questions_total{job="forgeyard-authority",instance="authority-1",result="failed"}', values: 0+60x60}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="domains"}', values: 0x9 stale 2 3 0x50}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[60m])', eval_time: 60m, exp_samples: []}

  - name: ForgeyardNodeUncertain, once for two replicas
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x5}
      - {series: 'forgeyard_unwell_node_leases{job="forgeyard-authority",instance="authority-1",node="edge-7",tenants="acme",condition="silent"}', values: _ 2}
      - {series: 'forgeyard_unwell_node_uncertain_since_timestamp_seconds{job="forgeyard-authority",instance="authority-1",node="edge-7",tenants="acme"}', values: _ 39}
      - {series: 'forgeyard_unwell_node_session_end_timestamp_seconds{job="forgeyard-authority",instance="authority-1",node="edge-7",tenants="acme"}', values: _ 45}
      - {series: 'forgeyard_unwell_node_lease_end_timestamp_seconds{job="forgeyard-authority",instance="authority-1",node="edge-7",tenants="acme",scope="acme/environment:prod"}', values: _ 167}
      - {series: 'forgeyard_unwell_node_lease_end_timestamp_seconds{job="forgeyard-authority",instance="authority-2",node="edge-7",tenants="acme",scope="acme/environment:prod"}', values: _ 167}
      - {series: 'forgeyard_unwell_node_lease_end_timestamp_seconds{job="forgeyard-authority",instance="authority-1",node="edge-7",tenants="acme",scope="acme/device:rack-1"}', values: _ 170}
      - {series: 'forgeyard_unwell_node_leases{job="forgeyard-authority",instance="authority-1",node="idle",tenants="acme",condition="silent"}', values: _ 0}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{alertname="ForgeyardNodeUncertain"}', value: 1}]
    alert_rule_test:
      - alertname: ForgeyardNodeUncertain
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: forgeyard-authority, node: edge-7, tenants: acme, severity: warning}
            exp_annotations:
              summary: Node edge-7 does not renew its leases. The first one ends at 1970-01-01 00:02:47 +0000 UTC.
              description: >-
                It is uncertain since 1970-01-01 00:00:39 +0000 UTC.
                Its jobs without a grace are lost by 1970-01-01 00:00:45 +0000 UTC.
                Leases: 2.
                acme/device:rack-1 ends at 1970-01-01 00:02:50 +0000 UTC.
                acme/environment:prod ends at 1970-01-01 00:02:47 +0000 UTC.
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-is-uncertain

  - name: ForgeyardManyNodesUncertain
    interval: 1m
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x5}
      - {series: 'forgeyard_unwell_omitted{job="forgeyard-authority",instance="authority-1",what="nodes-at-risk"}', values: 0 12}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{alertname="ForgeyardManyNodesUncertain"}', value: 1}]

  - name: each alert about a sidecar names its node
    interval: 1m
    input_series:
      - {series: 'forgeyard_sidecar_start_timestamp_seconds{job="forgeyard-sidecar",instance="host-a",node="ci-2"}', values: 1x16}
      - {series: 'forgeyard_sidecar_uncertain_periods_total{job="forgeyard-sidecar",instance="host-a",cause="stood-still"}', values: 0+1x16}
      - {series: 'forgeyard_sidecar_confirmed_seconds_ago{job="forgeyard-sidecar",instance="host-a"}', values: 1+60x16}
      - {series: 'forgeyard_sidecar_cache_write_errors_total{job="forgeyard-sidecar",instance="host-a"}', values: 0+1x16}
      - {series: 'forgeyard_sidecar_kill_timer_works{job="forgeyard-sidecar",instance="host-a"}', values: 0x16}
    alert_rule_test:
      - alertname: ForgeyardNodeFlaps
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: forgeyard-sidecar, instance: host-a, node: ci-2, severity: warning}
            exp_annotations:
              summary: The sidecar of node ci-2 at host-a repeatedly fails to renew its leases in time.
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-flaps
      - alertname: ForgeyardSidecarCannotRenew
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: forgeyard-sidecar, instance: host-a, node: ci-2, severity: warning}
            exp_annotations:
              summary: The sidecar of node ci-2 at host-a has no session, so its jobs cannot start.
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-renews-late
      - alertname: ForgeyardSidecarDiskErrors
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: forgeyard-sidecar, instance: host-a, node: ci-2, severity: warning}
            exp_annotations:
              summary: The sidecar of node ci-2 at host-a cannot write to its disk.
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-sidecar-cannot-write
      - alertname: ForgeyardKillTimerBroken
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: forgeyard-sidecar, instance: host-a, node: ci-2, severity: warning}
            exp_annotations:
              summary: The sidecar of node ci-2 at host-a can send requests after its lease if it is frozen.
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#the-kill-timer-does-not-work

  - name: a sidecar that is down has its latest name, and one that never responded has none
    interval: 1m
    input_series:
      - {series: 'forgeyard_sidecar_start_timestamp_seconds{job="forgeyard-sidecar",instance="host-a",node="ci-1"}', values: 1 stale}
      - {series: 'forgeyard_sidecar_start_timestamp_seconds{job="forgeyard-sidecar",instance="host-a",node="ci-2"}', values: _ 60 stale}
      - {series: 'up{job="forgeyard-sidecar",instance="host-a"}', values: 1 1 0x20}
      - {series: 'up{job="forgeyard-sidecar",instance="host-b"}', values: 0x22}
    alert_rule_test:
      - alertname: ForgeyardSidecarDown
        eval_time: 20m
        exp_alerts:
          - exp_labels: {job: forgeyard-sidecar, instance: host-a, node: ci-2, severity: warning}
            exp_annotations:
              summary: The sidecar of node ci-2 at host-a does not respond.
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-node-died
          - exp_labels: {job: forgeyard-sidecar, instance: host-b, severity: warning}
            exp_annotations:
              summary: The sidecar at host-b does not respond.
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/README.md#a-node-died

  - name: an alert of the doctor names the nodes of its findings
    interval: 1m
    input_series:
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="renewals"}', values: 1x12}
      - {series: 'forgeyard_node_findings{job="forgeyard-authority",instance="authority-1",check="renewals",node="ci-2",tenants="acme"}', values: 1x12}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="clocks"}', values: 1x12}
      - {series: 'forgeyard_node_findings{job="forgeyard-authority",instance="authority-1",check="clocks",node="ci-2",tenants="acme"}', values: 1x12}
    alert_rule_test:
      - alertname: ForgeyardNodesRenewLate
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: forgeyard-authority, node: ci-2, tenants: acme, severity: warning}
            exp_annotations:
              summary: ci-2 keeps renewing slowly, was uncertain or has crashed several times, or cannot run jobs.
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/nodes.md#a-node-renews-late
      - alertname: ForgeyardClockWrong
        eval_time: 12m
        exp_alerts:
          - exp_labels: {job: forgeyard-authority, severity: warning}
            exp_annotations:
              summary: The clock of the store, of a replica or of a node is wrong.
              description: "Check node ci-2. "
              runbook_url: https://github.com/forgeyard/concurrency/blob/main/deploy/runbook/authority.md#a-clock-is-wrong
