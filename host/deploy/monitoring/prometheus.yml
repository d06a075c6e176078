# An example config for Prometheus, with the addresses that `pingward init` gives to nodes on one machine.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

# Prometheus sends notifications through an Alertmanager:
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: ["127.0.0.1:9093"]

scrape_configs:
  # The name of the job must contain "pingward".
  - job_name: pingward
    static_configs:
      # List the nodes of all roles. Each further cluster needs an entry with another value of `cluster`.
      - targets: ["127.0.0.1:8080", "127.0.0.1:8081", "127.0.0.1:8082"]
        labels:
          cluster: lab
