# The manual is host/docs/kubernetes.md.

# Name of the pingward cluster. It cannot change after the installation.
clusterId: lab

image:
  # No registry has the image: build it, and push it to your own.
  repository: pingward
  # Empty = the chart's appVersion.
  tag: ""
  # `sha256:…`; it takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

keys:
  # A Secret with one entry for each pod, such as `pingward-super-0.key`. Empty = the chart generates the keys.
  # Argo CD and `helm template` need this value, because they would generate other keys each time.
  existingSecret: ""

tls:
  # A Secret of the type kubernetes.io/tls, with which all pods serve their API and console. Empty = no TLS.
  secretName: ""

supers:
  # Three tolerate one failure, and five tolerate two. 0 in a release of followers.
  replicas: 3
  # Sections of node.toml, such as `round: {interval_ms: 5000}`. config-keys.yaml lists all keys.
  # Cluster settings and policies apply without a restart.
  config: {}
  # A ConfigMap with your own components, which appear in /policies.
  policyConfigMap: ""
  # Kubernetes allows no change of `storage` after the installation.
  storage:
    size: 10Gi
    # Empty = the default class.
    className: ""
  # The requests of all roles cover a flood of reads: see "Memory" in the manual's page "Performance".
  # With more than 20,000 followers, set `config.listen.max_followers`, and add 25 KiB of memory for each.
  # Set no CPU limit: a throttled super is late, which makes rounds suspect.
  resources:
    requests: {cpu: 250m, memory: 1Gi}
  # Whether the pods run on different machines: `preferred`, `required` or `none`.
  antiAffinity: preferred
  # Pause between two pods of a rolling restart. Followers reconnect in this time, and a changed config arrives.
  minReadySeconds: 45
  # `RollingUpdate`, or `OnDelete`: an upgrade then restarts no pod, and you delete them one at a time.
  updateStrategy: RollingUpdate
  disruptionBudget:
    enabled: true
    maxUnavailable: 1
  # Additional entries, as in a pod.
  env: []
  volumes: []
  volumeMounts: []
  # Merged into the pod template, such as `spec: {nodeSelector: {disk: ssd}}`. Lists are replaced.
  podTemplate: {}
  # Merged into the container, such as `startupProbe: {failureThreshold: 900}`.
  container: {}

# The keys have the same meaning as for supers.
validators:
  # Only records and statements need validators. Four tolerate one failure.
  replicas: 0
  config: {}
  storage:
    size: 10Gi
    className: ""
  resources:
    requests: {cpu: 100m, memory: 384Mi}
  antiAffinity: preferred
  minReadySeconds: 10
  updateStrategy: RollingUpdate
  disruptionBudget:
    enabled: true
    maxUnavailable: 1
  env: []
  volumes: []
  volumeMounts: []
  podTemplate: {}
  container: {}

# Followers are a release of their own, with `supers.replicas: 0`.
followers:
  replicas: 0
  # Either the output of `pingward token create follower --uses N`. It is secret: pass it with --set-file …
  joinToken: ""
  # … or, in an open network, the supers of the cluster `clusterId`, each `HOST:PORT` or `KEY@HOST:PORT`.
  supers: []
  config: {}
  storage:
    size: 2Gi
    className: ""
  resources:
    requests: {cpu: 20m, memory: 384Mi}
  antiAffinity: preferred
  minReadySeconds: 0
  updateStrategy: RollingUpdate
  disruptionBudget:
    enabled: false
    maxUnavailable: 1
  env: []
  volumes: []
  volumeMounts: []
  podTemplate: {}
  container: {}

# One load balancer for each super and validator, for followers outside of Kubernetes.
externalAccess:
  # Each pod advertises POD.DOMAIN:7001. Empty = no access from outside.
  domain: ""
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  annotations: {}
  # Further annotations by the name of the pod, such as a fixed IP address.
  annotationsByPod: {}

# These objects need the Prometheus Operator.
monitoring:
  podMonitor: false
  interval: 15s
  # For `rest: {public: false}` in `supers.config`: a Secret whose entry `token` is the token of an auditor.
  tokenSecret: ""
  # For `tls.secretName`: how Prometheus checks the certificate, with `serverName` and, for a private authority, `ca`.
  tlsConfig: {}
  # Content of a PrometheusRule: --set-file monitoring.rules=host/deploy/monitoring/alerts.yml
  rules: ""
  # The labels by which your Prometheus selects both objects.
  labels: {}

log:
  filter: ""
  # `text` or `json`.
  format: text

# Prefix of all names, at most 19 characters. Empty = the name of the release.
fullnameOverride: ""
commonLabels: {}
# DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
# Whether the pods listen on IPv6 too.
ipv6: false
# Further objects, such as an Ingress or a NetworkPolicy. They can contain templates.
extraObjects: []
