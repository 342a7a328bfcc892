{{- $name := include "erlmcp.name" . -}}
# mcp.json and rules.json seed the first revision. After that, the Job in apply.yaml applies them.
apiVersion: v1
kind: ConfigMap
{{ include "erlmcp.metadata" (list . (print $name "-config") (dict "annotations" (include "erlmcp.defaults" . | fromYaml))) }}
data:
  checksum: {{ include "erlmcp.releaseChecksum" . | quote }}
  {{- include "erlmcp.files" . | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
{{ include "erlmcp.metadata" (list . (print $name "-scripts")) }}
data:
  member.sh: | {{- .Files.Get "files/member.sh" | trim | nindent 4 }}
  apply.sh: | {{- .Files.Get "files/apply.sh" | trim | nindent 4 }}
