{{- define "cairn.nodeEnv" -}}
{{- $files := ternary "/etc/cairn/$(HOST)" "/etc/cairn/tls" (eq .Values.tls.perPod true) -}}
- name: CAIRN_ID
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
- {name: HOST, value: "{{ include "cairn.name" . }}-$(CAIRN_ID).{{ include "cairn.domain" . }}"}
- {name: CAIRN_DATA_DIR, value: /var/lib/cairn}
- {name: CAIRN_HTTP, value: "[::]:8080"}
- {name: CAIRN_RAFT, value: "[::]:7080"}
- {name: CAIRN_ETCD, value: "[::]:2379"}
- {name: CAIRN_ADVERTISE_HTTP, value: "$(HOST):8080"}
- {name: CAIRN_ADVERTISE_RAFT, value: "$(HOST):7080"}
- {name: CAIRN_ADVERTISE_ETCD, value: "$(HOST):2379"}
- {name: CAIRN_INITIAL_CLUSTER, value: {{ include "cairn.initialCluster" . | quote }}}
- {name: CAIRN_JOIN, value: "https://{{ include "cairn.service" . }}:8080"}
- {name: CAIRN_REJOIN, value: "true"}
- {name: CAIRN_WAIT_FOR_INIT, value: "true"}
- {name: CAIRN_ALLOWED_HOST, value: {{ include "cairn.clientHosts" . | quote }}}
- {name: CAIRN_TLS_CERT, value: {{ $files }}.crt}
- {name: CAIRN_TLS_KEY, value: {{ $files }}.key}
- {name: CAIRN_PEER_CERT, value: {{ $files }}.crt}
- {name: CAIRN_PEER_KEY, value: {{ $files }}.key}
- {name: CAIRN_PEER_CA, value: /etc/cairn/ca.crt}
- {name: CAIRN_ADMIN_TOKEN_FILE, value: /etc/cairn/admin.token}
{{- if include "cairn.issuers" . }}
- {name: CAIRN_ISSUERS, value: /etc/cairn/issuers.toml}
{{- end }}
{{- /* These two are for `kubectl exec`. */}}
- {name: CAIRN_ENDPOINT, value: "https://$(HOST):8080"}
- {name: CAIRN_CA, value: /etc/cairn/ca.crt}
{{- end }}

{{- define "cairn.spread" -}}
{{- $nodes := dict "matchLabels" (dict "app" (include "cairn.name" .)) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes }}
{{- $rule := eq .Values.antiAffinity "required" | ternary $term (dict "weight" 100 "podAffinityTerm" $term) }}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- if not $affinity.podAntiAffinity }}
  {{- $_ := set $affinity "podAntiAffinity" (dict (print .Values.antiAffinity "DuringSchedulingIgnoredDuringExecution") (list $rule)) }}
{{- end }}
{{- $zones := dict "topologyKey" "topology.kubernetes.io/zone" "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" -}}
affinity: {{ toJson $affinity }}
topologySpreadConstraints:
  {{- range .Values.topologySpreadConstraints | default (list $zones) }}
  - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $nodes) | toJson }}
  {{- end }}
{{- end }}

{{- define "cairn.restoreContainer" -}}
- name: restore
  {{- include "cairn.container" (list . .Values.resources) | nindent 2 }}
  args:
    - kubernetes
    - restore
    - {{ quote .Values.bucket.remote }}
    {{- with .Values.restore.to }}
    - --to={{ . }}
    {{- end }}
    {{- with .Values.restore.inDoubt }}
    - --in-doubt={{ . }}
    {{- end }}
    {{- with .Values.restore.tokens }}
    - --{{ . }}-tokens
    {{- end }}
    {{- range .Values.restore.skipStores }}
    - --skip-store={{ . }}
    {{- end }}
    - --data-dir=$(CAIRN_DATA_DIR)
    - --id=$(CAIRN_ID)
    - --raft=$(CAIRN_ADVERTISE_RAFT)
    - --initial-cluster=$(CAIRN_INITIAL_CLUSTER)
    - --token-file=/etc/cairn/admin.token
    - --endpoint=$(PODS)
    - --installation
    - $(INSTALLATION)
  env:
    {{- include "cairn.nodeEnv" . | nindent 4 }}
    {{- include "cairn.bucketEnv" . | nindent 4 }}
    - {name: TMPDIR, value: /download}
    {{- range list "pods" "installation" }}
    - name: {{ upper . }}
      valueFrom: {configMapKeyRef: {name: {{ include "cairn.name" $ }}-applied, key: {{ . }}}}
    {{- end }}
    {{- include "cairn.env" . | fromJsonArray | include "cairn.items" | indent 4 }}
  volumeMounts:
    - {name: data, mountPath: /var/lib/cairn}
    - {name: secrets, mountPath: /etc/cairn, readOnly: true}
    - {name: bucket, mountPath: /etc/rclone, readOnly: true}
    - {name: tools, mountPath: /bin, readOnly: true}
    - {name: download, mountPath: /download}
  {{- include "cairn.extraSources" . | indent 2 }}
{{- end }}

{{- define "cairn.nodeContainer" -}}
- name: cairn
  {{- include "cairn.container" (list . .Values.resources) | nindent 2 }}
  env:
    {{- include "cairn.nodeEnv" . | nindent 4 }}
    {{- include "cairn.env" . | fromJsonArray | include "cairn.items" | indent 4 }}
  ports:
    - {name: https, containerPort: 8080}
    - {name: etcd, containerPort: 2379}
    - {name: raft, containerPort: 7080}
  startupProbe:  # the node may load many values
    httpGet: {path: /livez, port: https, scheme: HTTPS}
    periodSeconds: 2
    failureThreshold: 300
  livenessProbe:
    httpGet: {path: /livez, port: https, scheme: HTTPS}
    timeoutSeconds: 5
    failureThreshold: 6
  readinessProbe:
    httpGet: {path: "/readyz?timeout=1s", port: https, scheme: HTTPS}
    periodSeconds: 5
    timeoutSeconds: 2
  lifecycle:
    preStop: {sleep: {seconds: 5}}  # until the Service sends no more clients
  volumeMounts:
    - {name: data, mountPath: /var/lib/cairn}
    - {name: secrets, mountPath: /etc/cairn, readOnly: true}
  {{- include "cairn.extraSources" . | indent 2 }}
{{- end }}

{{/* Nothing here may change with `replicas`: scaling must not restart the pods that stay. */}}
{{- define "cairn.nodePod" -}}
metadata:
  {{- include "cairn.podMetadata" (list . "") | nindent 2 }}
spec:
  terminationGracePeriodSeconds: 60
  {{- include "cairn.podSettings" . | nindent 2 }}
  {{- include "cairn.serviceAccount" . | nindent 2 }}
  {{- include "cairn.spread" . | nindent 2 }}
  {{- if .Values.restore.enabled }}
  initContainers:
    {{- include "cairn.copyRclone" (list . .Values.resources) | nindent 4 }}
    {{- include "cairn.restoreContainer" . | nindent 4 }}
  {{- end }}
  containers:
    {{- include "cairn.nodeContainer" . | nindent 4 }}
  volumes:
    - name: secrets
      projected:
        defaultMode: 0440
        sources:
          - secret: {name: {{ include "cairn.tlsSecret" . | quote }}}
          {{- if ne (include "cairn.tlsSecret" .) (include "cairn.adminSecret" .) }}
          - secret: {name: {{ include "cairn.adminSecret" . | quote }}, items: [{key: admin.token, path: admin.token}]}
          {{- end }}
          {{- include "cairn.issuerSources" . | indent 10 }}
    {{- if .Values.restore.enabled }}
    {{- include "cairn.bucketVolumes" . | nindent 4 }}
    - {name: download, emptyDir: {}}
    {{- end }}
    {{- include "cairn.items" .Values.extraVolumes | indent 4 }}
{{- end }}
