# Alerts for one cluster. To monitor several, add a cluster label and aggregate by it.
#
# Severity `page` means that players are affected or soon will be; `ticket` can wait until morning. The `look`
# annotation links to the alert's runbook entry. alerts.test.yml shows when each alert fires.

groups:
  - name: cluster
    rules:
      - alert: NodeIsGone
        expr: up{job="serverv2"} == 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          description: "Its players have moved to other nodes. If its process is not running, start it. Otherwise, check its host and the network."
          look: docs/troubleshooting.md#nodeisgone

      - alert: NodeIsNotReady
        expr: serverv2_ready == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance_id }} is not ready"
          description: "The node is rejecting players. Send GET /ready to it to see what it is waiting for."
          look: docs/troubleshooting.md#nodeisnotready

      - alert: ClusterHasNoLeader
        # Nodes that have not joined their cluster yet do not export this metric.
        expr: (max(serverv2_raft_has_leader) or vector(0)) == 0
        for: 30s
        labels: { severity: page }
        annotations:
          summary: "The cluster has no leader"
          description: "Battles are paused and players cannot connect. Start the nodes that are down: an election needs a majority of the voters."
          look: docs/troubleshooting.md#clusterhasnoleader

      - alert: QuorumIsAtRisk
        expr: |
          sum(serverv2_ready) <= floor(max(serverv2_raft_members) / 2) + 1
            and max(serverv2_raft_members) > 2
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "The cluster will lose quorum if one more node fails"
          description: "Only {{ $value }} nodes are ready. Players are not affected yet. Bring the missing nodes back. Do not restart or drain any ready node until they are back."
          look: docs/troubleshooting.md#quorumisatrisk

      - alert: LeadersChangeOften
        expr: increase(serverv2_raft_elections_total[15m]) > 6
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance_id }} reports frequent leader elections"
          description: "Each election pauses battles briefly. Check for packet loss between the nodes, high CPU load and slow disks."
          look: docs/troubleshooting.md#leaderschangeoften

      - alert: NodeIsBehind
        # The node has not applied entries that were committed a minute ago.
        expr: |
          serverv2_raft_index{upto="applied"}
            < on () group_left () max(serverv2_raft_index{upto="committed"} offset 1m)
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance_id }} is more than a minute behind the cluster"
          description: "Its players see stale state, and it cannot replace a failed node. Check its disk, CPU and network."
          look: docs/troubleshooting.md#nodeisbehind

  - name: log
    rules:
      - alert: RequestsAreNotDecided
        expr: |
          sum by (instance_id) (rate(serverv2_raft_proposals_total{outcome=~"busy|unknown"}[5m]))
            / sum by (instance_id) (rate(serverv2_raft_proposals_total[5m])) > 0.01
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $value | humanizePercentage }} of player requests on {{ $labels.instance_id }} are not committed in time"
          description: "Players get errors and retry. Check that the cluster has a leader, then check for slow disks."
          look: docs/troubleshooting.md#requestsarenotdecided

      - alert: AnswersAreSlow
        expr: |
          histogram_quantile(0.99,
            sum by (le, instance_id) (rate(serverv2_raft_proposal_duration_seconds_bucket[5m]))) > 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "p99 response time on {{ $labels.instance_id }} is {{ $value | humanizeDuration }}"
          description: "Players wait after each turn, because a majority of the voters must write it to disk. Check the nodes' disks and the network."
          look: docs/troubleshooting.md#answersareslow

      - alert: DiskIsSlow
        expr: |
          histogram_quantile(0.99,
            sum by (le, instance_id) (rate(serverv2_log_sync_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "p99 disk sync time on {{ $labels.instance_id }} is {{ $value | humanizeDuration }}"
          description: "If a majority of the voters have slow disks, every turn is delayed. Check what else is using the disk, or move the data directory to a faster one."
          look: docs/troubleshooting.md#diskisslow

  - name: players
    rules:
      - alert: PlayersAreNotLetIn
        expr: |
          sum by (instance_id) (increase(serverv2_handshakes_refused_total{reason="AUTHENTICATION_ERROR"}[5m]))
            + sum by (instance_id) (increase(serverv2_sockets_cut_total{reason="no_session"}[5m])) > 20
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance_id }} is failing to accept connecting or reconnecting players"
          description: "Players cannot connect. Check that the cluster has a leader, that the database is reachable, and that the node is below its connection limit."
          look: docs/troubleshooting.md#playersarenotletin

      - alert: PlayersAreNotPaired
        expr: max(serverv2_cluster_queue_size) > 3 and max(serverv2_cluster_queue_wait_seconds) > 60
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} queued players are not being matched"
          description: "The average wait is over a minute. Check that the cluster has a leader and that a pack is active."
          look: docs/troubleshooting.md#playersarenotpaired

      - alert: ConnectionsRunOut
        expr: serverv2_connections / serverv2_connections_max > 0.9
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance_id }} is at {{ $value | humanizePercentage }} of its connection limit"
          description: "It will soon refuse new connections. Add a node, or raise CONNECTIONS_MAX."
          look: docs/troubleshooting.md#connectionsrunout

      - alert: FilesRunOut
        expr: process_open_fds{job="serverv2"} / process_max_fds{job="serverv2"} > 0.95
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance_id }} is near its open file limit"
          description: "It will soon refuse new connections. Raise the hard limit on open files, then restart the node."
          look: docs/troubleshooting.md#filesrunout

      - alert: BattleRulesFail
        expr: increase(serverv2_battle_replica_faults_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "A battle replica failed on {{ $labels.instance_id }} ({{ $labels.fault }})"
          description: "Players are usually not affected, but given_up means that their battle ended without a winner. Find the room in the node's logs."
          look: docs/troubleshooting.md#battlerulesfail

  - name: neighbours
    rules:
      - alert: DatabaseIsAway
        expr: serverv2_database_away == 1
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance_id }} cannot reach the database"
          description: "Players cannot log in or register on this node. Battles continue. Check that the database is running and reachable. The node reconnects automatically."
          look: docs/troubleshooting.md#databaseisaway

      - alert: ReportsPileUp
        expr: max(serverv2_cluster_battle_reports_pending) > 1000
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} battle reports are pending"
          description: "Players cannot see their recent battles. Once 50,000 are pending, new reports are stored without messages. Check the database."
          look: docs/troubleshooting.md#reportspileup

      - alert: RedisIsAway
        expr: serverv2_redis_away == 1 or serverv2_redis_refuses_writes == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance_id }} cannot write to Redis"
          description: "Other services read stale data. Players are not affected. Check that Redis is running, is reachable and has free memory."
          look: docs/troubleshooting.md#redisisaway

      - alert: MirrorIsBehind
        expr: serverv2_mirror_lag_seconds > 30
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The Redis mirror is {{ $value | humanizeDuration }} behind"
          description: "Other services read stale data. Players are not affected. Check the load on Redis and the network to it: it is not keeping up with the cluster's writes."
          look: docs/troubleshooting.md#mirrorisbehind

      - alert: LogLinesAreLost
        expr: increase(serverv2_log_lines_dropped_total[15m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance_id }} is dropping log lines"
          description: "Players are not affected. Check whether the log collector is slow or down, and whether a disk is full."
          look: docs/troubleshooting.md#loglinesarelost

      - alert: PlayersDoNotComeBack
        # Some players never reconnect; the threshold allows for them.
        expr: |
          sum(increase(serverv2_battle_returns_total{outcome="too_late"}[15m]))
            > 10 + sum(increase(serverv2_battle_returns_total{outcome="back"}[15m]))
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Most disconnected players are not reconnecting in time"
          description: "They lose their battles when the grace period expires. Check that clients can reach the other nodes."
          look: docs/troubleshooting.md#playersdonotcomeback

      - alert: BackupIsOld
        # Also fires for a cluster that has never been backed up.
        expr: (max(serverv2_last_backup_timestamp_seconds) or vector(0)) < time() - 2 * 86400
        for: 1d
        labels: { severity: ticket }
        annotations:
          summary: "The last backup is older than two days, or there is none"
          description: "Replication protects against node failures, but not against operator mistakes. Check the job that runs serverv2 backup."
          look: docs/troubleshooting.md#backupisold
