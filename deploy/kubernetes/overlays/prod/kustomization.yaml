# Production: one member per host. See doc/operations/kubernetes.md for prerequisites.
#
# Set the image location unless the hosts already have erlmcp:latest:
#   images:
#     - name: erlmcp
#       newName: REGISTRY/erlmcp
#       newTag: VERSION
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: erlmcp-prod
resources:
  - ../../base
