{{- $created := list }}
{{- range $key := list "members" "haproxy" "backup" "apply" }}
{{- $workload := list $ $key }}
{{- $own := include "erlmcp.workloadValues" $workload | fromJson }}
{{- $account := $own.serviceAccount | default dict }}
{{- $enabled := dig "enabled" true $own }}
{{- if eq $key "backup" }}{{ $enabled = include "erlmcp.hasBackups" $ }}{{ end }}
{{- if and $enabled (include "erlmcp.hasAccount" $workload) (dig "create" true $account) }}
{{- $name := include "erlmcp.account" $workload }}
{{- if has $name $created }}
{{- fail (printf "two workloads create the service account %s: set %s.serviceAccount.create to false" $name $key) }}
{{- end }}
{{- $created = append $created $name }}
---
# Only the proxies' watcher uses the Kubernetes API, and it mounts its own token.
apiVersion: v1
kind: ServiceAccount
{{ include "erlmcp.metadata" (list $ $name (pick $account "annotations")) }}
automountServiceAccountToken: false
{{- end }}
{{- end }}
