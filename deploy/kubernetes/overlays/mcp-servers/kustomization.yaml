# Production, and MCP servers behind it that are programs (doc/guides/upstream-servers.md): the image with Node.js, the file
# mcp.json beside this one, and a cache. A changed mcp.json is taken within two minutes; no pod is started again.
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
