# Rules for Prometheus; the job is named oncemq. docs/operations/troubleshooting.md says what to do.
# The labels namespace and service, which the Prometheus Operator adds, tell several clusters apart.
groups:
  - name: oncemq
    rules:
      # This one fires even if no node can be scraped, or service discovery finds none.
      - alert: OncemqClusterDown
        expr: >-
          count by (job, namespace, service) (up{job="oncemq"})
          unless count by (job, namespace, service) (oncemq_raft_has_leader == 1)
          or absent(up{job="oncemq"})
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "No node has a leader, so the cluster serves no clients."}
      - alert: OncemqNodeDown
        expr: up{job="oncemq"} == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A node is down. The cluster stops if it loses its majority."}
      - alert: OncemqNoLeader
        expr: oncemq_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "A node cannot reach a majority."}
      - alert: OncemqPeerDown
        expr: oncemq_raft_peer_up == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Two nodes cannot reach each other."}
      - alert: OncemqNodeDrained
        expr: oncemq_ready{check="service"} == 0 unless ignoring (check) oncemq_standby == 1
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is drained, and takes no clients. Run oncemq cluster undrain on it."}
      - alert: OncemqClusterDrained
        expr: max by (job, namespace, service) (oncemq_ready{check="service"} unless ignoring (check) oncemq_standby == 1) == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "All running nodes are drained, so none takes clients. Run oncemq cluster undrain on them."}
      - alert: OncemqNodeSlow
        expr: oncemq_node_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is much slower than the other nodes. Check its disk and its CPU limit."}
      - alert: OncemqClockWrong
        expr: oncemq_clock_skew_seconds != 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The clock of {{ $labels.instance }} differs from the other nodes'. Check NTP."}
      - alert: OncemqStandbyBehind
        expr: oncemq_standby_lag_seconds >= 30
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "A standby is 30 s or more behind. Promoting it would lose that much."}
      - alert: OncemqLeaderFlaps
        expr: increase(oncemq_raft_leader_changes_total[15m]) > 6
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The leader changes often. See oncemq events."}
      - alert: OncemqSendersBlocked
        expr: oncemq_senders_blocked == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "Disks or memory are full. oncemq status says what uses them. Free that, or add capacity."}
      - alert: OncemqAlarm
        expr: oncemq_alarms > 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "A node has an alarm. See oncemq check node."}
      - alert: OncemqDiskLow
        expr: oncemq_disk_free_bytes / oncemq_disk_size_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Less than 15 % of a disk is free."}
      - alert: OncemqDiskSlow
        expr: rate(oncemq_wal_fsync_seconds_sum[5m]) / rate(oncemq_wal_fsync_seconds_count[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "An fsync takes more than 50 ms."}
      - alert: OncemqNearItsLimit
        expr: max without (stage) (rate(oncemq_stage_busy_seconds_total[5m])) > 0.7
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "A serial stage of {{ $labels.instance }} is over 70 % busy. See Sizing, The highest rate."}
      - alert: OncemqQueueStuck
        expr: max without (instance, pod) (oncemq_queue_oldest_message_age_seconds{queue!~"DLQ[.].*"}) > 900
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A message has waited for 15 minutes. See oncemq queue why."}
      - alert: OncemqDeadLetters
        expr: delta((max without (instance, pod) (oncemq_messages_dead_lettered_total))[30m:1m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "There are new dead letters. See oncemq dlq ls."}
      - alert: OncemqTransactionInDoubt
        expr: max without (instance, pod) (oncemq_tx_oldest_prepared_age_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "A prepared transaction is waiting for its owner. See oncemq tx ls."}
      - alert: OncemqBridgeStopped
        expr: max without (instance, pod, state) (oncemq_bridge_state{state!~"running|paused|done"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "A bridge moves no messages. See oncemq bridge why."}
      - alert: OncemqRouteSuspended
        expr: max without (instance, pod) (oncemq_route_suspended) == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "A route takes no messages, because its owner lacks a permission. See oncemq route ls."}
      - alert: OncemqLoginSourceDown
        expr: oncemq_login_source_up == 0
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "External users may be unable to log in or fail over. See oncemq check node."}
      - alert: OncemqCertificateEnds
        expr: oncemq_cert_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "A certificate expires within 14 days."}
      - alert: OncemqHistoryDropped
        expr: delta((max without (instance, pod) (oncemq_history_dropped_total))[30m:1m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "History was dropped early, because {{ $labels.cause }} ran short. See oncemq queue info."}
      # Only the leader reports the age. The range keeps a failover from ending the alert.
      - alert: OncemqBackupOld
        expr: min without (instance, pod) (last_over_time(oncemq_backup_age_seconds[15m])) > 26 * 3600
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "There is no good backup from the last 26 hours. See the log of its timer or job."}
      - alert: OncemqInsecure
        expr: oncemq_insecure == 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "Other machines can reach a listener without TLS, or safety is off."}
