# Rules for Prometheus; the job is named oncemq. docs/operations/runbook.md says what to do.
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
        annotations:
          summary: "No node has a leader, so the cluster serves no clients."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqclusterdown
      - alert: OncemqNodeDown
        expr: up{job="oncemq"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down. The cluster stops if it loses its majority."
          # A query finds the name, because a join would lose the alert of a node that has never been scraped.
          description: &node >-
            {{ $named := printf "oncemq_node_name_info{instance=%q, pod=%q, name!~'node [0-9]+'}"
            $labels.instance $labels.pod -}}
            The node is {{ with printf "%s or on () last_over_time(%s[1d])" $named $named
            | query }}{{ first . | label "name" }}{{ else }}{{ $labels.instance }}{{ end }}.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqnodedown
      - alert: OncemqNoLeader
        expr: oncemq_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqnoleader
      - alert: OncemqPeerDown
        expr: oncemq_raft_peer_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Two nodes cannot reach each other."
          description: &peer >-
            {{ with printf "oncemq_node_name_info{instance=%q}" $labels.instance
            | query }}{{ first . | label "name" }}{{ else }}{{ $labels.instance }}{{ end }} reports this about
            {{ with printf "oncemq_peer_name_info{instance=%q, peer=%q}" $labels.instance $labels.peer
            | query }}{{ first . | label "peer_name" }}{{ else }}node {{ $labels.peer }}{{ end }}.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqpeerdown
      - alert: OncemqNodeDrained
        expr: oncemq_ready{check="service"} == 0 unless ignoring (check) oncemq_standby == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is drained, and takes no clients. Run oncemq cluster undrain on it."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqnodedrained
      - alert: OncemqClusterDrained
        expr: max by (job, namespace, service) (oncemq_ready{check="service"} unless ignoring (check) oncemq_standby == 1) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "All running nodes are drained, so none takes clients. Run oncemq cluster undrain on them."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqclusterdrained
      - alert: OncemqNodeSlow
        expr: oncemq_node_slow == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is much slower than the other nodes. Check its disk and its CPU limit."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqnodeslow
      - alert: OncemqClockWrong
        expr: oncemq_clock_skew_seconds != 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the other nodes'. Check NTP."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqclockwrong
      - alert: OncemqStandbyBehind
        expr: oncemq_standby_lag_seconds >= 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A standby is 30 s or more behind. Promoting it would lose that much."
          description: *peer
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqstandbybehind
      - alert: OncemqLeaderFlaps
        expr: increase(oncemq_raft_leader_changes_total[15m]) > 6
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The leader changes often. See oncemq events."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqleaderflaps
      - alert: OncemqSendersBlocked
        expr: oncemq_senders_blocked == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Disks or memory are full. oncemq status says what uses them. Free that, or add capacity."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqsendersblocked
      - alert: OncemqAlarm
        expr: oncemq_alarms > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has an alarm. See oncemq check node."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqalarm
      - alert: OncemqDiskLow
        expr: oncemq_disk_free_bytes / oncemq_disk_size_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Less than 15 % of a disk is free."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqdisklow
      - alert: OncemqDiskSlow
        expr: rate(oncemq_wal_fsync_seconds_sum[5m]) / rate(oncemq_wal_fsync_seconds_count[5m]) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "An fsync takes more than 50 ms."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqdiskslow
      - alert: OncemqNearItsLimit
        expr: max without (stage) (rate(oncemq_stage_busy_seconds_total[5m])) > 0.7
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A serial stage of {{ $labels.instance }} is over 70 % busy. See Sizing, The highest rate."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqnearitslimit
      # Only the leader reports the next series. Ranges bridge a failover, and the moments in which a full queue has room.
      - alert: OncemqQueueFull
        expr: max without (instance, pod, reason) (max_over_time(oncemq_attention{reason="full"}[2m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.queue }} is full, so its senders wait or are refused."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqqueuefull
      - alert: OncemqQueueNearlyFull
        expr: >-
          max without (instance, pod, reason) (max_over_time(oncemq_attention{reason=~"full|nearly-full"}[1m]))
          unless on (job, namespace, service, queue) ALERTS{alertname="OncemqQueueFull", alertstate="firing"}
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.queue }} has used 80 % of its limit."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqqueuenearlyfull
      - alert: OncemqQueueHeldBack
        expr: max without (instance, pod, reason) (max_over_time(oncemq_attention{reason="held-back"}[2m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The senders to {{ $labels.queue }} wait, because disks or memory are short."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqqueueheldback
      - alert: OncemqQuotaReached
        expr: max without (instance, pod, reason) (max_over_time(oncemq_attention{reason="quota"}[2m]))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A user's sends to {{ $labels.queue }} are refused at its quota of stored bytes."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqquotareached
      # The stalls that have lasted for their policy's stall-time, or else for 15 minutes.
      - record: oncemq:stall_age_seconds:overdue
        expr: >-
          max without (instance, pod) (
          oncemq_stall_age_seconds > ignoring (kind, reason) group_left oncemq_subscription_stall_max_age_seconds
          or (oncemq_stall_age_seconds > ignoring (kind, subscription, reason) group_left oncemq_stall_max_age_seconds
          or oncemq_stall_age_seconds > 900 unless ignoring (kind, subscription, reason) oncemq_stall_max_age_seconds)
          unless ignoring (kind, reason) oncemq_subscription_stall_max_age_seconds)
      # A restart resets the age of "hung". So the alert goes on while the messages are old and a consumer is silent.
      - alert: OncemqConsumerHung
        expr: >-
          max without (reason) (oncemq:stall_age_seconds:overdue{reason="hung"})
          or max without (reason) (max_over_time(oncemq:stall_age_seconds:overdue{reason="behind"}[2m]))
          and max without (instance, pod, reason) (max_over_time(oncemq_stall_age_seconds{reason="hung"}[5m])) > 60
          and on (job, namespace, service, queue, subscription) ALERTS{alertname="OncemqConsumerHung", alertstate="firing"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A consumer of {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }} has held a message for too long.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqconsumerhung
      - alert: OncemqMessageLooping
        expr: max without (reason) (max_over_time(oncemq:stall_age_seconds:overdue{reason="looping"}[2m]))
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            A message in {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }} is delivered again and again.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqmessagelooping
      # Without a policy, the offset gives the consumers four more minutes to catch up. The oldest message's age is for
      # a leader of an older release. The two alerts above name a cause, and so take the place of this one.
      - alert: OncemqQueueStuck
        expr: >-
          (max without (reason) (max_over_time(oncemq:stall_age_seconds:overdue{reason=~"unread|behind"}[2m]))
          and on (job, namespace, service, queue) (max_over_time(oncemq_stall_max_age_seconds[2m])
          or max_over_time(oncemq_subscription_stall_max_age_seconds[2m])
          or max_over_time(oncemq:stall_age_seconds:overdue{reason!="paused"}[2m] offset 4m))
          or max without (instance, pod) (min_over_time(oncemq_queue_oldest_message_age_seconds{queue!~"DLQ[.].*"}[4m])
          and oncemq_queue_oldest_message_age_seconds unless on (instance) oncemq_attention_entries) > 900)
          unless on (job, namespace, service, queue, subscription)
          ALERTS{alertname=~"OncemqConsumerHung|OncemqMessageLooping", alertstate="firing"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A message in {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }} has waited for too long.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqqueuestuck
      - alert: OncemqGroupFailing
        expr: >-
          max without (reason) (oncemq:stall_age_seconds:overdue{reason="failing"})
          unless on (job, namespace, service, queue, subscription)
          (oncemq:stall_age_seconds:overdue{reason=~"behind|unread"} or ALERTS{alertname="OncemqMessageLooping"})
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            A message in {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }} keeps failing, and its group waits.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqgroupfailing
      # This one fires beside the four above, so that a few old messages cannot hide an outage.
      - alert: OncemqWorkStopped
        expr: max without (reason) (max_over_time(oncemq:stall_age_seconds:overdue{reason="stopped"}[2m]))
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: >-
            Work waits in {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }}, and none is finished.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqworkstopped
      - alert: OncemqQueuePaused
        expr: max without (reason) (max_over_time(oncemq:stall_age_seconds:overdue{reason="paused"}[2m])) > 3600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }} is paused, and new work has waited for too long.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqqueuepaused
      - alert: OncemqWorkLost
        expr: max without (instance, pod, reason) (max_over_time(oncemq_attention{reason="losing"}[2m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            A quarter or more of the messages in {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }} expire.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqworklost
      # The range lasts until a restarted node has seen the drops for its stall-time.
      - alert: OncemqMessagesDropped
        expr: max without (instance, pod, reason) (max_over_time(oncemq_attention{reason="dropping"}[7m]))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            Messages in {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }} keep expiring, and none is consumed.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqmessagesdropped
      - alert: OncemqSubscriptionExpiring
        expr: max without (instance, pod, reason) (max_over_time(oncemq_attention{reason="expiring"}[2m]))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.queue }}::{{ $labels.subscription }} has no consumer, and will be deleted with its messages."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqsubscriptionexpiring
      - alert: OncemqDeadLetters
        expr: delta((max without (instance, pod) (oncemq_messages_dead_lettered_total))[30m:1m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "There are new dead letters. See oncemq dlq ls."
          description: >-
            {{ $here := printf "namespace=%q, service=%q" $labels.namespace $labels.service -}}
            {{ $all := printf "oncemq_queue_messages{%s, state='ready'}" $here -}}
            {{ $dead := printf "oncemq_queue_messages{%s, queue=~'DLQ[.].*'} or oncemq_dead_letter_target_info{%s}" $here $here -}}
            {{ range printf "topk(5, %s > 0 and on (queue) (%s) unless on (queue) %s <= on (queue) max by (queue) (%s offset 30m))"
            $all $dead $all $all | query }}{{ .Labels.queue }} has grown. {{ end }}
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqdeadletters
      - alert: OncemqMessageOnHold
        expr: max without (instance, pod, reason) (max_over_time(oncemq_attention{reason="on-hold"}[2m]))
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            A failed message in {{ $labels.queue }}{{ with $labels.subscription }}::{{ . }}{{ end }} holds up its group.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqmessageonhold
      - alert: OncemqDuplicateIDsForgotten
        expr: delta((max without (instance, pod) (oncemq_duplicate_ids_forgotten_total))[30m:1m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Duplicate IDs were forgotten for lack of memory, so repeats can be stored twice. See oncemq status."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqduplicateidsforgotten
      - alert: OncemqTransactionInDoubt
        expr: max without (instance, pod) (oncemq_tx_oldest_prepared_age_seconds) > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A prepared transaction is waiting for its owner. See oncemq tx ls."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqtransactionindoubt
      - alert: OncemqBridgeStopped
        expr: max without (instance, pod, state) (oncemq_bridge_state{state!~"running|paused|done"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Bridge {{ $labels.bridge }} moves no messages. See oncemq bridge why."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqbridgestopped
      - alert: OncemqScheduleBlocked
        expr: max without (instance, pod) (oncemq_schedule_blocked) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Schedule {{ $labels.schedule }} cannot send its messages. oncemq schedule ls gives the cause."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqscheduleblocked
      - alert: OncemqRouteSuspended
        expr: max without (instance, pod) (oncemq_route_suspended) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            Route {{ $labels.route }} takes no messages, because its owner lacks a permission. See oncemq route ls.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqroutesuspended
      # Each node has the reports of its own clients. The range lasts until a relay that has failed over reports again.
      - alert: OncemqOutboxBlocked
        expr: max without (instance, pod) (max_over_time(oncemq_outbox_blocked_age_seconds[2m])) > 900
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: >-
            Messages {{ with $labels.queue }}for {{ . }}{{ else }}without a valid address{{ end }} are blocked in an outbox.
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqoutboxblocked
      # The sum follows a client that tries the nodes in turn. A single refusal leaves the range long before this fires.
      - alert: OncemqClientsRefused
        expr: sum without (instance, pod) (increase(oncemq_client_refusals_total[6m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Clients keep being refused, for the reason {{ $labels.reason }}. oncemq status names them."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqclientsrefused
      - alert: OncemqLoginSourceDown
        expr: oncemq_login_source_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "External users may be unable to log in or fail over. See oncemq check node."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqloginsourcedown
      - alert: OncemqCertificateEnds
        expr: oncemq_cert_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A certificate expires within 14 days."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqcertificateends
      - alert: OncemqHistoryDropped
        expr: delta((max without (instance, pod) (oncemq_history_dropped_total))[30m:1m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "History was dropped early, because {{ $labels.cause }} ran short. See oncemq queue info."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqhistorydropped
      # Only the leader reports the age. The range keeps a failover from ending the alert.
      - alert: OncemqBackupOld
        expr: min without (instance, pod) (last_over_time(oncemq_backup_age_seconds[15m])) > 26 * 3600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "There is no good backup from the last 26 hours. See the log of its timer or job."
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqbackupold
      - alert: OncemqInsecure
        expr: oncemq_insecure == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Other machines can reach a listener without TLS, or safety is off."
          description: *node
          runbook_url: https://github.com/oncemq/oncemq/blob/HEAD/docs/operations/runbook.md#oncemqinsecure
