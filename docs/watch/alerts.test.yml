# Tests the thresholds and durations of the alerts on invented series: `promtool test rules docs/watch/alerts.test.yml`.
# `make alerts` tests them on real nodes, with shorter durations.
#
# For per-node alerts, game1 is healthy and game2 is not, so only game2 may be in the result. For cluster-wide alerts,
# the cluster is healthy for the first ten minutes.

rule_files: [alerts.yml]
evaluation_interval: 30s

tests:
  - name: a node dies
    interval: 15s
    input_series:
      - { series: 'up{job="serverv2", instance="game1:8102"}', values: "1x40" }
      - { series: 'up{job="serverv2", instance="game2:8102"}', values: "0x40" }
    promql_expr_test:
      - expr: sum by (instance) (ALERTS{alertname="NodeIsGone", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{instance="game2:8102"}', value: 1 }]

  - name: a node is not ready
    interval: 15s
    input_series:
      - { series: 'serverv2_ready{job="serverv2", instance_id="game1"}', values: "1x40" }
      - { series: 'serverv2_ready{job="serverv2", instance_id="game2"}', values: "0x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="NodeIsNotReady", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: the leader is lost, and no other is elected
    interval: 15s
    input_series:
      - { series: 'serverv2_raft_has_leader{job="serverv2", instance_id="game1"}', values: "1x40 0x40" }
      - { series: 'serverv2_raft_has_leader{job="serverv2", instance_id="game2"}', values: "1x20 0x60" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ClusterHasNoLeader", alertstate="firing"})
        eval_time: 10m
      - expr: count(ALERTS{alertname="ClusterHasNoLeader", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: nodes that start without a quorum export no leader metric
    interval: 15s
    input_series:
      - { series: 'serverv2_ready{job="serverv2", instance_id="game1"}', values: "0x40" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ClusterHasNoLeader", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: one of three voters is lost, and learners do not make up for it
    interval: 15s
    input_series:
      - { series: 'serverv2_raft_member_live{job="serverv2", node_id="1", role="voter"}', values: "1x80" }
      - { series: 'serverv2_raft_member_live{job="serverv2", node_id="2", role="voter"}', values: "1x80" }
      - { series: 'serverv2_raft_member_live{job="serverv2", node_id="3", role="voter"}', values: "1x40 0x40" }
      - { series: 'serverv2_raft_member_live{job="serverv2", node_id="4", role="learner"}', values: "1x80" }
      - { series: 'serverv2_raft_member_live{job="serverv2", node_id="5", role="learner"}', values: "1x80" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorumIsAtRisk", alertstate="firing"})
        eval_time: 10m
      - expr: sum by (node_id) (ALERTS{alertname="QuorumIsAtRisk", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{node_id="3"}', value: 1 }]

  - name: a rolling restart takes three minutes, with no scrape between two restarts
    interval: 15s
    input_series:
      - { series: 'serverv2_raft_member_live{job="serverv2", node_id="1", role="voter"}', values: "0x3 1x12" }
      - { series: 'serverv2_raft_member_live{job="serverv2", node_id="2", role="voter"}', values: "1x3 0x3 1x8" }
      - { series: 'serverv2_raft_member_live{job="serverv2", node_id="3", role="voter"}', values: "1x7 0x3 1x4" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="QuorumIsAtRisk", alertstate="firing"})
        eval_time: 2m30s

  - name: a node restarts each minute, and another three times
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="serverv2", instance_id="game1"}', values: "1+1x3 4x12" }
      - { series: 'process_start_time_seconds{job="serverv2", instance_id="game2"}', values: "1+1x15" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="NodeRestartsOften", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: a node sees a failover each minute
    interval: 1m
    input_series:
      - { series: 'serverv2_raft_failovers_total{job="serverv2", instance_id="game1"}', values: "1x20" }
      - { series: 'serverv2_raft_failovers_total{job="serverv2", instance_id="game2"}', values: "1+1x20" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="LeadersChangeOften", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: a node applies entries more slowly than the cluster commits them
    interval: 15s
    input_series:
      - { series: 'serverv2_raft_index{job="serverv2", instance_id="game1", upto="committed"}', values: "1000+1000x40" }
      - { series: 'serverv2_raft_index{job="serverv2", instance_id="game1", upto="applied"}', values: "900+1000x40" }
      - { series: 'serverv2_raft_index{job="serverv2", instance_id="game2", upto="committed"}', values: "1000+500x40" }
      - { series: 'serverv2_raft_index{job="serverv2", instance_id="game2", upto="applied"}', values: "1000+500x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="NodeIsBehind", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: one request in twenty is not committed in time
    interval: 15s
    input_series:
      - { series: 'serverv2_raft_proposals_total{job="serverv2", instance_id="game1", outcome="acknowledged"}', values: "0+1000x80" }
      - { series: 'serverv2_raft_proposals_total{job="serverv2", instance_id="game1", outcome="busy"}', values: "0+1x80" }
      - { series: 'serverv2_raft_proposals_total{job="serverv2", instance_id="game2", outcome="acknowledged"}', values: "0+95x80" }
      - { series: 'serverv2_raft_proposals_total{job="serverv2", instance_id="game2", outcome="unknown"}', values: "0+5x80" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="RequestsAreNotDecided", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: responses take two seconds
    interval: 15s
    input_series:
      - { series: 'serverv2_raft_proposal_duration_seconds_bucket{job="serverv2", instance_id="game1", le="0.1"}', values: "0+100x80" }
      - { series: 'serverv2_raft_proposal_duration_seconds_bucket{job="serverv2", instance_id="game1", le="2"}', values: "0+100x80" }
      - { series: 'serverv2_raft_proposal_duration_seconds_bucket{job="serverv2", instance_id="game1", le="+Inf"}', values: "0+100x80" }
      - { series: 'serverv2_raft_proposal_duration_seconds_bucket{job="serverv2", instance_id="game2", le="0.1"}', values: "0+50x80" }
      - { series: 'serverv2_raft_proposal_duration_seconds_bucket{job="serverv2", instance_id="game2", le="2"}', values: "0+100x80" }
      - { series: 'serverv2_raft_proposal_duration_seconds_bucket{job="serverv2", instance_id="game2", le="+Inf"}', values: "0+100x80" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="AnswersAreSlow", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: a disk takes half a second to sync
    interval: 15s
    input_series:
      - { series: 'serverv2_log_sync_duration_seconds_bucket{job="serverv2", instance_id="game1", le="0.01"}', values: "0+100x80" }
      - { series: 'serverv2_log_sync_duration_seconds_bucket{job="serverv2", instance_id="game1", le="0.5"}', values: "0+100x80" }
      - { series: 'serverv2_log_sync_duration_seconds_bucket{job="serverv2", instance_id="game1", le="+Inf"}', values: "0+100x80" }
      - { series: 'serverv2_log_sync_duration_seconds_bucket{job="serverv2", instance_id="game2", le="0.01"}', values: "0+50x80" }
      - { series: 'serverv2_log_sync_duration_seconds_bucket{job="serverv2", instance_id="game2", le="0.5"}', values: "0+100x80" }
      - { series: 'serverv2_log_sync_duration_seconds_bucket{job="serverv2", instance_id="game2", le="+Inf"}', values: "0+100x80" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="DiskIsSlow", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: players reconnect and no session can be opened
    interval: 15s
    input_series:
      - { series: 'serverv2_handshakes_refused_total{job="serverv2", instance_id="game1", reason="AUTHENTICATION_ERROR"}', values: "0+9x40" }
      - { series: 'serverv2_handshakes_invalid_total{job="serverv2", instance_id="game1"}', values: "0+9x40" }
      - { series: 'serverv2_handshakes_invalid_total{job="serverv2", instance_id="game2"}', values: "0x40" }
      - { series: 'serverv2_handshakes_refused_total{job="serverv2", instance_id="game1", reason="INVALID_TOKEN"}', values: "0+9x40" }
      - { series: 'serverv2_sockets_cut_total{job="serverv2", instance_id="game1", reason="no_session"}', values: "0x40" }
      - { series: 'serverv2_handshakes_refused_total{job="serverv2", instance_id="game2", reason="AUTHENTICATION_ERROR"}', values: "0+1x40" }
      - { series: 'serverv2_sockets_cut_total{job="serverv2", instance_id="game2", reason="no_session"}', values: "0+1x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="PlayersAreNotLetIn", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: matchmaking stalls
    interval: 15s
    input_series:
      - { series: 'serverv2_cluster_queue_stalled_seconds{job="serverv2", instance_id="game1"}', values: "2x40 70+15x40" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="PlayersAreNotPaired", alertstate="firing"})
        eval_time: 10m
      - expr: count(ALERTS{alertname="PlayersAreNotPaired", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: a node is near its connection limit
    interval: 15s
    input_series:
      - { series: 'serverv2_connections{job="serverv2", instance_id="game1"}', values: "17000x40" }
      - { series: 'serverv2_connections_max{job="serverv2", instance_id="game1"}', values: "20000x40" }
      - { series: 'serverv2_connections{job="serverv2", instance_id="game2"}', values: "19000x40" }
      - { series: 'serverv2_connections_max{job="serverv2", instance_id="game2"}', values: "20000x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="ConnectionsRunOut", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: a node is near its open file limit
    interval: 15s
    input_series:
      - { series: 'process_open_fds{job="serverv2", instance_id="game1"}', values: "900x40" }
      - { series: 'process_max_fds{job="serverv2", instance_id="game1"}', values: "1024x40" }
      - { series: 'process_open_fds{job="serverv2", instance_id="game2"}', values: "1000x40" }
      - { series: 'process_max_fds{job="serverv2", instance_id="game2"}', values: "1024x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="FilesRunOut", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: a node stays at its capacity
    interval: 15s
    input_series:
      - { series: 'serverv2_load_ratio{job="serverv2", instance_id="game1"}', values: "0.5x24 1x16" }
      - { series: 'serverv2_load_ratio{job="serverv2", instance_id="game2"}', values: "0.9x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="NodeIsOverloaded", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: a battle replica is rebuilt
    interval: 15s
    input_series:
      - { series: 'serverv2_battle_replica_faults_total{job="serverv2", instance_id="game1", fault="rebuilt"}', values: "1x40" }
      - { series: 'serverv2_battle_replica_faults_total{job="serverv2", instance_id="game2", fault="rebuilt"}', values: "0x20 1x20" }
    promql_expr_test:
      - expr: sum by (instance_id, fault) (ALERTS{alertname="BattleRulesFail", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{ labels: '{instance_id="game2", fault="rebuilt"}', value: 1 }]

  - name: the database is unreachable from one node
    interval: 15s
    input_series:
      - { series: 'serverv2_database_away{job="serverv2", instance_id="game1"}', values: "0x40" }
      - { series: 'serverv2_database_away{job="serverv2", instance_id="game2"}', values: "1x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="DatabaseIsAway", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: reports stop being written
    interval: 15s
    input_series:
      - { series: 'serverv2_cluster_battle_reports_pending{job="serverv2", instance_id="game1"}', values: "20x40 1001+10x80" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ReportsPileUp", alertstate="firing"})
        eval_time: 10m
      - expr: count(ALERTS{alertname="ReportsPileUp", alertstate="firing"})
        eval_time: 25m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: the receiver of webhooks stops answering
    interval: 15s
    input_series:
      - { series: 'serverv2_cluster_webhook_delay_seconds{job="serverv2", instance_id="game1"}', values: "0+15x80" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="WebhooksAreLate", alertstate="firing"})
        eval_time: 10m
      - expr: count(ALERTS{alertname="WebhooksAreLate", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: Redis is unreachable from one node and rejects writes from another
    interval: 15s
    input_series:
      - { series: 'serverv2_redis_away{job="serverv2", instance_id="game1"}', values: "0x40" }
      - { series: 'serverv2_redis_refuses_writes{job="serverv2", instance_id="game1"}', values: "0x40" }
      - { series: 'serverv2_redis_away{job="serverv2", instance_id="game2"}', values: "1x40" }
      - { series: 'serverv2_redis_refuses_writes{job="serverv2", instance_id="game2"}', values: "0x40" }
      - { series: 'serverv2_redis_away{job="serverv2", instance_id="game3"}', values: "0x40" }
      - { series: 'serverv2_redis_refuses_writes{job="serverv2", instance_id="game3"}', values: "1x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="RedisIsAway", alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{instance_id="game2"}', value: 1 }
          - { labels: '{instance_id="game3"}', value: 1 }

  - name: the mirror falls behind
    interval: 15s
    input_series:
      - { series: 'serverv2_mirror_lag_seconds{job="serverv2", instance_id="game1"}', values: "0x40" }
      - { series: 'serverv2_mirror_lag_seconds{job="serverv2", instance_id="game2"}', values: "31+15x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="MirrorIsBehind", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: a node drops log lines
    interval: 15s
    input_series:
      - { series: 'serverv2_log_lines_dropped_total{job="serverv2", instance_id="game1"}', values: "7x40" }
      - { series: 'serverv2_log_lines_dropped_total{job="serverv2", instance_id="game2"}', values: "0+50x40" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="LogLinesAreLost", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: players stop reconnecting
    interval: 15s
    input_series:
      - { series: 'serverv2_battle_returns_total{job="serverv2", instance_id="game1", outcome="back"}', values: "0+1x80 80x160" }
      - { series: 'serverv2_battle_returns_total{job="serverv2", instance_id="game1", outcome="too_late"}', values: "0x80 0+1x160" }
      - { series: 'serverv2_socket_events_total{job="serverv2", instance_id="game1", event="ready"}', values: "0+2x240" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="PlayersDoNotComeBack", alertstate="firing"})
        eval_time: 20m
      - expr: count(ALERTS{alertname="PlayersDoNotComeBack", alertstate="firing"})
        eval_time: 45m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: a small and a large disk fill up
    interval: 1m
    input_series:
      - { series: 'serverv2_disk_free_bytes{job="serverv2", instance_id="game1"}', values: "100x10 30x10" }
      - { series: 'serverv2_disk_size_bytes{job="serverv2", instance_id="game1"}', values: "400x21" }
      - { series: 'serverv2_disk_reserve_bytes{job="serverv2", instance_id="game1"}', values: "64x21" }
      - { series: 'serverv2_disk_low{job="serverv2", instance_id="game1"}', values: "0x10 1x10" }
      - { series: 'serverv2_disk_free_bytes{job="serverv2", instance_id="game2"}', values: "6000x10 4000x10" }
      - { series: 'serverv2_disk_size_bytes{job="serverv2", instance_id="game2"}', values: "100000x21" }
      - { series: 'serverv2_disk_reserve_bytes{job="serverv2", instance_id="game2"}', values: "512x21" }
      - { series: 'serverv2_disk_low{job="serverv2", instance_id="game2"}', values: "0x21" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="DiskIsFillingUp", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{ labels: '{instance_id="game1"}', value: 1 }]
      - expr: sum by (instance_id) (ALERTS{alertname="DiskIsFillingUp", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance_id="game1"}', value: 1 }, { labels: '{instance_id="game2"}', value: 1 }]
      - expr: sum by (instance_id) (ALERTS{alertname="DiskIsAlmostFull", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance_id="game1"}', value: 1 }]

  - name: one node differs during a rolling restart, and one for good
    interval: 1m
    input_series:
      - { series: 'serverv2_settings_differing{job="serverv2", instance_id="game1"}', values: "0x10 1x10" }
      - { series: 'serverv2_settings_differing{job="serverv2", instance_id="game2"}', values: "2x21" }
    promql_expr_test:
      - expr: sum by (instance_id) (ALERTS{alertname="SettingsDiffer", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]

  - name: the cluster runs out of players
    interval: 1m
    input_series:
      - { series: 'serverv2_cluster_capacity_used{job="serverv2", resource="players"}', values: "8100000x20 9600000x10" }
      - { series: 'serverv2_cluster_capacity_max{job="serverv2", resource="players"}', values: "10000000x31" }
      - { series: 'serverv2_cluster_capacity_used{job="serverv2", resource="rooms"}', values: "39000x31" }
      - { series: 'serverv2_cluster_capacity_max{job="serverv2", resource="rooms"}', values: "50000x31" }
    promql_expr_test:
      - expr: sum by (resource) (ALERTS{alertname="ClusterIsFillingUp", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{resource="players"}', value: 1 }]
      - expr: count(ALERTS{alertname="ClusterIsAlmostFull", alertstate="firing"})
        eval_time: 15m
      - expr: sum by (resource) (ALERTS{alertname="ClusterIsAlmostFull", alertstate="firing"})
        eval_time: 25m
        exp_samples: [{ labels: '{resource="players"}', value: 1 }]

  - name: a certificate for an hour is not renewed, and one for a day is still new
    interval: 1m
    input_series:
      - { series: 'serverv2_certificate_start_timestamp_seconds{job="serverv2", instance_id="game1"}', values: "0x60" }
      - { series: 'serverv2_certificate_expiry_timestamp_seconds{job="serverv2", instance_id="game1"}', values: "86400x60" }
      - { series: 'serverv2_certificate_start_timestamp_seconds{job="serverv2", instance_id="game2"}', values: "0x60" }
      - { series: 'serverv2_certificate_expiry_timestamp_seconds{job="serverv2", instance_id="game2"}', values: "3600x60" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="CertificateExpiresSoon", alertstate="firing"})
        eval_time: 45m
      - expr: sum by (instance_id) (ALERTS{alertname="CertificateExpiresSoon", alertstate="firing"})
        eval_time: 52m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]
      - expr: count(ALERTS{alertname="CertificateIsAboutToExpire", alertstate="firing"})
        eval_time: 52m
      - expr: sum by (instance_id) (ALERTS{alertname="CertificateIsAboutToExpire", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: '{instance_id="game2"}', value: 1 }]
