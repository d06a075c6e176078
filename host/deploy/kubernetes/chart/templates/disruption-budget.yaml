{{- range $role, $values := include "pingward.roles" . | fromJson }}
{{- if $values.disruptionBudget.enabled }}
{{- $set := dict "root" $ "role" $role }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "pingward.metadata" (set $set "name" (include "pingward.setName" $set)) | nindent 2 }}
spec:
  maxUnavailable: {{ $values.disruptionBudget.maxUnavailable }}
  selector:
    matchLabels: {{- include "pingward.selector" $set | nindent 6 }}
{{- end }}
{{- end }}
