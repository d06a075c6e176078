{{- range $role, $values := include "pingward.roles" . | fromJson }}
{{- if not $values.joinToken }}
{{- $set := dict "root" $ "role" $role }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "pingward.metadata" (set $set "name" (include "pingward.setName" $set)) | nindent 2 }}
data:
  node.toml: |
    {{- range $section, $keys := include "pingward.config" $set | fromJson }}
    [{{ $section }}]
    {{- range $key, $value := $keys }}
    {{- if not (kindIs "invalid" $value) }}
    {{ $key }} = {{ include "pingward.toml" $value }}
    {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
