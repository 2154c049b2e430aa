{{- define "cairn.testContainer" -}}
{{ include "cairn.jobContainer" . }}
  - {name: POD_UID, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
{{- end -}}
{{- $metadata := include "cairn.podMetadata" (list . "-job" (.Values.jobs).podAnnotations (dict "helm.sh/hook" "test")) -}}
apiVersion: v1
kind: Pod
{{ include "cairn.metadata" (list . "-test" (fromYaml $metadata)) }}
spec:
  restartPolicy: Never
  {{- include "cairn.jobSettings" . | nindent 2 }}
  {{- include "cairn.serviceAccount" . | nindent 2 }}
  initContainers:
    - name: write
      args: [set, helm-test/$(POD_UID), ok, --ttl=5m, --token-file=/etc/cairn/admin.token]
      {{- include "cairn.testContainer" . | nindent 6 }}
  containers:
    - name: read
      args: [get, helm-test/$(POD_UID), --token-file=/etc/cairn/admin.token]
      {{- include "cairn.testContainer" . | nindent 6 }}
