{{- if .Values.backup.enabled }}
{{- $name := print (include "cairn.name" .) "-backup" }}
{{- $uploads := .Values.bucket.existingSecret -}}
# Unlike a Deployment, a StatefulSet never runs two pods that write to the bucket.
apiVersion: apps/v1
kind: StatefulSet
{{ include "cairn.metadata" (list . "-backup") }}
spec:
  serviceName: {{ $name }}
  replicas: 1
  podManagementPolicy: Parallel  # so that an upgrade also replaces a pod that fails
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata:
      {{- include "cairn.podMetadata" (list . "-backup") | nindent 6 }}
    spec:
      {{- include "cairn.podSettings" . | nindent 6 }}
      {{- include "cairn.serviceAccount" . | nindent 6 }}
      {{- include "cairn.machineAffinity" . | nindent 6 }}
      terminationGracePeriodSeconds: 90  # to save and upload the last changes
      {{- if $uploads }}
      initContainers:
        {{- include "cairn.copyRclone" (list . .Values.backup.resources) | nindent 8 }}
      {{- end }}
      containers:
        - name: backup
          {{- include "cairn.container" (list . .Values.backup.resources) | nindent 10 }}
          args:
            - backup
            - /var/lib/cairn/backup
            - --all-stores
            - --follow
            - --keep={{ .Values.backup.keep }}
            - --token-file=/etc/cairn/token
            - --stamp-file=/run/cairn/saved
            {{- if $uploads }}
            - {{ print "--copy-to=" .Values.bucket.remote | quote }}
            - --after-interval={{ .Values.backup.uploadInterval }}
            {{- end }}
            {{- with .Values.backup.newClusterId }}
            - --accept-new-cluster={{ . }}
            {{- end }}
          env:
            {{- include "cairn.clientEnv" . | nindent 12 }}
            {{- if $uploads }}
            {{- include "cairn.bucketEnv" . | nindent 12 }}
            {{- end }}
            {{- include "cairn.rcloneEnv" . | indent 12 }}
          readinessProbe:
            exec:
              command: [cairn, kubernetes, check-backup, /run/cairn/saved, --interval={{ .Values.backup.uploadInterval }}]
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: stamp, mountPath: /run/cairn}
            - {name: data, mountPath: /var/lib/cairn}
            - {name: secrets, mountPath: /etc/cairn, readOnly: true}
            {{- if $uploads }}
            - {name: bucket, mountPath: /etc/rclone, readOnly: true}
            - {name: tools, mountPath: /bin, readOnly: true}
            {{- end }}
          {{- include "cairn.extraSources" . | indent 10 }}
      volumes:
        - {name: stamp, emptyDir: {}}
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "cairn.tlsSecret" . | quote }}, items: [{key: ca.crt, path: ca.crt}]}
              {{- with .Values.backup.tokenSecret }}
              - secret: {name: {{ quote . }}, items: [{key: token, path: token}]}
              {{- else }}
              - secret: {name: {{ include "cairn.adminSecret" . | quote }}, items: [{key: admin.token, path: token}]}
              {{- end }}
        {{- if $uploads }}
        {{- include "cairn.bucketVolumes" . | nindent 8 }}
        {{- end }}
        {{- include "cairn.items" .Values.extraVolumes | indent 8 }}
  volumeClaimTemplates:
    {{- include "cairn.volumeClaim" .Values.backup.storage | nindent 4 }}
{{- end }}
