# Tests for promtool: each kind of problem fires one alert, except for those that need no operator.
rule_files: [../../../deploy/monitoring/rules.yml]
evaluation_interval: 15s
tests:
  - name: each node has the problem that it is named after
    interval: 15s
    input_series:
      - {series: 'cairn_problem{job="cairn", instance="cluster_mismatch", kind="cluster_mismatch"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="store_damaged", kind="store_damaged"}', values: "1x8"}
      - {series: 'cairn_damaged_stores{job="cairn", instance="store_damaged"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="catching_up", kind="catching_up"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="disk_full", kind="disk_full"}', values: "1x8"}
      - {series: 'cairn_disk_full{job="cairn", instance="disk_full"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="disk_stalled", kind="disk_stalled"}', values: "1x8"}
      - {series: 'cairn_disk_stalled{job="cairn", instance="disk_stalled"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="store_suspended", kind="store_suspended"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="admin_token_revoked", kind="admin_token_revoked"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="no_leader", kind="no_leader"}', values: "1x8"}
      - {series: 'cairn_raft_has_leader{job="cairn", instance="no_leader"}', values: "0x8"}
      - {series: 'cairn_problem{job="cairn", instance="audit_log_failed", kind="audit_log_failed"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="only_in_memory", kind="only_in_memory"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="disk_failing", kind="disk_failing"}', values: "1x8"}
      - {series: 'cairn_disk_failing{job="cairn", instance="disk_failing"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="certificate_expired", kind="certificate_expired"}', values: "1x8"}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{job="cairn", instance="certificate_expired"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="certificate_expiring", kind="certificate_expiring"}', values: "1x8"}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{job="cairn", instance="certificate_expiring"}', values: "1000000x8"}
      - {series: 'cairn_problem{job="cairn", instance="member_unreachable", kind="member_unreachable"}', values: "1x8"}
      - {series: 'cairn_peer_heard{job="cairn", instance="member_unreachable"}', values: "0x8"}
      - {series: 'cairn_problem{job="cairn", instance="store_no_leader", kind="store_no_leader"}', values: "1x8"}
      - {series: 'cairn_leaderless_stores{job="cairn", instance="store_no_leader"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="history_short", kind="history_short"}', values: "1x8"}
      - {series: 'cairn_short_histories{job="cairn", instance="history_short"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="behind", kind="behind"}', values: "1x8"}
      - {series: 'cairn_raft_lag_entries{job="cairn", instance="behind"}', values: "20000x8"}
      - {series: 'cairn_problem{job="cairn", instance="of_a_later_release", kind="of_a_later_release"}', values: "1x8"}
      - {series: 'cairn_problem{job="cairn", instance="not_valid_yet", kind="certificate_expired"}', values: "1x8"}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{job="cairn", instance="not_valid_yet"}', values: "3000000x8"}
      - {series: 'cairn_problem{job="cairn", instance="healthy", kind="audit_log_failed"}', values: "0x8"}
      - {series: 'cairn_problem{job="cairn", instance="healthy", kind="only_in_memory"}', values: "0x8"}
    promql_expr_test:
      - expr: count by (instance, alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{instance="cluster_mismatch", alertname="CairnNodeProblem"}', value: 1}
          - {labels: '{instance="store_damaged", alertname="CairnStoreDamaged"}', value: 1}
          - {labels: '{instance="disk_full", alertname="CairnDiskFull"}', value: 1}
          - {labels: '{instance="disk_stalled", alertname="CairnDiskStalled"}', value: 1}
          - {labels: '{instance="admin_token_revoked", alertname="CairnNodeProblem"}', value: 1}
          - {labels: '{instance="no_leader", alertname="CairnNoLeader"}', value: 1}
          - {labels: '{instance="audit_log_failed", alertname="CairnAuditLogFailed"}', value: 1}
          - {labels: '{instance="only_in_memory", alertname="CairnNodeProblem"}', value: 1}
          - {labels: '{instance="disk_failing", alertname="CairnDiskFailing"}', value: 1}
          - {labels: '{instance="certificate_expired", alertname="CairnCertificateExpires"}', value: 1}
          - {labels: '{instance="certificate_expiring", alertname="CairnCertificateExpires"}', value: 1}
          - {labels: '{instance="member_unreachable", alertname="CairnMemberUnreachable"}', value: 1}
          - {labels: '{instance="store_no_leader", alertname="CairnStoreNoLeader"}', value: 1}
          - {labels: '{instance="history_short", alertname="CairnHistoryShort"}', value: 1}
          - {labels: '{instance="behind", alertname="CairnNodeBehind"}', value: 1}
          - {labels: '{instance="of_a_later_release", alertname="CairnNodeProblem"}', value: 1}
          - {labels: '{instance="not_valid_yet", alertname="CairnCertificateExpires"}', value: 1}
    alert_rule_test:
      - alertname: CairnAuditLogFailed
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: cairn, instance: audit_log_failed, kind: audit_log_failed, severity: critical}
            exp_annotations: {summary: "audit_log_failed can't write its audit log, and refuses writes"}
