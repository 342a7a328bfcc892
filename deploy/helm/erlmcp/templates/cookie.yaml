{{- if not .Values.cookie.existingSecret }}
{{- $name := printf "%s-cookie" (include "erlmcp.name" .) }}
{{- $current := lookup "v1" "Secret" .Release.Namespace $name | dig "data" "cookie" "" }}
# Generated once. Upgrades keep the value that is in the cluster. After a rotation, the cookie is
# in {{ $name }}-rotated instead.
apiVersion: v1
kind: Secret
{{ include "erlmcp.metadata" (list . $name) }}
data:
  cookie: {{ $current | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
