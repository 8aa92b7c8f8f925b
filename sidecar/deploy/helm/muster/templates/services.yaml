apiVersion: v1
kind: Service
metadata:
  name: {{ include "muster.serviceName" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "muster.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # This is the agents' seed. DNS must list every pod that may run one, including pods that are starting or terminating.
  publishNotReadyAddresses: true
  selector:
    {{- include "muster.selector" . | nindent 4 }}
  ports:
    - { name: muster-udp, port: 7946, protocol: UDP }
    - { name: muster-tcp, port: 7946, protocol: TCP }
{{- if .Values.dns.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "muster.fullname" . }}-dns
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "muster.labels" . | nindent 4 }}
spec:
  {{- with .Values.dns.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector:
    {{- include "muster.selector" . | nindent 4 }}
  ports:
    - { name: dns-udp, port: 53, targetPort: 8600, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: 8600, protocol: TCP }
{{- end }}
