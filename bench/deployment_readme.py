"""Summarize the team's and the company's results of measure_deployment.py for the README and the page."""

import collections

import conditions
import deployment_report as team_report
from deployment_company_report import RECOVERY_S, first_calls, median_ms
from gateway_report import TOOLS, number, replace_block, table
from matrix_report import paragraph

FAILOVERS = {"killed": ("kill", "kill"), "cut off": ("cut", "partition")}  # a fault and an event


def duration(ms):
    return f"{number(ms)} ms" if ms < 1000 else f"{ms / 1000:.1f} s"


def latency_sentence(team):
    """Only the team's run compares the gateway with a direct connection."""
    costs = " and ".join(
        f"**{duration(team_report.added(team['rounds'], tool, 0.5))} to a {name} call**"
        for tool, name in TOOLS.items()
    )
    return f"For a team of {number(team['users'])}, erlmcp adds {costs} at the median."


def failover_row(team, company, failover):
    fault, name = FAILOVERS[failover]
    trials = [trial for trial in team["trials"] if trial["fault"] == fault]
    events = [
        event for event in company["events"] if event["name"] == name and not event.get("crowded")
    ]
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


def describe_machine(size):
    return "{cpus} processors ({cpu})".format(**size["machine"])


def condition_lines(team, company):
    sizes = team, company
    dates = distinct(size["date"] for size in sizes)
    machines = distinct(map(describe_machine, sizes))
    duplicates = sum(kind == "duplicate" for size in sizes for kind, _ in size["violations"])
    tls = "All connections had TLS."
    if not company["tls"]:
        tls = "The team had TLS on all connections, and the company only to the upstreams."
    return paragraph(
        f"Measured with erlmcp {team['version']} on {dates}, on {machines}, at initial load "
        f"averages of {team['load_average']:.1f} and {company['load_average']:.1f}. {tls} "
        f"Mutating calls that ran twice: {duplicates}."
    )


def headline_lines(team, company):
    """tools/release/release.sh looks for the start of the last line, up to the date."""
    _, after_kill, _ = failover_row(team, company, "killed")
    return paragraph(
        f"{latency_sentence(team)} In the first {RECOVERY_S} s after the leader is killed, the "
        f"median call to a tool that takes {team['delay_ms']} ms takes **{after_kill}**."
    ) + paragraph(
        f"Measured with erlmcp {team['version']} on {team['date']}, on {describe_machine(team)}."
    )


def summary_lines(team, company):
    return (
        paragraph(latency_sentence(team))
        + table_lines(team, company)
        + condition_lines(team, company)
    )


def publish(team, company, readme, page):
    """Both results must have passed the checks in their own report's publish()."""
    if team["version"] != company["version"]:
        conditions.refuse(
            f"the team was measured with erlmcp {team['version']}, and the company with "
            f"{company['version']}",
            "Measure both with one version",
        )
    replace_block(readme, "figures", "\n".join(headline_lines(team, company)))
    replace_block(page, "summary", "\n".join(summary_lines(team, company)))
