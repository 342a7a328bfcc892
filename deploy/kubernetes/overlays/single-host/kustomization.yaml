# For evaluation: members may share one host, so the cluster does not survive a host failure.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: erlmcp-prod
resources:
  - ../../base
patches:
  - path: stateful-set.yaml
