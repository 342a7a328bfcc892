# Scrape all pods, including unready ones: a fenced node's metrics are needed for diagnosis.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: erlmcp
  namespace: erlmcp-prod
  labels:
    app: erlmcp
spec:
  selector:
    matchLabels:
      app: erlmcp
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: 5s
      scrapeTimeout: 1s
