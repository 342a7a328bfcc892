# The alerts specified in RB-010. Each names its runbook and escalation contact.
groups:
  - name: network
    rules:
      - alert: ErlangNodeDown
        expr: erlang_up == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Erlang node is down"
          description: "{{ $labels.instance }} cannot reach {{ $labels.node }}."
          runbook: doc/runbooks/RB-004-network-partition-basic.md
          escalation: network engineer

      - alert: SplitBrainDetected
        expr: erlang_cluster_members != erlang_expected_members
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "Split-brain condition detected"
          description: "{{ $labels.instance }} has {{ $value }} reachable members, which differs from the expected number."
          runbook: doc/runbooks/RB-010-network-partition-recovery.md
          escalation: engineering lead, 2 minutes

      - alert: NetworkPartitionDetected
        expr: rate(node_network_receive_errors_total[5m]) > 0.1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Network partition suspected"
          description: "{{ $labels.instance }}: device {{ $labels.device }} is reporting receive errors."
          runbook: doc/runbooks/RB-010-network-partition-recovery.md
          escalation: network engineer
