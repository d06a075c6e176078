{{- $metadata := include "pingward.metadata" (dict "root" . "name" (include "pingward.fullname" .) "labels" .Values.monitoring.labels) }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- $metadata | nindent 2 }}
spec:
  # The alert rules need a job whose name contains "pingward", and the label `cluster`.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "pingward.selector" (dict "root" .) | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.monitoring.interval }}
      {{- if .Values.tls.secretName }}
      scheme: https
      tlsConfig: {{ .Values.monitoring.tlsConfig | toJson }}
      {{- end }}
      {{- with .Values.monitoring.tokenSecret }}
      authorization:
        credentials: {name: {{ quote . }}, key: token}
      {{- end }}
      relabelings:
        - targetLabel: cluster
          replacement: {{ quote .Values.clusterId }}
        # A pod keeps its name, but not its address.
        - targetLabel: instance
          sourceLabels: [__meta_kubernetes_pod_name]
{{- end }}
{{- with .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- $metadata | nindent 2 }}
spec:
  groups: {{- (fromYaml .).groups | required "monitoring.rules has no `groups`; pass alerts.yml with --set-file" | toYaml | nindent 4 }}
{{- end }}
