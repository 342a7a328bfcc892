"""Summarize the team's and the company's results of measure_deployment.py for the README."""

import collections

import conditions
import deployment_company_report as company_report
import deployment_report as team_report
from deployment_company_report import RECOVERY_S, first_calls, median_ms
from gateway_report import TOOLS, number, replace_block, table
from matrix_report import paragraph

PAGE = "doc/internals/gateway-performance.md"
FAILOVERS = {"killed": ("kill", "kill"), "cut off": ("cut", "partition")}  # a fault and an event


def duration(ms):
    return f"{number(ms)} ms" if ms < 1000 else f"{ms / 1000:.1f} s"


def latency_lines(team):
    """Only the team's run compares the gateway with a direct connection."""
    medians, tails = (
        [duration(team_report.added(team["rounds"], tool, share)) for tool in TOOLS]
        for share in (0.5, 0.99)
    )
    costs = " and ".join(f"**{ms} to a {name} call**" for ms, name in zip(medians, TOOLS.values()))
    return paragraph(
        f"For a team, erlmcp adds {costs} at the median, and {' and '.join(tails)} at the 99th "
        "percentile."
    )


def failover_row(team, company, failover):
    fault, name = FAILOVERS[failover]
    trials = [trial for trial in team["trials"] if trial["fault"] == fault]
    events = [event for event in company["events"] if event["name"] == name]
    medians = [
        median_ms(call for run in runs for call in first_calls(run)) for runs in (trials, events)
    ]
    title = f"Median call in the first {RECOVERY_S} s after the leader is {failover}"
    return [title, *map(duration, medians)]


def outcome_cells(runs):
    """runs are the team's trials or the company's events."""
    calls = [call for run in runs for call in run["calls"]]
    outcomes = collections.Counter(call["outcome"] for call in calls)
    failed = len(calls) - outcomes["ok"] - outcomes["unknown"]
    return {
        "Slowest call during all faults and changes": duration(max(call["ms"] for call in calls)),
        '"Outcome unknown" / other errors during them': (
            f"{number(outcomes['unknown'])} / {number(failed)} of {number(len(calls))} calls"
        ),
    }


def table_lines(team, company):
    team_ms = median_ms(call for each in team["rounds"] for call in each["gateway"])
    team_cells, company_cells = outcome_cells(team["trials"]), outcome_cells(company["events"])
    rows = [
        [
            "Users / their calls per second in total",
            *(f"{number(size['users'])} / {size['rate']}" for size in (team, company)),
        ],
        [
            f"Median call to a tool that takes {team['delay_ms']} ms",
            duration(team_ms),
            duration(company["usual_ms"]),
        ],
        *(failover_row(team, company, failover) for failover in FAILOVERS),
        *([title, cell, company_cells[title]] for title, cell in team_cells.items()),
    ]
    return table(["", "Team", "Company"], rows)


def distinct(texts):
    return " and ".join(dict.fromkeys(texts))


def condition_lines(team, company):
    """tools/release/release.sh looks for the first words, up to the date."""
    sizes = team, company
    dates = distinct(size["date"] for size in sizes)
    machines = distinct("{cpus} processors ({cpu})".format(**size["machine"]) for size in sizes)
    duplicates = sum(kind == "duplicate" for size in sizes for kind, _ in size["violations"])
    tls = "All connections had TLS."
    if not company["tls"]:
        tls = "The team had TLS on all connections, and the company only to the upstreams."
    return paragraph(
        f"Measured with erlmcp {team['version']} on {dates}, on {machines}, at initial load "
        f"averages of {team['load_average']:.1f} and {company['load_average']:.1f}. {tls} "
        f"Mutating calls that ran twice: {duplicates}."
    )


def missed_lines(team, company):
    sizes = {
        "team": (team_report.missed_targets(team), "the-recommended-deployment"),
        "company": (company_report.failures(company), "a-company"),
    }
    lines = []
    for name, (missed, anchor) in sizes.items():
        if missed:
            lines += [f"The [{name}'s run]({PAGE}#{anchor}) missed these targets:", ""]
            lines += [*(f"- {text}." for text in missed), ""]
    return lines


def markdown(team, company):
    return "\n".join(
        latency_lines(team)
        + table_lines(team, company)
        + condition_lines(team, company)
        + missed_lines(team, company)
    )


def publish(team, company, readme):
    """Both results must have passed the checks in their own report's publish()."""
    if team["version"] != company["version"]:
        conditions.refuse(
            f"the team was measured with erlmcp {team['version']}, and the company with "
            f"{company['version']}",
            "Measure both with one version",
        )
    replace_block(readme, "figures", markdown(team, company))
