{{/*
Fails if a rolling restart would take a ready pod down while another one is not ready. Kubernetes replaces the pods from
the highest number on, and waits only for those that it has already replaced. So pods that are not ready do no harm if
they have the highest numbers, as after an upgrade to an image that does not start.

It takes a set, and the `checksum` of its new pod template.
*/}}
{{- define "pingward.checkRestart" -}}
{{- $namespace := .root.Release.Namespace }}
{{- $name := include "pingward.setName" . }}
{{- $installed := (lookup "apps/v1" "StatefulSet" $namespace $name) }}
{{- if and $installed (ne .checksum (dig "metadata" "annotations" "checksum/pod" "" $installed)) }}
  {{- $unready := "" }}
  {{- range until (min $installed.spec.replicas .values.replicas | int) }}
    {{- $pod := printf "%s-%d" $name . }}
    {{- $isReady := false }}
    {{- range dig "status" "conditions" list (lookup "v1" "Pod" $namespace $pod) }}
      {{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end }}
    {{- end }}
    {{- if not $isReady }}
      {{- $unready = $pod }}
    {{- else if $unready }}
      {{- fail (printf "this upgrade would restart %s while %s is not ready, which can cost the majority; repair %s first, or set %ss.updateStrategy=OnDelete and delete the pods one at a time, beginning with %s" $pod $unready $unready $.role $unready) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
