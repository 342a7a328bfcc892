# Scrape one erlmcp cluster on static hosts. In Kubernetes, use pod annotations or the PodMonitor.
global:
  scrape_interval: 5s
  scrape_timeout: 1s
  evaluation_interval: 5s

rule_files:
  - rules/*.yml

scrape_configs:
  - job_name: erlmcp
    static_configs:
      - targets:
          - host1.example.com:8080
          - host2.example.com:8080
          - host3.example.com:8080
