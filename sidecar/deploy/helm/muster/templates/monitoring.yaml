{{- $labels := merge (include "muster.labels" . | fromYaml) .Values.monitoring.labels -}}
{{- if .Values.monitoring.podMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "muster.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "muster.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: muster-http
      path: /metrics
      interval: {{ .Values.monitoring.podMonitor.interval }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: {{ quote .Values.monitoring.podMonitor.job }} }
{{- end }}
{{- with .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "muster.fullname" $ }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  groups:
    {{- (fromYaml .).groups | required "monitoring.rules must be the contents of a rule file: use --set-file" | toYaml | nindent 4 }}
{{- end }}
