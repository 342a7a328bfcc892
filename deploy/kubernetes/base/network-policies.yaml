# Allow EPMD and distribution traffic between members (RB-010, Prevention).
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: erlmcp-cluster-traffic
spec:
  podSelector:
    matchLabels:
      app: erlmcp
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: erlmcp
      ports:
        - protocol: TCP
          port: 4369 # EPMD
        - protocol: TCP
          port: 9100 # Erlang distribution
  egress:
    - to:
        - podSelector:
            matchLabels:
              app: erlmcp
      ports:
        - protocol: TCP
          port: 4369
        - protocol: TCP
          port: 9100
---
# Allow DNS to any destination: kube-system, NodeLocal DNSCache (which no pod selector matches) or
# OpenShift DNS on port 5353.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: erlmcp-name-resolution
spec:
  podSelector:
    matchLabels:
      app: erlmcp
  policyTypes:
    - Egress
  egress:
    - ports:
        - protocol: UDP
          port: 53
        - protocol: TCP
          port: 53
        - protocol: UDP
          port: 5353
        - protocol: TCP
          port: 5353
---
# Allow clients: pods in any namespace with the erlmcp-client label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: erlmcp-clients
spec:
  podSelector:
    matchLabels:
      app: erlmcp
  policyTypes:
    - Ingress
  ingress:
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              erlmcp-client: "true"
      ports:
        - protocol: TCP
          port: 8080
---
# Allow Prometheus to scrape the HTTP port from the monitoring namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: erlmcp-prometheus
spec:
  podSelector:
    matchLabels:
      app: erlmcp
  policyTypes:
    - Ingress
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
          podSelector:
            matchLabels:
              app.kubernetes.io/name: prometheus
      ports:
        - protocol: TCP
          port: 8080
