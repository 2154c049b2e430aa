{{- /* Refuses what values.schema.json can't express or explain. */}}
{{- $name := include "cairn.name" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" $name) }}
  {{- fail (printf "the name %s must begin with a letter, and have no dot and at most 45 characters; set fullnameOverride" $name) }}
{{- end }}
{{- if and (.Values.serviceAccount).annotations (not .Values.serviceAccount.create) }}
  {{- fail "serviceAccount.annotations requires serviceAccount.create" }}
{{- end }}
{{- if and .Values.tls.existingSecret .Values.tls.issuerRef }}
  {{- fail "set either tls.existingSecret or tls.issuerRef" }}
{{- end }}
{{- if and .Values.tls.perPod (not .Values.tls.existingSecret) }}
  {{- fail "tls.perPod requires tls.existingSecret" }}
{{- end }}
{{- if and .Values.restore.enabled (not .Values.bucket.existingSecret) }}
  {{- fail "restore.enabled requires bucket.existingSecret" }}
{{- end }}
{{- if and .Values.restore.enabled .Values.restore.to (not .Values.restore.tokens) }}
  {{- fail "restore.to requires restore.tokens: keep restores the tokens of that time, including any that were revoked later, and drop leaves them out" }}
{{- end }}
{{- if and .Values.restore.enabled .Values.backup.enabled }}
  {{- fail "the bucket must not change during a restore; set backup.enabled=false until you turn restore.enabled off" }}
{{- end }}
{{- if and .Values.monitoring.serviceMonitor (not .Values.monitoring.tokenSecret) }}
  {{- fail "monitoring.serviceMonitor requires monitoring.tokenSecret" }}
{{- end }}
{{- $variables := list }}
{{- range include "cairn.env" . | fromJsonArray }}{{ $variables = append $variables .name }}{{ end }}
{{- range include "cairn.nodeEnv" . | fromYamlArray }}
  {{- if has .name $variables }}
    {{- fail (printf "the chart sets %s; remove it from env" .name) }}
  {{- end }}
{{- end }}

{{- $replicas := int .Values.replicas }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
  {{- $firstId := dig "spec" "ordinals" "start" 0 . | int }}
  {{- if ne $firstId (int $.Values.firstId) }}
    {{- fail (printf "the pods' numbers can't change; set firstId=%d" $firstId) }}
  {{- end }}
  {{- if and (eq $replicas 1) (gt (dig "status" "readyReplicas" 0 . | int) 1) }}
    {{- fail "one node is no majority of the running cluster; keep replicas at 3 or more" }}
  {{- end }}
{{- end }}
{{- if lt $replicas (int (include "cairn.bootstrapReplicas" .)) }}
  {{- fail "a cluster that is created by 3 pods needs replicas=3 or more" }}
{{- end }}

{{- $storages := dict $name .Values.storage }}
{{- if .Values.backup.enabled }}{{ $_ := set $storages (print $name "-backup") .Values.backup.storage }}{{ end }}
{{- range $owner, $storage := $storages }}
  {{- range lookup "apps/v1" "StatefulSet" $.Release.Namespace $owner | dig "spec" "volumeClaimTemplates" list }}
    {{- $size := .spec.resources.requests.storage }}
    {{- $class := .spec.storageClassName | default "" }}
    {{- if or (ne (include "cairn.kilobytes" $size) (include "cairn.kilobytes" $storage.size))
          (ne $class ($storage.className | default "" | trimPrefix "-")) }}
      {{- fail (printf "the volumes of %s have the size %s and the class %q; to change them, follow \"Enlarge the volumes\" in the manual" $owner $size $class) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Under a new name, the chart would replace the running cluster with an empty one. */}}
{{- $names := list }}
{{- range .Release.cairnAliases }}{{ $names = append $names (include "cairn.name" .) }}{{ end }}
{{- if ne (len $names) (len (uniq $names)) }}
  {{- fail (printf "two aliases of the chart have the same name among %v; set fullnameOverride" $names) }}
{{- end }}
{{- if not (lookup "v1" "Service" .Release.Namespace $name) }}
  {{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
    {{- $annotations := .metadata.annotations | default dict }}
    {{- if and (hasKey $annotations "cairn/bootstrap-replicas") (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name)
          (not (has .metadata.name $names)) }}
      {{- fail (printf "a cluster can't be renamed; set fullnameOverride=%s for the one that is installed" .metadata.name) }}
    {{- end }}
  {{- end }}
{{- end }}
