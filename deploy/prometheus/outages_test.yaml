# Run with: promtool test rules outages_test.yaml
#
# These tests have the scrape interval of prometheus.yaml. The last good scrape is at 5 minutes.
rule_files: [alerts.yaml]
evaluation_interval: 15s

tests:
  - name: a restart of the only replica within 45 s fires nothing
    interval: 15s
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20 0 0 0 1x20}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[10m])', eval_time: 10m, exp_samples: []}

  - name: a failover of 35 s fires nothing, although the doctor sees its end 10 s late
    interval: 15s
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x43}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="store"}', values: 0x20 3 3 3 0x20}
      - {series: 'forgeyard_site_serves_nodes{job="forgeyard-authority",instance="authority-1"}', values: 1x20 0 0 0 0 1x19}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[10m])', eval_time: 10m, exp_samples: []}

  - name: an outage of all replicas pages after a minute
    interval: 15s
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x20 0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="ForgeyardAuthorityDown"}', value: 1}]

  - name: an outage of the store pages after a minute
    interval: 15s
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x41}
      - {series: 'forgeyard_doctor_severity{job="forgeyard-authority",instance="authority-1",check="store"}', values: 0x20 3x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="ForgeyardStoreFails"}', value: 1}]

  - name: a replica that serves no node pages after 75 s
    interval: 15s
    input_series:
      - {series: 'up{job="forgeyard-authority",instance="authority-1"}', values: 1x41}
      - {series: 'forgeyard_site_serves_nodes{job="forgeyard-authority",instance="authority-1"}', values: 1x20 0x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 6m15s
        exp_samples: [{labels: '{alertname="ForgeyardReplicaServesNoNode"}', value: 1}]
