{{- $members := include "erlmcp.name" . }}
{{- $name := print $members "-apply" }}
{{- $workload := list . "apply" }}
{{- $timeout := mul .Values.replicas (add .Values.drainTimeoutSeconds .Values.minReadySeconds 600) }}
{{- /* Helm replaces a hook, but `kubectl apply` neither changes a Job nor runs it again. A checksum
would not do as the suffix, because a change that is reverted must run again too.

A rendering can also be applied a second time, after another one, so its Job is deleted soon after it
has finished. The next Job starts only after that. Manifests that are reverted any earlier find their
old Job, but the change that they revert was never applied. */}}
{{- $retentionSeconds := ternary 86400 20 .Release.IsUpgrade }}
{{- $suffix := ternary "" (print "-" (randAlpha 5 | lower)) .Release.IsUpgrade }}
# Puts the servers and rules in force. The members' files only seed the first revision.
apiVersion: batch/v1
kind: Job
{{- /* An installation can find an earlier revision on the volumes, so it runs the hook too. Argo CD's
PostSync would not run while a member is unready. */}}
{{- $hook := dict
  "helm.sh/hook" "post-install,post-upgrade,post-rollback"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "helm.sh/hook-output-log-policy" "hook-failed,hook-succeeded"
  "argocd.argoproj.io/hook" "Sync"
  "argocd.argoproj.io/hook-delete-policy" "BeforeHookCreation,HookSucceeded" }}
{{ include "erlmcp.metadata" (list . (print $name $suffix) (dict "labels" (dict "app" $name) "annotations" $hook)) }}
spec:
  backoffLimit: 0
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget, status: "True"}]
  # For a pod that never starts. The script gives up earlier, which keeps its log.
  activeDeadlineSeconds: {{ mul $timeout 2 }}
  ttlSecondsAfterFinished: {{ $retentionSeconds }}
  template:
    {{- include "erlmcp.podMetadata" (append $workload dict) | nindent 4 }}
    spec:
      {{- include "erlmcp.pod" $workload | nindent 6 }}
      restartPolicy: Never
      {{- $delays := not (or .Release.IsUpgrade .Values.forceApply) }}
      {{- if or $delays (.Values.apply).initContainers (.Values.apply).extraContainers }}
      initContainers:
        {{- include "erlmcp.extraContainers" (append $workload "initContainers") | nindent 8 }}
        {{- include "erlmcp.extraContainers" (append $workload "extraContainers") | nindent 8 }}
        {{- if $delays }}
        # A container of its own, because the kubelet updates the volumes when a container exits.
        - name: delay
          image: {{ include "erlmcp.image" $workload | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["/usr/bin/tini", "--", "sleep", "{{ add $retentionSeconds 10 }}"]
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          {{- include "erlmcp.containerSecurity" $workload | nindent 10 }}
        {{- end }}
      {{- end }}
      containers:
        - name: apply
          image: {{ include "erlmcp.image" $workload | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["/usr/bin/tini", "--", "/bin/sh", "/etc/erlmcp-scripts/apply.sh"]
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            {{- include "erlmcp.clientEnv" (list . "helm") | nindent 12 }}
            {{- include "erlmcp.cookieEnv" . | nindent 12 }}
            {{- range $variable, $value := dict
              "STATEFUL_SET" $members
              "REPLICAS" .Values.replicas
              "POD_TEMPLATE" (include "erlmcp.podChecksum" .)
              "CHECKSUM" (include "erlmcp.releaseChecksum" .)
              "RULES" (hasKey .Values.auth "rules")
              "FORCE" (.Values.forceApply | default false)
              "ALLOW_LOCKOUT" (.Values.allowLockout | default false)
              "AWAIT_RESTORE" (.Values.awaitRestore | default false)
              "TIMEOUT_SECONDS" $timeout }}
            - name: APPLY_{{ $variable }}
              value: {{ $value | quote }}
            {{- end }}
            {{- include "erlmcp.extraEnv" $workload | nindent 12 }}
          {{- if not .Values.cookie.existingSecret }}
          envFrom: {{- include "erlmcp.cookieSources" . | nindent 12 }}
          {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          {{- include "erlmcp.containerSecurity" $workload | nindent 10 }}
          volumeMounts:
            - name: config
              mountPath: /etc/erlmcp
              readOnly: true
            - name: scripts
              mountPath: /etc/erlmcp-scripts
              readOnly: true
            {{- if .Values.tls.cluster }}
            - name: tls
              mountPath: /run/secrets/erlmcp-tls
              readOnly: true
            {{- end }}
            {{- include "erlmcp.extra" (append $workload "extraVolumeMounts") | nindent 12 }}
      volumes:
        - name: config
          configMap:
            name: {{ $members }}-config
        - name: scripts
          configMap:
            name: {{ $members }}-scripts
            # The pod waits for this key if it is created before the ConfigMap is updated.
            items: [{key: apply.sh, path: apply.sh}]
        {{- if .Values.tls.cluster }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.secretName | quote }}
            defaultMode: 288 # 0440
        {{- end }}
        {{- include "erlmcp.extra" (append $workload "extraVolumes") | nindent 8 }}
{{- if .Values.networkPolicy.enabled }}
---
{{ include "erlmcp.clientPolicies" (list . $name list) }}
{{- end }}
