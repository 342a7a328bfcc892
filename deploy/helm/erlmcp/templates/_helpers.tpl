{{/* The name of the StatefulSet and the client Service, and the prefix of all other names. */}}
{{- define "erlmcp.name" -}}
{{- $name := .Values.name | default (ternary .Release.Name (printf "%s-erlmcp" .Release.Name) (contains "erlmcp" .Release.Name)) -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,43}[a-z0-9])?$" $name) -}}
{{- fail (printf "%q cannot name a Service and its pods: set `name` to at most 45 letters, digits and hyphens, starting with a letter" $name) -}}
{{- end -}}
{{- $name -}}
{{- end }}

{{- define "erlmcp.headless" -}}
{{- .Values.service.headlessName | default (printf "%s-members" (include "erlmcp.name" .)) -}}
{{- end }}

{{/* The DNS suffix of the members' host names, for use in a container's env. The namespace comes from
the pod, so that rendered manifests never refer to the pods of another namespace. */}}
{{- define "erlmcp.domain" -}}
{{ include "erlmcp.headless" . }}.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The host name for clients. The certificate must list it. */}}
{{- define "erlmcp.host" -}}
{{ include "erlmcp.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "erlmcp.tag" -}}
{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* Not empty if clients need a credential. */}}
{{- define "erlmcp.authenticates" -}}
{{- if or .Values.auth.apiKeys .Values.auth.tokenSecret .Values.auth.oauth.issuer .Values.settings.ERLMCP_ACCOUNT_URL .Values.settings.ERLMCP_OIDC_ISSUER }}true{{ end -}}
{{- end }}

{{/* Combine a list of maps as YAML. A key in a later map replaces the whole earlier value. */}}
{{- define "erlmcp.overlay" -}}
{{- $result := dict -}}
{{- range . -}}
{{- range $key, $value := . }}{{ $_ := set $result $key $value }}{{ end -}}
{{- end -}}
{{- toYaml $result -}}
{{- end }}

{{/* The number of bytes in a quantity such as 1.5Gi. The API server gives fractions the suffix m. */}}
{{- define "erlmcp.bytes" -}}
{{- $number := regexFind "^[0-9.]+" . -}}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- mulf $number (get $units (trimPrefix $number .)) | int64 -}}
{{- end }}

{{/* The labels of all objects and pods. */}}
{{- define "erlmcp.labels" -}}
{{- $standard := dict "app.kubernetes.io/name" "erlmcp" "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/managed-by" .Release.Service -}}
{{- include "erlmcp.overlay" (list $standard .Values.commonLabels) -}}
{{- end }}

{{/* An object's metadata. The argument is a list of the root context, the object's name and,
optionally, a map with its own `labels` and `annotations`. */}}
{{- define "erlmcp.metadata" -}}
{{- $root := first . -}}
{{- $own := index (append . dict) 2 -}}
{{- $labels := dict
  "app" (include "erlmcp.name" $root)
  "app.kubernetes.io/version" (include "erlmcp.tag" $root | splitList "@" | first | trunc 63 | trimAll "-_.")
  "helm.sh/chart" (print $root.Chart.Name "-" $root.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_.") -}}
metadata:
  name: {{ index . 1 }}
  namespace: {{ $root.Release.Namespace | quote }}
  {{- if or $root.Values.commonAnnotations $own.annotations }}
  annotations: {{- include "erlmcp.overlay" (list $root.Values.commonAnnotations $own.annotations) | nindent 4 }}
  {{- end }}
  labels: {{- include "erlmcp.overlay" (list $labels (include "erlmcp.labels" $root | fromYaml) $own.labels) | nindent 4 }}
{{- end }}

{{/* The members' environment as a JSON object. It does not depend on `replicas`, so scaling restarts
no pod: the quorum is a majority of the Raft voters. */}}
{{- define "erlmcp.settings" -}}
{{- $seeds := list -}}
{{- range until 3 -}}
{{- $seeds = append $seeds (printf "erlmcp@%s-%d.%s" (include "erlmcp.name" $) . (include "erlmcp.domain" $)) -}}
{{- end -}}
{{- $auth := .Values.auth -}}
{{- $tls := "/run/secrets/erlmcp-tls" -}}
{{- if and (or .Values.tls.http .Values.tls.cluster) (not .Values.tls.secretName) -}}
{{- fail "tls.http and tls.cluster need tls.secretName" -}}
{{- else if and .Values.tls.secretName (not (or .Values.tls.http .Values.tls.cluster)) -}}
{{- fail "tls.secretName alone encrypts nothing: set tls.http, tls.cluster or both" -}}
{{- else if not (or $auth.allowAnonymous (include "erlmcp.authenticates" .)) -}}
{{- fail "no kind of credential is configured: set auth.apiKeys=true (or auth.tokenSecret, auth.oauth or settings.ERLMCP_ACCOUNT_URL) to require one from every client, or set auth.allowAnonymous=true to serve clients without one" -}}
{{- else if and $auth.groups (not (hasKey $auth "rules")) -}}
{{- fail "auth.groups alone restricts nobody: set auth.rules" -}}
{{- else if and (hasKey $auth "signIn") (not (hasKey $auth "rules")) -}}
{{- fail "auth.signIn is part of the rules file: set auth.rules" -}}
{{- else if ne (empty $auth.oauth.issuer) (empty $auth.oauth.resource) -}}
{{- fail "set both auth.oauth.issuer and auth.oauth.resource" -}}
{{- end -}}
{{- $hosts := append ($auth.allowedHosts | default list) (include "erlmcp.host" .) -}}
{{- if (.Values.ingress).enabled }}{{ $hosts = append $hosts .Values.ingress.host | uniq }}{{ end -}}
{{- $owned := dict
  "ERLMCP_SEED_NODES" (join "," $seeds)
  "ERLMCP_DIST_LISTEN_MIN" "9100"
  "ERLMCP_DIST_LISTEN_MAX" "9100"
  "ERLMCP_DATA_DIR" "/opt/erlmcp/data/node"
  "ERLMCP_UPSTREAM_HOME_DIR" "/opt/erlmcp/data/homes"
  "ERLMCP_DRAIN_TIMEOUT" (printf "%ds" (int .Values.drainTimeoutSeconds))
  "ERLMCP_MCP_SERVERS_FILE" "/etc/erlmcp/mcp.json"
  "ERLMCP_MCP_FILES_SEED_ONLY" "true"
  "ERLMCP_MCP_TOOLS_FILE" (ternary "" "/etc/erlmcp/tools.json" (empty .Values.tools))
  "ERLMCP_MCP_RULES_FILE" (ternary "/etc/erlmcp/rules.json" "" (hasKey $auth "rules"))
  "ERLMCP_MCP_ALLOW_ANONYMOUS" (ternary "true" "" (empty (include "erlmcp.authenticates" .)))
  "ERLMCP_MCP_API_KEYS" (ternary "true" "" $auth.apiKeys)
  "ERLMCP_MCP_ALLOWED_HOSTS" (ternary "" (join "," $hosts) (empty $auth.allowedHosts))
  "ERLMCP_OAUTH_ISSUER" $auth.oauth.issuer
  "ERLMCP_OAUTH_RESOURCE" $auth.oauth.resource
  "ERLMCP_HTTP_TLS_CERT_FILE" (ternary (print $tls "/tls.crt") "" .Values.tls.http)
  "ERLMCP_HTTP_TLS_KEY_FILE" (ternary (print $tls "/tls.key") "" .Values.tls.http)
  "ERLMCP_DIST_TLS_CERT_FILE" (ternary (print $tls "/tls.crt") "" .Values.tls.cluster)
  "ERLMCP_DIST_TLS_KEY_FILE" (ternary (print $tls "/tls.key") "" .Values.tls.cluster)
  "ERLMCP_DIST_TLS_CA_FILE" (ternary (print $tls "/ca.crt") "" .Values.tls.cluster)
  "CREDENTIALS_DIRECTORY" (ternary "" "/run/secrets/erlmcp" (empty .Values.secrets.files))
  "ERLMCP_NODE_NAME" "" "ERLANG_COOKIE" "" "ERLMCP_MCP_TOKEN" "" "ERLMCP_QUORUM_SIZE" ""
  "ERLMCP_JOIN" (ternary "" "voter" (empty .Values.awaitRestore))
  "ERLMCP_PREVIOUS_COOKIE" "" "ERLMCP_HTTP_PORT" "" "ERL_EPMD_PORT" "" "POD_NAME" "" "POD_NAMESPACE" ""
  "POD_TEMPLATE_CHECKSUM" "" -}}
{{- $all := set (include "erlmcp.auditSettings" . | fromYaml) "ERLMCP_LOG_FORMAT" "json" -}}
{{- if and (.Values.ingress).enabled (.Values.ingress).tlsSecretName -}}
{{- $_ := set $all "ERLMCP_PUBLIC_CERT_FILE" "/run/secrets/erlmcp-public/tls.crt" -}}
{{- end -}}
{{- range $variable, $value := .Values.settings -}}
{{- if hasKey $owned $variable -}}
{{- fail (printf "settings.%s is managed by the chart: remove it and use the corresponding value, if there is one" $variable) -}}
{{- end -}}
{{- $_ := set $all $variable (ternary $value (toJson $value) (kindIs "string" $value)) -}}
{{- end -}}
{{- range $variable, $value := $owned -}}
{{- if $value }}{{ $_ := set $all $variable $value }}{{ end -}}
{{- end -}}
{{- toJson $all -}}
{{- end }}

{{/* The files in /etc/erlmcp, as the data of a ConfigMap. */}}
{{- define "erlmcp.files" -}}
mcp.json: | {{- dict "mcpServers" .Values.upstreams | toPrettyJson | nindent 2 }}
{{- range $name, $text := .Values.pins }}
{{ $name }}.pins.json: {{ toJson $text }}
{{- end }}
{{- with .Values.tools }}
tools.json: | {{- toPrettyJson . | nindent 2 }}
{{- end }}
{{- if hasKey .Values.auth "rules" }}
rules.json: | {{- ternary (pick .Values.auth "rules" "signIn") (pick .Values.auth "rules" "signIn" "groups") (empty .Values.auth.groups) | toPrettyJson | nindent 2 }}
{{- end }}
{{- end }}

{{/* Identifies the files and pods that a Job was rendered for. */}}
{{- define "erlmcp.releaseChecksum" -}}
{{ print (include "erlmcp.files" .) (include "erlmcp.podChecksum" .) | sha256sum | trunc 16 }}
{{- end }}

{{/* The cookies, for a container's env. A generated cookie also needs erlmcp.cookieSources in envFrom. */}}
{{- define "erlmcp.cookieEnv" -}}
{{- $name := include "erlmcp.name" . -}}
- name: ERLANG_COOKIE
  {{- with .Values.cookie.existingSecret }}
  valueFrom:
    secretKeyRef:
      name: {{ . | quote }}
      key: cookie
  {{- else }}
  value: $(CLUSTER_cookie)
  {{- end }}
- name: ERLMCP_PREVIOUS_COOKIE
  valueFrom:
    secretKeyRef:
      name: {{ .Values.cookie.existingSecret | default (print $name "-cookie-rotated") | quote }}
      key: previous
      optional: true
{{- end }}

{{- define "erlmcp.cookieSources" -}}
{{- $name := include "erlmcp.name" . -}}
- prefix: CLUSTER_
  secretRef:
    name: {{ $name }}-cookie
# Created by rotate-cookie.sh. It takes precedence, and a rollback does not change it.
- prefix: CLUSTER_
  secretRef:
    name: {{ $name }}-cookie-rotated
    optional: true
{{- end }}

{{/* What erlmcp-admin needs besides the cookie to reach the members from another pod. The argument is a
list of the root context and the client's name. */}}
{{- define "erlmcp.clientEnv" -}}
{{- $root := first . -}}
- name: POD_NAMESPACE
  valueFrom:
    fieldRef:
      fieldPath: metadata.namespace
# No node runs here. The client needs a host name that the certificate lists.
- name: ERLMCP_NODE_NAME
  value: {{ last . }}@{{ include "erlmcp.name" $root }}-0.{{ include "erlmcp.domain" $root }}
{{- range $variable, $value := include "erlmcp.settings" $root | fromJson }}
{{- if regexMatch "^ERLMCP_(DIST_|SEED_NODES)" $variable }}
- name: {{ $variable }}
  value: {{ $value | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* Not empty if a pod exists, is ready and is not being deleted. A lost host's pod keeps its phase
and container statuses; only its condition changes. */}}
{{- define "erlmcp.isReady" -}}
{{- if not (dig "metadata" "deletionTimestamp" "" .) -}}
{{- range dig "status" "conditions" list . -}}
{{- if and (eq .type "Ready") (eq .status "True") }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Fail if a rollout would stop a member while another is down. The argument has the keys `name`,
`statefulSet` and `pods`, a list by ordinal in which a missing pod is empty.

Kubernetes replaces pods from the last to the first, and waits only for those that it has replaced.
Correcting an unfinished rollout is therefore safe if no ready pod follows an unready one. */}}
{{- define "erlmcp.checkRollout" -}}
{{- $down := list -}}
{{- $repairs := ne (dig "status" "currentRevision" "" .statefulSet) (dig "status" "updateRevision" "" .statefulSet) -}}
{{- range $number, $pod := .pods -}}
  {{- if not (include "erlmcp.isReady" $pod) -}}
    {{- $down = append $down (printf "%s-%d" $.name $number) -}}
  {{- else if $down -}}
    {{- $repairs = false -}}
  {{- end -}}
{{- end -}}
{{- if and $down (not $repairs) (lt (len $down) (len .pods)) -}}
{{- fail (printf "this upgrade replaces pods, which can cost the quorum while a member is down (not ready: %s). Wait until all members are ready or, if this upgrade is the repair, add --set forceRollout=true" (join ", " $down)) -}}
{{- end -}}
{{- end }}

{{/* Not empty if the release has the policy in rollout-guard.yaml. */}}
{{- define "erlmcp.hasRolloutGuard" -}}
{{- $choice := ternary (toString .Values.rolloutGuard) "auto" (kindIs "bool" .Values.rolloutGuard) -}}
{{- if or (eq $choice "true") (and (eq $choice "auto") (semverCompare ">=1.37.0-0" .Capabilities.KubeVersion.Version)) }}true{{ end -}}
{{- end }}
