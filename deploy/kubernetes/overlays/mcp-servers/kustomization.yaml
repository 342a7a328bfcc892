# Production with stdio upstreams (doc/guides/upstream-servers.md). Adds the Node.js image, mcp.json
# and a cache. Changes to mcp.json take effect within two minutes, without a pod restart.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: erlmcp-prod
resources:
  - ../../base
  - network-policy.yaml
configMapGenerator:
  - name: erlmcp-mcp-servers
    files:
      - mcp.json
    options:
      disableNameSuffixHash: true
patches:
  - path: stateful-set.yaml
images:
  - name: erlmcp
    newTag: latest-nodejs # and newName: REGISTRY/erlmcp
