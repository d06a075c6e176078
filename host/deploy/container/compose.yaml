# A whole cluster on one machine, with monitoring. Build the image with ./build, then run `docker compose up`.
# host/docs/install.md describes it.
name: pingward

x-confined: &confined
  restart: unless-stopped
  # A node drains for up to 30 s.
  stop_grace_period: 45s
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  logging: { driver: json-file, options: { max-size: 10m } }

x-node: &node
  <<: *confined
  image: ${PINGWARD_IMAGE:-pingward:0.17.0}
  # An image of this name in a public registry would be somebody else's.
  pull_policy: never
  read_only: true
  tmpfs: [/tmp]
  # With `ready`, `docker compose up --wait` returns when the cluster works.
  healthcheck:
    test: [CMD, /usr/bin/pingward, health, ready]
    interval: 10s
    timeout: 5s
    start_period: 3m

services:
  super-1:
    <<: *node
    environment: { PINGWARD_NODE__NAME: super-1, PINGWARD_LISTEN__ADVERTISE: "super-1:7001" }
    volumes: ["super-1:/var/lib/pingward", "./compose/super.toml:/var/lib/pingward/node.toml:ro,z"]
    ports: ["127.0.0.1:8080:8080"]
  super-2:
    <<: *node
    environment: { PINGWARD_NODE__NAME: super-2, PINGWARD_LISTEN__ADVERTISE: "super-2:7001" }
    volumes: ["super-2:/var/lib/pingward", "./compose/super.toml:/var/lib/pingward/node.toml:ro,z"]
    ports: ["127.0.0.1:8002:8080"]
  super-3:
    <<: *node
    environment: { PINGWARD_NODE__NAME: super-3, PINGWARD_LISTEN__ADVERTISE: "super-3:7001" }
    volumes: ["super-3:/var/lib/pingward", "./compose/super.toml:/var/lib/pingward/node.toml:ro,z"]
    ports: ["127.0.0.1:8003:8080"]

  validator-1:
    <<: *node
    environment: { PINGWARD_NODE__NAME: validator-1, PINGWARD_LISTEN__ADVERTISE: "validator-1:7201" }
    volumes: ["validator-1:/var/lib/pingward", "./compose/validator.toml:/var/lib/pingward/node.toml:ro,z"]
    ports: ["127.0.0.1:8201:8080"]
  validator-2:
    <<: *node
    environment: { PINGWARD_NODE__NAME: validator-2, PINGWARD_LISTEN__ADVERTISE: "validator-2:7201" }
    volumes: ["validator-2:/var/lib/pingward", "./compose/validator.toml:/var/lib/pingward/node.toml:ro,z"]
  validator-3:
    <<: *node
    environment: { PINGWARD_NODE__NAME: validator-3, PINGWARD_LISTEN__ADVERTISE: "validator-3:7201" }
    volumes: ["validator-3:/var/lib/pingward", "./compose/validator.toml:/var/lib/pingward/node.toml:ro,z"]
  validator-4:
    <<: *node
    environment: { PINGWARD_NODE__NAME: validator-4, PINGWARD_LISTEN__ADVERTISE: "validator-4:7201" }
    volumes: ["validator-4:/var/lib/pingward", "./compose/validator.toml:/var/lib/pingward/node.toml:ro,z"]

  follower-1:
    <<: *node
    environment: { PINGWARD_NODE__NAME: follower-1 }
    volumes: ["follower-1:/var/lib/pingward", "./compose/follower.toml:/var/lib/pingward/node.toml:ro,z"]
    ports: ["127.0.0.1:8081:8080"]
  follower-2:
    <<: *node
    environment: { PINGWARD_NODE__NAME: follower-2 }
    volumes: ["follower-2:/var/lib/pingward", "./compose/follower.toml:/var/lib/pingward/node.toml:ro,z"]
  follower-3:
    <<: *node
    environment: { PINGWARD_NODE__NAME: follower-3 }
    volumes: ["follower-3:/var/lib/pingward", "./compose/follower.toml:/var/lib/pingward/node.toml:ro,z"]

  prometheus:
    <<: *confined
    image: docker.io/prom/prometheus:v3.5.0
    read_only: true
    volumes:
      - prometheus:/prometheus
      - ./compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro,z
      - ../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro,z
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    <<: *confined
    image: docker.io/grafana/grafana:12.1.0
    environment:
      # Visitors can only view. There is no account, and so no default password.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_BASIC_ENABLED: "false"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/super.json
    volumes:
      - ./compose/grafana-datasources.yml:/etc/grafana/provisioning/datasources/pingward.yml:ro,z
      - ./compose/grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/pingward.yml:ro,z
      - ../monitoring/dashboards:/etc/grafana/dashboards:ro,z
    ports: ["127.0.0.1:3000:3000"]

volumes:
  super-1:
  super-2:
  super-3:
  validator-1:
  validator-2:
  validator-3:
  validator-4:
  follower-1:
  follower-2:
  follower-3:
  prometheus:
