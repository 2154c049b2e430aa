{{- define "cairn.initJob" -}}
{{- $checksBucket := and .Values.bucket.existingSecret (not .Values.backup.acceptNewCluster) }}
{{- $resources := include "cairn.jobResources" . | fromJson -}}
backoffLimit: 1000  # volumes and certificates can take long
template:
  metadata:
    {{- include "cairn.podMetadata" (list . "-job" (.Values.jobs).podAnnotations) | nindent 4 }}
  spec:
    restartPolicy: OnFailure
    {{- include "cairn.serviceAccount" . | nindent 4 }}
    {{- include "cairn.jobSettings" . | nindent 4 }}
    {{- if $checksBucket }}
      {{- include "cairn.bucketVolumes" . | nindent 6 }}
      - {name: download, emptyDir: {}}
      {{- include "cairn.items" .Values.extraVolumes | indent 6 }}
    initContainers:
      {{- include "cairn.copyRclone" (list . $resources) | nindent 6 }}
    {{- end }}
    containers:
      - name: init
        args:
          - kubernetes
          - create
          - --token-file=/etc/cairn/admin.token
          - --endpoint={{ include "cairn.podEndpoints" . }}
        {{- if $checksBucket }}
          - {{ print "--remote=" .Values.bucket.remote | quote }}
        {{- include "cairn.container" (list . $resources) | nindent 8 }}
        env:
          {{- include "cairn.clientEnv" . | nindent 10 }}
          {{- include "cairn.bucketEnv" . | nindent 10 }}
          - {name: TMPDIR, value: /download}
          {{- include "cairn.rcloneEnv" . | indent 10 }}
        volumeMounts:
          - {name: secrets, mountPath: /etc/cairn, readOnly: true}
          - {name: bucket, mountPath: /etc/rclone, readOnly: true}
          - {name: tools, mountPath: /bin, readOnly: true}
          - {name: download, mountPath: /download}
        {{- include "cairn.extraSources" . | indent 8 }}
        {{- else }}
        {{- include "cairn.jobContainer" . | nindent 8 }}
        {{- end }}
{{- end }}

{{- /* It is no hook, because with --wait those run only when the pods are ready. A Job can't change, so an upgrade replaces an
unfinished one under another name. A finished one stays in the manifest, or a rollback would run it again. */}}
{{- $name := include "cairn.name" . }}
{{- $isDue := or .Release.IsInstall (not (lookup "v1" "Service" .Release.Namespace $name)) }}
{{- /* It is also due if the operator gives up a restore that has left no pod ready. */}}
{{- $restore := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-applied") | dig "data" "restore" "none" }}
{{- $ready := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0 }}
{{- $isDue = or $isDue (and (ne $restore "none") (not $ready)) }}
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
