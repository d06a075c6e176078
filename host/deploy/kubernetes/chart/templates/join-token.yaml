{{- range $role, $values := include "pingward.roles" . | fromJson }}
{{- with $values.joinToken }}
{{- $set := dict "root" $ "role" $role }}
---
# The token may be an invitation. A new one restarts no pod, because only new followers need it.
apiVersion: v1
kind: Secret
metadata: {{- include "pingward.metadata" (set $set "name" (print (include "pingward.setName" $set) "-token")) | nindent 2 }}
type: Opaque
data:
  token: {{ trim . | b64enc }}
{{- end }}
{{- end }}
