{{- /* Rules between values, which the schema cannot explain well. This file creates no object. */}}
{{- $name := include "pingward.fullname" . }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,18}$" $name) }}
  {{- fail (printf "%q cannot begin the name of a node; set fullnameOverride to a letter and at most 18 characters of a-z, 0-9 and -" $name) }}
{{- end }}
{{- $roles := include "pingward.roles" . | fromJson }}
{{- if and $roles.validator (not $roles.super) }}
  {{- fail "validators need the supers of their release; set supers.replicas, or set validators.replicas=0" }}
{{- end }}
{{- with $roles.follower }}
  {{- if $roles.super }}
    {{- fail "followers need a release of their own; install another release with supers.replicas=0" }}
  {{- end }}
  {{- if eq (empty .joinToken) (empty .supers) }}
    {{- fail "followers need one way to find their cluster; set either followers.joinToken or followers.supers" }}
  {{- end }}
  {{- if and .joinToken (not (hasPrefix "pingward-follower." (trim .joinToken))) }}
    {{- fail "followers.joinToken is not a token for followers; use the output of `pingward token create follower`" }}
  {{- end }}
{{- end }}
{{- with .Values.monitoring }}
  {{- if and .podMonitor $.Values.tls.secretName (not .tlsConfig) }}
    {{- fail "Prometheus dials the address of a pod, which no certificate names; set monitoring.tlsConfig.serverName to a name in the certificate" }}
  {{- end }}
  {{- range $role, $values := $roles }}
    {{- if and $.Values.monitoring.podMonitor (eq (dig "rest" "public" true $values.config | toString) "false") }}
      {{- if ne $role "super" }}
        {{- fail (printf "only supers accept the token of an auditor, so Prometheus could not read the %ss; remove %ss.config.rest.public, or set monitoring.podMonitor=false" $role $role) }}
      {{- else if not $.Values.monitoring.tokenSecret }}
        {{- fail "with rest.public=false, Prometheus needs the token of an auditor; set monitoring.tokenSecret" }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $known := .Files.Get "config-keys.yaml" | fromYaml }}
{{- range $role, $values := $roles }}
  {{- range $section, $keys := $values.config }}
    {{- $allowed := get (get $known $role) $section }}
    {{- if not $allowed }}
      {{- fail (printf "%ss.config.%s is unknown, or the chart sets it; the sections are %s" $role $section (get $known $role | keys | sortAlpha | join ", ")) }}
    {{- end }}
    {{- range $key, $_ := $keys }}
      {{- if not (has $key $allowed) }}
        {{- fail (printf "%ss.config.%s.%s is unknown, or the chart sets it; the keys are %s" $role $section $key (join ", " $allowed)) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
