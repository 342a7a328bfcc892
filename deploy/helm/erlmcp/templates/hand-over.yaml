{{- $members := include "erlmcp.name" . }}
{{- $workload := list . "apply" }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $members | dig "spec" "replicas" 0 | int }}
{{- if and (gt $running (int .Values.replicas)) (not .Values.skipHandover) }}
{{- $leavers := untilStep (int .Values.replicas) $running 1 }}
{{- $someAreDown := false }}
{{- range $leavers }}
{{- if not (include "erlmcp.isReady" (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $members .))) }}
{{- $someAreDown = true }}
{{- end }}
{{- end }}
# Before a scale-down, moves users' files off the pods that will stop. A pod cannot do that by itself,
# because it cannot tell a scale-down from a restart. The Job has the labels and the account of the one
# in apply.yaml, whose network policies are in place.
apiVersion: batch/v1
kind: Job
{{- $hook := dict
  "helm.sh/hook" "pre-upgrade"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "helm.sh/hook-output-log-policy" "hook-failed,hook-succeeded" }}
{{ include "erlmcp.metadata" (list . (print $members "-hand-over") (dict "labels" (dict "app" (print $members "-apply")) "annotations" $hook)) }}
spec:
  backoffLimit: 0
  # Helm has usually given up long before, and the pods must take homes again.
  activeDeadlineSeconds: 7200
  ttlSecondsAfterFinished: 86400
  template:
    {{- include "erlmcp.podMetadata" (append $workload dict) | nindent 4 }}
    spec:
      {{- include "erlmcp.pod" $workload | nindent 6 }}
      restartPolicy: Never
      {{- if or (.Values.apply).initContainers (.Values.apply).extraContainers }}
      initContainers:
        {{- include "erlmcp.extraContainers" (append $workload "initContainers") | nindent 8 }}
        {{- include "erlmcp.extraContainers" (append $workload "extraContainers") | nindent 8 }}
      {{- end }}
      containers:
        - name: apply
          image: {{ include "erlmcp.image" $workload | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # The exit code 2 stands for a pod that does not respond. If all of them are ready, the
          # fault lies with this Job, for example because the same upgrade changes `tls`.
          command:
            - /usr/bin/tini
            - --
            - /bin/sh
            - -c
            - |
              set --
              for number in {{ join " " $leavers }}; do
                set -- "$@" "erlmcp@{{ $members }}-$number.${ERLMCP_NODE_NAME#*.}"
              done
              erlmcp-admin home hand-over "$@" && exit
              if [ $? != 2 ] || [ {{ $someAreDown }} = false ]; then
                echo "Nothing was changed. To scale down and leave those files on the pods' volumes, add --set skipHandover=true"
                exit 1
              fi
              echo "Those files are absent until the pod returns. To use their copies instead, run erlmcp-admin cluster leave NODE"
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            {{- include "erlmcp.clientEnv" (list . "helm") | nindent 12 }}
            {{- include "erlmcp.cookieEnv" . | nindent 12 }}
            {{- include "erlmcp.extraEnv" $workload | nindent 12 }}
          {{- if not .Values.cookie.existingSecret }}
          envFrom: {{- include "erlmcp.cookieSources" . | nindent 12 }}
          {{- end }}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          {{- include "erlmcp.containerSecurity" $workload | nindent 10 }}
          volumeMounts:
            {{- if .Values.tls.cluster }}
            - name: tls
              mountPath: /run/secrets/erlmcp-tls
              readOnly: true
            {{- end }}
            {{- include "erlmcp.extra" (append $workload "extraVolumeMounts") | nindent 12 }}
      volumes:
        {{- if .Values.tls.cluster }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.secretName | quote }}
            defaultMode: 288 # 0440
        {{- end }}
        {{- include "erlmcp.extra" (append $workload "extraVolumes") | nindent 8 }}
{{- end }}
