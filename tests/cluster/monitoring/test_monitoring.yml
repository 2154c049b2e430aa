# Tests of deploy/monitoring/rules.yml for promtool: no alert fires on a busy but healthy node, all fire on a bad one.
rule_files: [../../../deploy/monitoring/rules.yml]
evaluation_interval: 15s
tests:
  - name: healthy
    interval: 15s
    input_series:
      - {series: 'up{job="cairn", instance="a"}', values: "1x80"}
      - {series: 'cairn_raft_has_leader{job="cairn", instance="a"}', values: "1 0 0 1x78"}
      - {series: 'cairn_peer_heard{job="cairn", instance="a", peer="2"}', values: "1 0 0 1x78"}
      - {series: 'cairn_peer_reached{job="cairn", instance="a", peer="2"}', values: "1x80"}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{job="cairn", instance="a"}', values: "3000000x80"}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{job="cairn", instance="without-tls"}', values: "0x80"}
      - {series: 'cairn_raft_commit_index{job="cairn", instance="a"}', values: "0+9000x80"}
      - {series: 'cairn_raft_applied_index{job="cairn", instance="a"}', values: "0 0+9000x79"}
      - {series: 'cairn_raft_lag_entries{job="cairn", instance="a"}', values: "9000x80"}
      # Another cluster, which is far ahead.
      - {series: 'cairn_raft_commit_index{job="cairn-2", instance="b"}', values: "9000000x80"}
      - {series: 'cairn_raft_leader_changes_total{job="cairn", instance="a"}', values: "0 1 2 3x78"}
      - {series: 'cairn_data_bytes{job="cairn", instance="a"}', values: "799x80"}
      - {series: 'cairn_data_limit_bytes{job="cairn", instance="a"}', values: "1000x80"}
      - {series: 'cairn_http_problems_total{job="cairn", instance="a", code="QUOTA_EXCEEDED"}', values: "7x80"}
      # A cluster that has no limit yet.
      - {series: 'cairn_data_bytes{job="cairn-2", instance="b"}', values: "9000000x80"}
      - {series: 'cairn_disk_full{job="cairn", instance="a"}', values: "0x80"}
      - {series: 'cairn_disk_stalled{job="cairn", instance="a"}', values: "0 1 0x79"}
      - {series: 'cairn_disk_failing{job="cairn", instance="a"}', values: "0 1 0x79"}
      - {series: 'cairn_disk_damage_total{job="cairn", instance="a"}', values: "2x80"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="0.05"}', values: "0+100x80"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="+Inf"}', values: "0+100x80"}
      - {series: 'cairn_snapshots_failed_total{job="cairn", instance="a"}', values: "3x80"}
      - {series: 'cairn_missing_backups{job="cairn", instance="a"}', values: "1x4 0x75"}
      # One node is cut off, and doesn't learn of newer backups.
      - {series: 'cairn_backup_age_seconds{job="cairn", instance="a"}', values: "0+15x80"}
      - {series: 'cairn_backup_age_seconds{job="cairn", instance="c"}', values: "1x80"}
      - {series: 'cairn_process_resident_memory_bytes{job="cairn", instance="a"}', values: "5000000000x80"}
      - {series: 'cairn_process_open_fds{job="cairn", instance="a"}', values: "800x80"}
      - {series: 'cairn_process_max_fds{job="cairn", instance="a"}', values: "1000x80"}
      - {series: 'cairn_http_problems_total{job="cairn", instance="a", code="OVERLOADED"}', values: "7x80"}
      - {series: 'cairn_http_rejections_total{job="cairn", instance="a", limit="connections"}', values: "7x80"}
      - {series: 'cairn_http_connections{job="cairn", instance="a"}', values: "50x80"}
      - {series: 'cairn_http_connections_limit{job="cairn", instance="a"}', values: "100x80"}
      - {series: 'cairn_http_connection_bytes{job="cairn", instance="a"}', values: "800x80"}
      - {series: 'cairn_http_connection_limit_bytes{job="cairn", instance="a"}', values: "1000x80"}
      - {series: 'cairn_http_problems_total{job="cairn", instance="a", code="NOT_FOUND"}', values: "0+100x80"}
      - {series: 'cairn_http_wrong_tokens_total{job="cairn", instance="a"}', values: "0+1x80"}
      - {series: 'cairn_stream_overflows_total{job="cairn", instance="a"}', values: "7x80"}
      - {series: 'cairn_stores_data_bytes{job="cairn", instance="a"}', values: "799x80"}
      - {series: 'cairn_store_has_leader{job="cairn", instance="a", store="red"}', values: "1 0 0 1x78"}
      - {series: 'cairn_store_data_bytes{job="cairn", instance="a", store="red"}', values: "79x80"}
      - {series: 'cairn_store_data_limit_bytes{job="cairn", instance="a", store="red"}', values: "100x80"}
      - {series: 'cairn_store_backup_age_seconds{job="cairn", instance="a", store="red"}', values: "0+15x80"}
      - {series: 'cairn_store_backup_age_seconds{job="cairn", instance="c", store="red"}', values: "1x80"}
      - {series: 'cairn_store_damaged{job="cairn", instance="a", store="red"}', values: "1 1 0x79"}
      - {series: 'cairn_store_full{job="cairn", instance="a", store="red"}', values: "0x80"}
      - {series: 'cairn_leaderless_stores{job="cairn", instance="a"}', values: "0 9 0x79"}
      - {series: 'cairn_recent_leader_changes{job="cairn", instance="a"}', values: "5x80"}
      - {series: 'cairn_fullest_quota_ratio{job="cairn", instance="a"}', values: "0.79x80"}
      # A store that was deleted, and one that never had a backup.
      - {series: 'cairn_store_has_leader{job="cairn", instance="a", store="gone"}', values: "1x20 stale"}
      - {series: 'cairn_store_backup_age_seconds{job="cairn", instance="a", store="gone"}', values: "1x20 stale"}
      - {series: 'cairn_store_has_leader{job="cairn", instance="a", store="blue"}', values: "1x80"}
    promql_expr_test:
      - {expr: 'count by (alertname) (last_over_time(ALERTS{alertstate="firing"}[20m]))', eval_time: 20m, exp_samples: []}
      - expr: instance:cairn_raft_lag
        eval_time: 20m
        exp_samples: [{labels: 'instance:cairn_raft_lag{job="cairn", instance="a"}', value: 9000}]
  - name: everything is wrong
    interval: 15s
    input_series:
      - {series: 'up{job="cairn", instance="a"}', values: "0x80"}
      - {series: 'cairn_raft_has_leader{job="cairn", instance="a"}', values: "0x80"}
      - {series: 'cairn_peer_heard{job="cairn", instance="a", peer="2"}', values: "0x80"}
      - {series: 'cairn_peer_reached{job="cairn", instance="a", peer="3"}', values: "0x80"}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{job="cairn", instance="a"}', values: "1000000x80"}
      - {series: 'cairn_raft_lag_entries{job="cairn", instance="a"}', values: "11000x80"}
      - {series: 'cairn_raft_leader_changes_total{job="cairn", instance="a"}', values: "0+1x80"}
      - {series: 'cairn_data_bytes{job="cairn", instance="a"}', values: "800x80"}
      - {series: 'cairn_data_limit_bytes{job="cairn", instance="a"}', values: "1000x80"}
      - {series: 'cairn_http_problems_total{job="cairn", instance="a", code="QUOTA_EXCEEDED"}', values: "0+1x80"}
      - {series: 'cairn_disk_full{job="cairn", instance="a"}', values: "1x80"}
      - {series: 'cairn_disk_stalled{job="cairn", instance="a"}', values: "1x80"}
      - {series: 'cairn_disk_failing{job="cairn", instance="a"}', values: "1x80"}
      - {series: 'cairn_disk_damage_total{job="cairn", instance="a"}', values: "0x60 1x19"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="0.1"}', values: "0+90x80"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="1"}', values: "0+100x80"}
      - {series: 'cairn_disk_append_duration_seconds_bucket{job="cairn", instance="a", le="+Inf"}', values: "0+100x80"}
      - {series: 'cairn_problem{job="cairn", instance="a", kind="audit_log_failed"}', values: "1x80"}
      - {series: 'cairn_problem{job="cairn", instance="a", kind="only_in_memory"}', values: "1x80"}
      - {series: 'cairn_snapshots_failed_total{job="cairn", instance="a"}', values: "0x60 1x19"}
      - {series: 'cairn_backup_age_seconds{job="cairn", instance="a"}', values: "0+15x80"}
      - {series: 'cairn_missing_backups{job="cairn", instance="a"}', values: "1x80"}
      # The cluster was restored, and no backup followed.
      - {series: 'cairn_backup_age_seconds{job="cairn-2", instance="b"}', values: "1x20 stale"}
      - {series: 'cairn_process_resident_memory_bytes{job="cairn", instance="a"}', values: "7000000000x80"}
      - {series: 'cairn_process_open_fds{job="cairn", instance="a"}', values: "950x80"}
      - {series: 'cairn_process_max_fds{job="cairn", instance="a"}', values: "1000x80"}
      - {series: 'cairn_http_problems_total{job="cairn", instance="a", code="OVERLOADED"}', values: "0+1x80"}
      - {series: 'cairn_http_rejections_total{job="cairn", instance="a", limit="connections"}', values: "0+1x80"}
      - {series: 'cairn_http_connections{job="cairn", instance="a"}', values: "50x80"}
      - {series: 'cairn_http_connections_limit{job="cairn", instance="a"}', values: "100x80"}
      - {series: 'cairn_http_connection_bytes{job="cairn", instance="a"}', values: "900x80"}
      - {series: 'cairn_http_connection_limit_bytes{job="cairn", instance="a"}', values: "1000x80"}
      - {series: 'cairn_http_wrong_tokens_total{job="cairn", instance="a"}', values: "0+10x80"}
      - {series: 'cairn_stream_overflows_total{job="cairn", instance="a"}', values: "0+1x80"}
      - {series: 'cairn_stores_data_bytes{job="cairn", instance="a"}', values: "800x80"}
      - {series: 'cairn_store_damaged{job="cairn", instance="a", store="red"}', values: "1x80"}
      - {series: 'cairn_store_full{job="cairn", instance="a", store="red"}', values: "1x80"}
      - {series: 'cairn_store_history_short{job="cairn", instance="a", store="red"}', values: "1x80"}
      # The summary causes no second alert.
      - {series: 'cairn_stores{job="cairn", instance="a"}', values: "2x80"}
      - {series: 'cairn_damaged_stores{job="cairn", instance="a"}', values: "1x80"}
      - {series: 'cairn_full_stores{job="cairn", instance="a"}', values: "1x80"}
      - {series: 'cairn_short_histories{job="cairn", instance="a"}', values: "1x80"}
      # CairnNoLeader covers node a, and the other alerts cover the default store.
      - {series: 'cairn_store_has_leader{job="cairn", instance="a", store="red"}', values: "0x80"}
      - {series: 'cairn_raft_has_leader{job="cairn", instance="b"}', values: "1x80"}
      - {series: 'cairn_store_has_leader{job="cairn", instance="b", store="red"}', values: "0x80"}
      - {series: 'cairn_store_has_leader{job="cairn", instance="b", store="blue"}', values: "1x80"}
      - {series: 'cairn_store_has_leader{job="cairn", instance="a", store="default"}', values: "0x80"}
      - {series: 'cairn_store_data_bytes{job="cairn", instance="a", store="default"}', values: "80x80"}
      - {series: 'cairn_store_data_limit_bytes{job="cairn", instance="a", store="default"}', values: "100x80"}
      - {series: 'cairn_store_backup_age_seconds{job="cairn", instance="a", store="default"}', values: "0+15x80"}
      - {series: 'cairn_store_data_bytes{job="cairn", instance="a", store="red"}', values: "80x80"}
      - {series: 'cairn_store_data_limit_bytes{job="cairn", instance="a", store="red"}', values: "100x80"}
      - {series: 'cairn_store_backup_age_seconds{job="cairn", instance="a", store="red"}', values: "0+15x80"}
      - {series: 'cairn_store_backup_age_seconds{job="cairn", instance="b", store="blue"}', values: "1x20 stale"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="CairnNodeDown"}', value: 1}
          - {labels: '{alertname="CairnNoLeader"}', value: 1}
          - {labels: '{alertname="CairnMemberUnreachable"}', value: 2}
          - {labels: '{alertname="CairnCertificateExpires"}', value: 1}
          - {labels: '{alertname="CairnNodeBehind"}', value: 1}
          - {labels: '{alertname="CairnLeaderUnstable"}', value: 1}
          - {labels: '{alertname="CairnStoreAlmostFull"}', value: 1}
          - {labels: '{alertname="CairnQuotaExceeded"}', value: 1}
          - {labels: '{alertname="CairnDiskFull"}', value: 1}
          - {labels: '{alertname="CairnDiskStalled"}', value: 1}
          - {labels: '{alertname="CairnDiskFailing"}', value: 1}
          - {labels: '{alertname="CairnDiskDamaged"}', value: 1}
          - {labels: '{alertname="CairnDiskSlow"}', value: 1}
          - {labels: '{alertname="CairnAuditLogFailed"}', value: 1}
          - {labels: '{alertname="CairnSnapshotsFail"}', value: 1}
          - {labels: '{alertname="CairnBackupOld"}', value: 2}
          - {labels: '{alertname="CairnBackupMissing"}', value: 1}
          - {labels: '{alertname="CairnMemoryHigh"}', value: 1}
          - {labels: '{alertname="CairnFileDescriptorsLow"}', value: 1}
          - {labels: '{alertname="CairnOverloaded"}', value: 1}
          - {labels: '{alertname="CairnClientsRejected"}', value: 1}
          - {labels: '{alertname="CairnConnectionsNearLimit"}', value: 1}
          - {labels: '{alertname="CairnInvalidTokens"}', value: 1}
          - {labels: '{alertname="CairnStreamsInterrupted"}', value: 1}
          - {labels: '{alertname="CairnStoreNoLeader"}', value: 1}
          - {labels: '{alertname="CairnStoreDamaged"}', value: 1}
          - {labels: '{alertname="CairnStoreFull"}', value: 1}
          - {labels: '{alertname="CairnHistoryShort"}', value: 1}
          - {labels: '{alertname="CairnStoreNearQuota"}', value: 1}
          - {labels: '{alertname="CairnAllStoresAlmostFull"}', value: 1}
          - {labels: '{alertname="CairnStoreBackupOld"}', value: 2}
          - {labels: '{alertname="CairnNodeProblem"}', value: 1}
  - name: only another store than default is behind and unstable
    interval: 15s
    input_series:
      - {series: 'cairn_store_applied_index{job="cairn", instance="a", store="red"}', values: "5x20"}
      - {series: 'cairn_store_applied_index{job="cairn", instance="b", store="red"}', values: "20000x20"}
      # Node b leads the store.
      - {series: 'cairn_node_id{job="cairn", instance="a"}', values: "1x20"}
      - {series: 'cairn_peer_lag_entries{job="cairn", instance="b", peer="1"}', values: "19995x20"}
      - {series: 'cairn_store_leader_changes_total{job="cairn", instance="a", store="red"}', values: "0+1x20"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="CairnNodeBehind"}', value: 1}
          - {labels: '{alertname="CairnLeaderUnstable"}', value: 1}
  - name: a suspended store can't grow
    interval: 15s
    input_series:
      - {series: 'cairn_store_data_bytes{job="cairn", instance="a", store="red"}', values: "95x20"}
      - {series: 'cairn_store_data_limit_bytes{job="cairn", instance="a", store="red"}', values: "100x20"}
      - {series: 'cairn_store_suspended{job="cairn", instance="a", store="red"}', values: "1x20"}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="CairnStoreNearQuota"}', eval_time: 5m, exp_samples: []}
  - name: the token isn't an administrator's
    interval: 15s
    input_series:
      - {series: 'cairn_node_id{job="cairn", instance="b"}', values: "2x20"}
      - {series: 'cairn_peer_lag_entries{job="cairn", instance="a", peer="2"}', values: "20000x20"}
      # Node 3 is down.
      - {series: 'cairn_peer_lag_entries{job="cairn", instance="a", peer="3"}', values: "20000x20"}
      - {series: 'cairn_recent_leader_changes{job="cairn", instance="a"}', values: "6x20"}
      - {series: 'cairn_leaderless_stores{job="cairn", instance="a"}', values: "1x20"}
      - {series: 'cairn_damaged_stores{job="cairn", instance="a"}', values: "1x20"}
      - {series: 'cairn_full_stores{job="cairn", instance="a"}', values: "1x20"}
      - {series: 'cairn_short_histories{job="cairn", instance="a"}', values: "1x20"}
      - {series: 'cairn_fullest_quota_ratio{job="cairn", instance="a"}', values: "0.8x20"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="CairnNodeBehind"}', value: 1}
          - {labels: '{alertname="CairnLeaderUnstable"}', value: 1}
          - {labels: '{alertname="CairnStoreNoLeader"}', value: 1}
          - {labels: '{alertname="CairnStoreDamaged"}', value: 1}
          - {labels: '{alertname="CairnStoreFull"}', value: 1}
          - {labels: '{alertname="CairnHistoryShort"}', value: 1}
          - {labels: '{alertname="CairnStoreNearQuota"}', value: 1}
