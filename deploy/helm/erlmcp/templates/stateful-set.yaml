{{- $name := include "erlmcp.name" . -}}
{{- $checksum := include "erlmcp.podChecksum" . -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $running := $live | dig "spec" "replicas" 0 | int -}}
{{- if le (mul (int .Values.replicas) 2) $running -}}
{{- fail (printf "%d of %d members have no quorum if the others stop before they have left: scale to %d first" (int .Values.replicas) $running (add (div $running 2) 1)) -}}
{{- end -}}
{{- if and (not .Values.forceRollout) (ne $checksum (dig "metadata" "annotations" "checksum/pod" "" $live)) -}}
{{- $pods := list -}}
{{- range until (min $running .Values.replicas | int) -}}
{{- $pods = append $pods (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .)) -}}
{{- end -}}
{{- include "erlmcp.checkRollout" (dict "name" $name "statefulSet" $live "pods" $pods) -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "erlmcp.metadata" (list . $name (dict "annotations" (dict "checksum/pod" $checksum))) }}
spec:
  serviceName: {{ include "erlmcp.headless" . }}
  replicas: {{ .Values.replicas }}
  # The first pod cannot become ready without its peers, so ordered startup would deadlock.
  podManagementPolicy: Parallel
  # A rollout continues only after the upgraded member is ready.
  updateStrategy:
    type: RollingUpdate
    {{- if include "erlmcp.hasRolloutGuard" . }}
    # Without this field, an unready pod that is replaced out of turn returns with its old template.
    rollingUpdate: {partition: 0}
    {{- end }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels:
      app: {{ $name }}
  template:
    {{- include "erlmcp.memberPod" (set (omit . "checksum") "checksum" $checksum) | nindent 4 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
