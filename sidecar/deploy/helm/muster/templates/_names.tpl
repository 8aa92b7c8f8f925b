{{- define "muster.name" -}}
{{- .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{/* At most 52 characters: a StatefulSet appends 11 to its name in a label of its pods. */}}
{{- define "muster.fullname" -}}
{{- $name := include "muster.name" . -}}
{{- $release := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- .Values.fullnameOverride | default $release | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "muster.serviceName" -}}
{{- .Values.serviceName | default (include "muster.fullname" .) -}}
{{- end -}}

{{- define "muster.secretName" -}}
{{- .Values.key.existingSecret | default (printf "%s-keys" (include "muster.fullname" .)) -}}
{{- end -}}

{{- define "muster.secretKey" -}}
{{- ternary "keys" .Values.key.existingSecretKey (empty .Values.key.existingSecret) -}}
{{- end -}}

{{- define "muster.selector" -}}
{{- $standard := dict "app.kubernetes.io/name" (include "muster.name" .) "app.kubernetes.io/instance" .Release.Name -}}
{{- .Values.selectorLabels | default $standard | toYaml -}}
{{- end -}}

{{- define "muster.labels" -}}
{{ include "muster.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "muster.image" -}}
{{- if .Values.image.digest -}}
{{ .Values.image.repository }}@{{ .Values.image.digest }}
{{- else -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion | include "muster.setting" }}
{{- end -}}
{{- end -}}

{{/*
The value of MUSTER_EXPECT. Empty if `extraEnv` sets that variable. With no more than half of the agents, both sides of a
partition could form a cluster.
*/}}
{{- define "muster.expect" -}}
{{- $expect := int .Values.expect -}}
{{- $replicas := int .Values.replicas -}}
{{- $isExternal := false -}}
{{- range .Values.extraEnv -}}
  {{- $isExternal = or $isExternal (eq (toString .name) "MUSTER_EXPECT") -}}
{{- end -}}
{{- if and $isExternal (not $expect) -}}
{{- else if eq .Values.kind "DaemonSet" -}}
  {{- $nodes := ternary "the nodes that run the agent" "the nodes that voters.nodeSelector selects" (empty (.Values.voters).nodeSelector) -}}
  {{- if not $expect -}}
    {{- fail (printf "a DaemonSet needs the value `expect`, because the chart cannot count its nodes: set it to more than half of %s, and no more than their total. With less, they can form two clusters." $nodes) -}}
  {{- end -}}
  {{- $expect -}}
{{- else if eq $replicas 0 -}}
  {{- $expect | default 3 -}}
{{- else -}}
  {{- $majority := add1 (div $replicas 2) -}}
  {{- if and $expect (or (lt $expect $majority) (gt $expect $replicas)) -}}
    {{- fail (printf "expect is %d, but with %d replicas it must be from %d to %d" $expect $replicas $majority $replicas) -}}
  {{- end -}}
  {{- /* A Deployment has one more pod during a rollout. The minimum of 3 lets a small workload scale without a restart. */ -}}
  {{- $pods := ternary (add1 $replicas) $replicas (eq .Values.kind "Deployment") -}}
  {{- $expect | default (min $replicas (max 3 (add1 (div $pods 2)))) -}}
{{- end -}}
{{- end -}}

{{/* Empty if the agents may vote. Otherwise they can only join the cluster of another release. */}}
{{- define "muster.nonVoting" -}}
{{- if (.Values.settings | default dict).non_voting -}}
  {{- if not (and .Values.join .Values.cluster (or .Values.key.existingSecret .Values.key.value)) -}}
    {{- fail "with settings.non_voting, the agents form no cluster: set join, cluster and key.existingSecret to those of the voters" -}}
  {{- end -}}
  true
{{- else if .Values.join -}}
  {{- fail "join needs settings.non_voting=true: voters would form a second cluster if they start while the first is unreachable" -}}
{{- end -}}
{{- end -}}

{{/* A user or group ID: the given one, or else the default, unless the platform assigns the IDs. Takes ROOT and the value. */}}
{{- define "muster.id" -}}
{{- $values := (first .).Values -}}
{{- if not (kindIs "invalid" (last .)) -}}
  {{- int64 (last .) -}}
{{- else if or (eq $values.kind "DaemonSet") $values.app.runAsUser -}}
  65532
{{- end -}}
{{- end -}}
