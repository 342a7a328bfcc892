{{- define "erlmcp.dnsRule" -}}
# DNS at any destination: kube-system, NodeLocal DNSCache (which no pod selector matches) or
# OpenShift DNS on port 5353.
- ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
    - {protocol: UDP, port: 5353}
    - {protocol: TCP, port: 5353}
{{- end }}
{{- /* Let pods that run erlmcp-admin reach the members. The argument is a list of the root context,
their app label, and the peers that may scrape them. */}}
{{- define "erlmcp.clientPolicies" -}}
{{- $root := first . -}}
{{- $name := index . 1 -}}
{{- $members := include "erlmcp.name" $root -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list $root $name) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: [Ingress, Egress]
  {{- with last . }}
  ingress:
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: 8080}
  {{- end }}
  egress:
    - to:
        - podSelector:
            matchLabels:
              app: {{ $members }}
      ports:
        - {protocol: TCP, port: 4369}
        - {protocol: TCP, port: 9100}
    {{- include "erlmcp.dnsRule" $root | nindent 4 }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list $root (print $name "-source")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $members }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: {{ $name }}
      ports:
        - {protocol: TCP, port: 4369}
        - {protocol: TCP, port: 9100}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
{{- $name := include "erlmcp.name" . }}
{{- $policy := .Values.networkPolicy }}
# Allow EPMD and distribution traffic between members (RB-010, Prevention).
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list . (print $name "-cluster-traffic")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: {{ $name }}
      ports:
        - {protocol: TCP, port: 4369}
        - {protocol: TCP, port: 9100}
  egress:
    - to:
        - podSelector:
            matchLabels:
              app: {{ $name }}
      ports:
        - {protocol: TCP, port: 4369}
        - {protocol: TCP, port: 9100}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list . (print $name "-name-resolution")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: [Egress]
  egress: {{- include "erlmcp.dnsRule" . | nindent 4 }}
{{- if or $policy.clients .Values.haproxy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list . (print $name "-clients")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: [Ingress]
  ingress:
    - from:
        {{- with $policy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if .Values.haproxy.enabled }}
        - podSelector:
            matchLabels:
              app: {{ $name }}-haproxy
        {{- end }}
      ports:
        - {protocol: TCP, port: 8080}
{{- end }}
{{- with $policy.prometheus }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list $ (print $name "-prometheus")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: [Ingress]
  ingress:
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: 8080}
{{- end }}
{{- if and $policy.egress (or .Values.upstreams .Values.tools .Values.auth.oauth.issuer .Values.settings.ERLMCP_ACCOUNT_URL .Values.secrets.env) }}
---
# Allow requests to and by upstreams, package downloads, and requests to the identity provider.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list . (print $name "-upstreams")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: [Egress]
  egress: {{- toYaml $policy.egress | nindent 4 }}
{{- end }}
{{- if .Values.haproxy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list . (print $name "-haproxy")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}-haproxy
  policyTypes: [Ingress, Egress]
  {{- with $policy.clients }}
  ingress:
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: 8080}
  {{- end }}
  egress:
    - to:
        - podSelector:
            matchLabels:
              app: {{ $name }}
      ports:
        - {protocol: TCP, port: 8080}
    {{- include "erlmcp.dnsRule" . | nindent 4 }}
{{- with $policy.prometheus }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list $ (print $name "-haproxy-prometheus")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}-haproxy
  policyTypes: [Ingress]
  ingress:
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - {protocol: TCP, port: 8405}
{{- end }}
{{- if .Values.haproxy.watcher }}
---
# The watchers check the other proxies, and report a lost one to the API server.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "erlmcp.metadata" (list . (print $name "-haproxy-watcher")) }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}-haproxy
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: {{ $name }}-haproxy
      ports:
        - {protocol: TCP, port: 8081}
  egress:
    - to:
        - podSelector:
            matchLabels:
              app: {{ $name }}-haproxy
      ports:
        - {protocol: TCP, port: 8081}
    {{- with required "haproxy.watcher needs networkPolicy.apiServer: set it, or upgrade with --reset-then-reuse-values" $policy.apiServer }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
