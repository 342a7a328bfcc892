{{- if include "erlmcp.hasBackups" . }}
{{- $members := include "erlmcp.name" . }}
{{- $name := print $members "-backup" }}
{{- $workload := list . "backup" }}
{{- $backup := .Values.backup }}
{{- /* `helm upgrade --reuse-values` omits the defaults of values that an older chart lacked. */}}
{{- range list "intervalMinutes" "keep" "size" }}
{{- $_ := required (printf "backup.%s is not set: set it, or upgrade with --reset-then-reuse-values" .) (get $backup .) }}
{{- end }}
{{- /* Kubernetes would reject this change only after Helm has made the others. */}}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "volumeClaimTemplates" list }}
{{- $sameClass := eq (.spec.storageClassName | default "") ($backup.storageClass | default "") }}
{{- $sameSize := eq (include "erlmcp.bytes" .spec.resources.requests.storage) (include "erlmcp.bytes" $backup.size) }}
{{- if not (and $sameClass $sameSize) }}
{{- fail (printf "a different backup.storageClass or backup.size needs a new volume. Copy the backups off the present one, delete it with `kubectl -n %s delete statefulset,pvc -l app=%s`, and upgrade again" $.Release.Namespace $name) }}
{{- end }}
{{- end }}
{{- $interval := mul $backup.intervalMinutes 60 }}
{{- $script := .Files.Get "files/backup.sh" }}
apiVersion: v1
kind: ConfigMap
{{ include "erlmcp.metadata" (list . $name) }}
data:
  backup.sh: | {{- $script | trim | nindent 4 }}
---
# Unlike a CronJob, a running pod lets operators copy backups out, and reports its own failures.
apiVersion: apps/v1
kind: StatefulSet
# A restore deletes the StatefulSet that has the members' label.
{{ include "erlmcp.metadata" (list . $name (dict "labels" (dict "app" $name))) }}
spec:
  serviceName: {{ $name }}
  replicas: 1
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: {{ $name }}
  template:
    {{- $annotations := dict "checksum/script" (sha256sum $script) "prometheus.io/scrape" "true" "prometheus.io/port" "8080" "prometheus.io/path" "/metrics.txt" }}
    {{- include "erlmcp.podMetadata" (append $workload $annotations) | nindent 4 }}
    spec:
      {{- include "erlmcp.pod" $workload | nindent 6 }}
      {{- with include "erlmcp.extraContainers" (append $workload "initContainers") }}
      initContainers: {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: backup
          image: {{ include "erlmcp.image" $workload | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["/usr/bin/tini", "--", "/bin/sh", "/etc/erlmcp-scripts/backup.sh", "run"]
          env:
            {{- include "erlmcp.clientEnv" (list . "backup") | nindent 12 }}
            - name: BACKUP_COOKIE_FILE
              value: /run/secrets/erlmcp-cookie/cookie
            - name: BACKUP_INTERVAL_SECONDS
              value: {{ $interval | quote }}
            - name: BACKUP_KEEP
              value: {{ int $backup.keep | quote }}
            {{- include "erlmcp.extraEnv" $workload | nindent 12 }}
          ports:
            - name: metrics
              containerPort: 8080
          resources: {{- toYaml $backup.resources | nindent 12 }}
          {{- include "erlmcp.containerSecurity" $workload | nindent 10 }}
          volumeMounts:
            - name: backups
              mountPath: /backups
            - name: tmp
              mountPath: /tmp
            - name: scripts
              mountPath: /etc/erlmcp-scripts
              readOnly: true
            - name: cookie
              mountPath: /run/secrets/erlmcp-cookie
              readOnly: true
            {{- if .Values.tls.cluster }}
            - name: tls
              mountPath: /run/secrets/erlmcp-tls
              readOnly: true
            {{- end }}
            {{- include "erlmcp.extra" (append $workload "extraVolumeMounts") | nindent 12 }}
        {{- include "erlmcp.extraContainers" (append $workload "extraContainers") | nindent 8 }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: scripts
          configMap:
            name: {{ $name }}
        - name: cookie
          projected:
            sources:
              - secret:
                  name: {{ .Values.cookie.existingSecret | default (print $members "-cookie") | quote }}
              {{- if not .Values.cookie.existingSecret }}
              - secret:
                  name: {{ $members }}-cookie-rotated
                  optional: true
                  items: [{key: cookie, path: cookie.rotated}]
              {{- end }}
            defaultMode: 288 # 0440
        {{- if .Values.tls.cluster }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.secretName | quote }}
            defaultMode: 288 # 0440
        {{- end }}
        {{- include "erlmcp.extra" (append $workload "extraVolumes") | nindent 8 }}
  # Helm does not own this claim, so `helm uninstall` keeps it.
  volumeClaimTemplates:
    - metadata:
        name: backups
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with $backup.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $backup.size }}
{{- if .Values.networkPolicy.enabled }}
---
{{ include "erlmcp.clientPolicies" (list . $name .Values.networkPolicy.prometheus) }}
{{- end }}
{{- if .Values.monitoring.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "erlmcp.metadata" (list . $name (dict "labels" .Values.monitoring.labels)) }}
spec:
  selector:
    matchLabels:
      app: {{ $name }}
  podMetricsEndpoints:
    - port: metrics
      path: /metrics.txt
---
# These alerts are specific to the release, so that they also fire if its metrics are missing.
{{- $pod := printf "{namespace=%q, pod=\"%s-0\"}" .Release.Namespace $name }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "erlmcp.metadata" (list . $name (dict "labels" .Values.monitoring.labels)) }}
spec:
  groups:
    - name: erlmcp-backup
      rules:
        - alert: ErlmcpBackupFailed
          expr: erlmcp_backup_failed{{ $pod }} == 1
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: "Backups are failing"
            description: "`kubectl -n {{ .Release.Namespace }} logs {{ $name }}-0` shows the cause."
            runbook: doc/runbooks/INCIDENT_RESPONSE.md#failing-backups
            escalation: on-call engineer
        - alert: ErlmcpBackupStale
          expr: absent(erlmcp_backup_timestamp_seconds{{ $pod }} > time() - {{ mul $interval 2 }})
          for: 15m
          labels:
            severity: critical
            namespace: {{ .Release.Namespace | quote }}
          annotations:
            summary: "There is no recent backup"
            description: "{{ $name }}-0 in {{ .Release.Namespace }} has missed two backups, is not running or is not scraped."
            runbook: doc/runbooks/INCIDENT_RESPONSE.md#failing-backups
            escalation: engineering lead
{{- end }}
{{- end }}
