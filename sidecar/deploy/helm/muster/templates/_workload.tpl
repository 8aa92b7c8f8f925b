{{/* With `isOthers`, the DaemonSet for the nodes that `voters.nodeSelector` leaves out. */}}
{{- define "muster.workload" -}}
{{- $kind := .Values.kind -}}
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  name: {{ include "muster.fullname" . }}{{ if .isOthers }}-others{{ end }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "muster.labels" . | nindent 4 }}
spec:
  {{- if eq $kind "DaemonSet" }}
  updateStrategy:
    # Update one node at a time: a voter can be replaced only while a majority of the voters is running.
    rollingUpdate: { maxUnavailable: 1 }
  {{- else }}
  replicas: {{ int .Values.replicas }}
  {{- end }}
  {{- if eq $kind "StatefulSet" }}
  serviceName: {{ include "muster.serviceName" . }}
  # Scale in from the highest ordinal down, so that the last voters are the pods that start first next time.
  podManagementPolicy: OrderedReady
  {{- else if eq $kind "Deployment" }}
  strategy:
    # Start a new pod before stopping an old one, so that a spare member can take over the vote.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  {{- end }}
  # Give a new pod time to join before the next one stops.
  {{- if kindIs "invalid" .Values.minReadySeconds }}
  minReadySeconds: {{ ternary 5 2 (eq $kind "DaemonSet") }}
  {{- else }}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "muster.selector" . | nindent 6 }}
      {{- if .isOthers }}
      muster/voting: "false"
      {{- end }}
  template:
    {{- include "muster.pod" . | nindent 4 }}
  {{- if eq $kind "StatefulSet" }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.persistence.size }} } }
    {{- with .Values.app.volumeClaimTemplates }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
{{- end -}}

{{/* The user's affinity, limited to the nodes that lack one of the voters' labels. Its terms are alternatives. */}}
{{- define "muster.othersAffinity" -}}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- $terms := list -}}
{{- range $term := dig "nodeAffinity" $required "nodeSelectorTerms" (list dict) $affinity -}}
  {{- range $key, $value := $.Values.voters.nodeSelector -}}
    {{- $lacks := dict "key" $key "operator" "NotIn" "values" (list $value) -}}
    {{- $terms = append $terms (set (deepCopy $term) "matchExpressions" (append ($term.matchExpressions | default list) $lacks)) -}}
  {{- end -}}
{{- end -}}
{{- set $affinity "nodeAffinity" (set ($affinity.nodeAffinity | default dict) $required (dict "nodeSelectorTerms" $terms)) | toYaml -}}
{{- end -}}
