# Made by tools/rules.py from deploy/prometheus/rules/erlmcp.yml; do not edit.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: erlmcp-alerts
  namespace: erlmcp-prod
  labels:
    app: erlmcp
spec:
  groups:
    - name: erlmcp
      rules:
        - alert: ErlmcpNobodyServes
          expr: sum by (job) (erlmcp_serving) == 0
          for: 10s
          labels:
            severity: critical
          annotations:
            summary: "No node takes client work"
            description: "No majority of the members of {{ $labels.job }} sees each other."
            runbook: doc/runbooks/RB-007-full-cluster-outage.md
            escalation: engineering lead, 2 minutes

        - alert: ErlmcpNodeFenced
          expr: erlmcp_fenced == 1
          for: 30s
          labels:
            severity: critical
          annotations:
            summary: "A node is cut off from the majority and refuses clients"
            description: "{{ $labels.instance }} is fenced; nodes of the majority serve on."
            runbook: doc/runbooks/RB-008-minority-partition-handling.md
            escalation: network engineer

        - alert: ErlmcpNodeRefused
          expr: erlmcp_alarm_active{alarm=~"wrong_cookie|duplicate_name"} == 1
          for: 30s
          labels:
            severity: critical
          annotations:
            summary: "A node runs, and the others refuse it"
            description: "{{ $labels.instance }}: {{ $labels.alarm }}. It does not heal by itself; `erlmcp-admin cluster status` names the node."
            runbook: doc/runbooks/INCIDENT_RESPONSE.md
            escalation: network engineer, 15 minutes

        - alert: ErlmcpConnectionsClosed
          expr: erlmcp_alarm_active{alarm="http_full"} == 1
          for: 30s
          labels:
            severity: critical
          annotations:
            summary: "A node closes connections of clients"
            description: "{{ $labels.instance }}: all its places for HTTP clients are taken; its alarm says why there are no more."
            runbook: doc/runbooks/INCIDENT_RESPONSE.md
            escalation: network engineer, 15 minutes

        - alert: ErlmcpNoLeader
          expr: sum by (job) (erlmcp_raft_leading) == 0
          for: 10s
          labels:
            severity: critical
          annotations:
            summary: "Nobody leads the cluster"
            description: "No leader was elected among the members of {{ $labels.job }} for ten seconds."
            runbook: doc/runbooks/RB-009-store-failover.md
            escalation: engineering lead, 2 minutes

        - alert: ErlmcpQuorumAtRisk
          expr: erlmcp_spare_members == 0 and erlmcp_configured_voters > 1
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: "One more failure ends service"
            description: "{{ $labels.instance }} sees just as many voters as are needed."
            runbook: doc/runbooks/RB-009-store-failover.md
            escalation: network engineer, 15 minutes

        - alert: ErlmcpMemberBehind
          expr: erlmcp_member_lag_entries > 10000
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: "A member is far behind"
            description: "{{ $labels.node }} has {{ $value }} committed entries to apply, as {{ $labels.instance }} knows."
            runbook: doc/runbooks/RB-009-store-failover.md
            escalation: network engineer, 15 minutes

        - alert: ErlmcpFlapping
          expr: increase(erlmcp_member_losses_total[10m]) > 3
          labels:
            severity: warning
          annotations:
            summary: "A member comes and goes"
            description: "{{ $labels.instance }} lost {{ $labels.node }} several times in ten minutes."
            runbook: doc/runbooks/RB-008-minority-partition-handling.md
            escalation: network engineer, 15 minutes

        - alert: ErlmcpDetectorsDisagree
          expr: erlmcp_member_heard == 1 and erlmcp_member_hears_this_node == 0
          for: 30s
          labels:
            severity: warning
          annotations:
            summary: "A one-way cut, or two detectors that contradict each other"
            description: "{{ $labels.instance }} hears {{ $labels.node }}, which does not hear it."
            runbook: doc/runbooks/RB-010-network-partition-recovery.md
            escalation: network engineer

        - alert: ErlmcpStatesDiffer
          expr: erlmcp_audit_last_equal == 0 or increase(erlmcp_audit_mismatches_total[10m]) > 0
          labels:
            severity: critical
          annotations:
            summary: "Members have different states"
            description: "{{ $labels.instance }} compared all members and found a difference."
            runbook: doc/operations/consistency.md
            escalation: CTO, at once

        - alert: ErlmcpMemoryDamaged
          expr: erlmcp_state_damaged == 1
          labels:
            severity: critical
          annotations:
            summary: "A node's memory changed by itself"
            description: "{{ $labels.instance }} is fenced until it has started over with the others' state."
            runbook: doc/operations/consistency.md
            escalation: CTO, at once

        - alert: ErlmcpTwoClusters
          expr: count by (job) (count by (job, cluster_id) (erlmcp_cluster_info)) > 1
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "Nodes of two clusters in one network"
            description: "The members of {{ $labels.job }} name more than one cluster id: one half was given up, and is back."
            runbook: doc/operations/recovery.md
            escalation: engineering lead, 2 minutes

        - alert: ErlmcpHealStuck
          expr: erlmcp_partition_active == 1 and erlang_cluster_members == erlang_expected_members
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "All members are back, and still not in step"
            description: "{{ $labels.instance }} sees everybody, but the partition has not ended for five minutes."
            runbook: doc/runbooks/RB-010-network-partition-recovery.md
            escalation: crisis team, 5 minutes

        - alert: ErlmcpClockJumped
          expr: increase(erlmcp_clock_jumps_total[10m]) > 0
          labels:
            severity: warning
          annotations:
            summary: "A host's clock was set"
            description: "{{ $labels.instance }}: the wall clock moved by more than half a second. No reply depends on it."
            runbook: doc/runbooks/INCIDENT_RESPONSE.md
            escalation: next working day

        - alert: ErlmcpDiskAlmostFull
          expr: erlmcp_data_disk_free_bytes / erlmcp_data_disk_size_bytes < 0.1
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "Little space is left for the log"
            description: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left; full, it refuses writes."
            runbook: doc/runbooks/INCIDENT_RESPONSE.md
            escalation: network engineer, 15 minutes

        - alert: ErlmcpSlowDisk
          expr: histogram_quantile(0.99, rate(erlmcp_disk_write_seconds_bucket[5m])) > 0.25
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "A disk is slow to make writes durable"
            description: "{{ $labels.instance }}: one write in a hundred takes {{ $value | humanizeDuration }}."
            runbook: doc/runbooks/RB-009-store-failover.md
            escalation: next working day

        - alert: ErlmcpLimitReached
          expr: increase(erlmcp_limit_refusals_total[5m]) > 0
          labels:
            severity: warning
          annotations:
            summary: "Requests are refused because of a limit"
            description: "{{ $labels.instance }} refuses because of the limit {{ $labels.limit }}."
            runbook: doc/runbooks/INCIDENT_RESPONSE.md
            escalation: next working day

        - alert: ErlmcpQuorumSizeWrong
          expr: erlmcp_quorum_mismatch == 1
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "ERLMCP_QUORUM_SIZE is not the number of voters"
            description: "{{ $labels.instance }} may fence itself although the cluster is healthy."
            runbook: doc/runbooks/RB-008-minority-partition-handling.md
            escalation: next working day
