# Recording rules and alerts. server/docs/alerts.md says what to do for each alert.
groups:
  - name: cairn
    rules:
      - record: instance:cairn_raft_lag
        # In the store where a node is furthest behind. Each term comes from one scrape, because a busy cluster commits
        # thousands of entries between two. The second term is the leaders' view:
        # only they know the entries that a node hasn't received.
        expr: |
          max without (peer) (
            cairn_raft_lag_entries
            or (max by (job, peer) (cairn_peer_lag_entries) * on (job, peer) group_right () count_values without () ("peer", cairn_node_id)))
      - record: instance:cairn_disk_append_duration_seconds:p99
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(cairn_disk_append_duration_seconds_bucket[5m])))
      - record: job:cairn_commit_duration_seconds:p99
        expr: histogram_quantile(0.99, sum by (job, le) (rate(cairn_commit_duration_seconds_bucket[5m])))

      # Elections take about a second. Waiting for a minute avoids false alarms.
      - alert: CairnNodeDown
        expr: up{job=~"cairn.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} is down or can't be scraped"}
      - alert: CairnNoLeader
        expr: cairn_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has no leader"}
      - alert: CairnMemberUnreachable
        expr: cairn_peer_heard == 0 or cairn_peer_reached == 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} and member {{ $labels.peer }} can't reach each other"}
      - alert: CairnCertificateExpires
        # The second line is for a certificate that isn't valid yet.
        expr: |
          cairn_certificate_expiry_timestamp_seconds > 0 < time() + 21 * 86400
          or max without (kind) (cairn_problem{kind="certificate_expired"} == 1)
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "A certificate or CA of {{ $labels.instance }} expires in less than 3 weeks, or isn't valid now"}
      - alert: CairnNodeBehind
        expr: instance:cairn_raft_lag > 10000
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is {{ $value }} log entries behind"}
      - alert: CairnLeaderUnstable
        expr: |
          increase(cairn_raft_leader_changes_total[15m]) > 5
          or increase(cairn_store_leader_changes_total{store!="default"}[15m]) > 5
          or (cairn_recent_leader_changes > 5 unless cairn_stores)
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} saw more than 5 leader changes in 15 minutes{{ with $labels.store }} in the store {{ . }}{{ end }}"}
      - alert: CairnStoreAlmostFull
        expr: max by (job) (cairn_data_bytes / cairn_data_limit_bytes) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The data of {{ $labels.job }} takes {{ $value | humanizePercentage }} of its limit"}
      - alert: CairnQuotaExceeded
        expr: rate(cairn_http_problems_total{code="QUOTA_EXCEEDED"}[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} refuses writes because the store or a token's prefix is full"}
      - alert: CairnDiskFull
        expr: cairn_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The disk of {{ $labels.instance }} is full"}
      - alert: CairnDiskStalled
        expr: cairn_disk_stalled == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The disk of {{ $labels.instance }} doesn't respond"}
      - alert: CairnDiskFailing
        expr: cairn_disk_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} can't write snapshots or repair its files"}
      - alert: CairnDiskDamaged
        expr: increase(cairn_disk_damage_total[1h]) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} found missing or corrupt files in its data directory"}
      - alert: CairnDiskSlow
        # On a quiet node, a single write decides the percentile. So several writes must have been slow.
        expr: |
          instance:cairn_disk_append_duration_seconds:p99 > 0.1
          and on (job, instance) (increase(cairn_disk_append_duration_seconds_bucket{le="+Inf"}[15m])
            - ignoring (le) increase(cairn_disk_append_duration_seconds_bucket{le="0.1"}[15m])) >= 5
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} needs {{ $value | humanizeDuration }} for a log write (99th percentile)"}
      - alert: CairnAuditLogFailed
        expr: cairn_problem{kind="audit_log_failed"} == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} can't write its audit log, and refuses writes"}
      - alert: CairnSnapshotsFail
        expr: increase(cairn_snapshots_failed_total[1h]) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} can't take snapshots"}
      - alert: CairnBackupOld
        # A node that is behind shows too high an age. The second line is for a restored cluster, which has none yet.
        # For backups on a schedule, raise 300 above their interval.
        expr: |
          min by (job) (cairn_backup_age_seconds) > 300
          or (min by (job) (last_over_time(cairn_backup_age_seconds[1d])) unless min by (job) (last_over_time(cairn_backup_age_seconds[5m])))
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The newest backup of {{ $labels.job }} is more than 5 minutes old"}
      - alert: CairnBackupMissing
        expr: max by (job) (cairn_missing_backups) > 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} stores of {{ $labels.job }} were never backed up"}
      - alert: CairnMemoryHigh
        # For nodes with a raised --max-data-bytes or a shared machine: set this to what they may use.
        expr: cairn_process_resident_memory_bytes > 6e9
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} uses {{ $value | humanize1024 }}B of memory"}
      - alert: CairnFileDescriptorsLow
        expr: cairn_process_open_fds / cairn_process_max_fds > 0.9
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"}
      - alert: CairnOverloaded
        expr: rate(cairn_http_problems_total{code="OVERLOADED"}[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} rejects requests because it is overloaded"}
      - alert: CairnClientsRejected
        expr: increase(cairn_http_rejections_total[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} rejects connections or watches (limit {{ $labels.limit }}); its log says what to change"}
      - alert: CairnConnectionsNearLimit
        expr: cairn_http_connections / cairn_http_connections_limit > 0.85 or cairn_http_connection_bytes / cairn_http_connection_limit_bytes > 0.85
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its capacity for connections"}
      - alert: CairnInvalidTokens
        expr: rate(cairn_http_wrong_tokens_total[5m]) > 0.1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} gets requests with invalid access tokens"}
      - alert: CairnStreamsInterrupted
        # A snapshot interrupts streams once, which is harmless. That keeps the rate above 0 for 5 minutes.
        expr: rate(cairn_stream_overflows_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has streams that clients read too slowly"}

      # Only an administrator's token gets cairn_stores and the series of each store. With another token,
      # these alerts use the node's summary, and can't name the store.
      - alert: CairnStoreNoLeader
        # A node that is cut off would otherwise alert once for each store.
        expr: |
          (cairn_store_has_leader{store!="default"} == 0 or (cairn_leaderless_stores > 0 unless cairn_stores))
          unless on (job, instance) cairn_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} has no leader for {{ with $labels.store }}the store {{ . }}{{ else }}a store{{ end }}"}
      - alert: CairnStoreDamaged
        expr: cairn_store_damaged == 1 or (cairn_damaged_stores > 0 unless cairn_stores)
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ with $labels.store }}The store {{ . }}{{ else }}A store{{ end }} is damaged on {{ $labels.instance }}"}
      - alert: CairnStoreFull
        expr: max by (job, store) (cairn_store_full == 1 or (cairn_full_stores > 0 unless cairn_stores))
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ with $labels.store }}The store {{ . }}{{ else }}A store{{ end }} of {{ $labels.job }} is full and refuses writes"}
      - alert: CairnHistoryShort
        expr: cairn_store_history_short == 1 or (cairn_short_histories > 0 unless cairn_stores)
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} lacks the space for the history of {{ with $labels.store }}the store {{ . }}{{ else }}a store{{ end }}"}
      - alert: CairnStoreNearQuota
        expr: |
          max by (job, store) (cairn_store_data_bytes{store!="default"} / cairn_store_data_limit_bytes
            unless cairn_store_suspended == 1
            or (cairn_fullest_quota_ratio unless cairn_stores)) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ with $labels.store }}The store {{ . }}{{ else }}A store{{ end }} of {{ $labels.job }} takes {{ $value | humanizePercentage }} of its quota"}
      - alert: CairnAllStoresAlmostFull
        expr: max by (job) (cairn_stores_data_bytes / cairn_data_limit_bytes) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The stores of {{ $labels.job }} together take {{ $value | humanizePercentage }} of the limit"}
      - alert: CairnStoreBackupOld
        # Like CairnBackupOld. The last line leaves out stores that were deleted.
        expr: |
          (min by (job, store) (cairn_store_backup_age_seconds) > 300
          or (min by (job, store) (last_over_time(cairn_store_backup_age_seconds[1d]))
            unless min by (job, store) (last_over_time(cairn_store_backup_age_seconds[5m]))))
          and on (job, store) cairn_store_has_leader{store!="default"}
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The newest backup of the store {{ $labels.store }} of {{ $labels.job }} is more than 5 minutes old"}

      - alert: CairnNodeProblem
        # Kinds that later releases add fire it too. The first two lines leave out the kinds that have an alert above,
        # and the third those that need no operator.
        expr: |
          cairn_problem{
            kind!~"no_leader|member_unreachable|certificate_expired|certificate_expiring|behind|audit_log_failed",
            kind!~"disk_full|disk_stalled|disk_failing|store_no_leader|store_damaged|history_short",
            kind!~"catching_up|store_suspended"} == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has the problem {{ $labels.kind }}; cairn status says what to do"}

      # The nodes record nothing about an unfinished upgrade, so this series carries its start forward; 0: there is none.
      # Unlike "for", it survives gaps in scraping.
      - record: job:cairn_upgrade_started_timestamp_seconds
        expr: |
          max by (job) (last_over_time(cairn_upgrade_pending[1d]))
            * (max by (job) (last_over_time(job:cairn_upgrade_started_timestamp_seconds[7d])) > 0
              or max by (job) (timestamp(cairn_upgrade_pending)))
      - alert: CairnUpgradeUnfinished
        # After a week, or a day after a longer delay. The delay "never" is infinite.
        expr: |
          time() - (job:cairn_upgrade_started_timestamp_seconds > 0)
            > on (job) clamp_min(max by (job) (last_over_time(cairn_upgrade_delay_seconds[1d])) + 86400, 7 * 86400)
          and on (job) last_over_time(cairn_upgrade_pending[15m]) == 1
        labels: {severity: warning}
        annotations: {summary: "The upgrade of {{ $labels.job }} is unfinished after {{ $value | humanizeDuration }}"}
