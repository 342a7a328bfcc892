{{- $name := include "erlmcp.name" . -}}
# DNS names of the members. Fenced pods must stay resolvable so that they can rejoin.
apiVersion: v1
kind: Service
{{ include "erlmcp.metadata" (list . (include "erlmcp.headless" .)) }}
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  publishNotReadyAddresses: true
  selector:
    app: {{ $name }}
  ports:
    - name: epmd
      port: 4369
    - name: distribution
      port: 9100
---
# The endpoint for clients.
apiVersion: v1
kind: Service
{{ include "erlmcp.metadata" (list . $name (dict "annotations" .Values.service.annotations)) }}
spec:
  type: {{ .Values.service.type }}
  {{- if and (has .Values.service.type (list "LoadBalancer" "NodePort")) (not .Values.haproxy.enabled) }}
  {{- fail "without HAProxy, the Service would serve /metrics outside the cluster: set haproxy.enabled=true, or set service.type=ClusterIP and use a proxy that refuses that path" }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  ipFamilyPolicy: PreferDualStack
  selector:
    app: {{ $name }}{{ if .Values.haproxy.enabled }}-haproxy{{ end }}
  ports:
    - name: http
      port: {{ .Values.service.port | default 8080 }}
      targetPort: http
---
# Any ready member, without retries.
apiVersion: v1
kind: Service
{{ include "erlmcp.metadata" (list . (print $name "-direct")) }}
spec:
  ipFamilyPolicy: PreferDualStack
  selector:
    app: {{ $name }}
  ports:
    - name: http
      port: 8080
      targetPort: http
