{{- if and .Values.podDisruptionBudget.enabled (ne .Values.kind "DaemonSet") -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "muster.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "muster.labels" . | nindent 4 }}
spec:
  # Drains must leave a majority of the voters running.
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "muster.selector" . | nindent 6 }}
{{- end }}
