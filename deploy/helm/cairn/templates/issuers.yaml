{{- with include "cairn.issuers" . }}
apiVersion: v1
kind: ConfigMap
{{ include "cairn.metadata" (list $ "-issuers") }}
data:
  issuers.toml: {{ toJson . }}
{{- end }}
