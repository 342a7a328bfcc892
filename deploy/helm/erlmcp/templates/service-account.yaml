# The members do not use the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
{{ include "erlmcp.metadata" (list . (include "erlmcp.name" .)) }}
automountServiceAccountToken: false
