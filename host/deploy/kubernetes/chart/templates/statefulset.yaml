{{- range $role, $values := include "pingward.roles" . | fromJson }}
{{- $set := dict "root" $ "role" $role "values" $values }}
{{- $name := include "pingward.setName" $set }}
{{- $template := mergeOverwrite (include "pingward.pod" $set | fromYaml) $values.podTemplate }}
{{- $checksum := toJson $template | sha256sum }}
{{- if and (ne $role "follower") (eq $values.updateStrategy "RollingUpdate") }}
  {{- include "pingward.checkRestart" (set $set "checksum" $checksum) }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "pingward.metadata" (set $set "name" $name) | nindent 2 }}
  annotations:
    checksum/pod: {{ quote $checksum }}
spec:
  replicas: {{ $values.replicas }}
  serviceName: {{ $name }}-headless
  # No super is ready without a majority, so no pod may wait for the one before it.
  podManagementPolicy: Parallel
  {{- if eq $values.updateStrategy "OnDelete" }}
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  # Helm 4 can remove only a field that it has set, so the default is written out.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- end }}
  minReadySeconds: {{ int $values.minReadySeconds }}
  selector:
    matchLabels: {{- include "pingward.selector" $set | nindent 6 }}
  template: {{- toYaml $template | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $values.storage.size }}
{{- end }}
