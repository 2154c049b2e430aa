# Tests of CairnUpgradeUnfinished for promtool. They span weeks, so each sample is a day. Each job is one case.
rule_files: [../../../deploy/monitoring/rules.yml]
evaluation_interval: 6h
tests:
  - interval: 1d
    input_series:
      - {series: 'cairn_upgrade_pending{job="gaps", instance="a"}', values: "0 1 1 stale"}
      - {series: 'cairn_upgrade_pending{job="gaps", instance="b"}', values: "_x6 1x4 0x9"}
      - {series: 'cairn_upgrade_delay_seconds{job="gaps", instance="b"}', values: "_x6 86400x14"}
      - {series: 'cairn_upgrade_pending{job="never", instance="a"}', values: "0 1x19"}
      - {series: 'cairn_upgrade_delay_seconds{job="never", instance="a"}', values: "86400x20"}
      - {series: 'cairn_upgrade_delay_seconds{job="never", instance="b"}', values: "Inf+0x20"}
      - {series: 'cairn_upgrade_pending{job="two weeks", instance="a"}', values: "0 1x19"}
      - {series: 'cairn_upgrade_delay_seconds{job="two weeks", instance="a"}', values: "1209600x20"}
      - {series: 'cairn_upgrade_pending{job="next upgrade", instance="a"}', values: "0 1 0x6 1x11"}
      - {series: 'cairn_upgrade_delay_seconds{job="next upgrade", instance="a"}', values: "86400x20"}
    promql_expr_test:
      - {expr: &firing 'count by (job) (ALERTS{alertname="CairnUpgradeUnfinished"})', eval_time: 8d, exp_samples: []}
      - {expr: *firing, eval_time: 9d, exp_samples: [{labels: '{job="gaps"}', value: 1}]}
      - {expr: *firing, eval_time: 11d, exp_samples: []}
      - {expr: *firing, eval_time: 16d, exp_samples: []}
      - expr: *firing
        eval_time: 17d
        exp_samples:
          - {labels: '{job="two weeks"}', value: 1}
          - {labels: '{job="next upgrade"}', value: 1}
