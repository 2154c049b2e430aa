{{- define "cairn.testContainer" -}}
{{ include "cairn.container" (list . .Values.image) }}
env:
  {{- include "cairn.clientEnv" . | nindent 2 }}
  - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
volumeMounts: [{name: secrets, mountPath: /etc/cairn, readOnly: true}]
{{- end -}}
apiVersion: v1
kind: Pod
{{ include "cairn.metadata" (list . "-test") }}
  annotations: {helm.sh/hook: test}
spec:
  restartPolicy: Never
  {{- include "cairn.podSettings" . | nindent 2 }}
  initContainers:
    - name: write
      args: [set, helm-test/$(POD_UID), ok, --ttl=5m, --token-file=/etc/cairn/admin.token]
      {{- include "cairn.testContainer" . | nindent 6 }}
  containers:
    - name: read
      args: [get, helm-test/$(POD_UID), --token-file=/etc/cairn/admin.token]
      {{- include "cairn.testContainer" . | nindent 6 }}
  volumes:
    {{- include "cairn.hookSecrets" . | nindent 4 }}
