# Scrape one erlmcp cluster on static hosts. In Kubernetes, use pod annotations or the PodMonitor.
global:
  scrape_interval: 5s
  scrape_timeout: 1s
  evaluation_interval: 5s

rule_files:
  - rules/*.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: [localhost:9093]

scrape_configs:
  - job_name: erlmcp
    static_configs:
      - targets:
          - host1.example.com:8080
          - host2.example.com:8080
          - host3.example.com:8080

  # Every host that runs HAProxy. Delete this job if you use another load balancer.
  - job_name: erlmcp-haproxy
    static_configs:
      - targets:
          - host1.example.com:8405
          - host2.example.com:8405
          - host3.example.com:8405
