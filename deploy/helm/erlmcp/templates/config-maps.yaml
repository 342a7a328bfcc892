{{- $name := include "erlmcp.name" . -}}
# Running members reload mcp.json and rules.json.
apiVersion: v1
kind: ConfigMap
{{ include "erlmcp.metadata" (list . (print $name "-config")) }}
data:
  mcp.json: | {{- dict "mcpServers" .Values.upstreams | toPrettyJson | nindent 4 }}
  {{- with .Values.tools }}
  tools.json: | {{- toPrettyJson . | nindent 4 }}
  {{- end }}
  {{- if hasKey .Values.auth "rules" }}
  rules.json: | {{- ternary (pick .Values.auth "rules") (pick .Values.auth "rules" "groups") (empty .Values.auth.groups) | toPrettyJson | nindent 4 }}
  {{- end }}
---
apiVersion: v1
kind: ConfigMap
{{ include "erlmcp.metadata" (list . (print $name "-scripts")) }}
data:
  member.sh: | {{- .Files.Get "files/member.sh" | trim | nindent 4 }}
