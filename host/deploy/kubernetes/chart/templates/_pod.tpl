{{/* The pod and the container of a set, whose values are in `values`. */}}

{{- define "pingward.pod" -}}
{{- $selector := include "pingward.selector" . | fromYaml }}
{{- $sameMachine := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) -}}
metadata:
  labels: {{ merge (dict) $selector .root.Values.commonLabels | toJson }}
  annotations:
    checksum/node-settings: {{ include "pingward.nodeSettingsChecksum" . | quote }}
spec:
  automountServiceAccountToken: false
  # The variables for Services could be mistaken for config keys.
  enableServiceLinks: false
  # Draining takes up to 30 s.
  terminationGracePeriodSeconds: 45
  {{- with .root.Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    # By default, each mount gives the group access to all files, which the node must then remove.
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  {{- if ne .values.antiAffinity "none" }}
  affinity:
    podAntiAffinity:
      {{- if eq .values.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $sameMachine }}]
      {{- else }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm: {{ toJson $sameMachine }}
      {{- end }}
  {{- end }}
  containers:
    - {{ mergeOverwrite (include "pingward.container" . | fromYaml) .values.container | toJson }}
  volumes:
    - name: keys
      secret:
        secretName: {{ include "pingward.keySecret" .root | quote }}
        defaultMode: 0440
    {{- if not .values.joinToken }}
    - name: config
      configMap:
        name: {{ include "pingward.setName" . }}
    {{- end }}
    {{- with .root.Values.tls.secretName }}
    - name: tls
      secret:
        secretName: {{ quote . }}
        defaultMode: 0440
    {{- end }}
    {{- with .values.policyConfigMap }}
    - name: policies
      configMap:
        name: {{ quote . }}
    {{- end }}
    {{- range .values.volumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}

{{- define "pingward.container" -}}
{{- $image := .root.Values.image }}
{{- $hasTls := not (empty .root.Values.tls.secretName) }}
{{- $scheme := ternary ", scheme: HTTPS" "" $hasTls }}
{{- $version := empty $image.digest | ternary (print ":" ($image.tag | default .root.Chart.AppVersion)) (print "@" $image.digest) -}}
name: pingward
image: {{ print $image.repository $version | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
# The folder of node.toml, so that commands in `kubectl exec` need no --config.
workingDir: {{ empty .values.joinToken | ternary "/etc/pingward" "/var/lib/pingward" }}
args:
  - {{ empty .values.joinToken | ternary "run" "join" }}
  {{- if or (eq .role "super") (and $hasTls (not .values.joinToken)) }}
  - --watch-config
  {{- end }}
  - --log-format={{ .root.Values.log.format }}
  {{- with .root.Values.log.filter }}
  - {{ print "--log=" . | quote }}
  {{- end }}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: PINGWARD_NODE__NAME
    value: $(POD_NAME)
  {{- if ne .role "follower" }}
  - name: PINGWARD_LISTEN__ADVERTISE
    value: $(POD_NAME){{ include "pingward.addressSuffix" . }}
  {{- end }}
  {{- if .values.joinToken }}
  - name: PINGWARD_JOIN_TOKEN
    valueFrom: {secretKeyRef: {name: {{ include "pingward.setName" . }}-token, key: token}}
  # `join` writes node.toml only once. Variables also apply after an upgrade.
  {{- range $section, $keys := include "pingward.config" . | fromJson }}
  {{- range $key, $value := $keys }}
  {{- if not (kindIs "invalid" $value) }}
  - name: PINGWARD_{{ upper $section }}__{{ upper $key }}
    value: {{ kindIs "string" $value | ternary $value (include "pingward.toml" $value) | replace "$" "$$" | quote }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- end }}
  {{- range .values.env }}
  - {{ toJson . }}
  {{- end }}
ports:
  - {name: http, containerPort: 8080}
  {{- if ne .role "follower" }}
  - {name: nodes, containerPort: 7001}
  {{- end }}
# A start may take 15 minutes: the first super waits until all others have a machine and a volume.
startupProbe:
  httpGet: {path: /startupz, port: http{{ $scheme }}}
  periodSeconds: 3
  timeoutSeconds: 3
  failureThreshold: 300
livenessProbe:
  httpGet: {path: /livez, port: http{{ $scheme }}}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: http{{ $scheme }}}
  {{- if semverCompare "<1.34.0-0" .root.Capabilities.KubeVersion.Version }}
  # These versions ignore minReadySeconds of a StatefulSet whose pods start in parallel.
  initialDelaySeconds: {{ int .values.minReadySeconds }}
  {{- end }}
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 3
resources: {{ .values.resources | default dict | toJson }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: data, mountPath: /var/lib/pingward}
  # A container sees only its own key.
  - {name: keys, mountPath: /keys/node.key, subPathExpr: $(POD_NAME).key, readOnly: true}
  {{- if not .values.joinToken }}
  - {name: config, mountPath: /etc/pingward, readOnly: true}
  {{- end }}
  {{- if $hasTls }}
  - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
  {{- if .values.policyConfigMap }}
  - {name: policies, mountPath: /policies, readOnly: true}
  {{- end }}
  {{- range .values.volumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
