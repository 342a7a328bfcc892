{{/* Whether a release has an audit log and backups, if its values do not say.

A new installation has both. One that an earlier chart installed without them stays as it is. The
values cannot tell these apart, so an installation records its defaults in an annotation, which
upgrades repeat. That is on a ConfigMap, because a restore deletes the StatefulSet. `helm template`
cannot read the cluster, so it always renders a new installation. */}}

{{/* The annotations of the ConfigMap NAME-config, as YAML. Empty for an earlier installation. */}}
{{- define "erlmcp.defaults" -}}
{{- $key := "defaults/audit-log-and-backups" -}}
{{- $live := lookup "v1" "ConfigMap" .Release.Namespace (print (include "erlmcp.name" .) "-config") -}}
{{- if or (not $live) (dig "metadata" "annotations" $key "" $live) }}{{ $key }}: "true"{{ end -}}
{{- end }}

{{/* Not empty if the release has a backup pod. */}}
{{- define "erlmcp.hasBackups" -}}
{{- $backup := .Values.backup | default dict -}}
{{- if dig "enabled" (include "erlmcp.defaults" .) $backup }}true{{ end -}}
{{- end }}

{{/* The settings of the default audit log, as YAML. The log and its two overflow logs each have a
current file and the rotated ones. Together they take at most a fifth of the member's volume. */}}
{{- define "erlmcp.auditSettings" -}}
{{- if and (not (hasKey .Values.settings "ERLMCP_AUDIT_LOG")) (include "erlmcp.defaults" .) -}}
{{- $files := .Values.settings.ERLMCP_AUDIT_LOG_FILES | default 10 | int | add1 | mul 3 -}}
{{- $fileBytes := div (include "erlmcp.bytes" .Values.persistence.size) (mul 5 $files) -}}
ERLMCP_AUDIT_LOG: /opt/erlmcp/data/audit.log
ERLMCP_AUDIT_LOG_FILE_BYTES: {{ div $fileBytes 1024 | max 1 | min 102400 }}K
{{- end -}}
{{- end }}
