image: {repository: registry.example.org/pingward, tag: "1", pullSecrets: [registry]}
tls: {secretName: ward-tls}
supers:
  replicas: 5
  config:
    cluster: {accept_versions: ">=0.1, <0.3", admission: invited}
    rest: {public: false, admin_token: false}
    history: {max_bytes: 5000000000}
    notify: {command: [/bin/page, "a \"quoted\"\nline \\ {{ é }}"]}
    round: {require_declared_port: false, interval_ms: null}
    policy: {ban: {config: {warn: 2, suspend: 3, ban: 5, ban_rounds: 1000000}}}
  policyConfigMap: policies
  storage: {className: fast}
  antiAffinity: required
  env: [{name: PINGWARD_NOTIFY__WEBHOOK, valueFrom: {secretKeyRef: {name: chat, key: url}}}]
  volumes: [{name: backups, emptyDir: {}}]
  volumeMounts: [{name: backups, mountPath: /backups}]
  podTemplate: {spec: {nodeSelector: {disk: ssd}}}
  container: {startupProbe: {failureThreshold: 900}}
validators: {replicas: 4, antiAffinity: none}
externalAccess:
  domain: ward.example.org
  loadBalancerClass: example.org/balancer
  loadBalancerSourceRanges: [192.0.2.0/24]
  annotations: {example.org/kind: network}
  annotationsByPod: {ward-super-0: {example.org/address: 192.0.2.7}}
monitoring: {podMonitor: true, labels: {release: prometheus}, tokenSecret: auditor, tlsConfig: {serverName: ward.example.org}}
log: {filter: "supernode=debug,warn", format: json}
commonLabels: {team: network}
ipv6: true
extraObjects:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-extra"}}
