{{- $name := include "cairn.name" . -}}
# Clients and joining nodes reach the nodes that are ready.
apiVersion: v1
kind: Service
{{ include "cairn.metadata" (list . "" .Values.service) }}
spec:
  {{- range $key, $value := omit (.Values.service | default dict) "labels" "annotations" }}
  {{- with $value }}
  {{ $key }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {app: {{ $name }}}
  ports: [{name: https, port: 8080}, {name: etcd, port: 2379}]
---
# Nodes find each other by name, also before they are ready.
apiVersion: v1
kind: Service
{{ include "cairn.metadata" (list . "-nodes" (dict "labels" (dict "app" $name "app.kubernetes.io/component" "nodes"))) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ $name }}}
  ports: [{name: raft, port: 7080}, {name: https, port: 8080}, {name: etcd, port: 2379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "cairn.metadata" (list . "") }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ $name }}}}
---
apiVersion: apps/v1
kind: StatefulSet
{{- $annotations := dict "cairn/bootstrap-replicas" (include "cairn.bootstrapReplicas" .) }}
{{ include "cairn.metadata" (list . "" (dict "annotations" $annotations)) }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  ordinals: {start: {{ .Values.firstId }}}
  podManagementPolicy: Parallel  # nodes are ready only when a majority runs
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    {{- include "cairn.nodePod" . | nindent 4 }}
  volumeClaimTemplates:
    {{- include "cairn.volumeClaim" .Values.storage | nindent 4 }}
{{- if (.Values.serviceAccount).create }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "cairn.metadata" (list . "" .Values.serviceAccount) }}
{{- end }}
