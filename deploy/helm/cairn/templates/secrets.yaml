{{- /* Like the volumes, the secrets outlast `helm uninstall`. */}}
{{- $name := include "cairn.name" . }}
{{- $hosts := include "cairn.certificateHosts" . | splitList "," | uniq }}
{{- if not .Values.adminToken.existingSecret }}
{{- $token := lookup "v1" "Secret" .Release.Namespace (print $name "-admin") | dig "data" "admin.token" "" }}
---
apiVersion: v1
kind: Secret
{{ include "cairn.metadata" (list . "-admin") }}
  annotations: {helm.sh/resource-policy: keep}
data:
  admin.token: {{ $token | default (randBytes 32 | sha256sum | print "cairn_" | b64enc) }}
{{- end }}

{{- if .Values.tls.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "cairn.metadata" (list . "") }}
spec:
  secretName: {{ $name }}-tls
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  commonName: {{ $name }}
  dnsNames: {{ toJson $hosts }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
{{- else if not .Values.tls.existingSecret }}
{{- $live := lookup "v1" "Secret" .Release.Namespace (print $name "-tls") }}
{{- $ca := "" }}
{{- with lookup "v1" "Secret" .Release.Namespace (print $name "-ca") }}
  {{- $ca = buildCustomCert (get .data "tls.crt") (get .data "tls.key") }}
{{- else }}
  {{- if $live }}
    {{- fail (printf "the secret %s-ca is missing; restore it, or set tls.existingSecret=%s-tls" $name $name) }}
  {{- end }}
  {{- $ca = genCAWithKey (print $name " CA") 3650 (genPrivateKey "ecdsa") }}
{{- end }}
{{- $checksum := list (int .Values.tls.generation) $hosts $ca.Cert | toJson | sha256sum }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
{{ include "cairn.metadata" (list . "-ca") }}
  annotations: {helm.sh/resource-policy: keep}
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
{{ include "cairn.metadata" (list . "-tls") }}
  annotations: {helm.sh/resource-policy: keep, cairn/request-checksum: {{ quote $checksum }}}
data:
  {{- if eq $checksum (dig "metadata" "annotations" "cairn/request-checksum" "" $live) }}
  {{- toYaml $live.data | nindent 2 }}
  {{- else }}
  {{- $certificate := genSignedCertWithKey $name (list "127.0.0.1") $hosts 825 $ca (genPrivateKey "ecdsa") }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
