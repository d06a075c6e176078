{{- if not .Values.keys.existingSecret }}
{{- $name := include "pingward.keySecret" . }}
{{- /* The keys of pods that were scaled away stay too, because a key owns points. */}}
{{- $keys := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- range $role, $_ := include "pingward.roles" . | fromJson }}
  {{- range include "pingward.pods" (dict "root" $ "role" $role "suffix" ".key") | fromJsonArray }}
    {{- if not (hasKey $keys .) }}{{ $_ := set $keys . (genPrivateKey "ed25519" | b64enc) }}{{ end }}
  {{- end }}
{{- end }}
apiVersion: v1
kind: Secret
metadata: {{- include "pingward.metadata" (dict "root" . "name" $name) | nindent 2 }}
  annotations:
    # The volumes outlive the release, and are useless without the keys.
    helm.sh/resource-policy: keep
type: Opaque
data: {{- toYaml $keys | nindent 2 }}
{{- end }}
