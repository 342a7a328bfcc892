"""Generate the Grafana dashboards in deploy/grafana: dashboards.py --check | --write

A dashboard consists of rows of panels. A panel is (title, unit, type, [(query, legend), ...]).
A test checks that every query returns data from a real Prometheus that scrapes a live cluster.
"""

import json
import os
import sys

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
OUTPUT_DIR = os.path.join(TOP, "deploy", "grafana")
WIDTH = 24  # grid columns
HEIGHT = 7  # grid rows per panel
CLUSTER = 'job=~"$job"'
NODE = 'job=~"$job",instance=~"$instance"'
PANEL_TYPES = {"line": "timeseries", "stat": "stat", "steps": "state-timeline", "table": "table"}


def quantile(share, metric, by="instance"):
    return (
        f"histogram_quantile({share}, sum by (le, {by}) "
        f"(rate({metric}_bucket{{{NODE}}}[$__rate_interval])))"
    )


def lifetime_quantile(share, metric):
    """Return a quantile query over the whole process lifetime, for rare events."""
    return f"histogram_quantile({share}, sum by (le) ({metric}_bucket{{{CLUSTER}}}))"


def rate(metric, by="instance", more=""):
    return f"sum by ({by}) (rate({metric}{{{NODE}{more}}}[$__rate_interval]))"


OVERVIEW = (
    "erlmcp-overview",
    "erlmcp: overview",
    [
        (
            "Summary",
            [
                (
                    "Serving nodes",
                    "short",
                    "stat",
                    [(f"sum(erlmcp_serving{{{CLUSTER}}})", "serving")],
                ),
                ("Fenced nodes", "short", "stat", [(f"sum(erlmcp_fenced{{{CLUSTER}}})", "fenced")]),
                (
                    "Failure tolerance",
                    "short",
                    "stat",
                    [
                        (
                            f"min(erlmcp_failure_tolerance{{{CLUSTER}}} and erlmcp_serving{{{CLUSTER}}} == 1)",
                            "failures",
                        )
                    ],
                ),
                (
                    "Cluster IDs",
                    "short",
                    "stat",
                    [
                        (
                            f"count(count by (cluster_id) (erlmcp_cluster_info{{{CLUSTER}}}))",
                            "cluster ids",
                        )
                    ],
                ),
            ],
        ),
        (
            "Members",
            [
                (
                    "Node state",
                    "short",
                    "steps",
                    [(f"erlmcp_node_state{{{NODE}}} == 1", "{{instance}} {{state}}")],
                ),
                (
                    "Peer reachability",
                    "short",
                    "steps",
                    [(f"erlang_up{{{NODE}}}", "{{node}} to {{instance}}")],
                ),
            ],
        ),
        (
            "MCP calls",
            [
                (
                    "Calls by outcome",
                    "reqps",
                    "line",
                    [(rate("erlmcp_calls_total", "outcome"), "{{outcome}}")],
                ),
                (
                    "Call duration, p50 and p99",
                    "s",
                    "line",
                    [
                        (quantile(0.5, "erlmcp_call_duration_seconds"), "p50 {{instance}}"),
                        (quantile(0.99, "erlmcp_call_duration_seconds"), "p99 {{instance}}"),
                    ],
                ),
                ("Sessions", "short", "line", [(f"erlmcp_sessions{{{NODE}}}", "{{instance}}")]),
            ],
        ),
        (
            "Limits",
            [
                (
                    "Limit utilization",
                    "percentunit",
                    "line",
                    [
                        (
                            f"erlmcp_limit_in_use{{{NODE}}} / erlmcp_limit{{{NODE}}}",
                            "{{instance}} {{limit}}",
                        )
                    ],
                ),
                (
                    "Rejections by limit",
                    "reqps",
                    "line",
                    [(rate("erlmcp_limit_refusals_total", "limit"), "{{limit}}")],
                ),
                (
                    "Free disk",
                    "bytes",
                    "line",
                    [(f"erlmcp_data_disk_free_bytes{{{NODE}}}", "{{instance}}")],
                ),
            ],
        ),
    ],
)

PARTITIONS = (
    "erlmcp-partitions",
    "erlmcp: partitions and recovery",
    [
        (
            "RB-010 metrics",
            [
                ("Measured", "short", "table", [(f"erlmcp_runbook_value{{{NODE}}}", "{{metric}}")]),
                ("Target", "short", "table", [(f"erlmcp_runbook_target{{{NODE}}}", "{{metric}}")]),
            ],
        ),
        (
            "Since the nodes started",
            [
                (
                    "Partitions",
                    "short",
                    "line",
                    [(f"erlmcp_partitions_total{{{NODE}}}", "{{instance}}")],
                ),
                (
                    "Detection, p99",
                    "s",
                    "stat",
                    [(lifetime_quantile(0.99, "erlmcp_partition_detection_seconds"), "p99")],
                ),
                (
                    "Takeover, p99",
                    "s",
                    "stat",
                    [(lifetime_quantile(0.99, "erlmcp_takeover_seconds"), "p99")],
                ),
                (
                    "Heal, p99",
                    "s",
                    "stat",
                    [(lifetime_quantile(0.99, "erlmcp_heal_seconds"), "p99")],
                ),
                (
                    "In sync, p99",
                    "s",
                    "stat",
                    [(lifetime_quantile(0.99, "erlmcp_in_sync_seconds"), "p99")],
                ),
                (
                    "Fence, p99",
                    "s",
                    "stat",
                    [(lifetime_quantile(0.99, "erlmcp_fence_seconds"), "p99")],
                ),
            ],
        ),
        (
            "Current state",
            [
                (
                    "Active partition",
                    "short",
                    "steps",
                    [(f"erlmcp_partition_active{{{NODE}}}", "{{instance}}")],
                ),
                (
                    "Reachable members",
                    "short",
                    "line",
                    [
                        (f"erlang_cluster_members{{{NODE}}}", "{{instance}}"),
                        (f"erlang_expected_members{{{NODE}}}", "expected by {{instance}}"),
                    ],
                ),
                (
                    "Remaining lease",
                    "s",
                    "line",
                    [(f"erlmcp_lease_remaining_seconds{{{NODE}}}", "{{instance}}")],
                ),
            ],
        ),
        (
            "Links",
            [
                (
                    "Round-trip time",
                    "s",
                    "line",
                    [(f"erlmcp_link_rtt_seconds{{{NODE}}}", "{{instance}} to {{node}}")],
                ),
                (
                    "Bytes sent",
                    "Bps",
                    "line",
                    [
                        (
                            rate("erlmcp_link_sent_bytes_total", "instance, node"),
                            "{{instance}} to {{node}}",
                        )
                    ],
                ),
                (
                    "Reconnects",
                    "short",
                    "line",
                    [(f"erlmcp_link_reconnects_total{{{NODE}}}", "{{instance}} to {{node}}")],
                ),
                (
                    "Members lost",
                    "short",
                    "line",
                    [(f"erlmcp_member_losses_total{{{NODE}}}", "{{instance}} lost {{node}}")],
                ),
            ],
        ),
    ],
)

STORE = (
    "erlmcp-store",
    "erlmcp: consensus, disk and state",
    [
        (
            "Consensus",
            [
                (
                    "Leader",
                    "short",
                    "steps",
                    [(f"erlmcp_raft_is_leader{{{NODE}}}", "{{instance}}")],
                ),
                ("Term", "short", "line", [(f"erlmcp_raft_term{{{NODE}}}", "{{instance}}")]),
                (
                    "Committed entries",
                    "ops",
                    "line",
                    [
                        (
                            f"rate(erlmcp_raft_commit_index{{{NODE}}}[$__rate_interval])",
                            "{{instance}}",
                        )
                    ],
                ),
                (
                    "Replication lag",
                    "short",
                    "line",
                    [(f"erlmcp_member_lag_entries{{{NODE}}}", "{{node}}, seen by {{instance}}")],
                ),
            ],
        ),
        (
            "Disk",
            [
                (
                    "Durable writes, p50 and p99",
                    "s",
                    "line",
                    [
                        (quantile(0.5, "erlmcp_disk_write_seconds"), "p50 {{instance}}"),
                        (quantile(0.99, "erlmcp_disk_write_seconds"), "p99 {{instance}}"),
                    ],
                ),
                ("Log on disk", "bytes", "line", [(f"erlmcp_log_bytes{{{NODE}}}", "{{instance}}")]),
                (
                    "State on disk",
                    "bytes",
                    "line",
                    [(f"erlmcp_state_disk_bytes{{{NODE}}}", "{{instance}}")],
                ),
            ],
        ),
        (
            "Consistency and synchronization",
            [
                (
                    "Consistency checks",
                    "short",
                    "line",
                    [
                        (f"erlmcp_consistency_check_rounds_total{{{NODE}}}", "{{instance}}"),
                        (
                            f"erlmcp_consistency_check_mismatches_total{{{NODE}}}",
                            "mismatches, {{instance}}",
                        ),
                    ],
                ),
                (
                    "Objects scrubbed",
                    "ops",
                    "line",
                    [(rate("erlmcp_scrub_objects_total"), "{{instance}}")],
                ),
                (
                    "Snapshot transfers",
                    "short",
                    "line",
                    [(f"erlmcp_sync_transfers_total{{{NODE}}}", "{{instance}}")],
                ),
                (
                    "Alarms",
                    "short",
                    "table",
                    [(f"erlmcp_alarms_total{{{NODE}}}", "{{instance}} {{alarm}}")],
                ),
            ],
        ),
        (
            "Processes",
            [
                (
                    "CPU",
                    "percentunit",
                    "line",
                    [(rate("process_cpu_seconds_total"), "{{instance}}")],
                ),
                (
                    "Memory",
                    "bytes",
                    "line",
                    [(f"process_resident_memory_bytes{{{NODE}}}", "{{instance}}")],
                ),
                (
                    "Clock jumps",
                    "short",
                    "line",
                    [(f"erlmcp_clock_jumps_total{{{NODE}}}", "{{instance}}")],
                ),
            ],
        ),
    ],
)

FAILED = ',outcome=~"error|timeout|unknown|unavailable"'
CALLS = (
    "erlmcp-calls",
    "erlmcp: calls and upstreams",
    [
        (
            "Calls",
            [
                (
                    "Calls by outcome",
                    "reqps",
                    "line",
                    [(rate("erlmcp_calls_total", "outcome"), "{{outcome}}")],
                ),
                (
                    "Calls by upstream",
                    "reqps",
                    "line",
                    [(rate("erlmcp_calls_total", "server"), "{{server}}")],
                ),
                (
                    "Failed calls by upstream",
                    "percentunit",
                    "line",
                    [
                        (
                            f'{rate("erlmcp_calls_total", "server", FAILED)} / {rate("erlmcp_calls_total", "server")}',
                            "{{server}}",
                        )
                    ],
                ),
                (
                    "Denials",
                    "reqps",
                    "line",
                    [(rate("erlmcp_denials_total", "reason"), "{{reason}}")],
                ),
                (
                    "Rejections by per-user limit",
                    "reqps",
                    "line",
                    [
                        (
                            rate("erlmcp_limit_refusals_total", "limit", ',limit=~"principal_.*"'),
                            "{{limit}}",
                        )
                    ],
                ),
            ],
        ),
        (
            "Tools",
            [
                (
                    "Busiest tools",
                    "reqps",
                    "line",
                    [
                        (
                            f'topk(10, {rate("erlmcp_calls_total", "server, tool")})',
                            "{{server}} {{tool}}",
                        )
                    ],
                ),
                (
                    "Unsuccessful calls",
                    "reqps",
                    "line",
                    [
                        (
                            "topk(10, "
                            + rate("erlmcp_calls_total", "server, tool, outcome", ',outcome!="ok"')
                            + ")",
                            "{{server}} {{tool}}: {{outcome}}",
                        )
                    ],
                ),
                (
                    "Slowest tools, p99",
                    "s",
                    "line",
                    [
                        (
                            f'topk(10, {quantile(0.99, "erlmcp_call_duration_seconds", "server, tool")})',
                            "{{server}} {{tool}}",
                        )
                    ],
                ),
            ],
        ),
        (
            "Upstreams",
            [
                (
                    "Healthy",
                    "short",
                    "steps",
                    [
                        (
                            f"erlmcp_upstream_up{{{NODE}}} * (1 - erlmcp_upstream_failing{{{NODE}}})",
                            "{{server}} on {{instance}}",
                        )
                    ],
                ),
                (
                    "Duration, p50 and p99",
                    "s",
                    "line",
                    [
                        (quantile(0.5, "erlmcp_call_duration_seconds", "server"), "p50 {{server}}"),
                        (
                            quantile(0.99, "erlmcp_call_duration_seconds", "server"),
                            "p99 {{server}}",
                        ),
                    ],
                ),
                (
                    "Processes and connections",
                    "short",
                    "line",
                    [(f"sum by (server) (erlmcp_upstream_processes{{{NODE}}})", "{{server}}")],
                ),
                (
                    "Restarts",
                    "short",
                    "line",
                    [(f"sum by (server) (erlmcp_upstream_restarts_total{{{NODE}}})", "{{server}}")],
                ),
            ],
        ),
    ],
)

DASHBOARDS = (OVERVIEW, CALLS, PARTITIONS, STORE)
SOURCE = {"type": "prometheus", "uid": "${source}"}


def panel(number, position, spec):
    title, unit, kind, queries = spec
    targets = [
        {
            "refId": chr(ord("A") + at),
            "datasource": SOURCE,
            "expr": expression,
            "legendFormat": legend,
            "instant": kind in ("stat", "table"),
        }
        for at, (expression, legend) in enumerate(queries)
    ]
    return {
        "id": number,
        "type": PANEL_TYPES[kind],
        "title": title,
        "gridPos": position,
        "datasource": SOURCE,
        "targets": targets,
        "fieldConfig": {"defaults": {"unit": unit}, "overrides": []},
    }


def variable(name, label, query):
    return {
        "name": name,
        "label": label,
        "type": "query",
        "datasource": SOURCE,
        "query": query,
        "refresh": 2,
        "multi": True,
        "includeAll": True,
        "current": {"text": "All", "value": "$__all"},
    }


def panels(rows):
    """Lay out the rows, dividing the width equally among each row's panels."""
    found, top = [], 0
    for title, specs in rows:
        found.append(
            {
                "id": len(found) + 1,
                "type": "row",
                "title": title,
                "collapsed": False,
                "gridPos": {"x": 0, "y": top, "w": WIDTH, "h": 1},
                "panels": [],
            }
        )
        width = WIDTH // len(specs)
        for at, spec in enumerate(specs):
            position = {"x": at * width, "y": top + 1, "w": width, "h": HEIGHT}
            found.append(panel(len(found) + 1, position, spec))
        top += HEIGHT + 1
    return found


def dashboard(uid, title, rows):
    source = {"name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus"}
    return {
        "uid": uid,
        "title": title,
        "tags": ["erlmcp"],
        "schemaVersion": 38,
        "version": 1,
        "editable": True,
        "refresh": "5s",
        "time": {"from": "now-30m", "to": "now"},
        "timezone": "utc",
        "templating": {
            "list": [
                source,
                variable("job", "Cluster", "label_values(erlmcp_serving, job)"),
                variable("instance", "Node", 'label_values(erlmcp_serving{job=~"$job"}, instance)'),
            ]
        },
        "panels": panels(rows),
    }


def text_of(spec):
    return json.dumps(dashboard(*spec), indent=1) + "\n"


def main():
    stale = []
    for spec in DASHBOARDS:
        path = os.path.join(OUTPUT_DIR, spec[0] + ".json")
        if sys.argv[1:] == ["--write"]:
            with open(path, "w", encoding="utf-8") as file:
                file.write(text_of(spec))
        elif sys.argv[1:] == ["--check"]:
            with open(path, encoding="utf-8") as file:
                stale += [path] if file.read() != text_of(spec) else []
        else:
            sys.exit(__doc__)
    if stale:
        sys.exit(f"{stale}: out of date; run tools/dashboards.py --write")


if __name__ == "__main__":
    main()
