{{/* These turn the forms in which people write a value into the one that Kubernetes takes. With --reuse-values, Helm omits the
defaults that the previous chart lacked, so any newer value can be missing. */}}

{{- define "cairn.string" -}}
{{ kindIs "string" . | ternary . (toJson .) }}
{{- end }}

{{/* Merges a list of maps into one with strings, as JSON. The last map wins. */}}
{{- define "cairn.strings" -}}
{{- $merged := dict }}
{{- range . }}
  {{- range $key, $value := . }}
    {{- if not (kindIs "invalid" $value) }}{{ $_ := set $merged $key (include "cairn.string" $value) }}{{ end }}
  {{- end }}
{{- end }}
{{- toJson $merged }}
{{- end }}

{{- define "cairn.image" -}}
{{- $image := .Values.image }}
{{- $missing := "image is required; pass --set image=REGISTRY/cairn:VERSION, or image.repository and image.tag" }}
{{- if kindIs "map" $image }}
  {{- with $image.registry }}{{ . }}/{{ end }}
  {{- required $missing $image.repository }}
  {{- if or $image.tag (not $image.digest) }}:{{ required $missing $image.tag | include "cairn.string" }}{{ end }}
  {{- with $image.digest }}@{{ . }}{{ end }}
{{- else }}
  {{- required $missing $image }}
{{- end }}
{{- end }}

{{/* The value `env` as a list, in JSON. */}}
{{- define "cairn.env" -}}
{{- $variables := list }}
{{- range $name, $value := .Values.env }}
  {{- if kindIs "map" $value }}
    {{- $variable := merge (deepCopy $value) (dict "name" $name) }}
    {{- if hasKey $value "value" }}{{ $_ := set $variable "value" (include "cairn.string" $value.value) }}{{ end }}
    {{- $variables = append $variables $variable }}
  {{- else if not (kindIs "invalid" $value) }}
    {{- $variables = append $variables (dict "name" $name "value" (include "cairn.string" $value)) }}
  {{- end }}
{{- end }}
{{- toJson $variables }}
{{- end }}

{{/* Helm 4 drops the nulls in a parent's values.yaml. What remains of OpenShift's settings is then an empty map, which is only
visible because these defaults aren't in values.yaml. Pods that already run with a user id keep it. */}}
{{- define "cairn.podSecurityContext" -}}
{{- $given := .Values.podSecurityContext }}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $hadNulls := and (not .Chart.IsRoot) (not (hasPrefix "v3." .Capabilities.HelmVersion.Version)) (kindIs "map" $given)
      (or (empty $given) (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
{{- if $hadNulls }}
  {{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "cairn.name" .) }}
  {{- $hadNulls = not (and (dig "status" "replicas" 0 $live) (dig "spec" "template" "spec" "securityContext" "runAsUser" 0 $live)) }}
{{- end }}
{{- if not $hadNulls }}
  {{- $_ := merge $context (dict "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532) }}
{{- end }}
{{- range $key, $value := $given }}
  {{- $_ := set $context $key $value }}
  {{- if kindIs "invalid" $value }}{{ $_ := unset $context $key }}{{ end }}
{{- end }}
{{- and (hasKey .Values "podSecurityContext") (kindIs "invalid" $given) | ternary dict $context | toJson }}
{{- end }}

{{/* A ResourceQuota refuses pods that don't name its resources, so these name whichever the nodes do. */}}
{{- define "cairn.jobResources" -}}
{{- $resources := dict "requests" (dict "cpu" "50m" "memory" "64Mi") "limits" (dict "memory" "256Mi") }}
{{- range $kind, $quantities := .Values.resources }}
  {{- range $name, $quantity := dict "cpu" "200m" "ephemeral-storage" "64Mi" }}
    {{- if hasKey ($quantities | default dict) $name }}{{ $_ := merge (get $resources $kind) (dict $name $quantity) }}{{ end }}
  {{- end }}
{{- end }}
{{- (.Values.jobs).resources | default $resources | toJson }}
{{- end }}

{{/* The whole kilobytes in a quantity. Kubernetes rewrites 1.5Gi as 1536Mi, so the texts can't be compared. */}}
{{- define "cairn.kilobytes" -}}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- mulf (regexFind "^[0-9.]+" .) (regexFind "[A-Za-z]*$" . | get $units) 1e-3 | int64 }}
{{- end }}
