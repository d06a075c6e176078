{{/* The config that all pods of a set share, as JSON. Each pod has its name and address in its environment. */}}
{{- define "pingward.config" -}}
{{- $values := .root.Values }}
{{- $ip := ternary "[::]" "0.0.0.0" $values.ipv6 }}
{{- /* The data is in a subfolder, because the root of a volume is accessible to its group. */}}
{{- $node := dict "role" .role "data_dir" "/var/lib/pingward/data" "key_file" "/keys/node.key" }}
{{- $config := dict "node" $node "listen" (dict "rest" (print $ip ":8080")) }}
{{- if ne .role "follower" }}
  {{- $supers := include "pingward.addresses" (dict "root" .root "role" "super") | fromJsonArray }}
  {{- $_ := set $config "cluster" (dict "id" $values.clusterId "auto_join" true "supers" $supers) }}
  {{- $_ := set $config.listen "grpc" (print $ip ":7001") }}
{{- else }}
  {{- $_ := set $config "follower" (dict "connect_port" 0) }}
  {{- with $values.followers.supers }}{{ $_ := set $config "cluster" (dict "id" $values.clusterId "supers" .) }}{{ end }}
{{- end }}
{{- if eq .role "super" }}
  {{- $_ := set $config.cluster "validators" (include "pingward.addresses" (dict "root" .root "role" "validator") | fromJsonArray) }}
{{- end }}
{{- if $values.tls.secretName }}
  {{- $_ := set $config "rest" (dict "tls_cert" "/tls/tls.crt" "tls_key" "/tls/tls.key") }}
{{- end }}
{{- mergeOverwrite $config (get $values (print .role "s")).config | toJson }}
{{- end }}

{{/*
A checksum of the settings that need a restart. It leaves out the lists of nodes. Otherwise, scaling up would start a
rolling restart while the group changes. Running supers reload the lists, and admit the new nodes.
*/}}
{{- define "pingward.nodeSettingsChecksum" -}}
{{- $config := include "pingward.config" . | fromJson }}
{{- if ne .role "follower" }}
  {{- $_ := set $config "cluster" (omit $config.cluster "supers" "validators" "accept_versions" "admission") }}
{{- end }}
{{- if eq .role "super" }}
  {{- $filter := pick ($config.checks | default dict) "allow_networks" "allow_ports" "secret_file" }}
  {{- $config = pick $config "node" "listen" "cluster" "notify" "rest" "history" "backup" }}
  {{- if $filter }}
    {{- $_ := set $config "checks" $filter }}
  {{- end }}
{{- end }}
{{- toJson $config | sha256sum }}
{{- end }}

{{/* One value as TOML. Helm's toToml would write the whole numbers of a values file with a fraction. */}}
{{- define "pingward.toml" -}}
{{- $parts := list }}
{{- if kindIs "map" . }}
  {{- range $key, $value := . }}
    {{- if not (kindIs "invalid" $value) }}
      {{- $parts = append $parts (printf "%s = %s" (toRawJson $key) (include "pingward.toml" $value)) }}
    {{- end }}
  {{- end }}
  {{- printf "{ %s }" (join ", " $parts) }}
{{- else if kindIs "slice" . }}
  {{- range . }}{{ $parts = append $parts (include "pingward.toml" .) }}{{ end }}
  {{- printf "[%s]" (join ", " $parts) }}
{{- else }}
  {{- toRawJson . }}
{{- end }}
{{- end }}
