{{- $kind := .Values.kind -}}
{{- if and (eq $kind "DaemonSet") .Values.app.containers -}}
  {{- fail "app.containers needs kind=StatefulSet or kind=Deployment. With a DaemonSet, apps run in their own pods." -}}
{{- end -}}
{{- $volumes := concat .Values.extraVolumes .Values.app.volumes -}}
{{- range .Values.app.volumeClaimTemplates -}}
  {{- if ne $kind "StatefulSet" -}}
    {{- fail "app.volumeClaimTemplates needs kind=StatefulSet" -}}
  {{- end -}}
  {{- $volumes = append $volumes .metadata -}}
{{- end -}}
{{- range $volumes -}}
  {{- if has .name (list "socket" "data" "keys") -}}
    {{- fail (printf "the volume name %q belongs to the agent: choose another" .name) -}}
  {{- end -}}
{{- end -}}
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  name: {{ include "muster.fullname" . }}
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
