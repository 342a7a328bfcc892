# Evict at most one member at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: erlmcp
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: erlmcp
