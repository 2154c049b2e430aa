{{/* Takes the root context and a chart's name. */}}
{{- define "cairn.nameFor" -}}
{{- $release := (first .).Release.Name }}
{{- $chart := last . | lower | replace "_" "-" }}
{{- $release }}{{ if not (contains $chart $release) }}-{{ $chart }}{{ end }}
{{- end }}

{{- define "cairn.aliasName" -}}
{{- if eq .Chart.Name "cairn" }}
  {{- include "cairn.nameFor" (list . "cairn") }}
{{- else }}
  {{- .Release.Name }}-{{ .Chart.Name | lower | replace "_" "-" }}
{{- end }}
{{- end }}

{{/* The release `cairn` gets the names and the selector of deploy/kubernetes, so that it can adopt those pods and volumes.
An alias counts only if there are several: installed releases with one have volumes under the plain name. */}}
{{- define "cairn.name" -}}
{{- if .Values.fullnameOverride }}
  {{- .Values.fullnameOverride }}
{{- else if and (not .Values.nameOverride) (gt (len (.Release.cairnAliases | default dict)) 1) }}
  {{- include "cairn.aliasName" . }}
{{- else }}
  {{- include "cairn.nameFor" (list . (.Values.nameOverride | default "cairn")) }}
{{- end }}
{{- end }}

{{- define "cairn.labels" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Takes the root context, a suffix for the name, and optionally a map with `name`, `labels` and `annotations`. */}}
{{- define "cairn.metadata" -}}
{{- $root := first . }}
{{- $own := index (append . dict) 2 | default dict -}}
metadata:
  name: {{ $own.name | default (print (include "cairn.name" $root) (index . 1)) | quote }}
  namespace: {{ quote $root.Release.Namespace }}
  labels: {{ include "cairn.strings" (list $root.Values.commonLabels (include "cairn.labels" $root | fromYaml) $own.labels) }}
  {{- if or $root.Values.commonAnnotations $own.annotations }}
  annotations: {{ include "cairn.strings" (list $root.Values.commonAnnotations $own.annotations) }}
  {{- end }}
{{- end }}

{{- define "cairn.domain" -}}
{{ include "cairn.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "cairn.service" -}}
{{ include "cairn.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "cairn.clientHosts" -}}
{{- $name := include "cairn.name" . }}
{{- $service := include "cairn.service" . }}
{{- $own := list $name (print $name "." .Release.Namespace) $service (print $service "." .Values.clusterDomain) }}
{{- concat $own .Values.extraHosts | join "," }}
{{- end }}

{{/* localhost is for `kubectl port-forward`. */}}
{{- define "cairn.certificateHosts" -}}
*.{{ include "cairn.domain" . }},{{ include "cairn.clientHosts" . }},localhost
{{- end }}

{{- define "cairn.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (print (include "cairn.name" .) "-tls") }}
{{- end }}

{{- define "cairn.adminSecret" -}}
{{ .Values.adminToken.existingSecret | default (print (include "cairn.name" .) "-admin") }}
{{- end }}

{{/* It stays when a single node grows, because a change would restart that node. */}}
{{- define "cairn.bootstrapReplicas" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "cairn.name" .) }}
{{- $recorded := dig "metadata" "annotations" "cairn/bootstrap-replicas" "" $live }}
{{- $recorded | default (min 3 .Values.replicas) }}
{{- end }}

{{- define "cairn.initialCluster" -}}
{{- range $offset := until (int (include "cairn.bootstrapReplicas" .)) }}
{{- $id := add $.Values.firstId $offset }}
{{- if $offset }},{{ end }}{{ $id }}={{ include "cairn.name" $ }}-{{ $id }}.{{ include "cairn.domain" $ }}:7080
{{- end }}
{{- end }}

{{- define "cairn.podEndpoints" -}}
{{- range $offset := until (int .Values.replicas) }}
{{- if $offset }},{{ end }}https://{{ include "cairn.name" $ }}-{{ add $.Values.firstId $offset }}.{{ include "cairn.domain" $ }}:8080
{{- end }}
{{- end }}

{{/* Where the generated secrets are. A rollback replays a revision's manifest, but not its hooks, so they are in `hooks`.
They are in the `manifest` for `helm template`. An installed release keeps the place that it has recorded. */}}
{{- define "cairn.secretsPlace" -}}
{{- $applied := lookup "v1" "ConfigMap" .Release.Namespace (print (include "cairn.name" .) "-applied") }}
{{- $isConnected := lookup "batch/v1" "Job" .Release.Namespace "" }}
{{- dig "data" "secrets" (empty $isConnected | ternary "manifest" "hooks") $applied }}
{{- end }}
