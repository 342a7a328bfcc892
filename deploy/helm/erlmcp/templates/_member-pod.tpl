{{/* Changes exactly when an upgrade replaces the members' pods. */}}
{{- define "erlmcp.podChecksum" -}}
{{ include "erlmcp.memberPod" . | fromYaml | toJson | sha256sum | trunc 16 }}
{{- end }}

{{/* The members' pod template. The key `checksum` in the context is its own checksum. */}}
{{- define "erlmcp.memberPod" -}}
{{- $name := include "erlmcp.name" . -}}
{{- $scheme := ternary "HTTPS" "HTTP" .Values.tls.http -}}
{{- $workload := list . "members" -}}
{{- $publicSecret := and (.Values.ingress).enabled (.Values.ingress).tlsSecretName -}}
{{- $annotations := dict "prometheus.io/scrape" "true" "prometheus.io/port" "8080" "prometheus.io/path" "/metrics" "prometheus.io/scheme" (lower $scheme) -}}
{{- with .Values.tools -}}
{{- $_ := set $annotations "checksum/tools" (toJson . | sha256sum) -}}
{{- end -}}
{{ include "erlmcp.podMetadata" (append $workload $annotations) }}
spec:
  {{- include "erlmcp.pod" $workload | nindent 2 }}
  # Up to 33 s to wait for the other members, drain_timeout, and time to exit.
  terminationGracePeriodSeconds: {{ add .Values.drainTimeoutSeconds 50 }}
  {{- with include "erlmcp.extraContainers" (append $workload "initContainers") }}
  initContainers: {{- . | nindent 4 }}
  {{- end }}
  containers:
    - name: erlmcp
      image: {{ include "erlmcp.image" $workload | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      # tini reaps the orphaned children of upstream processes.
      command: ["/usr/bin/tini", "--", "/bin/sh", "/etc/erlmcp-scripts/member.sh", "run"]
      lifecycle:
        preStop:
          exec:
            command: ["/bin/sh", "/etc/erlmcp-scripts/member.sh", "stop"]
      env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: ERLMCP_NODE_NAME
          value: erlmcp@$(POD_NAME).{{ include "erlmcp.domain" . }}
        # apply.sh reads this with `erlmcp-admin explain`.
        - name: POD_TEMPLATE_CHECKSUM
          value: {{ .checksum | quote }}
        {{- include "erlmcp.cookieEnv" . | nindent 8 }}
        {{- with .Values.auth.tokenSecret }}
        - name: ERLMCP_MCP_TOKEN
          valueFrom:
            secretKeyRef:
              name: {{ . | quote }}
              key: token
        {{- end }}
        {{- range $variable, $value := include "erlmcp.settings" . | fromJson }}
        - name: {{ $variable }}
          value: {{ $value | quote }}
        {{- end }}
        {{- include "erlmcp.extraEnv" $workload | nindent 8 }}
      {{- if or .Values.secrets.env (not .Values.cookie.existingSecret) }}
      envFrom:
        {{- range .Values.secrets.env }}
        - secretRef:
            name: {{ . | quote }}
        {{- end }}
        {{- if not .Values.cookie.existingSecret }}
        {{- include "erlmcp.cookieSources" . | nindent 8 }}
        {{- end }}
      {{- end }}
      ports:
        - name: epmd
          containerPort: 4369
        - name: distribution
          containerPort: 9100
        - name: http
          containerPort: 8080
      # A fenced pod is live but not ready: it is not restarted, and receives no client traffic.
      startupProbe:
        httpGet:
          path: /livez
          port: http
          scheme: {{ $scheme }}
        periodSeconds: 2
        failureThreshold: 60
      livenessProbe:
        httpGet:
          path: /livez
          port: http
          scheme: {{ $scheme }}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet:
          path: /readyz
          port: http
          scheme: {{ $scheme }}
        periodSeconds: 2
        timeoutSeconds: 2
        # No member is ready while leadership changes, and that must not empty the Service.
        failureThreshold: 3
      resources: {{- toYaml .Values.resources | nindent 8 }}
      {{- include "erlmcp.containerSecurity" $workload | nindent 6 }}
      volumeMounts:
        # The node and the sandboxes' homes use private subdirectories, because the volume's root is
        # group-writable.
        - name: data
          mountPath: /opt/erlmcp/data
        - name: tmp
          mountPath: /tmp
        - name: cache
          mountPath: /var/cache/erlmcp
        - name: config
          mountPath: /etc/erlmcp
          readOnly: true
        - name: scripts
          mountPath: /etc/erlmcp-scripts
          readOnly: true
        {{- if .Values.tls.secretName }}
        - name: tls
          mountPath: /run/secrets/erlmcp-tls
          readOnly: true
        {{- end }}
        {{- if $publicSecret }}
        - name: public-certificate
          mountPath: /run/secrets/erlmcp-public
          readOnly: true
        {{- end }}
        {{- range $index, $secret := .Values.secrets.files }}
        - name: secret-{{ $index }}
          mountPath: /run/secrets/erlmcp/{{ $secret }}
          readOnly: true
        {{- end }}
        {{- include "erlmcp.extra" (append $workload "extraVolumeMounts") | nindent 8 }}
    {{- include "erlmcp.extraContainers" (append $workload "extraContainers") | nindent 4 }}
  volumes:
    - name: tmp
      emptyDir: {}
    # The home directory of upstreams without a sandbox. Deleted with the pod.
    - name: cache
      emptyDir:
        sizeLimit: {{ .Values.persistence.cacheSize }}
    - name: config
      configMap:
        name: {{ $name }}-config
    - name: scripts
      configMap:
        name: {{ $name }}-scripts
    {{- with .Values.tls.secretName }}
    - name: tls
      secret:
        secretName: {{ . | quote }}
        defaultMode: 288 # 0440
    {{- end }}
    {{- with $publicSecret }}
    # The members only watch its expiry, so they get no key, and start before it is issued.
    - name: public-certificate
      secret:
        secretName: {{ . | quote }}
        optional: true
        items:
          - {key: tls.crt, path: tls.crt}
    {{- end }}
    {{- range $index, $secret := .Values.secrets.files }}
    - name: secret-{{ $index }}
      secret:
        secretName: {{ $secret | quote }}
        defaultMode: 288 # 0440
    {{- end }}
    {{- include "erlmcp.extra" (append $workload "extraVolumes") | nindent 4 }}
{{- end }}
