{{- if .Values.monitoring.enabled }}
# Scrape all pods, including unready ones: a fenced node's metrics are needed for diagnosis.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "erlmcp.metadata" (list . (include "erlmcp.name" .) (dict "labels" .Values.monitoring.labels)) }}
spec:
  selector:
    matchLabels:
      app: {{ include "erlmcp.name" . }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: 5s
      scrapeTimeout: 1s
      {{- if .Values.tls.http }}
      scheme: https
      tlsConfig:
        serverName: {{ include "erlmcp.host" . }}
        ca:
          secret:
            name: {{ .Values.tls.secretName | quote }}
            key: ca.crt
      {{- end }}
{{- if .Values.haproxy.enabled }}
{{- $proxy := print (include "erlmcp.name" .) "-haproxy" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "erlmcp.metadata" (list . $proxy (dict "labels" .Values.monitoring.labels)) }}
spec:
  selector:
    matchLabels:
      app: {{ $proxy }}
  podMetricsEndpoints:
    - port: metrics
      path: /metrics
      interval: 15s
{{- end }}
{{- end }}
