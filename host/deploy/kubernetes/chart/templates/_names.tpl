{{/* Names, labels and addresses. A "set" is the pods of one role: (dict "root" $ "role" "super"). */}}

{{- define "pingward.fullname" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{/* The roles that have pods, as JSON: their values by the name of the role. */}}
{{- define "pingward.roles" -}}
{{- $roles := dict }}
{{- range $role := list "super" "validator" "follower" }}
  {{- $values := get $.Values (print $role "s") }}
  {{- if int $values.replicas }}{{ $_ := set $roles $role $values }}{{ end }}
{{- end }}
{{- toJson $roles }}
{{- end }}

{{- define "pingward.setName" -}}
{{ include "pingward.fullname" .root }}-{{ .role }}
{{- end }}

{{/* The names of a set's pods as JSON, each followed by the optional `suffix`. */}}
{{- define "pingward.pods" -}}
{{- $pods := list }}
{{- range until (int (get .root.Values (print .role "s")).replicas) }}
  {{- $pods = append $pods (printf "%s-%d%s" (include "pingward.setName" $) . (get $ "suffix")) }}
{{- end }}
{{- toJson $pods }}
{{- end }}

{{/* The part of an advertised address that follows the name of the pod. */}}
{{- define "pingward.addressSuffix" -}}
{{- $internal := printf "%s-headless.%s.svc.%s" (include "pingward.setName" .) .root.Release.Namespace .root.Values.clusterDomain -}}
.{{ .root.Values.externalAccess.domain | default $internal }}:7001
{{- end }}

{{- define "pingward.addresses" -}}
{{ include "pingward.pods" (dict "root" .root "role" .role "suffix" (include "pingward.addressSuffix" .)) }}
{{- end }}

{{- define "pingward.keySecret" -}}
{{ .Values.keys.existingSecret | default (print (include "pingward.fullname" .) "-keys") }}
{{- end }}

{{/* Selects a set, or without a role all pods of the release. */}}
{{- define "pingward.selector" -}}
app.kubernetes.io/name: pingward
app.kubernetes.io/instance: {{ quote .root.Release.Name }}
{{- with .role }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{/* Name, namespace and labels of an object. It takes `root` and `name`, and optionally `role` and `labels`. */}}
{{- define "pingward.metadata" -}}
{{- $labels := include "pingward.selector" . | fromYaml }}
{{- $_ := set $labels "app.kubernetes.io/version" .root.Chart.AppVersion }}
{{- $_ := set $labels "app.kubernetes.io/managed-by" .root.Release.Service -}}
name: {{ quote .name }}
namespace: {{ quote .root.Release.Namespace }}
labels: {{- merge $labels (.labels | default dict) .root.Values.commonLabels | toYaml | nindent 2 }}
{{- end }}
