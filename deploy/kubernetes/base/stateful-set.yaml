apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: erlmcp
  labels:
    app: erlmcp
spec:
  serviceName: erlmcp-prod
  replicas: 3
  # The first pod cannot become ready without its peers, so ordered startup would deadlock.
  podManagementPolicy: Parallel
  # A rollout continues only after the upgraded member is ready.
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 10
  selector:
    matchLabels:
      app: erlmcp
  template:
    metadata:
      labels:
        app: erlmcp
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8080"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: erlmcp
      automountServiceAccountToken: false
      # The preStop hook (up to 33 s), drain_timeout (30 s), and time to exit.
      terminationGracePeriodSeconds: 80
      securityContext:
        runAsNonRoot: true
        # The image's user.
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
        # Allow ping, which the runbooks use, without capabilities.
        sysctls:
          - name: net.ipv4.ping_group_range
            value: "0 2147483647"
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: erlmcp
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: erlmcp
      containers:
        - name: erlmcp
          image: erlmcp:latest
          imagePullPolicy: IfNotPresent
          # The first FOUNDERS pods bootstrap the cluster. Additional pods join it.
          command:
            - /bin/sh
            - -c
            - |
              if [ "${POD_NAME##*-}" -ge "$FOUNDERS" ]; then
                export ERLMCP_JOIN=voter
              fi
              exec /opt/erlmcp/bin/erlmcp foreground
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ERLMCP_NODE_NAME
              value: erlmcp@$(POD_NAME).erlmcp-prod.erlmcp-prod.svc.cluster.local
            - name: ERLANG_COOKIE
              valueFrom:
                secretKeyRef:
                  name: erlmcp-cookie
                  key: cookie
          envFrom:
            - configMapRef:
                name: erlmcp-settings
          ports:
            - name: epmd
              containerPort: 4369
            - name: distribution
              containerPort: 9100
            - name: http
              containerPort: 8080
          # Wait until the cluster can tolerate losing this member and clients are routed elsewhere. The node
          # then drains on SIGTERM: it transfers leadership and finishes its calls.
          lifecycle:
            preStop:
              exec:
                command: ["/bin/sh", "-c", "/opt/erlmcp/bin/erlmcp-admin may-stop --wait 30; sleep 3"]
          # A fenced pod is live but not ready: it is not restarted, and receives no client traffic.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1
          resources:
            requests:
              cpu: 250m
              memory: 256Mi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /opt/erlmcp/data
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 10Gi
