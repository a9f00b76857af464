# Alerts for one cluster. To monitor several, add a cluster label and aggregate by it.
#
# Severity `page` means that players are affected or soon will be; `ticket` can wait until morning. The `look`
# annotation links to the alert's runbook entry. `make alerts` produces the cause of each alert on real nodes.
#
# Every selector and every alert has the label job="serverv2", so that the rules and the dashboard also work in a
# Prometheus that has other jobs.

groups:
  - name: cluster
    rules:
      - alert: NodeIsGone
        # Except a target whose node has been removed, or has moved to another target, within the last day.
        expr: |
          up{job="serverv2"} == 0 unless on (instance) (
            last_over_time(serverv2_node_info{job="serverv2"}[1d])
              and on () serverv2_raft_member_live{job="serverv2"}
              unless on (instance) (
                last_over_time(serverv2_node_info{job="serverv2"}[1d])
                  and on (node_id) (
                    serverv2_raft_member_live{job="serverv2"} unless on (node_id) serverv2_node_info{job="serverv2"}
                  )
              )
          )
        for: 1m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: "Its players have moved to other nodes. If its process is not running, start it. Otherwise, check its host and the network."
          look: docs/troubleshooting.md#nodeisgone

      - alert: NodeIsNotReady
        # Except a node that is not a member: it has been removed, or waits to be added.
        expr: |
          serverv2_ready{job="serverv2"} == 0 unless on (instance) (
            serverv2_node_info{job="serverv2"}
              and on () serverv2_raft_member_live{job="serverv2"}
              unless on (node_id) serverv2_raft_member_live{job="serverv2"}
          )
        for: 2m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is not ready"
          description: "The node is rejecting players. Send GET /ready to it to see what it is waiting for."
          look: docs/troubleshooting.md#nodeisnotready

      - alert: ClusterHasNoLeader
        # Nodes that have not joined their cluster yet do not export this metric.
        expr: (max(serverv2_raft_has_leader{job="serverv2"}) or vector(0)) == 0
        for: 30s
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "The cluster has no leader"
          description: "Battles are paused and players cannot connect. Start the nodes that are down: an election needs a majority of the voters."
          look: docs/troubleshooting.md#clusterhasnoleader

      - alert: QuorumIsAtRisk
        # One alert per dead voter, so that the downtimes of a rolling restart do not add up. Learners do not count.
        expr: |
          max by (node_id) (serverv2_raft_member_live{job="serverv2", role="voter"}) == 0
            and on () sum(max by (node_id) (serverv2_raft_member_live{job="serverv2", role="voter"}))
              <= floor(count(max by (node_id) (serverv2_raft_member_live{job="serverv2", role="voter"})) / 2) + 1
        for: 2m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "The cluster will lose quorum if one more voter fails"
          description: "The voter with id {{ $labels.node_id }} is down. Players are not affected yet. Bring it back, and do not restart or drain any other voter until then."
          look: docs/troubleshooting.md#quorumisatrisk

      - alert: LeadersChangeOften
        # The leadership transfers of a rolling restart are not failovers.
        expr: increase(serverv2_raft_failovers_total{job="serverv2"}[15m]) > 6
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} reports frequent leader elections"
          description: "Each election pauses battles briefly. Check for packet loss between the nodes, high CPU load and slow disks."
          look: docs/troubleshooting.md#leaderschangeoften

      - alert: NodeRestartsOften
        # A node that is restarted after each crash is never down for long enough to count as gone. Rotating a secret
        # takes up to three restarts.
        expr: changes(process_start_time_seconds{job="serverv2"}[15m]) > 4
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} has restarted {{ $value }} times in 15 minutes"
          description: "Its players are disconnected each time. Read the last log line before each start."
          look: docs/troubleshooting.md#noderestartsoften

      - alert: NodeIsBehind
        # The node has not applied entries that were committed a minute ago. A removed node receives none.
        expr: |
          serverv2_raft_index{job="serverv2", upto="applied"}
            < on () group_left () max(serverv2_raft_index{job="serverv2", upto="committed"} offset 1m)
            unless on (instance) serverv2_state{job="serverv2", state="removed"} == 1
        for: 2m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is more than a minute behind the cluster"
          description: "Its players see stale state, and it cannot replace a failed node. Check its disk, CPU and network."
          look: docs/troubleshooting.md#nodeisbehind

      - alert: SettingsDiffer
        # The delay leaves time for a rolling restart that changes a setting.
        expr: serverv2_settings_differing{job="serverv2"} > 0
        for: 15m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is set up differently from the other nodes"
          description: "The result of a request can depend on the node. The console and serverv2 cluster status name the settings. Correct them, and restart the node."
          look: docs/troubleshooting.md#settingsdiffer

  - name: log
    rules:
      # The windows of this alert and the next are shorter than `for`, so that one failover cannot fire them.
      - alert: RequestsAreNotDecided
        expr: |
          sum by (instance_id) (rate(serverv2_raft_proposals_total{job="serverv2", outcome=~"busy|unknown"}[2m]))
            / sum by (instance_id) (rate(serverv2_raft_proposals_total{job="serverv2"}[2m])) > 0.01
        for: 5m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $value | humanizePercentage }} of player requests on {{ $labels.instance_id }} are not committed in time"
          description: "Players get errors and retry. Check that the cluster has a leader, then check for slow disks."
          look: docs/troubleshooting.md#requestsarenotdecided

      - alert: AnswersAreSlow
        expr: |
          histogram_quantile(0.99,
            sum by (le, instance_id) (rate(serverv2_raft_proposal_duration_seconds_bucket{job="serverv2"}[2m]))) > 1
        for: 5m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "p99 response time on {{ $labels.instance_id }} is {{ $value | humanizeDuration }}"
          description: "Players wait after each turn, because a majority of the voters must write it to disk. Check the nodes' disks and the network."
          look: docs/troubleshooting.md#answersareslow

      - alert: DiskIsSlow
        # A sync that never returns is not in the histogram, but the node goes on applying entries.
        expr: |
          histogram_quantile(0.99,
            sum by (le, instance_id) (rate(serverv2_log_sync_duration_seconds_bucket{job="serverv2"}[5m]))) > 0.25
            or sum by (instance_id) (increase(serverv2_log_sync_duration_seconds_count{job="serverv2"}[2m])) == 0
              and sum by (instance_id) (increase(serverv2_raft_entries_applied_total{job="serverv2"}[2m])) > 0
        for: 10m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "Disk syncs on {{ $labels.instance_id }} {{ if eq $value 0.0 }}do not return{{ else }}take {{ $value | humanizeDuration }} (p99){{ end }}"
          description: "If a majority of the voters have slow disks, every turn is delayed. Check what else is using the disk, or move the data directory to a faster one."
          look: docs/troubleshooting.md#diskisslow

      - alert: DiskIsFillingUp
        expr: |
          serverv2_disk_free_bytes{job="serverv2"} < 2 * serverv2_disk_reserve_bytes{job="serverv2"}
            or serverv2_disk_free_bytes{job="serverv2"} < 0.05 * serverv2_disk_size_bytes{job="serverv2"}
        for: 5m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} has {{ $value | humanize1024 }}B of disk space left"
          description: "Once only the reserve is left, the cluster refuses new battles. Enlarge the disk, or remove other files from it."
          look: docs/troubleshooting.md#diskisfillingup

      - alert: DiskIsAlmostFull
        expr: serverv2_disk_low{job="serverv2"} == 1
        for: 30s
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is short of disk space"
          description: "The cluster refuses new battles, accounts and uploads, and the node exits if its disk fills up. Enlarge the disk, or remove other files from it. No restart is needed."
          look: docs/troubleshooting.md#diskisalmostfull

  - name: players
    rules:
      - alert: PlayersAreNotLetIn
        # Attempts that fail because of the client do not count, and neither does the short burst of one failover.
        expr: |
          sum by (instance_id) (increase(serverv2_handshakes_refused_total{job="serverv2", reason="AUTHENTICATION_ERROR"}[1m]))
            + sum by (instance_id) (increase(serverv2_sockets_cut_total{job="serverv2", reason="no_session"}[1m]))
            - sum by (instance_id) (increase(serverv2_handshakes_invalid_total{job="serverv2"}[1m])) > 4
        for: 2m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is failing to accept connecting or reconnecting players"
          description: "Players cannot connect. Check that the cluster has a leader, that the database is reachable, and that the node is below its connection limit."
          look: docs/troubleshooting.md#playersarenotletin

      - alert: NodeIsOverloaded
        expr: avg_over_time(serverv2_load_ratio{job="serverv2"}[2m]) > 0.8
        for: 5m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is at its capacity"
          description: "Running battles continue, but new ones wait if all nodes are this busy. Add a node, or give this one more CPU."
          look: docs/troubleshooting.md#nodeisoverloaded

      - alert: PlayersAreNotPaired
        # Waiting for an opponent, or for one with a similar rating, is not a fault.
        expr: |
          max(serverv2_cluster_has_pack{job="serverv2"}) == 0
            or max(serverv2_cluster_queue_stalled_seconds{job="serverv2"}) > 60
        for: 2m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "Players are not being matched"
          description: "No pack is available, or players have waited for over a minute for a reason other than the lack of an opponent. Check that a pack is active and that the cluster is below its limit of rooms."
          look: docs/troubleshooting.md#playersarenotpaired

      - alert: ConnectionsRunOut
        expr: serverv2_connections{job="serverv2"} / serverv2_connections_max{job="serverv2"} > 0.9
        for: 2m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is at {{ $value | humanizePercentage }} of its connection limit"
          description: "It will soon refuse new connections. Add a node, or raise CONNECTIONS_MAX."
          look: docs/troubleshooting.md#connectionsrunout

      - alert: FilesRunOut
        expr: process_open_fds{job="serverv2"} / process_max_fds{job="serverv2"} > 0.95
        for: 2m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is near its open file limit"
          description: "It will soon refuse new connections. Raise the hard limit on open files, then restart the node."
          look: docs/troubleshooting.md#filesrunout

      - alert: BattleRulesFail
        expr: increase(serverv2_battle_replica_faults_total{job="serverv2"}[1h]) > 0
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "A battle replica failed on {{ $labels.instance_id }} ({{ $labels.fault }})"
          description: "Players are usually not affected, but given_up means that their battle ended without a winner. Find the room in the node's logs."
          look: docs/troubleshooting.md#battlerulesfail

  - name: neighbours
    rules:
      - alert: DatabaseIsAway
        expr: serverv2_database_away{job="serverv2"} == 1
        for: 2m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} cannot reach the database"
          description: "Players cannot log in or register on this node. Battles continue. Check that the database is running and reachable. The node reconnects automatically."
          look: docs/troubleshooting.md#databaseisaway

      - alert: ReportsPileUp
        expr: max(serverv2_cluster_battle_reports_pending{job="serverv2"}) > 1000
        for: 10m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "{{ $value }} battle reports are pending"
          description: "Players cannot see their recent battles. Once 50,000 are pending, new reports are stored without messages. Check the database."
          look: docs/troubleshooting.md#reportspileup

      - alert: WebhooksAreLate
        expr: max(serverv2_cluster_webhook_delay_seconds{job="serverv2"}) > 600
        for: 5m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "A webhook has not been delivered for {{ $value | humanizeDuration }}"
          description: "Players may not learn that it is their turn. An event is dropped after a day. Check the receiver at WEBHOOK_URL."
          look: docs/troubleshooting.md#webhooksarelate

      - alert: RedisIsAway
        expr: serverv2_redis_away{job="serverv2"} == 1 or serverv2_redis_refuses_writes{job="serverv2"} == 1
        for: 5m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} cannot write to Redis"
          description: "Other services read stale data. Players are not affected. Check that Redis is running, is reachable and has free memory."
          look: docs/troubleshooting.md#redisisaway

      - alert: MirrorIsBehind
        # RedisIsAway covers a Redis that stays unreachable.
        expr: |
          serverv2_mirror_lag_seconds{job="serverv2"} > 30
            unless min_over_time(serverv2_redis_away{job="serverv2"}[2m]) == 1
        for: 5m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "The Redis mirror is {{ $value | humanizeDuration }} behind"
          description: "Other services read stale data. Players are not affected. Check the load on Redis and the network to it: it is not keeping up with the cluster's writes."
          look: docs/troubleshooting.md#mirrorisbehind

      - alert: LogLinesAreLost
        expr: increase(serverv2_log_lines_dropped_total{job="serverv2"}[15m]) > 0
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "{{ $labels.instance_id }} is dropping log lines"
          description: "Players are not affected. Check whether the log collector is slow or down, and whether a disk is full."
          look: docs/troubleshooting.md#loglinesarelost

      - alert: PlayersDoNotComeBack
        # Players also leave battles by closing their client. So most disconnects must be final, and either end more than
        # half of all battles (each has two `ready` events), or coincide with the loss or restart of a node.
        expr: |
          sum(increase(serverv2_battle_returns_total{job="serverv2", outcome="too_late"}[15m]))
              > 10 + sum(increase(serverv2_battle_returns_total{job="serverv2", outcome="back"}[15m]))
            and (
              sum(increase(serverv2_battle_returns_total{job="serverv2", outcome="too_late"}[15m]))
                  > sum(increase(serverv2_socket_events_total{job="serverv2", event="ready"}[15m])) / 4
                or min(min_over_time(serverv2_raft_member_live{job="serverv2"}[15m])) == 0
                or sum(changes(process_start_time_seconds{job="serverv2"}[15m])) > 0
            )
        for: 5m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "Most disconnected players are not reconnecting in time"
          description: "They lose their battles when the grace period expires. Check that clients can reach the other nodes."
          look: docs/troubleshooting.md#playersdonotcomeback

      - alert: BackupIsOld
        # Also fires for a cluster that has never been backed up. A backup still counts after its node has gone.
        expr: |
          (max(last_over_time(serverv2_last_backup_timestamp_seconds{job="serverv2"}[2d])) or vector(0))
            < time() - 2 * 86400
        for: 1d
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "The last backup is older than two days, or there is none"
          description: "Replication protects against node failures, but not against operator mistakes. Check the job that runs serverv2 backup."
          look: docs/troubleshooting.md#backupisold

  - name: limits
    rules:
      - alert: ClusterIsFillingUp
        expr: |
          max by (resource) (serverv2_cluster_capacity_used{job="serverv2"}
            / serverv2_cluster_capacity_max{job="serverv2"}) > 0.8
        for: 10m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "The cluster is at {{ $value | humanizePercentage }} of its limit of {{ $labels.resource }}"
          description: "The limit is fixed, and more nodes do not raise it. The runbook says how to free each resource."
          look: docs/troubleshooting.md#clusterisfillingup

      - alert: ClusterIsAlmostFull
        expr: |
          max by (resource) (serverv2_cluster_capacity_used{job="serverv2"}
            / serverv2_cluster_capacity_max{job="serverv2"}) > 0.95
        for: 1m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "The cluster is at {{ $value | humanizePercentage }} of its limit of {{ $labels.resource }}"
          description: "At the limit, requests are refused or reports are lost. The runbook says how to free each resource."
          look: docs/troubleshooting.md#clusterisalmostfull

  - name: certificates
    rules:
      # The margins follow the lifetime, because ACME clients and cert-manager renew when a third of it is left.
      - alert: CertificateExpiresSoon
        expr: |
          serverv2_certificate_expiry_timestamp_seconds{job="serverv2"} - time() < clamp_max(
            (serverv2_certificate_expiry_timestamp_seconds{job="serverv2"}
              - serverv2_certificate_start_timestamp_seconds{job="serverv2"}) / 4,
            30 * 86400)
        for: 5m
        labels: { severity: ticket, job: serverv2 }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance_id }} has {{ $value | humanizeDuration }} left"
          description: "Renew it, or find out why the automatic renewal failed. The node loads the new files without a restart."
          look: docs/troubleshooting.md#certificateexpiressoon

      - alert: CertificateIsAboutToExpire
        expr: |
          serverv2_certificate_expiry_timestamp_seconds{job="serverv2"} - time() < clamp_max(
            (serverv2_certificate_expiry_timestamp_seconds{job="serverv2"}
              - serverv2_certificate_start_timestamp_seconds{job="serverv2"}) / 10,
            3 * 86400)
        for: 5m
        labels: { severity: page, job: serverv2 }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance_id }} has {{ $value | humanizeDuration }} left"
          description: "Once it has expired, clients or other nodes cannot connect. Renew it now. The node loads the new files without a restart."
          look: docs/troubleshooting.md#certificateisabouttoexpire
