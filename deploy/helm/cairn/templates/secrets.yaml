{{- /* Like the volumes, the secrets outlast `helm uninstall`.
No Job creates them: it would need the right to write secrets and a route to the Kubernetes API, and the installer the right
to create its Role. No pod of the chart uses that API. */}}
{{- $name := include "cairn.name" . }}
{{- $hosts := list }}
{{- $addresses := list }}
{{- range include "cairn.certificateHosts" . | splitList "," | uniq }}
  {{- if regexMatch `:|^([0-9]+\.){3}[0-9]+$` . }}
    {{- $addresses = append $addresses . }}
  {{- else }}
    {{- $hosts = append $hosts . }}
  {{- end }}
{{- end }}
{{- $inManifest := eq (include "cairn.secretsPlace" .) "manifest" }}
{{- $annotations := dict "helm.sh/resource-policy" "keep" }}
{{- if not $inManifest }}
  {{- /* A hook replaces its object, so there is one only for a secret that is missing or outdated. */}}
  {{- $_ := merge $annotations (dict "helm.sh/hook" "pre-install,pre-upgrade" "helm.sh/hook-weight" "-1"
        "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace) }}
{{- end }}
{{- if not .Values.adminToken.existingSecret }}
{{- $token := lookup "v1" "Secret" .Release.Namespace (print $name "-admin") | dig "data" "admin.token" "" }}
{{- if or $inManifest (not $token) }}
---
apiVersion: v1
kind: Secret
{{ include "cairn.metadata" (list . "-admin" (dict "annotations" $annotations)) }}
data:
  admin.token: {{ $token | default (randBytes 32 | sha256sum | print "cairn_" | b64enc) }}
{{- end }}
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
  {{- with $addresses }}
  ipAddresses: {{ toJson . }}
  {{- end }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
{{- else if not .Values.tls.existingSecret }}
{{- $live := lookup "v1" "Secret" .Release.Namespace (print $name "-tls") }}
{{- $ca := "" }}
{{- $liveCa := lookup "v1" "Secret" .Release.Namespace (print $name "-ca") }}
{{- with $liveCa }}
  {{- $ca = buildCustomCert (get .data "tls.crt") (get .data "tls.key") }}
{{- else }}
  {{- if $live }}
    {{- fail (printf "the secret %s-ca is missing; restore it, or set tls.existingSecret=%s-tls" $name $name) }}
  {{- end }}
  {{- $ca = genCAWithKey (print $name " CA") 3650 (genPrivateKey "ecdsa") }}
{{- end }}
{{- $checksum := concat (list (int .Values.tls.generation) $hosts $ca.Cert) $addresses | toJson | sha256sum }}
{{- $isCurrent := eq $checksum (dig "metadata" "annotations" "cairn/request-checksum" "" $live) }}
{{- if or $inManifest (not $liveCa) }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
{{ include "cairn.metadata" (list . "-ca" (dict "annotations" $annotations)) }}
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
{{- end }}
{{- if or $inManifest (not $isCurrent) }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
{{ include "cairn.metadata" (list . "-tls" (dict "annotations" (merge (dict "cairn/request-checksum" $checksum) $annotations))) }}
data:
  {{- if $isCurrent }}
  {{- toYaml $live.data | nindent 2 }}
  {{- else }}
  {{- $certificate := genSignedCertWithKey $name (prepend $addresses "127.0.0.1" | uniq) $hosts 825 $ca (genPrivateKey "ecdsa") }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
{{- end }}
