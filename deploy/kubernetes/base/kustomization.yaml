# Three members of one erlmcp cluster. The names are those of RB-010: pods erlmcp-0 to erlmcp-2, headless
# service and namespace erlmcp-prod, so that each pod is erlmcp-N.erlmcp-prod.erlmcp-prod.svc.cluster.local.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: erlmcp-prod
resources:
  - namespace.yaml
  - service-account.yaml
  - services.yaml
  - stateful-set.yaml
  - disruption-budget.yaml
  - network-policies.yaml
configMapGenerator:
  - name: erlmcp-settings
    literals:
      - ERLMCP_SEED_NODES=erlmcp@erlmcp-0.erlmcp-prod.erlmcp-prod.svc.cluster.local,erlmcp@erlmcp-1.erlmcp-prod.erlmcp-prod.svc.cluster.local,erlmcp@erlmcp-2.erlmcp-prod.erlmcp-prod.svc.cluster.local
      - ERLMCP_QUORUM_SIZE=3
      - FOUNDERS=3 # pods with ordinal 3 or higher join the existing cluster
      - ERLMCP_DIST_LISTEN_MIN=9100
      - ERLMCP_DIST_LISTEN_MAX=9100
      - ERLMCP_DATA_DIR=/opt/erlmcp/data/node # private subdirectory: Kubernetes makes the volume root group-writable
      - ERLMCP_LOG_FORMAT=json
      - ERLMCP_MCP_ALLOW_ANONYMOUS=true # the erlmcp-clients network policy restricts access
