# All is well for an hour, then everything goes wrong.
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="oncemq"}', values: 1x59 0x30}
      - {series: 'oncemq_raft_has_leader{job="oncemq"}', values: 1x59 0x30}
      - {series: 'oncemq_client_refusals_total{reason="login"}', values: 0x59 1+1x30}
      - {series: 'oncemq_raft_peer_up', values: 1x59 0x30}
      - {series: 'oncemq_raft_leader_changes_total', values: 1x59 2+1x30}
      - {series: 'oncemq_ready{check="service", instance="a"}', values: 1x59 0x30}
      - {series: 'oncemq_ready{check="service", instance="b"}', values: 1x19 0x9 1x29 0x30}
      - {series: 'oncemq_ready{check="service", service="dr"}', values: 0x90}
      - {series: 'oncemq_standby{service="dr"}', values: 1x90}
      - {series: 'oncemq_node_slow', values: 0x59 1x30}
      - {series: 'oncemq_clock_skew_seconds', values: 0x59 -60x30}
      - {series: 'oncemq_standby_lag_seconds', values: 1x59 30+60x30}
      - {series: 'oncemq_senders_blocked', values: 0x59 1x30}
      - {series: 'oncemq_alarms', values: 0x59 1x30}
      - {series: 'oncemq_disk_free_bytes', values: 16x59 14x30}
      - {series: 'oncemq_disk_size_bytes', values: 100x90}
      - {series: 'oncemq_wal_fsync_seconds_sum', values: 0+1x59 70+10x30}
      - {series: 'oncemq_wal_fsync_seconds_count', values: 0+100x90}
      - {series: 'oncemq_stage_busy_seconds_total{stage="raft"}', values: 0+30x90}
      - {series: 'oncemq_stage_busy_seconds_total{stage="apply"}', values: 0+39x59 2346+45x30}
      - {series: 'oncemq_queue_oldest_message_age_seconds{queue="q"}', values: 5x59 901x30}
      - {series: 'oncemq_queue_oldest_message_age_seconds{queue="DLQ.q"}', values: 999x90}
      - {series: 'oncemq_attention{queue="a", reason="full"}', values: _x60 1x30}
      - {series: 'oncemq_attention{queue="b", reason="nearly-full"}', values: _x60 1x30}
      - {series: 'oncemq_attention{queue="c", reason="held-back"}', values: _x60 1x30}
      - {series: 'oncemq_attention{queue="d", reason="quota"}', values: _x60 1x30}
      - {series: 'oncemq_attention{queue="g", reason="dropping"}', values: _x60 1x30}
      - {series: 'oncemq_attention{queue="h", reason="expiring"}', values: _x60 1x30}
      - {series: 'oncemq_attention{queue="held", reason="on-hold"}', values: _x60 1x30}
      - {series: 'oncemq_attention{queue="i", reason="losing"}', values: _x60 1x30}
      - {series: 'oncemq_stall_age_seconds{queue="j", reason="stopped"}', values: _x60 0+60x30}
      - {series: 'oncemq_stall_age_seconds{queue="e", reason="hung"}', values: 800x59 0+60x30}
      - {series: 'oncemq_stall_age_seconds{queue="f", reason="looping"}', values: _x60 0+60x30}
      - {series: 'oncemq_stall_age_seconds{queue="k", reason="failing"}', values: _x60 0+60x30}
      - {series: 'oncemq_messages_dead_lettered_total{instance="a"}', values: 3x40 stale}
      - {series: 'oncemq_messages_dead_lettered_total{instance="b"}', values: _x41 3x30 4x20}
      - {series: 'oncemq_duplicate_ids_forgotten_total', values: 5x59 6+1x30}
      - {series: 'oncemq_tx_oldest_prepared_age_seconds', values: 0x59 0+60x30}
      - {series: 'oncemq_cert_expiry_timestamp_seconds', values: 1213200x90}
      - {series: 'oncemq_login_source_up{source="ldap"}', values: 1x59 0x30}
      - {series: 'oncemq_bridge_state{bridge="b", state="halted"}', values: 0x59 1x30}
      - {series: 'oncemq_schedule_blocked{schedule="s"}', values: _x60 1x30}
      - {series: 'oncemq_route_suspended{route="r"}', values: 0x59 1x30}
      - {series: 'oncemq_insecure', values: 0x59 1x30}
      - {series: 'oncemq_history_dropped_total{cause="disk"}', values: 7x69 9x20}
      - {series: 'oncemq_backup_age_seconds', values: 90000+60x90}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 29m, exp_samples: []} # one node has a short drain
      - {expr: ALERTS, eval_time: 55m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 85m
        exp_samples:
          - {labels: '{alertname="OncemqClusterDown"}', value: 1}
          - {labels: '{alertname="OncemqNodeDown"}', value: 1}
          - {labels: '{alertname="OncemqNoLeader"}', value: 1}
          - {labels: '{alertname="OncemqPeerDown"}', value: 1}
          - {labels: '{alertname="OncemqNodeDrained"}', value: 2}
          - {labels: '{alertname="OncemqClusterDrained"}', value: 1}
          - {labels: '{alertname="OncemqNodeSlow"}', value: 1}
          - {labels: '{alertname="OncemqClockWrong"}', value: 1}
          - {labels: '{alertname="OncemqStandbyBehind"}', value: 1}
          - {labels: '{alertname="OncemqLeaderFlaps"}', value: 1}
          - {labels: '{alertname="OncemqSendersBlocked"}', value: 1}
          - {labels: '{alertname="OncemqAlarm"}', value: 1}
          - {labels: '{alertname="OncemqDiskLow"}', value: 1}
          - {labels: '{alertname="OncemqDiskSlow"}', value: 1}
          - {labels: '{alertname="OncemqNearItsLimit"}', value: 1}
          - {labels: '{alertname="OncemqQueueFull"}', value: 1}
          - {labels: '{alertname="OncemqQueueNearlyFull"}', value: 1}
          - {labels: '{alertname="OncemqQueueHeldBack"}', value: 1}
          - {labels: '{alertname="OncemqQuotaReached"}', value: 1}
          - {labels: '{alertname="OncemqConsumerHung"}', value: 1}
          - {labels: '{alertname="OncemqMessageLooping"}', value: 1}
          - {labels: '{alertname="OncemqGroupFailing"}', value: 1}
          - {labels: '{alertname="OncemqQueueStuck"}', value: 1}
          - {labels: '{alertname="OncemqWorkStopped"}', value: 1}
          - {labels: '{alertname="OncemqWorkLost"}', value: 1}
          - {labels: '{alertname="OncemqMessagesDropped"}', value: 1}
          - {labels: '{alertname="OncemqSubscriptionExpiring"}', value: 1}
          - {labels: '{alertname="OncemqDeadLetters"}', value: 1}
          - {labels: '{alertname="OncemqMessageOnHold"}', value: 1}
          - {labels: '{alertname="OncemqDuplicateIDsForgotten"}', value: 1}
          - {labels: '{alertname="OncemqTransactionInDoubt"}', value: 1}
          - {labels: '{alertname="OncemqBridgeStopped"}', value: 1}
          - {labels: '{alertname="OncemqScheduleBlocked"}', value: 1}
          - {labels: '{alertname="OncemqRouteSuspended"}', value: 1}
          - {labels: '{alertname="OncemqClientsRefused"}', value: 1}
          - {labels: '{alertname="OncemqLoginSourceDown"}', value: 1}
          - {labels: '{alertname="OncemqCertificateEnds"}', value: 1}
          - {labels: '{alertname="OncemqInsecure"}', value: 1}
          - {labels: '{alertname="OncemqHistoryDropped"}', value: 1}
          - {labels: '{alertname="OncemqBackupOld"}', value: 1}
  # With the chart's labels, one release is down beside a healthy one, whose leader moves to another pod.
  - interval: 1m
    input_series:
      - {series: 'up{job="oncemq", service="a-nodes"}', values: 0x9}
      - {series: 'up{job="oncemq", service="b-nodes"}', values: 1x9}
      - {series: 'oncemq_raft_has_leader{job="oncemq", service="b-nodes"}', values: 1x9}
      - {series: 'oncemq_messages_dead_lettered_total{service="b-nodes", instance="0", pod="b-0"}', values: 3x4 stale}
      - {series: 'oncemq_messages_dead_lettered_total{service="b-nodes", instance="1", pod="b-1"}', values: _x5 4x4}
    promql_expr_test:
      - expr: count by (alertname, service) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="OncemqClusterDown", service="a-nodes"}', value: 1}
          - {labels: '{alertname="OncemqNodeDown", service="a-nodes"}', value: 1}
          - {labels: '{alertname="OncemqDeadLetters", service="b-nodes"}', value: 1}
      # Later, service discovery finds no pod at all.
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: [{labels: '{alertname="OncemqClusterDown"}', value: 1}]
  # Cluster a has an old backup, loses its leader for five minutes, and is then backed up. Cluster b never is.
  - interval: 1m
    input_series:
      - {series: 'oncemq_backup_age_seconds{service="a", instance="0", pod="a-0"}', values: 99000+60x19 stale}
      - {series: 'oncemq_backup_age_seconds{service="a", instance="1", pod="a-1"}', values: _x25 100500+60x4 0+60x9}
      - {series: 'oncemq_backup_age_seconds{service="b", instance="2", pod="b-0"}', values: Inf+0x39}
    promql_expr_test:
      - expr: count by (service) (ALERTS{alertname="OncemqBackupOld", alertstate="firing"})
        eval_time: 26m
        exp_samples: [{labels: '{service="a"}', value: 1}, {labels: '{service="b"}', value: 1}]
      - expr: count by (service) (ALERTS{alertname="OncemqBackupOld"})
        eval_time: 31m
        exp_samples: [{labels: '{service="b"}', value: 1}]
  # Work stops at minute 0. The leader moves at minute 3, and the queue "flaps" has room in every other minute.
  - interval: 1m
    input_series:
      - {series: 'oncemq_attention_entries{instance="b"}', values: _x3 3x30}
      - {series: 'oncemq_attention{queue="flaps", reason="full", instance="a"}', values: 1 stale 1 stale}
      - {series: 'oncemq_attention{queue="flaps", reason="full", instance="b"}', values: _x4 1 stale 1 stale 1x30}
      - {series: 'oncemq_stall_age_seconds{queue="hung", reason="hung", instance="b"}', values: _x3 181+60x30}
      - {series: 'oncemq_stall_age_seconds{queue="hung", reason="behind", instance="b"}', values: _x3 181+60x30}
      - {series: 'oncemq_stall_age_seconds{queue="unread", reason="unread", instance="b"}', values: _x3 181+60x30}
      - {series: 'oncemq_queue_oldest_message_age_seconds{queue="paused", instance="b"}', values: _x3 9999x30}
    promql_expr_test:
      - expr: &queues count by (alertname, queue) (ALERTS{alertstate="firing", queue!=""})
        eval_time: 5m
        exp_samples: [&full {labels: '{alertname="OncemqQueueFull", queue="flaps"}', value: 1}]
      - expr: *queues
        eval_time: 16m
        exp_samples: [*full, &hung {labels: '{alertname="OncemqConsumerHung", queue="hung"}', value: 1}]
      - expr: *queues
        eval_time: 20m
        exp_samples: [*full, *hung, {labels: '{alertname="OncemqQueueStuck", queue="unread"}', value: 1}]
  # Policies give "pay" a minute and "nightly" a day. At minute 25 there is no leader, and then a restarted one.
  # The hung consumer is replaced at minute 35, but its backlog stays.
  - interval: 1m
    input_series:
      - {series: 'oncemq_stall_age_seconds{queue="pay", reason="behind"}', values: 1+60x24 stale 1561+60x20}
      - {series: 'oncemq_stall_max_age_seconds{queue="pay"}', values: 60x24 stale 60x20}
      - {series: 'oncemq_stall_age_seconds{queue="nightly", reason="behind"}', values: 1+60x24 stale 1561+60x20}
      - {series: 'oncemq_stall_max_age_seconds{queue="nightly"}', values: 86400x24 stale 86400x20}
      - {series: 'oncemq_stall_age_seconds{queue="plain", reason="behind", instance="a"}', values: 1+60x24 stale}
      - {series: 'oncemq_stall_age_seconds{queue="plain", reason="behind", instance="b"}', values: _x26 1561+60x20}
      - {series: 'oncemq_stall_age_seconds{queue="hung", reason="behind"}', values: 1+60x24 stale 1561+60x20}
      - {series: 'oncemq_stall_age_seconds{queue="hung", reason="hung"}', values: 1+60x24 stale 1+60x8 1x12}
    promql_expr_test:
      - expr: *queues
        eval_time: 2m
        exp_samples: [&pay {labels: '{alertname="OncemqQueueStuck", queue="pay"}', value: 1}]
      - {expr: *queues, eval_time: 19m, exp_samples: [*pay, *hung]}
      - expr: *queues
        eval_time: 25m
        exp_samples: [*pay, *hung, &plain {labels: '{alertname="OncemqQueueStuck", queue="plain"}', value: 1}]
      - {expr: *queues, eval_time: 26m, exp_samples: [*pay, *hung, *plain]}
      - {expr: *queues, eval_time: 29m, exp_samples: [*pay, *hung, *plain]}
      - {expr: *queues, eval_time: 34m, exp_samples: [*pay, *hung, *plain]}
      - expr: *queues
        eval_time: 42m
        exp_samples: [*pay, *plain, {labels: '{alertname="OncemqQueueStuck", queue="hung"}', value: 1}]
  # Each message takes a little longer than stall-time, so OncemqConsumerHung is often pending and never fires.
  - interval: 1m
    input_series:
      - {series: 'oncemq_stall_age_seconds{queue="pay", reason="behind"}', values: 1+60x9}
      - {series: 'oncemq_stall_age_seconds{queue="pay", reason="hung"}', values: 1 61 1 61 1 61 1 61 1 61}
      - {series: 'oncemq_stall_max_age_seconds{queue="pay"}', values: 60x9}
    promql_expr_test:
      - {expr: *queues, eval_time: 8m, exp_samples: [*pay]}
      - {expr: *queues, eval_time: 9m, exp_samples: [*pay]}
  # An alert names a node that has long been down, and that did not know its name while it started.
  - interval: 1m
    input_series:
      - {series: 'up{job="oncemq", instance="10.0.0.2:8162"}', values: 1x4 0x60}
      - {series: 'oncemq_node_name_info{job="oncemq", instance="10.0.0.2:8162", name="node 2"}', values: 1 stale}
      - {series: 'oncemq_node_name_info{job="oncemq", instance="10.0.0.2:8162", name="mq2"}', values: _ 1x3 stale}
    alert_rule_test:
      - alertname: OncemqNodeDown
        eval_time: 60m
        exp_alerts:
          - exp_labels: {job: oncemq, instance: "10.0.0.2:8162", severity: critical}
            exp_annotations:
              summary: 10.0.0.2:8162 is down. The cluster stops if it loses its majority.
              description: The node is mq2.
              runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqnodedown
  # Two typos wake nobody. A client that tries one of two nodes every four minutes does.
  - interval: 1m
    input_series:
      - {series: 'oncemq_client_refusals_total{reason="login", instance="a"}', values: 0 1x4 2x30}
      - {series: 'oncemq_client_refusals_total{reason="permission", instance="a"}', values: 0 1x7 2x7 3x7}
      - {series: 'oncemq_client_refusals_total{reason="permission", instance="b"}', values: 0x4 1x7 2x7 3x7}
    promql_expr_test:
      - expr: max by (reason) (max_over_time(ALERTS{alertname="OncemqClientsRefused", alertstate="firing"}[30m]))
        eval_time: 24m
        exp_samples: [{labels: '{reason="permission"}', value: 1}]

  # Of three subscriptions with old messages, one is strict, one is patient, and one has its topic's stall-time.
  - interval: 1m
    input_series:
      - {series: 'oncemq_stall_age_seconds{queue="t", subscription="strict", reason="behind"}', values: 0+60x60}
      - {series: 'oncemq_stall_age_seconds{queue="t", subscription="patient", reason="behind"}', values: 0+60x60}
      - {series: 'oncemq_stall_age_seconds{queue="t", subscription="usual", reason="behind"}', values: 0+60x60}
      - {series: 'oncemq_subscription_stall_max_age_seconds{queue="t", subscription="strict"}', values: 60x60}
      - {series: 'oncemq_subscription_stall_max_age_seconds{queue="t", subscription="patient"}', values: 86400x60}
      - {series: 'oncemq_stall_max_age_seconds{queue="t"}', values: 1800x60}
    promql_expr_test:
      - expr: count by (subscription) (ALERTS{alertname="OncemqQueueStuck", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{subscription="strict"}', value: 1}
      - expr: count by (subscription) (ALERTS{alertname="OncemqQueueStuck", alertstate="firing"})
        eval_time: 55m
        exp_samples:
          - {labels: '{subscription="strict"}', value: 1}
          - {labels: '{subscription="usual"}', value: 1}
