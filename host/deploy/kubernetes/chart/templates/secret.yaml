{{- if not .Values.keys.existingSecret }}
{{- $name := include "pingward.keySecret" . }}
{{- /* The keys of pods that were scaled away stay too, because a key owns points. */}}
{{- $keys := (lookup "v1" "Secret" $.Release.Namespace $name).data | default dict }}
{{- range $role, $_ := include "pingward.roles" . | fromJson }}
{{- range $pod := include "pingward.pods" (dict "root" $ "role" $role) | fromJsonArray }}
  {{- $file := print $pod ".key" }}
  {{- $copyName := print $pod "-key" }}
  {{- if not (hasKey $keys $file) }}
    {{- $copy := (lookup "v1" "Secret" $.Release.Namespace $copyName).data | default dict }}
    {{- $_ := set $keys $file (get $copy $file | default (genPrivateKey "ed25519" | b64enc)) }}
  {{- end }}
---
# A rollback gives the shared Secret its older contents, but leaves this copy.
apiVersion: v1
kind: Secret
metadata: {{- include "pingward.metadata" (dict "root" $ "name" $copyName) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
type: Opaque
data: {{- pick $keys $file | toYaml | nindent 2 }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "pingward.metadata" (dict "root" . "name" $name) | nindent 2 }}
  annotations:
    # The volumes outlive the release, and are useless without the keys.
    helm.sh/resource-policy: keep
type: Opaque
data: {{- toYaml $keys | nindent 2 }}
{{- end }}
