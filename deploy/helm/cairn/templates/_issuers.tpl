{{/* The file for --issuers. It is empty without any issuer. */}}
{{- define "cairn.issuers" -}}
{{- $issuers := dict }}
{{- range $name, $keys := .Values.issuers }}
  {{- if $keys }}{{ $_ := set $issuers $name $keys }}{{ end }}
{{- end }}
{{- $own := .Values.clusterIssuer | default dict }}
{{- if $own.enabled }}
  {{- $name := $own.name | default "kubernetes" }}
  {{- if hasKey $issuers $name }}{{ fail (printf "issuers.%s has the name of clusterIssuer; rename either" $name) }}{{ end }}
  {{- /* The API server has the keys, even if the issuer's URL is a public one. */}}
  {{- $_ := set $issuers $name (dict
        "url" ($own.url | default (print "https://kubernetes.default.svc." .Values.clusterDomain))
        "audience" ($own.audience | default (print (include "cairn.name" .) "." .Release.Namespace))
        "keys-url" "https://kubernetes.default.svc/openid/v1/jwks"
        "ca" "/etc/cairn/api-server.crt"
        "keys-token-file" "/etc/cairn/api-server.token") }}
{{- end }}
{{- with $issuers }}{{ toToml . }}{{ end }}
{{- end }}

{{/* Continues the sources of the nodes' volume `secrets`. */}}
{{- define "cairn.issuerSources" -}}
{{- if include "cairn.issuers" . }}
- configMap: {name: {{ include "cairn.name" . }}-issuers}
{{- end }}
{{- if (.Values.clusterIssuer).enabled }}
- configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: api-server.crt}]}
- serviceAccountToken: {path: api-server.token}
{{- end }}
{{- end }}
