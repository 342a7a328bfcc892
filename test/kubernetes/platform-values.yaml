# Every value for platform requirements, on all four workloads. Only the image digests are left out,
# because they depend on the build.
auth: {apiKeys: true}
commonLabels: {example.com/owner: platform}
commonAnnotations: {example.com/contact: platform@example.com}
ingress:
  enabled: true
  host: mcp.example.com
  className: internal
  tlsSecretName: public-tls
  annotations: {example.com/buffering: "off"}

# The test cluster assigns no user, so these are IDs that OpenShift could choose.
platformAssignsUser: true
podSecurityContext: {runAsUser: 1000680000, runAsGroup: 0, fsGroup: 1000680000}
containerSecurityContext: {privileged: false}

podLabels: {example.com/workload: members}
podAnnotations: {example.com/workload: members}
serviceAccount: {name: platform-members, annotations: {example.com/workload: members}}
extraEnv: [{name: WORKLOAD, value: members}]
affinity: &affinity
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/os, operator: In, values: [linux]}]
topologySpreadConstraints: &spread
  - {maxSkew: 2, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway}
extraVolumes: &volumes [{name: shared, emptyDir: {}}]
extraVolumeMounts: &mounts [{name: shared, mountPath: /shared}]
initContainers: &init
  - name: prepare
    command: [sh, -c, "echo prepared >/shared/state"]
    volumeMounts: *mounts
extraContainers: &sidecars
  - name: sidecar
    command: [sh, -c, "trap 'exit 0' TERM; cat /shared/state || exit 1; sleep 86400 & wait"]
    volumeMounts: *mounts

haproxy:
  podLabels: {example.com/workload: haproxy}
  podAnnotations: {example.com/workload: haproxy}
  serviceAccount: {name: platform-haproxy, annotations: {example.com/workload: haproxy}}
  extraEnv: [{name: WORKLOAD, value: haproxy}]
  podSecurityContext: {sysctls: []}
  containerSecurityContext: {runAsNonRoot: true}
  affinity: *affinity
  topologySpreadConstraints: *spread
  extraVolumes: *volumes
  extraVolumeMounts: *mounts
  initContainers: *init
  extraContainers: *sidecars

backup:
  enabled: true
  podLabels: {example.com/workload: backup}
  podAnnotations: {example.com/workload: backup}
  serviceAccount: {name: platform-backup, annotations: {example.com/workload: backup}}
  extraEnv: [{name: WORKLOAD, value: backup}]
  podSecurityContext: {sysctls: []}
  containerSecurityContext: {runAsNonRoot: true}
  affinity: *affinity
  topologySpreadConstraints: *spread
  extraVolumes: *volumes
  extraVolumeMounts: *mounts
  initContainers: *init
  extraContainers: *sidecars

apply:
  podLabels: {example.com/workload: apply}
  podAnnotations: {example.com/workload: apply}
  serviceAccount: {name: platform-apply, annotations: {example.com/workload: apply}}
  extraEnv: [{name: WORKLOAD, value: apply}]
  podSecurityContext: {sysctls: []}
  containerSecurityContext: {runAsNonRoot: true}
  affinity: *affinity
  topologySpreadConstraints: *spread
  extraVolumes: *volumes
  extraVolumeMounts: *mounts
  initContainers: *init
  extraContainers: *sidecars
