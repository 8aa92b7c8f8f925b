{{- /*
Agents with different keys cannot communicate, so nothing here may replace the key of a running cluster.

The Secret is a pre-install hook, and is rendered only if it does not exist. That keeps it out of the release: upgrades,
rollbacks and uninstalling never touch it, also after a manual rotation.

Without a connection to the cluster (`helm template`, Argo CD), `lookup` returns nothing, and every run looks like a first
installation. With a connection, even an empty list has fields, which distinguishes the two cases.
*/ -}}
{{- $key := .Values.key -}}
{{- $name := include "muster.secretName" . -}}
{{- $connected := not (empty (lookup "v1" "Secret" .Release.Namespace "")) -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace $name -}}
{{- $stored := dig "data" (include "muster.secretKey" .) "" $secret | b64dec -}}

{{- if and $key.existingSecret $key.value -}}
  {{- fail "set only one of key.existingSecret and key.value" -}}
{{- end -}}
{{- /* Checked here, because an error from the schema would print the key. */ -}}
{{- if not (regexMatch "^\\s*([A-Za-z0-9+/]{43}=(\\s+|$))*$" $key.value) -}}
  {{- fail "key.value is not a key: use the output of `muster keys generate`" -}}
{{- end -}}

{{- /* An upgrade may switch to another Secret only if that has the key with which the agents encrypt. */ -}}
{{- $workload := lookup "apps/v1" .Values.kind .Release.Namespace (include "muster.fullname" .) -}}
{{- range dig "spec" "template" "spec" "volumes" list $workload -}}
  {{- if and (eq .name "keys") .secret -}}
    {{- $entry := (.secret.items | default (list (dict "key" "keys")) | first).key -}}
    {{- $mounted := lookup "v1" "Secret" $.Release.Namespace .secret.secretName | dig "data" $entry "" | b64dec -}}
    {{- if not (contains (regexFind "[A-Za-z0-9+/]{43}=" $mounted) $stored) -}}
      {{- fail (printf "this upgrade would replace the key: the agents use the Secret %s, and the Secret %s does not contain their key. Copy the key there first." .secret.secretName $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if $key.existingSecret -}}
{{- else if $secret -}}
  {{- range regexFindAll "\\S+" $key.value -1 -}}
    {{- if not (contains . $stored) -}}
      {{- fail (printf "key.value differs from the key in the Secret %s, which the chart never replaces. Unset key.value. To rotate the key, edit the Secret as docs/containers.md describes." $name) -}}
    {{- end -}}
  {{- end -}}
{{- else if and $connected .Release.IsUpgrade -}}
  {{- fail (printf "the Secret %s is missing, and an upgrade never creates a key. Restore it: kubectl create secret generic %s --from-file=keys" $name $name) -}}
{{- else if not (or $connected $key.value) -}}
  {{- fail "cannot generate a key without a connection to the cluster, because every run would replace it. With `helm template` or Argo CD, set key.existingSecret or key.value. For a dry run, use --dry-run=server." -}}
{{- else -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "muster.labels" . | nindent 4 }}
  annotations:
    {{- if $connected }}
    helm.sh/hook: pre-install
    {{- end }}
    helm.sh/resource-policy: keep
type: Opaque
data:
  keys: {{ $key.value | default (randBytes 32) | b64enc }}
{{- end }}
