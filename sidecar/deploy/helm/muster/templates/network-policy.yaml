{{- $policy := .Values.networkPolicy | default dict -}}
{{- if $policy.enabled -}}
{{- if eq .Values.kind "DaemonSet" -}}
{{- fail "networkPolicy does not apply to a DaemonSet, which uses the host network: restrict port 7980 with the nodes' firewall instead" -}}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "muster.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "muster.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "muster.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The key authenticates the members, which may belong to other releases or run outside Kubernetes.
    - ports:
        - { port: 7946, protocol: UDP }
        - { port: 7946, protocol: TCP }
        {{- if .Values.dns.enabled }}
        - { port: 8600, protocol: UDP }
        - { port: 8600, protocol: TCP }
        {{- end }}
    {{- /* A rule with an empty list of peers would admit everyone. */}}
    {{- with $policy.httpFrom }}
    - ports:
        - { port: 7980, protocol: TCP }
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with $policy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
