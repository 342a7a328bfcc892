{{- if (.Values.ingress).enabled }}
{{- $name := include "erlmcp.name" . }}
{{- $ingress := .Values.ingress }}
{{- $host := required "ingress.enabled needs ingress.host" $ingress.host }}
{{- /* An Ingress has no portable way to refuse a path. */}}
{{- if not .Values.haproxy.enabled }}
{{- fail "without HAProxy, the Ingress would serve /metrics to clients: set haproxy.enabled=true, or set ingress.enabled=false and create an Ingress that refuses that path" }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: Ingress
{{ include "erlmcp.metadata" (list . $name (pick $ingress "annotations")) }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ . | quote }}
  {{- end }}
  # Requests carry credentials, so there is no variant without TLS.
  tls:
    - hosts: [{{ $host | quote }}]
      {{- with $ingress.tlsSecretName }}
      secretName: {{ . | quote }}
      {{- end }}
  rules:
    - host: {{ $host | quote }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ $name }}
                port:
                  name: http
{{- end }}
