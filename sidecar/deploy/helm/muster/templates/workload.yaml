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
{{- $chosen := (.Values.voters).nodeSelector -}}
{{- if not $chosen -}}
{{ include "muster.workload" . }}
{{- else if or (ne $kind "DaemonSet") (include "muster.nonVoting" .) -}}
  {{- fail "voters.nodeSelector needs a DaemonSet whose agents may vote. Otherwise use nodeSelector, and a second release with settings.non_voting." -}}
{{- else -}}
{{- $voters := set (deepCopy .Values) "nodeSelector" (merge dict $chosen (.Values.nodeSelector | default dict)) -}}
{{- $others := set (deepCopy .Values) "affinity" (include "muster.othersAffinity" . | fromYaml) -}}
{{- $_ := set $others "podLabels" (merge (dict "muster/voting" "false") (.Values.podLabels | default dict)) -}}
{{ include "muster.workload" (dict "Values" $voters "Chart" .Chart "Release" .Release) }}
---
{{ include "muster.workload" (dict "Values" $others "Chart" .Chart "Release" .Release "isOthers" true) }}
{{- end }}
