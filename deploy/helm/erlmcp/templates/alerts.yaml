{{- if and .Values.monitoring.enabled .Values.monitoring.rules }}
{{- $name := include "erlmcp.name" . }}
{{- /* RB-010 names its resource network-partition-alerts. */}}
{{- $partition := ternary "network-partition-alerts" (print $name "-network-partition-alerts") (eq $name "erlmcp") }}
{{- range $file, $resource := dict "erlmcp.yml" (print $name "-alerts") "network-partition.yml" $partition }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "erlmcp.metadata" (list $ $resource (dict "labels" $.Values.monitoring.labels)) }}
spec: {{- $.Files.Get (print "files/rules/" $file) | trim | nindent 2 }}
{{- if eq $file "erlmcp.yml" }}
    - name: erlmcp-release
      rules:
        - alert: ErlmcpNoNodeRunning
          expr: absent(erlmcp_serving{namespace="{{ $.Release.Namespace }}", pod=~"{{ $name }}-[0-9]+"})
          for: 1m
          labels:
            severity: critical
            job: {{ $.Release.Namespace }}/{{ $name }}
          annotations:
            summary: "No node is running"
            description: "No pod of {{ $name }} in {{ $.Release.Namespace }} exists or can be scraped."
            runbook: doc/runbooks/RB-007-full-cluster-outage.md#diagnosis
            escalation: engineering lead, 2 minutes
        {{- if $.Values.haproxy.enabled }}
        - alert: ErlmcpNoProxyRunning
          expr: absent(haproxy_frontend_status{proxy="mcp", namespace="{{ $.Release.Namespace }}", pod=~"{{ $name }}-haproxy-.+"})
          for: 1m
          labels:
            severity: critical
            job: {{ $.Release.Namespace }}/{{ $name }}-haproxy
          annotations:
            summary: "No proxy is running"
            description: "No pod of {{ $name }}-haproxy in {{ $.Release.Namespace }} exists or can be scraped. Clients probably cannot connect."
            runbook: doc/runbooks/INCIDENT_RESPONSE.md#proxies-are-down
            escalation: engineering lead, 2 minutes
        {{- end }}
{{- end }}
{{- end }}
{{- end }}
