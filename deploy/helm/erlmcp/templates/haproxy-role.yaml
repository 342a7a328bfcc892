{{- if and .Values.haproxy.enabled .Values.haproxy.watcher }}
{{- $name := printf "%s-haproxy" (include "erlmcp.name" .) }}
# Only the watcher's container receives a token. The names of a Deployment's pods are not known in
# advance, so the role cannot be limited to them.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "erlmcp.metadata" (list . $name) }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "erlmcp.metadata" (list . $name) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "erlmcp.account" (list . "haproxy") | quote }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
