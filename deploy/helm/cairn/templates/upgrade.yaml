{{- /* The hooks run in every upgrade: only the cluster knows its members, and an earlier upgrade may have been interrupted. */}}
{{- $name := include "cairn.name" . }}
{{- $checksum := include "cairn.nodePod" . | fromYaml | toJson | sha256sum }}
{{- $secretsPlace := include "cairn.secretsPlace" . }}
{{- $restore := "none" }}
{{- /* With this, the last pod tells what it has restored from what an earlier installation has left on its volume. */}}
{{- $installation := "" }}
{{- if .Values.restore.enabled }}
  {{- $restore = concat (list .Values.bucket.remote (.Values.restore.to | default "")) (.Values.restore.skipStores | default list) | toJson | sha256sum }}
  {{- $applied := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-applied") }}
  {{- if eq (dig "data" "pods" "" $applied) (include "cairn.podEndpoints" .) }}
    {{- $installation = $applied.data.installation }}
  {{- else if and .Release.IsInstall (eq $secretsPlace "hooks") }}{{/* not in `helm template` */}}
    {{- $installation = randAlphaNum 16 }}
  {{- end }}
{{- end -}}
# The hook of the next upgrade or rollback reads this to tell whether pods will stop.
# A restore reads `pods` and `installation` here, because they must not restart a pod when they change.
apiVersion: v1
kind: ConfigMap
{{ include "cairn.metadata" (list . "-applied") }}
data:
  checksum: {{ quote $checksum }}
  replicas: {{ quote .Values.replicas }}
  secrets: {{ $secretsPlace }}
  restore: {{ quote $restore }}
  pods: {{ include "cairn.podEndpoints" . | quote }}
  installation: {{ quote $installation }}
---
# A failed upgrade can change that ConfigMap without the StatefulSet, so its checksum counts only if this one agrees.
apiVersion: v1
kind: ConfigMap
{{ include "cairn.metadata" (list . "-finished" (dict "annotations" (dict "helm.sh/hook" "post-install,post-upgrade,post-rollback"))) }}
data:
  checksum: {{ quote $checksum }}
  restore: {{ quote $restore }}
{{- range $step := dig "enabled" true (.Values.upgradeHooks | default dict) | ternary (list "pre" "post") list }}
{{- $annotations := dict "helm.sh/hook" (printf "%s-upgrade,%s-rollback" $step $step)
      "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" "helm.sh/hook-output-log-policy" "hook-failed" }}
---
apiVersion: batch/v1
kind: Job
{{ include "cairn.metadata" (list $ (print "-" $step "-upgrade") (dict "annotations" $annotations)) }}
spec:
  backoffLimit: {{ eq $step "pre" | ternary 0 4 }}
  activeDeadlineSeconds: 280
  template:
    metadata:
      {{- include "cairn.podMetadata" (list $ "-job" ($.Values.jobs).podAnnotations) | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- include "cairn.jobSettings" $ | nindent 6 }}
      {{- if and (eq $step "pre") ($.Values.serviceAccount).create }}
      automountServiceAccountToken: false  # the chart's account may not exist yet
      {{- else }}
      {{- include "cairn.serviceAccount" $ | nindent 6 }}
      {{- end }}
      containers:
        - name: members
          args:
            - kubernetes
            - {{ $step }}-upgrade
            - --token-file=/etc/cairn/admin.token
            - --domain={{ include "cairn.domain" $ }}
            - --first-id={{ $.Values.firstId }}
            - --replicas={{ $.Values.replicas }}
            {{- if eq $step "pre" }}
            - --checksum={{ $checksum }}-{{ $checksum }}
            - --applied=$(APPLIED_REPLICAS):$(APPLIED_CHECKSUM)-$(FINISHED_CHECKSUM)
            - --pods={{ include "cairn.podEndpoints" $ }}
            {{- if or $.Release.IsUpgrade (eq $secretsPlace "hooks") }}
            - --installed
            {{- end }}
            {{- if $.Values.restore.enabled }}
            - --restore={{ $restore }}
            - --applied-restore=$(APPLIED_RESTORE),$(FINISHED_RESTORE)
            {{- end }}
            {{- if and (eq $secretsPlace "manifest") (not $.Values.adminToken.existingSecret) }}
            {{- with lookup "v1" "Secret" $.Release.Namespace (print $name "-admin") | dig "data" "admin.token" "" }}
            - --token-sha256={{ b64dec . | trim | sha256sum }}
            {{- end }}
            {{- end }}
            {{- end }}
          {{- include "cairn.jobContainer" $ | nindent 10 }}
            {{- $recorded := list "APPLIED_REPLICAS" "APPLIED_CHECKSUM" "FINISHED_CHECKSUM" "APPLIED_RESTORE" "FINISHED_RESTORE" }}
            {{- range eq $step "pre" | ternary $recorded list }}
            {{- $source := lower . | splitList "_" }}
            - name: {{ . }}
              valueFrom: {configMapKeyRef: {name: {{ $name }}-{{ first $source }}, key: {{ last $source }}, optional: true}}
            {{- end }}
{{- end }}
