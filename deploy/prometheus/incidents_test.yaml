# Run with: promtool test rules incidents_test.yaml
#
# Who is paged in an incident. A block pages, unless the scope is a device. A lost node alone does not.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a runner dies with a board that heals
    interval: 1m
    input_series:
      - &up {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x30}
      - {series: 'forgeyard_unwell_node_lease_end_timestamp_seconds{job="forgeyard-authority",instance="authority-1",node="ci-2",tenants="acme",scope="acme/device:board-1"}', values: _ 200x2 stale}
      - {series: 'concurrency_scopes_blocked{job="forgeyard-authority",instance="authority-1"}', values: 0x3 1 0x25}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0x30}
    promql_expr_test:
      - {expr: &firing 'count by (alertname, scope, severity) (ALERTS{alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{alertname="ForgeyardNodeUncertain",severity="warning"}', value: 1}]}
      - {expr: &pages 'count_over_time(ALERTS{alertstate="firing",severity="critical"}[31m])', eval_time: 30m, exp_samples: []}

  - name: the node of a leader dies, and the standby takes over
    interval: 1m
    input_series:
      - *up
      - {series: 'forgeyard_unwell_node_lease_end_timestamp_seconds{job="forgeyard-authority",instance="authority-1",node="ci-2",tenants="acme",scope="acme/custom:leader"}', values: _ 80 stale}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="ForgeyardNodeUncertain",severity="warning"}', value: 1}]}
      - {expr: *pages, eval_time: 30m, exp_samples: []}

  - name: a runner dies with prod, which pages until it is reopened
    interval: 1m
    input_series:
      - *up
      - {series: 'forgeyard_unwell_node_lease_end_timestamp_seconds{job="forgeyard-authority",instance="authority-1",node="ci-2",tenants="acme",scope="acme/environment:prod"}', values: _ 200x2 stale}
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/environment:prod",state="blocked"}', values: _x4 1x20 stale}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0x3 1x20 0x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="ForgeyardNodeUncertain",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 6m, exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked",scope="acme/environment:prod",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 24m, exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked",scope="acme/environment:prod",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: []}

  - name: a cancel without a timed block pages
    interval: 1m
    input_series:
      - *up
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/environment:prod",state="blocked"}', values: _ 1x29}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0 1x29}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - {expr: *firing, eval_time: 3m, exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked",scope="acme/environment:prod",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 30m, exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked",scope="acme/environment:prod",severity="critical"}', value: 1}]}

  - name: a block that a user reopens within two minutes
    interval: 1m
    input_series:
      - *up
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/environment:prod",state="blocked"}', values: _ 1 1 stale}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0 1 1 0x27}
    promql_expr_test:
      - {expr: *pages, eval_time: 30m, exp_samples: []}

  - name: a timed block ends by itself
    interval: 1m
    input_series:
      - *up
      - {series: 'concurrency_scopes_blocked{job="forgeyard-authority",instance="authority-1"}', values: 0 1x9 0x19}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0x30}
    promql_expr_test:
      - {expr: *pages, eval_time: 30m, exp_samples: []}

  - name: a timed block comes to need a check, and pages two minutes later
    interval: 1m
    input_series:
      - *up
      - {series: 'concurrency_scopes_blocked{job="forgeyard-authority",instance="authority-1"}', values: 0 1x29}
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/environment:prod",state="blocked"}', values: _x6 1x24}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0x5 1x24}
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked",scope="acme/environment:prod",severity="critical"}', value: 1}]}

  - name: a board that needs an operator warns after ten minutes
    interval: 1m
    input_series:
      - *up
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/device:board-1",state="quarantined"}', values: _ 1x29}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0 1x29}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked",scope="acme/device:board-1",severity="warning"}', value: 1}]}
      - {expr: *pages, eval_time: 30m, exp_samples: []}

  - name: a quarantined scope pages beside a blocked board
    interval: 1m
    input_series:
      - *up
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/device:board-1",state="blocked"}', values: _ 1x29}
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/custom:rack/device:db",state="quarantined"}', values: _ 1x29}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0 1x29}
    promql_expr_test:
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked",scope="acme/device:board-1",severity="warning"}', value: 1}, {labels: '{alertname="ForgeyardScopeBlocked",scope="acme/custom:rack/device:db",severity="critical"}', value: 1}]}

  - name: more nodes are cut off than the metrics name
    interval: 1m
    input_series:
      - *up
      - {series: 'forgeyard_unwell_omitted{job="forgeyard-authority",instance="authority-1",what="nodes-at-risk"}', values: 0 12x29}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="ForgeyardManyNodesUncertain",severity="warning"}', value: 1}]}
      - {expr: *pages, eval_time: 30m, exp_samples: []}

  - name: a lease that the sweeper has not ended blocks no scope
    interval: 1m
    input_series:
      - *up
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 0 1x29}
    promql_expr_test:
      - {expr: *firing, eval_time: 11m, exp_samples: [{labels: '{alertname="ForgeyardScopeBlocked",severity="warning"}', value: 1}]}
      - {expr: *pages, eval_time: 30m, exp_samples: []}

  - name: a replica without its store still shows a scope that was reopened
    interval: 1m
    input_series:
      - *up
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-2",scope="acme/environment:prod",state="blocked"}', values: 1x30}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-2",check="unreconciled"}', values: 2x30}
      - {series: 'concurrency_blocked_scope{job="forgeyard-authority",instance="authority-1",scope="acme/device:board-1",state="blocked"}', values: 1x30}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="unreconciled"}', values: 1x30}
    promql_expr_test:
      - {expr: *pages, eval_time: 30m, exp_samples: []}
