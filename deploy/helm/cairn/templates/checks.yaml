{{- /* Refuses what values.schema.json can't express or explain. */}}
{{- $name := include "cairn.name" . }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,44}$" $name) }}
  {{- fail (printf "the name %s must begin with a letter, and have no dot and at most 45 characters; choose another release name" $name) }}
{{- end }}
{{- $_ := required "image is required; pass --set image=REGISTRY/cairn:VERSION" .Values.image }}
{{- if and .Values.tls.existingSecret .Values.tls.issuerRef }}
  {{- fail "set either tls.existingSecret or tls.issuerRef" }}
{{- end }}
{{- if and .Values.tls.perPod (not .Values.tls.existingSecret) }}
  {{- fail "tls.perPod requires tls.existingSecret" }}
{{- end }}
{{- if and .Values.restore.enabled (not .Values.bucket.existingSecret) }}
  {{- fail "restore.enabled requires bucket.existingSecret" }}
{{- end }}
{{- if and .Values.restore.enabled .Values.backup.enabled }}
  {{- fail "the bucket must not change during a restore; set backup.enabled=false until you turn restore.enabled off" }}
{{- end }}
{{- if and .Values.monitoring.serviceMonitor (not .Values.monitoring.tokenSecret) }}
  {{- fail "monitoring.serviceMonitor requires monitoring.tokenSecret" }}
{{- end }}
{{- range include "cairn.nodeEnv" . | fromYamlArray }}
  {{- if hasKey $.Values.env .name }}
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
