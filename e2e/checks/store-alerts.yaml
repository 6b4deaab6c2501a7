# promtool's tests of the alerts of the chart pgherd-store, for the release `backups` in the namespace `store`. store-values.sh runs them.
rule_files: [rules.yaml]
tests:
  - name: A volume that fills raises a warning first, and another claim raises nothing.
    interval: 1m
    input_series:
      - {series: 'kubelet_volume_stats_capacity_bytes{namespace="store",persistentvolumeclaim="backups"}', values: 100x120}
      - {series: 'kubelet_volume_stats_available_bytes{namespace="store",persistentvolumeclaim="backups"}', values: 26x40 24x40 9x40}
      - {series: 'kubelet_volume_stats_capacity_bytes{namespace="store",persistentvolumeclaim="other"}', values: 100x120}
      - {series: 'kubelet_volume_stats_available_bytes{namespace="store",persistentvolumeclaim="other"}', values: 0x120}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 40m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: [{labels: '{alertname="PgherdStoreFilling"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 86m
        exp_samples: [{labels: '{alertname="PgherdStoreAlmostFull"}', value: 1}]
  - name: A volume that nobody measures does not count as one with room.
    interval: 1m
    input_series:
      - {series: 'kubelet_volume_stats_available_bytes{namespace="store",persistentvolumeclaim="other"}', values: 50x60}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 20m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="PgherdStoreSpaceUnknown"}', value: 1}]
