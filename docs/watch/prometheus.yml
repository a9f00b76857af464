# Prometheus configuration for `docker compose --profile watch up`. For other deployments, list your nodes in `targets`.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files: [alerts.yml]

# Without an Alertmanager, alerts are displayed but not sent. To use yours:
#
# alerting:
#   alertmanagers:
#     - static_configs: [{ targets: ["alertmanager:9093"] }]

scrape_configs:
  # The alert rules and the dashboard select this job name. For nodes with TLS_CERTS, add `scheme: https`.
  - job_name: serverv2
    static_configs:
      - targets: ["game1:8102", "game2:8102", "game3:8102"]
