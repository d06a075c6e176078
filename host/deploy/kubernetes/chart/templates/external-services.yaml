{{- $external := .Values.externalAccess }}
{{- if $external.domain }}
{{- range $role := list "super" "validator" }}
{{- $set := dict "root" $ "role" $role }}
{{- range $pod := include "pingward.pods" $set | fromJsonArray }}
{{- $dns := dict "external-dns.alpha.kubernetes.io/hostname" (print $pod "." $external.domain) }}
---
apiVersion: v1
kind: Service
metadata: {{- include "pingward.metadata" (set $set "name" $pod) | nindent 2 }}
  annotations: {{- mergeOverwrite $dns $external.annotations (get $external.annotationsByPod $pod | default dict) | toYaml | nindent 4 }}
spec:
  type: LoadBalancer
  # A super checks the source address and port of a follower. The policy `Cluster` would replace both.
  externalTrafficPolicy: Local
  publishNotReadyAddresses: true
  {{- with $external.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "pingward.selector" $set | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - {name: nodes, port: 7001, targetPort: nodes, appProtocol: tcp}
{{- end }}
{{- end }}
{{- end }}
