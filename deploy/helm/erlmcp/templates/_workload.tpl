{{/* What the workloads `members`, `haproxy`, `backup` and `apply` have in common. The argument of each
template is a list that starts with the root context and the workload. */}}

{{/* The values of a workload, as JSON. Those of the members are at the top level. */}}
{{- define "erlmcp.workloadValues" -}}
{{- $values := (first .).Values -}}
{{- ternary (omit $values "upstreams" "pins" "tools") (get $values (index . 1) | default dict) (eq (index . 1) "members") | toJson -}}
{{- end }}

{{/* The label `app` of a workload's pods. Selectors are immutable, and use no other label. */}}
{{- define "erlmcp.app" -}}
{{ include "erlmcp.name" (first .) }}{{ if ne (index . 1) "members" }}-{{ index . 1 }}{{ end }}
{{- end }}

{{- define "erlmcp.image" -}}
{{- $image := (first .).Values.image -}}
{{- $tag := include "erlmcp.tag" (first .) -}}
{{- if eq (index . 1) "haproxy" -}}
{{- $image = (first .).Values.haproxy.image -}}
{{- $tag = $image.tag | default (print (trimSuffix "-nodejs" $tag) "-haproxy") -}}
{{- end -}}
{{ $image.repository | default (first .).Values.image.repository }}:{{ $tag }}{{ with $image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* The third element has the chart's annotations. Pods have no version labels, because a new chart
would otherwise restart them even if nothing else has changed. */}}
{{- define "erlmcp.podMetadata" -}}
{{- $root := first . -}}
{{- $own := include "erlmcp.workloadValues" . | fromJson -}}
{{- $labels := dict "app" (include "erlmcp.app" .) "app.kubernetes.io/component" (index . 1) -}}
{{- $annotations := dict "kubectl.kubernetes.io/default-container" (index . 1 | replace "members" "erlmcp") -}}
metadata:
  labels: {{- include "erlmcp.overlay" (list $labels (include "erlmcp.labels" $root | fromYaml) $own.podLabels) | nindent 4 }}
  annotations: {{- include "erlmcp.overlay" (list $root.Values.commonAnnotations $annotations (last .) $own.podAnnotations) | nindent 4 }}
{{- end }}

{{/* Not empty if a workload has its own service account. The others use that of the members. */}}
{{- define "erlmcp.hasAccount" -}}
{{- $own := include "erlmcp.workloadValues" . | fromJson -}}
{{- if or (eq (index . 1) "members") $own.serviceAccount $own.watcher }}true{{ end -}}
{{- end }}

{{- define "erlmcp.account" -}}
{{- $owner := ternary (list (first .) "members") . (empty (include "erlmcp.hasAccount" .)) -}}
{{- ((include "erlmcp.workloadValues" $owner | fromJson).serviceAccount).name | default (include "erlmcp.app" $owner) -}}
{{- end }}

{{/* The fields of a pod's spec that concern its identity and placement. */}}
{{- define "erlmcp.pod" -}}
{{- $values := (first .).Values -}}
serviceAccountName: {{ include "erlmcp.account" . | quote }}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with $values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with $values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{ include "erlmcp.podSecurity" . }}
{{- include "erlmcp.placement" . }}
{{- end }}

{{- define "erlmcp.podSecurity" -}}
{{- $values := (first .).Values -}}
{{- $own := include "erlmcp.workloadValues" . | fromJson -}}
{{- /* The sysctl allows ping, which the runbooks use, without capabilities. */ -}}
{{- $defaults := dict
  "runAsNonRoot" true
  "fsGroupChangePolicy" "OnRootMismatch"
  "seccompProfile" (dict "type" "RuntimeDefault")
  "sysctls" (list (dict "name" "net.ipv4.ping_group_range" "value" "0 2147483647")) -}}
{{- $ids := ternary (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) dict (empty $values.platformAssignsUser) -}}
securityContext: {{- include "erlmcp.overlay" (list $defaults $ids $values.podSecurityContext $own.podSecurityContext) | nindent 2 }}
{{- end }}

{{- define "erlmcp.containerSecurity" -}}
{{- $own := include "erlmcp.workloadValues" . | fromJson -}}
{{- $defaults := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
securityContext: {{- include "erlmcp.overlay" (list $defaults (first .).Values.containerSecurityContext $own.containerSecurityContext) | nindent 2 }}
{{- end }}

{{/* Spread members and proxies over hosts and zones. The value `affinity` adds to the rule for hosts,
so that setting it cannot put a majority on one host by accident. */}}
{{- define "erlmcp.placement" -}}
{{- $own := include "erlmcp.workloadValues" . | fromJson -}}
{{- $selector := dict "matchLabels" (dict "app" (include "erlmcp.app" .)) -}}
{{- $affinity := $own.affinity | default dict -}}
{{- $constraints := $own.topologySpreadConstraints -}}
{{- if has (index . 1) (list "members" "haproxy") -}}
  {{- $mode := $own.antiAffinity | default "preferred" -}}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
  {{- if eq $mode "preferred" }}{{ $term = dict "weight" 100 "podAffinityTerm" $term }}{{ end -}}
  {{- $field := print $mode "DuringSchedulingIgnoredDuringExecution" -}}
  {{- $rules := $affinity.podAntiAffinity | default dict -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $rules $field (prepend (get $rules $field | default list) $term)) -}}
  {{- $constraints = $constraints | default (list (dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway")) -}}
{{- end -}}
{{- with $affinity }}
affinity: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $constraints }}
topologySpreadConstraints:
  {{- range . }}
  - {{ include "erlmcp.overlay" (list (dict "labelSelector" $selector) .) | indent 4 | trim }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The list items of the value that the third element names, or nothing. */}}
{{- define "erlmcp.extra" -}}
{{- with get (include "erlmcp.workloadValues" . | fromJson) (last .) }}{{ toYaml . }}{{ end -}}
{{- end }}

{{/* The chart derives other objects from the node's settings, so extraEnv must not bypass it. */}}
{{- define "erlmcp.extraEnv" -}}
{{- $reserved := "^(ERLMCP_.*|APPLY_.*|ERLANG_COOKIE|ERL_EPMD_PORT|CREDENTIALS_DIRECTORY|POD_(NAME|NAMESPACE|TEMPLATE_CHECKSUM)|BACKUP_(COOKIE_FILE|DIRECTORY|INTERVAL_SECONDS|KEEP)|MEMBERS_DOMAIN|DIRECT_SERVICE)$" -}}
{{- range (include "erlmcp.workloadValues" . | fromJson).extraEnv -}}
{{- if regexMatch $reserved .name -}}
{{- fail (printf "extraEnv cannot set %s, which the chart manages: for a node setting, use `settings` or `secrets.env`" .name) -}}
{{- end -}}
{{- end -}}
{{- include "erlmcp.extra" (append . "extraEnv") -}}
{{- end }}

{{/* Like erlmcp.extra, for containers. They default to the workload's image and security context. */}}
{{- define "erlmcp.extraContainers" -}}
{{- $defaults := include "erlmcp.containerSecurity" . | fromYaml -}}
{{- $_ := set $defaults "image" (include "erlmcp.image" .) -}}
{{- $_ = set $defaults "imagePullPolicy" (first .).Values.image.pullPolicy -}}
{{- /* A Job never completes while an ordinary container runs, so its sidecars are native ones. */ -}}
{{- if and (eq (index . 1) "apply") (eq (last .) "extraContainers") }}{{ $_ = set $defaults "restartPolicy" "Always" }}{{ end -}}
{{- $containers := list -}}
{{- range get (include "erlmcp.workloadValues" . | fromJson) (last .) | default list -}}
{{- $containers = append $containers (include "erlmcp.overlay" (list $defaults .) | fromYaml) -}}
{{- end -}}
{{- with $containers }}{{ toYaml . }}{{ end -}}
{{- end }}
