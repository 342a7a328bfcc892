# Five members, tolerating two failures. The first three bootstrap the cluster; the others join.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: erlmcp-prod
resources:
  - ../../base
configMapGenerator:
  - name: erlmcp-settings
    behavior: merge
    literals:
      - ERLMCP_SEED_NODES=erlmcp@erlmcp-0.erlmcp-prod.erlmcp-prod.svc.cluster.local,erlmcp@erlmcp-1.erlmcp-prod.erlmcp-prod.svc.cluster.local,erlmcp@erlmcp-2.erlmcp-prod.erlmcp-prod.svc.cluster.local,erlmcp@erlmcp-3.erlmcp-prod.erlmcp-prod.svc.cluster.local,erlmcp@erlmcp-4.erlmcp-prod.erlmcp-prod.svc.cluster.local
      - ERLMCP_QUORUM_SIZE=5
patches:
  - path: stateful-set.yaml
