{{- /* The hooks run in every upgrade: only the cluster knows its members, and an earlier upgrade may have been interrupted. */}}
{{- range $step := list "pre" "post" }}
---
apiVersion: batch/v1
kind: Job
{{ include "cairn.metadata" (list $ (print "-" $step "-upgrade")) }}
  annotations:
    helm.sh/hook: {{ $step }}-upgrade,{{ $step }}-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: {{ eq $step "pre" | ternary 0 2 }}
  activeDeadlineSeconds: 280
  template:
    metadata:
      labels:
        {{- include "cairn.labels" $ | nindent 8 }}
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1  # as process 1, the shell ignores SIGTERM
      {{- include "cairn.podSettings" $ | nindent 6 }}
      initContainers:
        {{- include "cairn.copyShell" $ | nindent 8 }}
      containers:
        - name: members
          {{- include "cairn.container" (list $ $.Values.image) | nindent 10 }}
          command: [/bin/sh, -c, {{ $.Files.Get "files/scale.sh" | quote }}, scale.sh, {{ $step }}_upgrade]
          env:
            {{- include "cairn.clientEnv" $ | nindent 12 }}
            - {name: PATH, value: "/usr/bin:/bin"}
            - {name: DOMAIN, value: {{ include "cairn.domain" $ }}}
            - {name: FIRST_ID, value: {{ quote $.Values.firstId }}}
            - {name: LAST_ID, value: {{ add $.Values.firstId $.Values.replicas -1 | quote }}}
          volumeMounts:
            - {name: secrets, mountPath: /etc/cairn, readOnly: true}
            - {name: tools, mountPath: /bin, readOnly: true}
      volumes:
        {{- include "cairn.hookSecrets" $ | nindent 8 }}
        - {name: tools, emptyDir: {}}
{{- end }}
