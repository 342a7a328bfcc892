# Allow outbound HTTPS for npx downloads and for requests made by upstreams.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: erlmcp-mcp-servers
spec:
  podSelector:
    matchLabels:
      app: erlmcp
  policyTypes:
    - Egress
  egress:
    - ports:
        - protocol: TCP
          port: 443
