# Production: each member on a host of its own. doc/operations/kubernetes.md has what else it needs.
#
# Where the image is, if the hosts do not have it already as erlmcp:latest:
#   images:
#     - name: erlmcp
#       newName: REGISTRY/erlmcp
#       newTag: VERSION
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: erlmcp-prod
resources:
  - ../../base
