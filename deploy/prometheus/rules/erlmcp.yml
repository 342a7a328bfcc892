# Alerts on erlmcp metrics. Each names its runbook and escalation contact.
# Every alarm has exactly one alert. An alert about a symptom is silent while another names its cause.
groups:
  - name: erlmcp
    rules:
      - alert: ErlmcpNoNodeServing
        expr: >-
          sum by (job) (erlmcp_serving) == 0
          unless on (job) erlmcp_alarm_active{alarm="majority_of_disks_lost"} == 1
        for: 10s
        labels:
          severity: critical
        annotations:
          summary: "No node is serving requests"
          description: "No member of {{ $labels.job }} is ready. `erlmcp-admin status` shows the reason."
          runbook: doc/runbooks/RB-007-full-cluster-outage.md#diagnosis
          escalation: engineering lead, 2 minutes

      - alert: ErlmcpDisksLost
        expr: max by (job) (erlmcp_alarm_active{alarm="majority_of_disks_lost"} == 1)
        labels:
          severity: critical
        annotations:
          summary: "No node is serving, because most members have lost their disks"
          description: "Keep every data directory of {{ $labels.job }}. `erlmcp-admin cluster recover` on a survivor keeps all of its data."
          runbook: doc/runbooks/RB-007-full-cluster-outage.md#recovering-from-quorum-loss
          escalation: engineering lead, 2 minutes

      - alert: ErlmcpNoNodeRunning
        expr: >-
          group by (job) (last_over_time(erlmcp_serving[1d])) unless on (job) erlmcp_serving
          or absent_over_time(erlmcp_serving[1d])
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No node is running"
          description: "No member of {{ $labels.job }} exists or can be scraped."
          runbook: doc/runbooks/RB-007-full-cluster-outage.md#diagnosis
          escalation: engineering lead, 2 minutes

      - alert: ErlmcpAllAccessDenied
        expr: >-
          max by (job) (erlmcp_alarm_active{alarm="access_denied"} == 1
          unless on (job, instance) erlmcp_serving == 0)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "A ready node denies all access"
          description: "Members of {{ $labels.job }} have no usable configuration. `erlmcp-admin status` shows the cause."
          runbook: doc/runbooks/RB-007-full-cluster-outage.md#all-access-is-denied
          escalation: engineering lead, 2 minutes

      # Fires for six hours after an ID has replaced one that was seen within a day.
      - alert: ErlmcpClusterIdChanged
        expr: >-
          group by (job, cluster_id) (erlmcp_cluster_info{cluster_id!=""})
          unless on (job, cluster_id) last_over_time(erlmcp_cluster_info[1d] offset 6h)
          and on (job) (last_over_time(erlmcp_cluster_info{cluster_id!=""}[1d])
          unless on (job, cluster_id) erlmcp_cluster_info)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The cluster has been replaced by a new one"
          description: "Unless {{ $labels.job }} was restored, its keys, logins and stored tokens are gone."
          runbook: doc/runbooks/RB-007-full-cluster-outage.md#the-cluster-id-changed
          escalation: engineering lead, 2 minutes

      - alert: ErlmcpNodeHeldBack
        expr: erlmcp_alarm_active{alarm="held_back"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A new node cannot serve what other members serve"
          description: "{{ $labels.instance }} stays unready, which stops a rollout. `erlmcp-admin status` there shows the cause."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      - alert: ErlmcpSettingsDiffer
        expr: max by (job) (erlmcp_alarm_active{alarm="settings_differ"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Members have different settings"
          description: "`erlmcp-admin status` on a member of {{ $labels.job }} names the setting and the node."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      - alert: ErlmcpNodeFenced
        expr: >-
          erlmcp_fenced == 1
          unless on (job, instance) erlmcp_alarm_active{alarm=~"wrong_cookie|duplicate_name|disk_hangs|data_directory_gone|memory_corruption|log_conflict"} == 1
          unless on (job) sum by (job) (erlmcp_serving) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "A node has lost quorum and is rejecting requests"
          description: "{{ $labels.instance }} is fenced; nodes in the majority continue to serve."
          runbook: doc/runbooks/RB-008-minority-partition-handling.md
          escalation: network engineer

      # Only nodes that serve are asked, because an isolated one reports all others as missing. The
      # ranges keep an election or a failed scrape from restarting the 30 minutes.
      - alert: ErlmcpMemberMissing
        expr: >-
          max by (job, node) (last_over_time(erlang_up[1m])
          and on (job, instance) max_over_time(erlmcp_serving[1m]) == 1) == 0
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "A member has been missing for 30 minutes"
          description: "{{ $labels.job }} serves without {{ $labels.node }}. Start or replace it before another member fails."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#a-member-is-missing
          escalation: network engineer, 15 minutes

      - alert: ErlmcpNodeRefused
        expr: max by (job, alarm) (erlmcp_alarm_active{alarm=~"wrong_cookie|duplicate_name"} == 1)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "A node is rejected by its peers"
          description: "{{ $labels.job }}: {{ $labels.alarm }}. Manual action is required; `erlmcp-admin cluster status` names the node."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#rejected-nodes
          escalation: network engineer, 15 minutes

      - alert: ErlmcpWeakCookie
        expr: max by (job) (erlmcp_alarm_active{alarm="weak_cookie"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The cluster's cookie is easy to guess"
          description: "{{ $labels.job }} accepts a weak cookie from other hosts, which grants full control. Rotate it."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#weak-cookie
          escalation: next working day

      - alert: ErlmcpConnectionsClosed
        expr: erlmcp_alarm_active{alarm="http_connection_limit"} == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "A node is closing client connections"
          description: "{{ $labels.instance }} has reached its HTTP connection limit. See the node's alarm for details."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#connection-limit
          escalation: network engineer, 15 minutes

      - alert: ErlmcpRequestsQueuing
        expr: erlmcp_alarm_active{alarm="requests_queuing"} == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "A node is overloaded"
          description: "{{ $labels.instance }} receives more requests than it can serve, so calls are slow."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#overload
          escalation: network engineer, 1 hour

      - alert: ErlmcpNodeNotReady
        expr: >-
          erlmcp_serving == 0
          unless on (job, instance) (erlmcp_draining == 1 or erlmcp_fenced == 1)
          unless on (job, instance) erlmcp_alarm_active{alarm=~"wrong_cookie|duplicate_name|disk_hangs|disk_full|data_directory_gone|memory_corruption|upstreams_invalid|upstream_down|upstream_missing|held_back"} == 1
          unless on (job) sum by (job) (erlmcp_serving) == 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A node has not been ready for ten minutes"
          description: "{{ $labels.instance }} is neither draining nor fenced. `erlmcp-admin status` shows the reason and the fix."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      # A node whose HTTP thread is stalled cannot deliver the alarm, but its scrapes fail.
      - alert: ErlmcpNodeUnresponsive
        expr: >-
          (up == 0 and max_over_time(erlmcp_serving[1d]) unless on (job) erlang_up == 0)
          or max without (alarm) (erlmcp_alarm_active{alarm="http_stalled"} == 1)
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A node does not answer HTTP requests"
          description: "{{ $labels.instance }} cannot be scraped, although no member reports it as down."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 15 minutes

      - alert: ErlmcpDiskHangs
        expr: erlmcp_alarm_active{alarm="disk_hangs"} == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "A data disk is not responding"
          description: "{{ $labels.instance }} cannot vote or accept clients. Do not stop any other member."
          runbook: doc/runbooks/RB-009-store-failover.md#a-disk-hangs
          escalation: network engineer, 15 minutes

      - alert: ErlmcpDataDirectoryGone
        expr: erlmcp_alarm_active{alarm="data_directory_gone"} == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "A data directory was deleted or moved"
          description: "{{ $labels.instance }} stores nothing until it is restarted. Do not stop any other member."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 15 minutes

      - alert: ErlmcpDiskFull
        expr: max by (job) (erlmcp_alarm_active{alarm="disk_full"} == 1)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "A data disk is full"
          description: "A member of {{ $labels.job }} is out of disk space; `erlmcp-admin cluster status` names it. Writes are rejected when a majority is."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#rejected-writes
          escalation: network engineer, 15 minutes

      - alert: ErlmcpMemberNotStoring
        expr: >-
          max by (job) (erlmcp_alarm_active{alarm="member_not_storing"} == 1)
          unless on (job) erlmcp_alarm_active{alarm=~"disk_hangs|disk_full|data_directory_gone"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A member cannot write its log"
          description: "`erlmcp-admin cluster status` names the member of {{ $labels.job }}. Do not stop any other member."
          runbook: doc/runbooks/RB-009-store-failover.md#a-member-cannot-write-its-log
          escalation: network engineer, 15 minutes

      - alert: ErlmcpMemberCannotJoin
        expr: max by (job, alarm) (erlmcp_alarm_active{alarm=~"unrelated_cluster|expected_members|malformed_message|promise_bound|state_version|lost_incarnation|rolled_back_disk"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A node cannot take part in the cluster"
          description: "{{ $labels.job }}: {{ $labels.alarm }}. `erlmcp-admin cluster status` names the node and the fix."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      - alert: ErlmcpRecoveryIncomplete
        expr: max by (job) (erlmcp_alarm_active{alarm="degraded_after_recovery"} == 1)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A recovered cluster has too few voters"
          description: "Add members to {{ $labels.job }} with `erlmcp-admin cluster join`."
          runbook: doc/runbooks/RB-007-full-cluster-outage.md#recovering-from-quorum-loss
          escalation: network engineer, 1 hour

      - alert: ErlmcpClosedAfterRestore
        expr: max by (job) (erlmcp_alarm_active{alarm="restored"} == 1)
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: "A restored cluster still refuses all clients"
          description: "Repeat later blocks and rules on {{ $labels.job }}, and then run `erlmcp-admin key reinstate`."
          runbook: doc/runbooks/RB-007-full-cluster-outage.md#restored-and-closed-to-clients
          escalation: network engineer, 15 minutes

      - alert: ErlmcpNetworkInterferes
        expr: erlmcp_alarm_active{alarm=~"large_packets_lost|wrongly_declared_dead"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The network between members drops large packets or closes connections"
          description: "{{ $labels.instance }}: {{ $labels.alarm }}. The node's alarm names the peer."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      - alert: ErlmcpNoLeader
        expr: sum by (job) (erlmcp_raft_is_leader) == 0
        for: 10s
        labels:
          severity: warning
        annotations:
          summary: "The cluster has no leader"
          description: "No leader was elected among the members of {{ $labels.job }} for ten seconds."
          runbook: doc/runbooks/RB-009-store-failover.md
          escalation: engineering lead, 2 minutes

      - alert: ErlmcpQuorumAtRisk
        expr: >-
          erlmcp_failure_tolerance == 0 and erlmcp_configured_voters > 1
          or max without (alarm) (erlmcp_alarm_active{alarm="two_voters"} == 1)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "One more failure will cause an outage"
          description: "{{ $labels.instance }} can reach only the minimum number of voters for a quorum."
          runbook: doc/runbooks/RB-009-store-failover.md#replacing-a-failed-member
          escalation: network engineer, 15 minutes

      - alert: ErlmcpMemberBehind
        expr: erlmcp_member_lag_entries > 10000
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A member has high replication lag"
          description: "{{ $labels.node }} has {{ $value }} committed entries to apply, according to {{ $labels.instance }}."
          runbook: doc/runbooks/RB-009-store-failover.md
          escalation: network engineer, 15 minutes

      - alert: ErlmcpFlapping
        expr: increase(erlmcp_member_losses_total[10m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "A member is flapping"
          description: "{{ $labels.instance }} lost contact with {{ $labels.node }} several times in ten minutes."
          runbook: doc/runbooks/RB-008-minority-partition-handling.md
          escalation: network engineer, 15 minutes

      - alert: ErlmcpLinkCut
        expr: erlmcp_alarm_active{alarm="link_cut"} == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "One-way or partial partition"
          description: "{{ $labels.instance }} reports two running members that cannot reach each other. `erlmcp-admin cluster status` names them and, if known, the direction. Do not restart them."
          runbook: doc/runbooks/RB-010-network-partition-recovery.md#step-2-identify-partition-type
          escalation: network engineer

      - alert: ErlmcpDetectorsDisagree
        expr: >-
          erlmcp_member_up == 1 and erlmcp_member_hears_this_node == 0
          or on (job, instance) erlmcp_alarm_active{alarm="detectors_disagree"} == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "One-way partition, or failure detectors disagree"
          description: "{{ $labels.instance }} and a peer disagree about their link. `erlmcp-admin cluster status` names the peer and the direction."
          runbook: doc/runbooks/RB-010-network-partition-recovery.md#step-1-check-network-connectivity
          escalation: network engineer

      - alert: ErlmcpLogConflict
        expr: max by (job) (erlmcp_alarm_active{alarm="log_conflict"} == 1)
        labels:
          severity: critical
        annotations:
          summary: "The leader lacks writes that a member has committed"
          description: "A member of {{ $labels.job }} may have the only copy of acknowledged writes. Decide which log to keep before you run `erlmcp-admin cluster readmit`."
          runbook: doc/runbooks/RB-009-store-failover.md#conflicting-logs
          escalation: CTO, immediately

      - alert: ErlmcpStatesDiffer
        expr: >-
          erlmcp_consistency_check_last_equal == 0 or increase(erlmcp_consistency_check_mismatches_total[10m]) > 0
          or max without (alarm) (erlmcp_alarm_active{alarm="state_divergence"} == 1)
        labels:
          severity: critical
        annotations:
          summary: "Replicas have diverged"
          description: "A consistency check on {{ $labels.instance }} found a mismatch."
          runbook: doc/runbooks/RB-009-store-failover.md#resyncing-a-member
          escalation: CTO, immediately

      - alert: ErlmcpMemoryDamaged
        expr: >-
          erlmcp_state_damaged == 1
          or max without (alarm) (erlmcp_alarm_active{alarm="memory_corruption"} == 1)
        labels:
          severity: critical
        annotations:
          summary: "Memory corruption detected"
          description: "{{ $labels.instance }} is fenced until it has resynced from the leader."
          runbook: doc/runbooks/RB-009-store-failover.md#resyncing-a-member
          escalation: CTO, immediately

      # An empty node has no ID until it has joined.
      - alert: ErlmcpTwoClusters
        expr: >-
          count by (job) (count by (job, cluster_id) (erlmcp_cluster_info{cluster_id!=""})) > 1
          or max by (job) (erlmcp_alarm_active{alarm="foreign_cluster"} == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Nodes belong to different clusters"
          description: "The members of {{ $labels.job }} report more than one cluster ID: nodes excluded by a forced recovery have returned."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: engineering lead, 2 minutes

      - alert: ErlmcpHealStuck
        expr: erlmcp_partition_active == 1 and erlang_cluster_members == erlang_expected_members unless ignoring (alarm) erlmcp_alarm_active{alarm="link_cut"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Partition recovery is stuck"
          description: "{{ $labels.instance }} can reach all members, but recovery has not completed after five minutes."
          runbook: doc/runbooks/RB-010-network-partition-recovery.md
          escalation: crisis team, 5 minutes

      - alert: ErlmcpClockJumped
        expr: >-
          increase(erlmcp_clock_jumps_total[10m]) > 0
          or max without (alarm) (erlmcp_alarm_active{alarm="wall_clock"} == 1)
        labels:
          severity: warning
        annotations:
          summary: "A host's clock jumped or is skewed"
          description: "{{ $labels.instance }}: a wall clock moved by more than half a second, or differs from the other members'. If most clocks are wrong, credentials expire at the wrong time."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: next working day

      - alert: ErlmcpDiskAlmostFull
        expr: erlmcp_data_disk_free_bytes / erlmcp_data_disk_size_bytes < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The data disk is almost full"
          description: "{{ $labels.instance }} has {{ $value | humanizePercentage }} free disk space. Writes are rejected when the disk is full."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md
          escalation: network engineer, 15 minutes

      - alert: ErlmcpBackupTooOld
        expr: time() - last_over_time(erlmcp_last_backup_timestamp_seconds[10m]) > 3 * 3600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "A host has no recent backup"
          description: "{{ $labels.instance }} has saved no complete backup in the last three hours. `journalctl -u erlmcp-backup` shows the cause."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#failing-backups
          escalation: on-call engineer

      - alert: ErlmcpSlowDisk
        expr: >-
          histogram_quantile(0.99, rate(erlmcp_disk_write_seconds_bucket[5m])) > 0.25
          or max without (alarm) (max_over_time(erlmcp_alarm_active{alarm="slow_disk"}[10m]) == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Disk write latency is high"
          description: "{{ $labels.instance }}: p99 durable write latency exceeds 250 ms, or the node has raised the alarm `slow disk`."
          runbook: doc/runbooks/RB-009-store-failover.md#transferring-leadership
          escalation: next working day

      - alert: ErlmcpLimitReached
        expr: increase(erlmcp_limit_refusals_total[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "A resource limit has been reached"
          description: "{{ $labels.instance }} is rejecting requests because of the limit {{ $labels.limit }}."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md
          escalation: next working day

      - alert: ErlmcpStateFull
        expr: erlmcp_alarm_active{alarm="state_full"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The replicated state has no room for calls"
          description: "{{ $labels.instance }} rejects calls, or cannot protect their results against its failure. `erlmcp-admin status` names the limit."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#rejected-writes
          escalation: network engineer, 1 hour

      - alert: ErlmcpPolicyHookFailing
        expr: erlmcp_alarm_active{alarm="policy_hook"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A policy engine returns no decisions"
          description: "{{ $labels.instance }} has denied calls because their policy engine failed. Run `erlmcp-admin status` there for the upstream and the cause."
          runbook: doc/runbooks/RB-011-failing-upstream.md#failing-policy-hook
          escalation: network engineer, 1 hour

      - alert: ErlmcpUpstreamsInvalid
        expr: erlmcp_alarm_active{alarm="upstreams_invalid"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The upstream configuration cannot be loaded"
          description: "{{ $labels.instance }} has not applied its upstream file, and may serve no MCP requests after a restart. Run `erlmcp validate` there."
          runbook: doc/runbooks/RB-011-failing-upstream.md#invalid-configuration
          escalation: network engineer, 1 hour

      - alert: ErlmcpPinMismatch
        expr: erlmcp_alarm_active{alarm="pin_mismatch"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "An upstream's definitions differ from their pins"
          description: "{{ $labels.instance }} has seen definitions that nobody has reviewed. `erlmcp-admin status` names the upstream."
          runbook: doc/runbooks/RB-011-failing-upstream.md#changed-definitions
          escalation: the upstream's owner, 15 minutes

      - alert: ErlmcpEditNotApplied
        expr: erlmcp_alarm_active{alarm="edit_not_applied"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "An edit of the servers or rules is not in force"
          description: "A file on {{ $labels.instance }} was edited but not applied, and may withdraw a permission. Run `erlmcp-admin diff` there."
          runbook: doc/runbooks/RB-011-failing-upstream.md#invalid-configuration
          escalation: network engineer, 15 minutes

      - alert: ErlmcpUpstreamsDiffer
        expr: erlmcp_alarm_active{alarm="upstreams_differ"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Nodes have different upstream definitions"
          description: "Tools and filters on {{ $labels.instance }} differ from another node's. `erlmcp-admin upstreams` shows each node's digest."
          runbook: doc/runbooks/RB-011-failing-upstream.md#invalid-configuration
          escalation: network engineer, 1 hour

      - alert: ErlmcpAccessRulesInvalid
        expr: erlmcp_alarm_active{alarm="rules_invalid"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The access rules cannot be loaded"
          description: "{{ $labels.instance }} has not applied the latest changes, including revocations. Run `erlmcp validate` there."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 15 minutes

      - alert: ErlmcpAccessRulesDiffer
        expr: >-
          max by (job) (erlmcp_alarm_active{alarm="rules_differ"} == 1)
          unless on (job) erlmcp_alarm_active{alarm="rules_invalid"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Nodes enforce different access rules"
          description: "What a caller of {{ $labels.job }} may do depends on the node that it reaches."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      - alert: ErlmcpAccessRuleIneffective
        expr: max by (job) (erlmcp_alarm_active{alarm="rule_ineffective"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "An access rule does not confine a tool that it grants"
          description: "A rule of {{ $labels.job }} constrains an argument that the tool lacks. `erlmcp-admin status` names both."
          runbook: doc/runbooks/RB-011-failing-upstream.md#ineffective-rules
          escalation: network engineer, 1 hour

      - alert: ErlmcpSigningKeysUnavailable
        expr: max by (job) (erlmcp_alarm_active{alarm="oauth_keys"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The identity provider's signing keys cannot be fetched"
          description: "{{ $labels.job }} rejects tokens that are signed with a new key. `erlmcp-admin cluster status` shows the cause."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 15 minutes

      - alert: ErlmcpSignInFailing
        expr: max by (job) (erlmcp_alarm_active{alarm="sign_in"} == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Sign-in at the identity provider is failing"
          description: "Clients of {{ $labels.job }} cannot log in or refresh, and lose access within an hour. `erlmcp-admin doctor` shows the cause."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#sign-in-failures
          escalation: administrator of the identity provider, 15 minutes

      - alert: ErlmcpHomesFull
        expr: max by (job) (erlmcp_alarm_active{alarm="homes_full"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The table of homes is full"
          description: "New homes of {{ $labels.job }} get no copy. Remove users who have left, or clear homes."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: next working day

      - alert: ErlmcpNameConflict
        expr: max by (job) (erlmcp_alarm_active{alarm="name_conflict"} == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A tool or prompt is hidden by another with its name"
          description: "`erlmcp-admin cluster status` names the upstreams of {{ $labels.job }} that conflict."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: next working day

      - alert: ErlmcpSecretsKeyUnusable
        expr: erlmcp_alarm_active{alarm="secrets_key"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The secrets key is missing or wrong"
          description: "{{ $labels.instance }} runs no mutating calls, and cannot decrypt secrets or logins. Copy secrets_key_file from another node."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      - alert: ErlmcpCertificateExpiring
        expr: erlmcp_alarm_active{alarm="certificate_expiring"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A TLS certificate expires soon"
          description: "The public certificate, a certificate of {{ $labels.instance }} or a CA is overdue for renewal, or public_cert_file cannot be read. The node's alarm says which, and gives the date. A short-lived certificate may have only hours left."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      - alert: ErlmcpCertificateReloadFailed
        expr: erlmcp_alarm_active{alarm="certificate_reload_failed"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A new TLS certificate cannot be loaded"
          description: "{{ $labels.instance }} still uses its previous certificate, and would fail to restart. See the node's alarm for details."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: network engineer, 1 hour

      - alert: ErlmcpQuorumSizeWrong
        expr: erlmcp_quorum_mismatch == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "ERLMCP_QUORUM_SIZE does not match the number of voters"
          description: "{{ $labels.instance }} may fence itself although the cluster is healthy."
          runbook: doc/runbooks/RB-008-minority-partition-handling.md
          escalation: next working day

  # A target is a proxy if it has reported the frontend mcp within a day, or is in the job erlmcp-haproxy.
  - name: erlmcp-proxies
    rules:
      - alert: ErlmcpNoProxyRunning
        expr: >-
          group by (job) (last_over_time(haproxy_frontend_status{proxy="mcp"}[1d]) or up{job="erlmcp-haproxy"})
          unless on (job) haproxy_frontend_status{proxy="mcp"}
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No proxy is running"
          description: "No HAProxy of {{ $labels.job }} exists or can be scraped. Clients probably cannot connect."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#proxies-are-down
          escalation: engineering lead, 2 minutes

      - alert: ErlmcpProxyDown
        expr: >-
          up == 0
          and on (job, instance) (last_over_time(haproxy_frontend_status{proxy="mcp"}[1d]) or up{job="erlmcp-haproxy"})
          and on (job) haproxy_frontend_status{proxy="mcp"}
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "One of the proxies is down"
          description: "The HAProxy at {{ $labels.instance }} cannot be scraped. Another one is running."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#proxies-are-down
          escalation: network engineer, 1 hour

      # The frontend counts what clients receive, after retries and including HAProxy's own errors.
      # `for` exceeds the range, so that a short burst does not page.
      - alert: ErlmcpProxyErrors
        expr: >-
          (sum by (job) (increase(haproxy_frontend_http_responses_total{proxy="mcp", code="5xx"}[2m])) >= 3)
          / sum by (job) (increase(haproxy_frontend_http_responses_total{proxy="mcp"}[2m])) > 0.05
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "Clients are receiving server errors"
          description: "{{ $value | humanizePercentage }} of the responses of {{ $labels.job }} have a 5xx status."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#proxies-return-errors
          escalation: engineering lead, 2 minutes

  - name: erlmcp-calls
    rules:
      - alert: ErlmcpRolloutHeld
        expr: erlmcp_alarm_active{alarm="upstream_missing"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "A new node cannot start an upstream that other members run"
          description: "{{ $labels.instance }} stays unready, which stops a rollout. `erlmcp-admin status` there names the upstream and the error."
          runbook: doc/runbooks/RB-011-failing-upstream.md#crash-at-startup
          escalation: network engineer, 1 hour

      - alert: ErlmcpUpstreamDown
        expr: >-
          erlmcp_upstream_up == 0
          or on (job, instance) erlmcp_alarm_active{alarm="upstream_down"} == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "An upstream cannot be started"
          description: "{{ $labels.instance }} cannot start or reach {{ $labels.server }}. `erlmcp-admin upstreams` shows the reason."
          runbook: doc/runbooks/RB-011-failing-upstream.md#crash-at-startup
          escalation: the upstream's owner, 15 minutes

      - alert: ErlmcpUpstreamFailing
        expr: >-
          erlmcp_upstream_failing == 1
          or on (job, instance) erlmcp_alarm_active{alarm="upstream_failing"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "An upstream fails most calls"
          description: "Most recent calls from {{ $labels.instance }} to {{ $labels.server }} failed. `erlmcp-admin upstreams` shows the last error."
          runbook: doc/runbooks/RB-011-failing-upstream.md#running-but-failing
          escalation: the upstream's owner, 15 minutes

      - alert: ErlmcpUpstreamRestarting
        expr: increase(erlmcp_upstream_restarts_total[10m]) > 5
        labels:
          severity: warning
        annotations:
          summary: "An upstream keeps exiting"
          description: "{{ $labels.server }} exited more than 5 times in 10 minutes on {{ $labels.instance }}."
          runbook: doc/runbooks/RB-011-failing-upstream.md
          escalation: next working day

      - alert: ErlmcpCallErrors
        expr: >-
          sum by (job, server) (rate(erlmcp_calls_total{outcome=~"error|timeout|unknown|unavailable"}[5m]))
          / sum by (job, server) (rate(erlmcp_calls_total[5m])) > 0.1
          and sum by (job, server) (increase(erlmcp_calls_total[5m])) >= 20
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "More than 10% of calls fail"
          description: "{{ $value | humanizePercentage }} of the calls to {{ $labels.server }} fail or time out."
          runbook: doc/runbooks/RB-011-failing-upstream.md
          escalation: the upstream's owner, 1 hour

      - alert: ErlmcpCallsSlow
        expr: histogram_quantile(0.9, sum by (job, server, le) (rate(erlmcp_call_duration_seconds_bucket[5m]))) > 30
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Calls are slow"
          description: "The p90 duration of calls to {{ $labels.server }} is {{ $value | humanizeDuration }}."
          runbook: doc/runbooks/RB-011-failing-upstream.md
          escalation: next working day

      - alert: ErlmcpAuditLogFailing
        expr: erlmcp_alarm_active{alarm="audit_log"} == 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The audit log cannot be written"
          description: "{{ $labels.instance }} rejects mutating calls or drops audit records. See the node's alarm for details."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes
          escalation: engineering lead, 15 minutes

      - alert: ErlmcpFileHangs
        expr: erlmcp_alarm_active{alarm="file_hangs"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A file or program is not responding"
          description: "Calls that need it may fail on {{ $labels.instance }}. The node's alarm names the file."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#a-file-hangs
          escalation: next working day

      - alert: ErlmcpKernelLimitReached
        expr: erlmcp_alarm_active{alarm="kernel_limit"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A kernel limit is exhausted"
          description: "Connections, processes or writes may fail on {{ $labels.instance }}. The node's alarm names the limit."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#kernel-limits
          escalation: next working day

      - alert: ErlmcpNodeCrashed
        expr: erlmcp_alarm_active{alarm="crashed"} == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "A node crashed and was restarted"
          description: "{{ $labels.instance }} left a crash report. Collect it with `erlmcp-admin bug-report FILE`."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#crashes
          escalation: next working day

      - alert: ErlmcpQuarantine
        expr: erlmcp_alarm_active{alarm="quarantine"} == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "A node refuses a user or upstream after two crashes"
          description: "{{ $labels.instance }} has a suspect in quarantine. `erlmcp-admin status` names it."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#quarantine
          escalation: next working day

      - alert: ErlmcpUpstreamsDisabled
        expr: erlmcp_alarm_active{alarm="upstreams_disabled"} == 1
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "A node runs without upstreams"
          description: "{{ $labels.instance }} was started with upstreams_disabled. Restart it without that setting."
          runbook: doc/runbooks/INCIDENT_RESPONSE.md#starting-without-upstreams
          escalation: next working day

      - alert: ErlmcpManyDenials
        expr: sum by (job, reason) (rate(erlmcp_denials_total[5m])) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Many requests are denied"
          description: "{{ $value | humanize }} requests per second are denied as {{ $labels.reason }}. The audit log names the callers."
          runbook: doc/operations/monitoring.md
          escalation: next working day

      - alert: ErlmcpSpansDropped
        expr: rate(erlmcp_spans_dropped_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Spans are being dropped"
          description: "{{ $labels.instance }} is dropping spans: {{ $labels.reason }}."
          runbook: doc/operations/tracing.md
          escalation: next working day
