{{- define "cairn.initJob" -}}
backoffLimit: 1000  # volumes and certificates can take long
template:
  metadata:
    {{- include "cairn.podMetadata" (list . "-job" (.Values.jobs).podAnnotations) | nindent 4 }}
  spec:
    restartPolicy: OnFailure
    {{- include "cairn.jobSettings" . | nindent 4 }}
    {{- include "cairn.serviceAccount" . | nindent 4 }}
    containers:
      - name: init
        args:
          - init
          - --token-file=/etc/cairn/admin.token
          - --timeout=5m
          {{- range until (int .Values.replicas) }}
          - --endpoint=https://{{ include "cairn.name" $ }}-{{ add $.Values.firstId . }}.{{ include "cairn.domain" $ }}:8080
          {{- end }}
        {{- include "cairn.jobContainer" . | nindent 8 }}
{{- end }}

{{- /* It is no hook, because with --wait those run only when the pods are ready. A Job can't change, so an upgrade replaces an
unfinished one under another name. A finished one stays in the manifest, or a rollback would run it again. */}}
{{- $name := include "cairn.name" . }}
{{- $isDue := or .Release.IsInstall (not (lookup "v1" "Service" .Release.Namespace $name)) }}
{{- $spec := "" }}
{{- range (lookup "batch/v1" "Job" .Release.Namespace "").items }}
  {{- if and (eq $name (dig "metadata" "labels" "cairn/init" "" .)) $.Release.IsUpgrade }}
    {{- $isDue = true }}
    {{- if dig "status" "succeeded" 0 . }}{{ $spec = dig "metadata" "annotations" "cairn/spec" "" . }}{{ end }}
  {{- end }}
{{- end }}
{{- if and (not $spec) $isDue (dig "enabled" true (.Values.init | default dict)) (not .Values.restore.enabled) }}
  {{- $spec = include "cairn.initJob" . | fromYaml | toJson }}
{{- end }}
{{- with $spec }}
{{- $own := dict "labels" (dict "cairn/init" $name) "annotations" (dict "cairn/spec" .) }}
apiVersion: batch/v1
kind: Job
{{ include "cairn.metadata" (list $ (sha256sum . | trunc 8 | print "-init-") $own) }}
spec: {{ . }}
{{- end }}
