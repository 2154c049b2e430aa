{{- /* The hooks run in every upgrade: only the cluster knows its members, and an earlier upgrade may have been interrupted. */}}
{{- $name := include "cairn.name" . }}
{{- $checksum := include "cairn.nodePod" . | fromYaml | toJson | sha256sum }}
{{- $secretsPlace := include "cairn.secretsPlace" . -}}
# The hook of the next upgrade or rollback reads this to tell whether pods will stop.
apiVersion: v1
kind: ConfigMap
{{ include "cairn.metadata" (list . "-applied") }}
data:
  checksum: {{ quote $checksum }}
  replicas: {{ quote .Values.replicas }}
  secrets: {{ $secretsPlace }}
---
# A failed upgrade can change that ConfigMap without the StatefulSet, so its checksum counts only if this one agrees.
apiVersion: v1
kind: ConfigMap
{{ include "cairn.metadata" (list . "-finished" (dict "annotations" (dict "helm.sh/hook" "post-install,post-upgrade,post-rollback"))) }}
data:
  checksum: {{ quote $checksum }}
{{- range $step := list "pre" "post" }}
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
            {{- if and (eq $secretsPlace "manifest") (not $.Values.adminToken.existingSecret) }}
            {{- with lookup "v1" "Secret" $.Release.Namespace (print $name "-admin") | dig "data" "admin.token" "" }}
            - --token-sha256={{ b64dec . | trim | sha256sum }}
            {{- end }}
            {{- end }}
            {{- end }}
          {{- include "cairn.jobContainer" $ | nindent 10 }}
            {{- range eq $step "pre" | ternary (list "APPLIED_REPLICAS" "APPLIED_CHECKSUM" "FINISHED_CHECKSUM") list }}
            {{- $source := lower . | splitList "_" }}
            - name: {{ . }}
              valueFrom: {configMapKeyRef: {name: {{ $name }}-{{ first $source }}, key: {{ last $source }}, optional: true}}
            {{- end }}
{{- end }}
