"""Tests that the alert rules are valid, use existing metrics and fire at the right time."""

import glob
import os
import re
import shutil
import subprocess
import sys

import pytest
import yaml

from alert_rules import PROMETHEUS, RULES, rules
from lab import TOP
from rendered_chart import chart

METRICS = os.path.join(TOP, "doc", "reference", "metrics.md")
A = 'instance="a:8080", job="erlmcp"'
B = 'instance="b:8080", job="erlmcp"'


def alarm(label, *nodes):
    """Return the series of an alarm that these nodes raise after 15 s."""
    return {f'erlmcp_alarm_active{{{node}, alarm="{label}"}}': "0 1x80" for node in nodes}


def proxy(target, values):
    return {f'haproxy_frontend_status{{{target}, proxy="mcp"}}': values}


def responses(errors, successes, frontend="mcp"):
    return {
        f'haproxy_frontend_http_responses_total{{{A}, proxy="{frontend}", code="{code}"}}': values
        for code, values in (("5xx", errors), ("2xx", successes))
    }


# alert: (series sampled every 15 s, time when not yet firing, time when firing, expected labels)
CASES = {
    "ErlangNodeDown": (
        {f'erlang_up{{{A}, node="b"}}': "1 0x20"},
        "45s",
        "2m",
        {"instance": "a:8080", "node": "b"},
    ),
    "SplitBrainDetected": (
        {f"erlang_cluster_members{{{A}}}": "3 2x20", f"erlang_expected_members{{{A}}}": "3x21"},
        "30s",
        "1m",
        {"instance": "a:8080"},
    ),
    "NetworkPartitionDetected": (
        {f'node_network_receive_errors_total{{{A}, device="eth0"}}': "0+30x40"},
        "1m",
        "5m",
        {"instance": "a:8080", "device": "eth0"},
    ),
    "ErlmcpNoNodeServing": (
        {f"erlmcp_serving{{{A}}}": "1 0x20", f"erlmcp_serving{{{B}}}": "1 1 0x20"},
        "15s",
        "1m",
        {},
    ),
    "ErlmcpNoNodeRunning": (
        {f"erlmcp_serving{{{A}}}": "1 stale", 'erlmcp_serving{job="other"}': "1x20"},
        "1m",
        "2m",
        {},
    ),
    "ErlmcpNoProxyRunning": (
        {'up{job="erlmcp-haproxy"}': "0x20"},
        "45s",
        "2m",
        {"job": "erlmcp-haproxy"},
    ),
    "ErlmcpProxyDown": (
        {f"up{{{A}}}": "1 0x40", **proxy(A, "1 stale"), **proxy(B, "1x41")},
        "5m",
        "6m",
        {"instance": "a:8080"},
    ),
    "ErlmcpProxyErrors": (responses("0+10x40", "0+90x40"), "3m", "4m", {}),
    # B is isolated. A misses a scrape and is briefly unready.
    "ErlmcpMemberMissing": (
        {
            f'erlang_up{{{A}, node="b"}}': "1 0x60 stale 0x80",
            f"erlmcp_serving{{{A}}}": "1x61 stale 0 1x79",
            f'erlang_up{{{B}, node="a"}}': "1 0x140",
            f'erlang_up{{{B}, node="b"}}': "1x141",
            f"erlmcp_serving{{{B}}}": "1 0x140",
        },
        "30m",
        "32m",
        {"node": "b"},
    ),
    "ErlmcpAllAccessDenied": (alarm("access_denied", A, B), "30s", "1m", {}),
    "ErlmcpClusterIdChanged": (
        {
            f'erlmcp_cluster_info{{{A}, cluster_id="1"}}': "1 stale",
            f'erlmcp_cluster_info{{{B}, cluster_id="2"}}': "_x40 1x40",
        },
        "10m",
        "20m",
        {"cluster_id": "2"},
    ),
    "ErlmcpNodeHeldBack": (
        alarm("held_back", A),
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "held_back"},
    ),
    "ErlmcpSettingsDiffer": (alarm("settings_differ", A, B), "5m", "6m", {}),
    "ErlmcpNodeFenced": (
        {f"erlmcp_fenced{{{A}}}": "0 1x20", f"erlmcp_fenced{{{B}}}": "0x21"},
        "30s",
        "1m",
        {"instance": "a:8080"},
    ),
    "ErlmcpNodeRefused": (
        {f'erlmcp_alarm_active{{{A}, alarm="wrong_cookie"}}': "0 1x20"},
        "30s",
        "1m",
        {"alarm": "wrong_cookie"},
    ),
    "ErlmcpLinkCut": (
        {f'erlmcp_alarm_active{{{A}, alarm="link_cut"}}': "0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "link_cut"},
    ),
    "ErlmcpConnectionsClosed": (
        {f'erlmcp_alarm_active{{{A}, alarm="http_connection_limit"}}': "0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "http_connection_limit"},
    ),
    "ErlmcpRequestsQueuing": (
        {f'erlmcp_alarm_active{{{A}, alarm="requests_queuing"}}': "0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "requests_queuing"},
    ),
    "ErlmcpNoLeader": (
        {f"erlmcp_raft_is_leader{{{A}}}": "1 0x20", f"erlmcp_raft_is_leader{{{B}}}": "0 1 0x20"},
        "15s",
        "1m",
        {},
    ),
    "ErlmcpQuorumAtRisk": (
        {f"erlmcp_failure_tolerance{{{A}}}": "1 0x20", f"erlmcp_configured_voters{{{A}}}": "3x21"},
        "1m",
        "2m",
        {"instance": "a:8080"},
    ),
    "ErlmcpMemberBehind": (
        {f'erlmcp_member_lag_entries{{{A}, node="b"}}': "0 20000x20"},
        "1m",
        "2m",
        {"instance": "a:8080", "node": "b"},
    ),
    "ErlmcpFlapping": (
        {f'erlmcp_member_losses_total{{{A}, node="b"}}': "0 0 1 1 2 2 3 3 4 4 5x20"},
        "1m",
        "4m",
        {"instance": "a:8080", "node": "b"},
    ),
    "ErlmcpDetectorsDisagree": (
        {
            f'erlmcp_member_up{{{A}, node="b"}}': "1x21",
            f'erlmcp_member_hears_this_node{{{A}, node="b"}}': "1 0x20",
        },
        "30s",
        "1m",
        {"instance": "a:8080", "node": "b"},
    ),
    "ErlmcpStatesDiffer": (
        {f"erlmcp_consistency_check_last_equal{{{A}}}": "1 1 0x20"},
        "15s",
        "30s",
        {"instance": "a:8080"},
    ),
    "ErlmcpMemoryDamaged": (
        {f"erlmcp_state_damaged{{{A}}}": "0 0 1x20"},
        "15s",
        "30s",
        {"instance": "a:8080"},
    ),
    "ErlmcpTwoClusters": (
        {
            f'erlmcp_cluster_info{{{A}, node="a", cluster_id="1"}}': "1x30",
            f'erlmcp_cluster_info{{{B}, node="b", cluster_id="2"}}': "_ 1x30",
        },
        "1m",
        "2m",
        {},
    ),
    "ErlmcpHealStuck": (
        {
            f"erlmcp_partition_active{{{A}}}": "0 1x40",
            f"erlang_cluster_members{{{A}}}": "3x41",
            f"erlang_expected_members{{{A}}}": "3x41",
        },
        "5m",
        "6m",
        {"instance": "a:8080"},
    ),
    "ErlmcpClockJumped": (
        {f"erlmcp_clock_jumps_total{{{A}}}": "0 0 0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080"},
    ),
    "ErlmcpDiskAlmostFull": (
        {
            f"erlmcp_data_disk_free_bytes{{{A}}}": "50 5x40",
            f"erlmcp_data_disk_size_bytes{{{A}}}": "100x41",
        },
        "5m",
        "6m",
        {"instance": "a:8080"},
    ),
    # A never saves a backup, and restarts while the alert is pending. B saves one after an hour.
    "ErlmcpBackupTooOld": (
        {
            f"erlmcp_last_backup_timestamp_seconds{{{A}}}": "0x750 stale _x8 0x50",
            f"erlmcp_last_backup_timestamp_seconds{{{B}}}": "0x240 3600x570",
        },
        "194m",
        "197m",
        {"instance": "a:8080"},
    ),
    "ErlmcpSlowDisk": (
        {
            f'erlmcp_disk_write_seconds_bucket{{{A}, le="0.25"}}': "0+90x60",
            f'erlmcp_disk_write_seconds_bucket{{{A}, le="1"}}': "0+100x60",
            f'erlmcp_disk_write_seconds_bucket{{{A}, le="+Inf"}}': "0+100x60",
        },
        "4m",
        "8m",
        {"instance": "a:8080"},
    ),
    "ErlmcpLimitReached": (
        {f'erlmcp_limit_refusals_total{{{A}, limit="sessions"}}': "0 0 0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080", "limit": "sessions"},
    ),
    "ErlmcpRolloutHeld": (
        {f'erlmcp_alarm_active{{{A}, alarm="upstream_missing"}}': "0 1x40"},
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "upstream_missing"},
    ),
    "ErlmcpUpstreamDown": (
        {
            f'erlmcp_upstream_up{{{A}, server="s"}}': "1 0x20",
            f'erlmcp_upstream_up{{{B}, server="s"}}': "1x21",
        },
        "2m",
        "3m",
        {"instance": "a:8080", "server": "s"},
    ),
    "ErlmcpUpstreamFailing": (
        {f'erlmcp_upstream_failing{{{A}, server="s"}}': "0 1x20"},
        "2m",
        "3m",
        {"instance": "a:8080", "server": "s"},
    ),
    "ErlmcpUpstreamRestarting": (
        {f'erlmcp_upstream_restarts_total{{{A}, server="s"}}': "0+1x20"},
        "1m",
        "2m",
        {"instance": "a:8080", "server": "s"},
    ),
    "ErlmcpCallErrors": (
        {
            f'erlmcp_calls_total{{{A}, server="s", outcome="timeout"}}': "0+2x60",
            f'erlmcp_calls_total{{{B}, server="s", outcome="ok"}}': "0+8x60",
            f'erlmcp_calls_total{{{A}, server="misused", outcome="tool_error"}}': "0+9x60",
            f'erlmcp_calls_total{{{A}, server="quiet", outcome="error"}}': "0+0.5x60",
        },
        "5m",
        "7m",
        {"server": "s"},
    ),
    "ErlmcpCallsSlow": (
        {
            f'erlmcp_call_duration_seconds_bucket{{{A}, server="s", le="30"}}': "0+5x60",
            f'erlmcp_call_duration_seconds_bucket{{{A}, server="s", le="60"}}': "0+10x60",
            f'erlmcp_call_duration_seconds_bucket{{{A}, server="s", le="+Inf"}}': "0+10x60",
        },
        "10m",
        "11m",
        {"server": "s"},
    ),
    "ErlmcpAuditLogFailing": (
        {f'erlmcp_alarm_active{{{A}, alarm="audit_log"}}': "0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "audit_log"},
    ),
    "ErlmcpNodeCrashed": (
        {f'erlmcp_alarm_active{{{A}, alarm="crashed"}}': "0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "crashed"},
    ),
    "ErlmcpUpstreamsDisabled": (
        {f'erlmcp_alarm_active{{{A}, alarm="upstreams_disabled"}}': "0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "upstreams_disabled"},
    ),
    "ErlmcpQuarantine": (
        {f'erlmcp_alarm_active{{{A}, alarm="quarantine"}}': "0 1x20"},
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "quarantine"},
    ),
    "ErlmcpKernelLimitReached": (
        {f'erlmcp_alarm_active{{{A}, alarm="kernel_limit"}}': "0 1x20"},
        "2m",
        "3m",
        {"instance": "a:8080", "alarm": "kernel_limit"},
    ),
    "ErlmcpFileHangs": (
        {f'erlmcp_alarm_active{{{A}, alarm="file_hangs"}}': "0 1x20"},
        "2m",
        "3m",
        {"instance": "a:8080", "alarm": "file_hangs"},
    ),
    "ErlmcpManyDenials": (
        {
            f'erlmcp_denials_total{{{A}, reason="forbidden"}}': "0+300x60",
            f'erlmcp_denials_total{{{A}, reason="limited"}}': "0+1x60",
        },
        "10m",
        "12m",
        {"reason": "forbidden"},
    ),
    "ErlmcpSpansDropped": (
        {f'erlmcp_spans_dropped_total{{{A}, reason="queue_full"}}': "0+1x60"},
        "10m",
        "11m",
        {"instance": "a:8080", "reason": "queue_full"},
    ),
    "ErlmcpStateFull": (
        {f'erlmcp_alarm_active{{{A}, alarm="state_full"}}': "0 1x40"},
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "state_full"},
    ),
    "ErlmcpPolicyHookFailing": (
        {f'erlmcp_alarm_active{{{A}, alarm="policy_hook"}}': "0 1x40"},
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "policy_hook"},
    ),
    "ErlmcpUpstreamsInvalid": (
        {f'erlmcp_alarm_active{{{A}, alarm="upstreams_invalid"}}': "0 1x40"},
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "upstreams_invalid"},
    ),
    "ErlmcpUpstreamsDiffer": (
        {f'erlmcp_alarm_active{{{A}, alarm="upstreams_differ"}}': "0 1x40"},
        "5m",
        "6m",
        {"instance": "a:8080", "alarm": "upstreams_differ"},
    ),
    "ErlmcpSecretsKeyUnusable": (
        {f'erlmcp_alarm_active{{{A}, alarm="secrets_key"}}': "0 1x40"},
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "secrets_key"},
    ),
    "ErlmcpCertificateExpiring": (
        {f'erlmcp_alarm_active{{{A}, alarm="certificate_expiring"}}': "0 1x40"},
        "5m",
        "6m",
        {"instance": "a:8080", "alarm": "certificate_expiring"},
    ),
    "ErlmcpCertificateReloadFailed": (
        {f'erlmcp_alarm_active{{{A}, alarm="certificate_reload_failed"}}': "0 1x40"},
        "5m",
        "6m",
        {"instance": "a:8080", "alarm": "certificate_reload_failed"},
    ),
    "ErlmcpQuorumSizeWrong": (
        {f"erlmcp_quorum_mismatch{{{A}}}": "0 1x40"},
        "5m",
        "6m",
        {"instance": "a:8080"},
    ),
    "ErlmcpNodeNotReady": (
        {f"erlmcp_serving{{{A}}}": "1 0x60", f"erlmcp_serving{{{B}}}": "1x61"},
        "10m",
        "11m",
        {"instance": "a:8080"},
    ),
    "ErlmcpNodeUnresponsive": (
        {
            f"up{{{A}}}": "1 0x20",
            f"erlmcp_serving{{{A}}}": "1 stale",
            'up{instance="c:9100", job="erlmcp"}': "0x21",
        },
        "2m",
        "3m",
        {"instance": "a:8080"},
    ),
    "ErlmcpDiskHangs": (
        alarm("disk_hangs", A),
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "disk_hangs"},
    ),
    "ErlmcpDataDirectoryGone": (
        alarm("data_directory_gone", A),
        "30s",
        "1m",
        {"instance": "a:8080", "alarm": "data_directory_gone"},
    ),
    "ErlmcpDisksLost": (
        {f'erlmcp_alarm_active{{{A}, alarm="majority_of_disks_lost"}}': "0 0 1x20"},
        "15s",
        "30s",
        {},
    ),
    "ErlmcpLogConflict": (
        {f'erlmcp_alarm_active{{{A}, alarm="log_conflict"}}': "0 0 1x20"},
        "15s",
        "30s",
        {},
    ),
    "ErlmcpDiskFull": (alarm("disk_full", A, B), "30s", "1m", {}),
    "ErlmcpMemberNotStoring": (alarm("member_not_storing", A, B), "1m", "2m", {}),
    "ErlmcpMemberCannotJoin": (
        alarm("state_version", A, B),
        "5m",
        "6m",
        {"alarm": "state_version"},
    ),
    "ErlmcpClosedAfterRestore": (alarm("restored", A, B), "15m", "16m", {}),
    "ErlmcpRecoveryIncomplete": (alarm("degraded_after_recovery", A, B), "15m", "16m", {}),
    "ErlmcpNetworkInterferes": (
        alarm("large_packets_lost", A),
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "large_packets_lost"},
    ),
    "ErlmcpAccessRulesInvalid": (
        alarm("rules_invalid", A),
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "rules_invalid"},
    ),
    "ErlmcpPinMismatch": (
        alarm("pin_mismatch", A),
        "1m",
        "2m",
        {"instance": "a:8080", "alarm": "pin_mismatch"},
    ),
    "ErlmcpEditNotApplied": (
        alarm("edit_not_applied", A),
        "5m",
        "6m",
        {"instance": "a:8080", "alarm": "edit_not_applied"},
    ),
    "ErlmcpAccessRulesDiffer": (alarm("rules_differ", A, B), "5m", "6m", {}),
    "ErlmcpSignInFailing": (alarm("sign_in", A, B), "5m", "6m", {}),
    "ErlmcpSigningKeysUnavailable": (alarm("oauth_keys", A, B), "5m", "6m", {}),
    "ErlmcpWeakCookie": (alarm("weak_cookie", A, B), "5m", "6m", {}),
    "ErlmcpAccessRuleIneffective": (alarm("rule_ineffective", A, B), "5m", "6m", {}),
    "ErlmcpHomesFull": (alarm("homes_full", A, B), "5m", "6m", {}),
    "ErlmcpNameConflict": (alarm("name_conflict", A, B), "5m", "6m", {}),
}

A_NOT_READY = {f"erlmcp_serving{{{A}}}": "1 0x80", f"erlmcp_serving{{{B}}}": "1x81"}
A_FENCED = {**A_NOT_READY, f"erlmcp_fenced{{{A}}}": "0 1x80"}
# incident: (series, the alerts that fire at any time during its 20 minutes)
INCIDENTS = {
    "frozen disk": (
        {**A_FENCED, **alarm("disk_hangs", A), **alarm("member_not_storing", A, B)},
        ["ErlmcpDiskHangs"],
    ),
    "full disk": (
        {**A_NOT_READY, **alarm("disk_full", A), **alarm("member_not_storing", A, B)},
        ["ErlmcpDiskFull"],
    ),
    "wrong cookie": ({**A_FENCED, **alarm("wrong_cookie", A, B)}, ["ErlmcpNodeRefused"]),
    "corruption": (
        {**A_FENCED, **alarm("memory_corruption", A), f"erlmcp_state_damaged{{{A}}}": "0 0 1x79"},
        ["ErlmcpMemoryDamaged"],
    ),
    "outage": (
        {**A_FENCED, f"erlmcp_serving{{{B}}}": "1 0x80", f"erlmcp_fenced{{{B}}}": "0 1x80"},
        ["ErlmcpNoNodeServing"],
    ),
    "failed host": (
        {
            f"up{{{A}}}": "1 0x80",
            f"erlmcp_serving{{{A}}}": "1 stale",
            f'erlang_up{{{B}, node="a"}}': "1 0x80",
            f"erlmcp_serving{{{B}}}": "1x81",
        },
        ["ErlangNodeDown"],
    ),
    "held back": (
        {**A_NOT_READY, **alarm("held_back", A), **alarm("access_denied", A)},
        ["ErlmcpNodeHeldBack"],
    ),
    "bootstrap and new pod": (
        {
            f"erlmcp_cluster_info{{{A}}}": "1 stale",
            f'erlmcp_cluster_info{{{A}, cluster_id="1"}}': "_ 1x9 stale",
            f'erlmcp_cluster_info{{{B}, cluster_id="1"}}': "_x20 1x60",
        },
        [],
    ),
    "empty replacement": (
        {
            f"erlmcp_cluster_info{{{A}}}": "1x80",
            f'erlmcp_cluster_info{{{B}, cluster_id="1"}}': "1x80",
        },
        [],
    ),
    "burst of errors": (responses("0x10 100 200x70", "0+10x82"), []),
    "rare errors": (responses("0+1x80", "0+99x80"), []),
    "errors that a retry hides": (
        {**responses("0+50x80", "0+50x80", "route"), **responses("0x80", "0+50x80")},
        [],
    ),
    "drain": ({**A_NOT_READY, f"erlmcp_draining{{{A}}}": "0 1x80"}, []),
    # Each node in turn drains for a minute, is down for 15 s and then loads for a minute.
    "rollout": (
        {
            f"erlmcp_serving{{{A}}}": "1 0x3 stale 0x3 1x71",
            f"erlmcp_draining{{{A}}}": "0 1x3 stale 0x75",
            f"up{{{A}}}": "1x4 0 1x75",
            f"erlmcp_serving{{{B}}}": "1x10 0x3 stale 0x3 1x61",
            f"erlmcp_draining{{{B}}}": "0x10 1x3 stale 0x65",
            f"up{{{B}}}": "1x14 0 1x65",
        },
        [],
    ),
}


def promtool(*words):
    if not shutil.which("promtool"):
        pytest.skip("promtool is not installed")
    return subprocess.run(
        ["promtool", *words], capture_output=True, text=True, check=False, timeout=200
    )


def expected(rule, labels, series):
    """Return the labels that promtool should expect on the alert."""
    job = {} if "job" in labels or not any("job=" in one for one in series) else {"job": "erlmcp"}
    return {**labels, **job, **rule["labels"]}


def case_of(name, rule):
    """Build the promtool test for an alert. Descriptions are omitted because they contain sample values."""
    series, inactive_at, firing_at, labels = CASES[name]
    bare = {key: value for key, value in rule["annotations"].items() if key != "description"}
    return {
        "interval": "15s",
        "input_series": [{"series": key, "values": value} for key, value in series.items()],
        "alert_rule_test": [
            {"eval_time": inactive_at, "alertname": name, "exp_alerts": []},
            {
                "eval_time": firing_at,
                "alertname": name,
                "exp_alerts": [
                    {"exp_labels": expected(rule, labels, series), "exp_annotations": bare}
                ],
            },
        ],
    }


def test_rules():
    """promtool accepts all rules and the configuration"""
    done = promtool("check", "rules", *RULES)
    assert done.returncode == 0, done.stdout + done.stderr
    done = promtool("check", "config", os.path.join(PROMETHEUS, "prometheus.yml"))
    assert done.returncode == 0, done.stdout + done.stderr


def test_alert_timing(tmp_path):
    """each alert fires only after its condition has held for the configured duration"""
    alerts = rules()
    assert set(CASES) == set(alerts), set(CASES) ^ set(alerts)
    # One file per rule, because promtool evaluates all rules of a file in each of its cases.
    for name, rule in alerts.items():
        del rule["annotations"]["description"]
        (tmp_path / f"{name}.rules").write_text(
            yaml.safe_dump({"groups": [{"name": name, "rules": [rule]}]})
        )
        (tmp_path / f"{name}.yml").write_text(
            yaml.safe_dump(
                {
                    "rule_files": [f"{name}.rules"],
                    "evaluation_interval": "15s",
                    "tests": [case_of(name, rule)],
                }
            )
        )
    done = promtool("test", "rules", *tmp_path.glob("*.yml"))
    assert done.returncode == 0, done.stdout + done.stderr


def alarm_titles():
    """{label of an alarm: its title}"""
    with open(
        os.path.join(TOP, "src", "replication", "cluster", "alarm_kinds.h"), encoding="utf-8"
    ) as file:
        text = file.read()
    titles = dict(re.findall(r'X\(\w+,[\s\\]+"(\w+)",[\s\\]+"([^"]+)"\)', text))
    assert len(titles) == len(re.findall(r"^\s+X\(", text, re.M)) > 30, titles
    return titles


def runbook_section(link):
    """Return the text of the section that a runbook annotation links to, or of the whole page."""
    path, _, anchor = link.partition("#")
    with open(os.path.join(TOP, path), encoding="utf-8") as file:
        text = file.read()
    parts = re.split(r"^##+ (.*)\n", text, flags=re.M)
    sections = {
        re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-"): body
        for heading, body in zip(parts[1::2], parts[2::2])
    }
    return sections[anchor] if anchor else text


def alerts_by_alarm():
    """{label of an alarm: the rule that fires for it}. A selector after `unless` only silences a rule."""
    found = {label: [] for label in alarm_titles()}
    for rule in rules().values():
        for unless, labels in re.findall(
            r'(unless \w+ \([^)]*\) )?erlmcp_alarm_active{alarm=~?"([^"]+)"', rule["expr"]
        ):
            for label in labels.split("|"):
                found[label] += [] if unless else [rule]
    wrong = [label for label, alerts in found.items() if len(alerts) != 1]
    assert (
        not wrong
    ), f"each of {wrong} needs exactly one alert in deploy/prometheus/rules/erlmcp.yml"
    return {label: alerts[0] for label, alerts in found.items()}


def incidents_case(incidents):
    """Build a promtool test that the expected alerts fire, once each, and no others. Each incident is its own job."""
    return {
        "interval": "15s",
        "input_series": [
            {"series": key.replace('job="erlmcp"', f'job="{name}"'), "values": value}
            for name, (series, _) in incidents.items()
            for key, value in series.items()
        ],
        "promql_expr_test": [
            {
                "expr": 'count by (job, alertname) (count_over_time(ALERTS{alertstate="firing"}[20m]))',
                "eval_time": "20m",
                "exp_samples": [
                    {"labels": f'{{job="{name}", alertname="{one}"}}', "value": 1}
                    for name, (_, alerts) in incidents.items()
                    for one in alerts
                ],
            }
        ],
    }


@pytest.mark.parametrize("directory", ["prometheus/rules", "helm/erlmcp/files/rules"])
def test_one_alert_per_incident(directory, tmp_path):
    """each alarm or incident fires exactly one alert, and a drain or rollout fires none"""
    incidents = {
        **INCIDENTS,
        **{label: (alarm(label, A), [rule["alert"]]) for label, rule in alerts_by_alarm().items()},
    }
    tests = tmp_path / "tests.yml"
    tests.write_text(
        yaml.safe_dump(
            {
                "rule_files": glob.glob(os.path.join(TOP, "deploy", directory, "*.yml")),
                "evaluation_interval": "30s",
                "tests": [incidents_case(incidents)],
            }
        )
    )
    done = promtool("test", "rules", str(tests))
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.needs("third-party program")
def test_release_without_pods(tmp_path):
    """the chart's alerts fire for a release that has no member and no proxy, although other releases serve"""
    (resource,) = [
        one
        for one in chart({"name": "erlmcp", "monitoring": {"enabled": True}})
        if one["metadata"]["name"] == "erlmcp-alerts"
    ]
    own = resource["metadata"]["namespace"]
    pods = {
        (own, "erlmcp"): "_x5 1x5 stale",
        (own, "erlmcp-test"): "1x20",
        ("other", "erlmcp"): "1x20",
    }
    (tmp_path / "rules.yml").write_text(yaml.safe_dump(resource["spec"]))
    (tmp_path / "tests.yml").write_text(
        yaml.safe_dump(
            {
                "rule_files": ["rules.yml"],
                "tests": [
                    {
                        "interval": "1m",
                        "input_series": [
                            {"series": series, "values": values}
                            for (namespace, pod), values in pods.items()
                            for series in (
                                f'erlmcp_serving{{namespace="{namespace}", pod="{pod}-0"}}',
                                f'haproxy_frontend_status{{proxy="mcp", namespace="{namespace}", pod="{pod}-haproxy-5d-x7"}}',
                            )
                        ],
                        "promql_expr_test": [
                            {
                                "expr": 'count(ALERTS{alertstate="firing", severity="critical"}) or vector(0)',
                                "eval_time": time,
                                "exp_samples": [{"labels": "{}", "value": count}],
                            }
                            for time, count in (("3m", 2), ("8m", 0), ("15m", 2))
                        ],
                    }
                ],
            }
        )
    )
    done = promtool("test", "rules", str(tmp_path / "tests.yml"))
    assert done.returncode == 0, done.stdout + done.stderr


def test_alarm_runbooks():
    """the alert of each alarm links to a runbook section, and the general section lists the alarm"""
    titles = alarm_titles()
    for label, rule in alerts_by_alarm().items():
        link = rule["annotations"]["runbook"]
        assert re.fullmatch(r"doc/runbooks/.*#.+", link), (label, link)
        assert f"`{titles[label]}`" in runbook_section(link) or not link.endswith(
            "#the-first-five-minutes"
        ), label


def test_table_of_alarms():
    """RB-001 lists every alarm with its label, and leads to the same section as the alarm's alert"""
    general = "doc/runbooks/INCIDENT_RESPONSE.md#the-first-five-minutes"
    rows = re.findall(r"^\| `(.+?)` \(`(\w+)`\) \| (.+) \|$", runbook_section(general), re.M)
    assert sorted((label, title) for title, label, _ in rows) == sorted(alarm_titles().items())
    alerts = alerts_by_alarm()
    for _, label, advice in rows:
        link = alerts[label]["annotations"]["runbook"]
        relative = link.removeprefix("doc/runbooks/").removeprefix("INCIDENT_RESPONSE.md")
        assert link == general or f"]({relative})" in advice, label


def test_alarm_and_alert_agree():
    """doctor and the status page refer to the same runbook section as the alarm's alert"""

    def read(*path):
        with open(os.path.join(TOP, *path), encoding="utf-8") as file:
            return file.read()

    labels = dict(
        re.findall(r'X\((\w+),[\s\\]+"(\w+)"', read("src/replication/cluster/alarm_kinds.h"))
    )
    named = {
        labels[name]: section
        for name, section in re.findall(
            r'\[ALARM_(\w+)\] = "(.+)"', read("src/replication/cluster/alarm.c")
        )
    }
    differing = []
    for label, rule in alerts_by_alarm().items():
        path, _, anchor = rule["annotations"]["runbook"].partition("#")
        runbook, _, heading = named.get(label, "RB-001, The first five minutes").partition(", ")
        if (
            not read(path).startswith(f"# {runbook}")
            or re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") != anchor
        ):
            differing.append(f"{label}: {runbook}, {heading} is not {path}#{anchor}")
    assert not differing, "\n".join(differing)


def test_metrics():
    """alerts refer to existing metrics and runbooks"""
    with open(METRICS, encoding="utf-8") as file:
        known = set(re.findall(r"^- `([a-z_]+)`", file.read(), re.M))
    assert len(known) > 50, known
    known |= {
        "haproxy_frontend_status",
        "haproxy_frontend_http_responses_total",
    }  # see test_paging.py
    for name, rule in rules().items():
        used = set(re.findall(r"\b(?:erlang|erlmcp|haproxy|node)_[a-z_]+", rule["expr"]))
        unknown = {
            one
            for one in used
            if one not in known and re.sub("_(bucket|sum|count)$", "", one) not in known
        }
        assert used and not unknown, (name, unknown)
        assert runbook_section(rule["annotations"]["runbook"]), name
        assert rule["labels"]["severity"] in ("critical", "warning"), name
        assert rule["annotations"]["escalation"], name


@pytest.mark.needs("third-party program")
def test_operator():
    """the rules for the Prometheus operator are the same, under RB-010's name"""
    done = subprocess.run(
        [sys.executable, os.path.join(TOP, "tools", "chart.py"), "--check"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    resources = {
        one["metadata"]["name"]: one
        for one in chart({"name": "erlmcp", "monitoring": {"enabled": True}})
        if one["kind"] == "PrometheusRule"
    }
    names = {
        rule["alert"]
        for one in resources.values()
        for group in one["spec"]["groups"]
        for rule in group["rules"]
        if "alert" in rule
    }
    own = {"ErlmcpBackupFailed", "ErlmcpBackupStale"}
    assert names == set(rules()) - {"ErlmcpQuorumSizeWrong"} | own, "run tools/chart.py --write"
    wrapped = resources["network-partition-alerts"]
    assert {rule["alert"] for rule in wrapped["spec"]["groups"][0]["rules"]} == {
        "ErlangNodeDown",
        "SplitBrainDetected",
        "NetworkPartitionDetected",
    }


def test_rb010():
    """RB-010's three alerts have its expressions, times and severities"""
    alerts = rules()
    wanted = {
        "ErlangNodeDown": ("erlang_up == 0", "1m", "critical"),
        "SplitBrainDetected": (
            "erlang_cluster_members != erlang_expected_members",
            "30s",
            "critical",
        ),
        "NetworkPartitionDetected": (
            "rate(node_network_receive_errors_total[5m]) > 0.1",
            "2m",
            "warning",
        ),
    }
    for name, (expression, duration, severity) in wanted.items():
        rule = alerts[name]
        assert (rule["expr"], rule["for"], rule["labels"]["severity"]) == (
            expression,
            duration,
            severity,
        ), rule
