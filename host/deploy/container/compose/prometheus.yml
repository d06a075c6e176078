global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The name of the job must contain "pingward".
  - job_name: pingward
    static_configs:
      - labels:
          cluster: lab
        targets:
          - super-1:8080
          - super-2:8080
          - super-3:8080
          - validator-1:8080
          - validator-2:8080
          - validator-3:8080
          - validator-4:8080
          - follower-1:8080
          - follower-2:8080
          - follower-3:8080
