apiVersion: 1
providers:
  - name: pingward
    type: file
    options:
      path: /etc/grafana/dashboards
