{{- range $role, $values := include "pingward.roles" . | fromJson }}
{{- $set := dict "root" $ "role" $role "values" $values }}
{{- $name := include "pingward.setName" $set }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "pingward.metadata" (set $set "name" $name) | nindent 2 }}
spec:
  replicas: {{ $values.replicas }}
  serviceName: {{ $name }}-headless
  # No super is ready without a majority, so no pod may wait for the one before it.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int $values.minReadySeconds }}
  selector:
    matchLabels: {{- include "pingward.selector" $set | nindent 6 }}
  template: {{- mergeOverwrite (include "pingward.pod" $set | fromYaml) $values.podTemplate | toYaml | nindent 4 }}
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
