{{/* Takes the root context, the suffix of the label `app`, and more annotations. */}}
{{- define "cairn.podMetadata" -}}
{{- $root := first . }}
{{- $own := set (include "cairn.labels" $root | fromYaml) "app" (print (include "cairn.name" $root) (index . 1)) -}}
labels: {{ include "cairn.strings" (list $root.Values.commonLabels $root.Values.podLabels $own) }}
{{- with include "cairn.strings" (concat (list $root.Values.commonAnnotations $root.Values.podAnnotations) (rest (rest .))) | fromJson }}
annotations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "cairn.podSettings" -}}
enableServiceLinks: false
securityContext: {{ include "cairn.podSecurityContext" . }}
{{- $image := kindIs "map" .Values.image | ternary .Values.image dict }}
{{- $pullSecrets := list }}
{{- range list .Values.imagePullSecrets $image.pullSecrets (.Values.global).imagePullSecrets }}
  {{- range . }}{{ $pullSecrets = append $pullSecrets (kindIs "map" . | ternary . (dict "name" .)) }}{{ end }}
{{- end }}
{{- with $pullSecrets }}
imagePullSecrets: {{ uniq . | toJson }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ include "cairn.strings" (list .) }}
{{- end }}
{{- range $key := list "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "cairn.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
automountServiceAccountToken: {{ or $account.automount $account.automountServiceAccountToken false }}
{{- if or $account.create $account.name }}
serviceAccountName: {{ $account.name | default (include "cairn.name" .) | quote }}
{{- else }}
{{- /* Kubernetes keeps the previous account if the field is only removed. */}}
serviceAccountName: default
{{- end }}
{{- end }}

{{/* For the pods that aren't nodes. Rules that keep nodes apart could leave no machine for them. */}}
{{- define "cairn.machineAffinity" -}}
{{- with (.Values.affinity).nodeAffinity }}affinity: {nodeAffinity: {{ toJson . }}}{{ end }}
{{- end }}

{{/* Takes the root context, the resources and, unless it is Cairn's, the image. */}}
{{- define "cairn.container" -}}
{{- $values := (first .).Values -}}
image: {{ index (include "cairn.image" (first .) | append .) 2 | quote }}
imagePullPolicy: {{ and (kindIs "map" $values.image) $values.image.pullPolicy | default $values.imagePullPolicy }}
resources: {{ index . 1 | toJson }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* An init container that fills the volume `tools`, which a container of Cairn's image then mounts at /bin.
Takes the root context, and the resources of the pod's main container. */}}
{{- define "cairn.copyRclone" -}}
- name: copy-rclone
  {{- include "cairn.container" (append . (first .).Values.bucket.image) | nindent 2 }}
  command: [cp, -f, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /tools]
  volumeMounts: [{name: tools, mountPath: /tools}]
{{- end }}

{{- define "cairn.bucketEnv" -}}
- {name: PATH, value: "/usr/bin:/bin"}
- {name: SSL_CERT_FILE, value: /bin/ca-certificates.crt}
- {name: RCLONE_CONFIG, value: /etc/rclone/rclone.conf}
{{- end }}

{{/* Continues `env` with the user's variables that aren't options of the nodes. */}}
{{- define "cairn.rcloneEnv" -}}
{{- range include "cairn.env" . | fromJsonArray }}
{{- if not (hasPrefix "CAIRN_" .name) }}
- {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{- define "cairn.bucketVolumes" -}}
- {name: tools, emptyDir: {}}
- {name: bucket, secret: {secretName: {{ quote .Values.bucket.existingSecret }}, defaultMode: 0440}}
{{- end }}

{{- define "cairn.clientEnv" -}}
- {name: CAIRN_ENDPOINT, value: "https://{{ include "cairn.service" . }}:8080"}
- {name: CAIRN_CA, value: /etc/cairn/ca.crt}
{{- end }}

{{/* Continues a list with the given items. */}}
{{- define "cairn.items" -}}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The end of a container that has data. It continues `volumeMounts`. */}}
{{- define "cairn.extraSources" -}}
{{- include "cairn.items" .Values.extraVolumeMounts | indent 2 }}
{{- with .Values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
{{- end }}

{{/* It ends within `env`. */}}
{{- define "cairn.jobContainer" -}}
{{ include "cairn.container" (list . (include "cairn.jobResources" . | fromJson)) }}
volumeMounts: [{name: secrets, mountPath: /etc/cairn, readOnly: true}]
env:
  {{- include "cairn.clientEnv" . | nindent 2 }}
{{- end }}

{{/* Jobs get no key of a node. They may run before the secrets exist. It ends within `volumes`. */}}
{{- define "cairn.jobSettings" -}}
{{ include "cairn.podSettings" . }}
{{ include "cairn.machineAffinity" . }}
terminationGracePeriodSeconds: 1  # as process 1, these commands ignore SIGTERM
volumes:
  - name: secrets
    projected:
      defaultMode: 0440
      sources:
        - secret: {name: {{ include "cairn.tlsSecret" . | quote }}, optional: true, items: [{key: ca.crt, path: ca.crt}]}
        - secret: {name: {{ include "cairn.adminSecret" . | quote }}, optional: true, items: [{key: admin.token, path: admin.token}]}
{{- end }}

{{/* Takes the values of `storage`. */}}
{{- define "cairn.volumeClaim" -}}
- metadata: {name: data}
  spec:
    accessModes: [ReadWriteOnce]
    resources: {requests: {storage: {{ .size }}}}
    {{- with .className }}
    storageClassName: {{ trimPrefix "-" . | quote }}
    {{- end }}
{{- end }}
