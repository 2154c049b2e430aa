{{/* The release `cairn` gets the names and the selector of deploy/kubernetes, so that it can adopt those pods and volumes. */}}
{{- define "cairn.name" -}}
{{ .Release.Name }}{{ if not (contains "cairn" .Release.Name) }}-cairn{{ end }}
{{- end }}

{{- define "cairn.labels" -}}
app.kubernetes.io/name: cairn
app.kubernetes.io/instance: {{ quote .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Takes the root context and a suffix for the name. It ends within `labels`. */}}
{{- define "cairn.metadata" -}}
{{- $root := first . -}}
metadata:
  name: {{ include "cairn.name" $root }}{{ last . }}
  namespace: {{ quote $root.Release.Namespace }}
  labels:
    {{- include "cairn.labels" $root | nindent 4 }}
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

{{- define "cairn.bootstrapReplicas" -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "cairn.name" .) }}
{{- $recorded := dig "metadata" "annotations" "cairn/bootstrap-replicas" "" $live }}
{{- .Values.bootstrapReplicas | default $recorded | default (min 3 .Values.replicas) }}
{{- end }}

{{- define "cairn.initialCluster" -}}
{{- range $offset := until (int (include "cairn.bootstrapReplicas" .)) }}
{{- $id := add $.Values.firstId $offset }}
{{- if $offset }},{{ end }}{{ $id }}={{ include "cairn.name" $ }}-{{ $id }}.{{ include "cairn.domain" $ }}:7080
{{- end }}
{{- end }}
