{{- define "cairn.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root context, the image and, except for small tasks, the resources. */}}
{{- define "cairn.container" -}}
image: {{ index . 1 | quote }}
imagePullPolicy: {{ (first .).Values.imagePullPolicy }}
{{- if eq (len .) 3 }}
resources: {{ last . | toJson }}
{{- else }}
resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}
{{- end }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Init containers that fill the volume `tools`, which a container of Cairn's image then mounts at /bin. */}}
{{- define "cairn.copyShell" -}}
- name: copy-shell
  {{- include "cairn.container" (list . .Values.shellImage) | nindent 2 }}
  command: [sh, -ec, 'cp -f /bin/busybox /tools; for name in sh awk grep mkdir rm sleep; do ln -sf busybox /tools/$name; done']
  volumeMounts: [{name: tools, mountPath: /tools}]
{{- end }}

{{- define "cairn.copyRclone" -}}
- name: copy-rclone
  {{- include "cairn.container" (list . .Values.bucket.image) | nindent 2 }}
  command: [cp, -f, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /tools]
  volumeMounts: [{name: tools, mountPath: /tools}]
{{- end }}

{{- define "cairn.bucketEnv" -}}
- {name: PATH, value: "/usr/bin:/bin"}
- {name: SSL_CERT_FILE, value: /bin/ca-certificates.crt}
- {name: RCLONE_CONFIG, value: /etc/rclone/rclone.conf}
- {name: REMOTE, value: {{ quote .Values.bucket.remote }}}
{{- end }}

{{- define "cairn.bucketVolumes" -}}
- {name: tools, emptyDir: {}}
- {name: bucket, secret: {secretName: {{ quote .Values.bucket.existingSecret }}, defaultMode: 0440}}
{{- end }}

{{- define "cairn.clientEnv" -}}
- {name: CAIRN_ENDPOINT, value: "https://{{ include "cairn.service" . }}:8080"}
- {name: CAIRN_CA, value: /etc/cairn/ca.crt}
{{- end }}

{{/* Hooks get no key of a node. They may run before the secrets exist. */}}
{{- define "cairn.hookSecrets" -}}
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
    storageClassName: {{ quote . }}
    {{- end }}
{{- end }}
