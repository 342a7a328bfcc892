{{- if .Values.haproxy.enabled }}
{{- $name := printf "%s-haproxy" (include "erlmcp.name" .) }}
{{- $workload := list . "haproxy" }}
{{- $config := tpl (.Files.Get "files/haproxy.cfg") . | trim }}
{{- $watcher := .Values.haproxy.watcher | default false }}
apiVersion: v1
kind: ConfigMap
{{ include "erlmcp.metadata" (list . $name) }}
data:
  haproxy.cfg: | {{- $config | nindent 4 }}
  haproxy.sh: | {{- .Files.Get "files/haproxy.sh" | trim | nindent 4 }}
  {{- if $watcher }}
  watcher.sh: | {{- .Files.Get "files/watcher.sh" | trim | nindent 4 }}
  tunnel.cfg: | {{- .Files.Get "files/tunnel.cfg" | trim | nindent 4 }}
  {{- end }}
---
# Retries requests on another member, and closes the connections to one that stops responding.
apiVersion: apps/v1
kind: Deployment
{{ include "erlmcp.metadata" (list . $name) }}
spec:
  replicas: {{ .Values.haproxy.replicas }}
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  selector:
    matchLabels:
      app: {{ $name }}
  template:
    {{- $annotations := dict "checksum/config" (sha256sum $config) "prometheus.io/scrape" "true" "prometheus.io/port" "8405" }}
    {{- include "erlmcp.podMetadata" (append $workload $annotations) | nindent 4 }}
    spec:
      {{- include "erlmcp.pod" $workload | nindent 6 }}
      # The preStop hook, hard-stop-after, and time to exit.
      terminationGracePeriodSeconds: {{ add .Values.drainTimeoutSeconds 25 }}
      {{- with include "erlmcp.extraContainers" (append $workload "initContainers") }}
      initContainers: {{- . | nindent 8 }}
      {{- end }}
      containers:
        - name: haproxy
          image: {{ include "erlmcp.image" $workload | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["/bin/sh", "/etc/erlmcp-haproxy/haproxy.sh"]
          # Accept connections until the Service has dropped this pod.
          lifecycle:
            preStop:
              exec:
                command: ["sleep", "5"]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: MEMBERS_DOMAIN
              value: {{ include "erlmcp.domain" . }}
            - name: DIRECT_SERVICE
              value: {{ include "erlmcp.name" . }}-direct.$(POD_NAMESPACE).svc.{{ .Values.clusterDomain }}
            {{- include "erlmcp.extraEnv" $workload | nindent 12 }}
          ports:
            - name: http
              containerPort: 8080
            - name: probes
              containerPort: 8081
            - name: metrics
              containerPort: 8405
          # The proxy stays ready without a quorum, so that clients receive the members' explanation.
          readinessProbe:
            httpGet:
              path: /readyz
              port: probes
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet:
              path: /readyz
              port: probes
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{- toYaml .Values.haproxy.resources | nindent 12 }}
          {{- include "erlmcp.containerSecurity" $workload | nindent 10 }}
          volumeMounts:
            - name: config
              mountPath: /etc/erlmcp-haproxy
              readOnly: true
            {{- if .Values.tls.http }}
            - name: tls
              mountPath: /run/secrets/erlmcp-tls
              readOnly: true
            {{- end }}
            {{- include "erlmcp.extra" (append $workload "extraVolumeMounts") | nindent 12 }}
        {{- if $watcher }}
        - name: watcher
          image: {{ include "erlmcp.image" $workload | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["/bin/sh", "/etc/erlmcp-haproxy/watcher.sh"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: MEMBERS_APP
              value: {{ include "erlmcp.name" . }}
            - name: CHECK_SECONDS
              value: {{ .Values.haproxy.check.intervalSeconds | quote }}
            - name: CHECK_FAILURES
              value: {{ .Values.haproxy.check.failures | quote }}
          resources:
            requests: {cpu: 20m, memory: 32Mi}
            limits: {memory: 128Mi}
          {{- include "erlmcp.containerSecurity" $workload | nindent 10 }}
          volumeMounts:
            - name: config
              mountPath: /etc/erlmcp-haproxy
              readOnly: true
            - name: kubernetes-api
              mountPath: /run/secrets/kubernetes-api
              readOnly: true
        {{- end }}
        {{- include "erlmcp.extraContainers" (append $workload "extraContainers") | nindent 8 }}
      volumes:
        {{- if $watcher }}
        - name: kubernetes-api
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        - name: config
          configMap:
            name: {{ $name }}
        {{- if .Values.tls.http }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.secretName | quote }}
            defaultMode: 288 # 0440
            items:
              - {key: ca.crt, path: ca.crt}
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.crt.key} # where HAProxy looks for it
        {{- end }}
        {{- include "erlmcp.extra" (append $workload "extraVolumes") | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "erlmcp.metadata" (list . $name) }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app: {{ $name }}
{{- end }}
