{{- define "cairn.monitoringMetadata" -}}
{{ include "cairn.metadata" (list . "") }}
{{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "cairn.monitoringMetadata" . }}
spec:
  selector:
    matchLabels:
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
        - {action: replace, targetLabel: job, replacement: cairn/{{ .Release.Namespace }}/{{ .Release.Name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}

{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "cairn.monitoringMetadata" . }}
spec:
  {{- .Files.Get "files/rules.yml" | nindent 2 }}
{{- end }}

{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
{{ include "cairn.monitoringMetadata" . }}
    grafana_dashboard: "1"
data:
  cairn.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
