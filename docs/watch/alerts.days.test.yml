# Tests for alerts that take days to fire. At the interval of alerts.test.yml, every rule would be evaluated 9,000 times.

rule_files: [alerts.yml]
evaluation_interval: 1h

tests:
  - name: no backup for two days
    interval: 1h
    input_series:
      - { series: 'serverv2_last_backup_timestamp_seconds{job="serverv2", instance_id="game1"}', values: "0x80" }
    promql_expr_test:
      - expr: count(ALERTS{alertname="BackupIsOld", alertstate="firing"})
        eval_time: 71h
      - expr: count(ALERTS{alertname="BackupIsOld", alertstate="firing"})
        eval_time: 75h
        exp_samples: [{ labels: "{}", value: 1 }]
