# values.schema.json describes every value; doc/reference/helm-values.md is generated from it.
name: ""
replicas: 3
clusterDomain: cluster.local

image:
  repository: erlmcp
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

cookie:
  existingSecret: ""

# The "mcpServers" object of doc/reference/servers.md.
upstreams: {}
pins: {}
tools: {}
secrets:
  env: []
  files: []

# Configure a kind of credential, such as apiKeys, or set allowAnonymous.
auth:
  allowAnonymous: false
  apiKeys: false
  tokenSecret: ""
  oauth:
    issuer: ""
    resource: ""
  allowedHosts: []
  # Once set, everything that no rule grants is denied (doc/guides/access-control.md).
  # rules: []
  groups: {}
  # signIn: ["domain:example.com"]

tls:
  secretName: ""
  http: false
  cluster: false

# A new installation has an audit log, unless ERLMCP_AUDIT_LOG is "".
settings: {}
drainTimeoutSeconds: 300
minReadySeconds: 10
# Unset, it is true from Kubernetes 1.37 on.
# rolloutGuard: true

# Upstream processes may use 60% of the memory limit, so the request equals the limit.
resources:
  requests:
    cpu: 250m
    memory: 2Gi
  limits:
    memory: 2Gi
persistence:
  size: 10Gi
  storageClass: ""
  cacheSize: 2Gi

backup:
  # Unless it is set, this is true for a new installation, and stays as it was in an upgrade.
  # enabled: true
  intervalMinutes: 60
  keep: 48
  size: 10Gi
  storageClass: ""
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
    limits:
      memory: 2Gi
awaitRestore: false

# For repairs. Pass them with --set, for one upgrade.
allowLockout: false
forceApply: false
forceRollout: false
skipHandover: false

antiAffinity: required
nodeSelector: {}
tolerations: []
priorityClassName: ""
commonLabels: {}
commonAnnotations: {}
platformAssignsUser: false

# For all pods. The same keys under haproxy, backup and apply override single fields.
podSecurityContext: {}
containerSecurityContext: {}

# For the members. haproxy, backup and apply accept the same keys for their own pods.
podLabels: {}
podAnnotations: {}
serviceAccount: {}
affinity: {}
topologySpreadConstraints: []
extraEnv: []
initContainers: []
extraContainers: []
extraVolumes: []
extraVolumeMounts: []

# The Job that applies upstreams and rules.
apply: {}

service:
  type: ClusterIP
  port: 8080
  loadBalancerSourceRanges: []
  annotations: {}
  headlessName: ""

ingress:
  enabled: false
  host: ""
  className: ""
  tlsSecretName: ""
  annotations: {}

haproxy:
  enabled: true
  replicas: 2
  image:
    repository: ""
    tag: ""
    digest: ""
  maxConnections: 4000
  watcher: true
  check:
    intervalSeconds: 1
    timeoutSeconds: 2
    failures: 3
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
    limits:
      memory: 1536Mi

networkPolicy:
  enabled: true
  clients:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          erlmcp-client: "true"
  prometheus:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
      podSelector:
        matchLabels:
          app.kubernetes.io/name: prometheus
  egress:
    - ports:
        - protocol: TCP
          port: 443
  apiServer:
    - ports:
        - {protocol: TCP, port: 443}
        - {protocol: TCP, port: 6443}

monitoring:
  enabled: false
  rules: true
  labels: {}
