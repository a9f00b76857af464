apiVersion: 1

providers:
  - name: serverv2
    type: file
    # Changes made in Grafana would be lost: save them as a new dashboard, or edit the file.
    allowUiUpdates: false
    options:
      path: /etc/grafana/provisioning/dashboards
