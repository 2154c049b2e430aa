# Tests for promtool: scrapes at different moments and single events fire no alert, but lasting faults do.
rule_files: [../../../deploy/monitoring/rules.yml]
evaluation_interval: 15s
tests:
  - name: 1,500 writes a second, and the follower is scraped 10 seconds before the leader
    interval: 15s
    input_series:
      - {series: 'cairn_node_id{job="cairn", instance="b"}', values: "2x20"}
      - {series: 'cairn_raft_commit_index{job="cairn", instance="a"}', values: "15010+22500x20"}
      - {series: 'cairn_raft_applied_index{job="cairn", instance="a"}', values: "15000+22500x20"}
      - {series: 'cairn_raft_commit_index{job="cairn", instance="b"}', values: "10+22500x20"}
      - {series: 'cairn_raft_applied_index{job="cairn", instance="b"}', values: "0+22500x20"}
      - {series: 'cairn_store_applied_index{job="cairn", instance="a", store="red"}', values: "15000+22500x20"}
      - {series: 'cairn_store_applied_index{job="cairn", instance="b", store="red"}', values: "0+22500x20"}
      - {series: 'cairn_peer_lag_entries{job="cairn", instance="a", peer="2"}', values: "30x20"}
      - {series: 'cairn_raft_lag_entries{job="cairn", instance="b"}', values: "10x20"}
      - {series: 'cairn_raft_lag_entries{job="cairn", instance="a"}', values: "20x20"}
    promql_expr_test:
      - {expr: 'last_over_time(ALERTS[5m])', eval_time: 5m, exp_samples: []}
      - expr: instance:cairn_raft_lag
        eval_time: 5m
        exp_samples:
          - {labels: 'instance:cairn_raft_lag{job="cairn", instance="a"}', value: 20}
          - {labels: 'instance:cairn_raft_lag{job="cairn", instance="b"}', value: 30}
  - name: nodes that are behind
    interval: 15s
    input_series:
      # It applies another store than default too slowly.
      - {series: 'cairn_raft_lag_entries{job="cairn", instance="applies"}', values: "20000x20"}
      - {series: 'cairn_raft_commit_index{job="cairn", instance="applies"}', values: "7x20"}
      - {series: 'cairn_raft_applied_index{job="cairn", instance="applies"}', values: "7x20"}
      # It doesn't know what it lacks, but the leader of some store does.
      - {series: 'cairn_node_id{job="cairn", instance="receives"}', values: "2x20"}
      - {series: 'cairn_raft_lag_entries{job="cairn", instance="receives"}', values: "0x20"}
      - {series: 'cairn_peer_lag_entries{job="cairn", instance="applies", peer="2"}', values: "30000x20"}
    alert_rule_test:
      - alertname: CairnNodeBehind
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: cairn, instance: applies, severity: warning}
            exp_annotations: {summary: applies is 20000 log entries behind}
          - exp_labels: {job: cairn, instance: receives, severity: warning}
            exp_annotations: {summary: receives is 30000 log entries behind}
  - name: a quiet node has one write of 150 ms
    interval: 15s
    input_series:
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="0.1"}', values: "50x80"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="0.2"}', values: "50x20 51x59"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="+Inf"}', values: "50x20 51x59"}
    promql_expr_test:
      - {expr: 'last_over_time(ALERTS[20m])', eval_time: 20m, exp_samples: []}
  - name: a quiet node writes every two minutes, and always needs 150 ms
    interval: 2m
    input_series:
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="0.1"}', values: "50x10"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="0.2"}', values: "50+1x10"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="+Inf"}', values: "50+1x10"}
    alert_rule_test:
      - alertname: CairnDiskSlow
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: cairn, instance: a, severity: warning}
            exp_annotations: {summary: a needs 199ms for a log write (99th percentile)}
  - name: all streams of a node read from the history once, after a snapshot
    interval: 15s
    input_series:
      - {series: 'cairn_stream_overflows_total{job="cairn", instance="a"}', values: "0x20 300x59"}
    promql_expr_test:
      - {expr: 'last_over_time(ALERTS{alertstate="firing"}[20m])', eval_time: 20m, exp_samples: []}
