{{- $name := include "cairn.name" . }}
{{- $labels := .Values.monitoring.labels | default dict }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "cairn.metadata" (list . "" (dict "labels" $labels)) }}
spec:
  selector:
    matchLabels:
      app: {{ $name }}
      app.kubernetes.io/component: nodes
      {{- include "cairn.labels" . | nindent 6 }}
  endpoints:
    - port: https
      scheme: https
      interval: 15s
      authorization:
        credentials: {name: {{ quote .Values.monitoring.tokenSecret }}, key: token}
      tlsConfig:
        serverName: {{ include "cairn.service" . }}
        ca: {secret: {name: {{ include "cairn.tlsSecret" . | quote }}, key: ca.crt}}
      relabelings:
        # The alerts and the dashboard expect one job for each cluster, whose name begins with "cairn".
        {{- $cluster := eq $name (include "cairn.nameFor" (list . "cairn")) | ternary .Release.Name $name }}
        - {action: replace, targetLabel: job, replacement: cairn/{{ .Release.Namespace }}/{{ $cluster }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}

{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "cairn.metadata" (list . "" (dict "labels" $labels)) }}
spec:
  {{- .Files.Get "files/rules.yml" | nindent 2 }}
{{- end }}

{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
{{ include "cairn.metadata" (list . "" (dict "labels" (merge (dict "grafana_dashboard" "1") $labels))) }}
data:
  cairn.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
