"""Judge the results of deployment_company.py, and format them as Markdown."""

import bisect
import collections
import statistics

import conditions
from deployment_report import error_lines, machine_text, missed_lines
from gateway_report import number, replace_block, table
from matrix_report import paragraph

PARTITION_S = 30
RECOVERY_S = 10  # the first seconds after an event, which have a median of their own
WINDOW_S = 10
MEDIAN_RATIO_MAX = 2
RUNS_PER_SLOW_START = 5  # one in so many runs of an event may exceed that ratio in RECOVERY_S
SNAPSHOT_RATIO_MAX = 1.5
REOPENED_PER_S_MAX = 200  # after a kill or a cut
SIZES = {
    "users": "Users",
    "sessions": "Sessions with streams",
    "servers": "HTTPS servers",
    "tools": "Tools",
    "rules": "Access rules",
    "proxies": "Proxies",
    "list_kb": "A user's list of tools, kB",
}
# Each has a title, and the highest ratio between the company and the team.
COSTS = {
    "paced_call": ("CPU time of a call at 30 per second, ms", 1.5),
    "call": ("CPU time of a call at saturation, ms", 2),
    "handshake": ("CPU time of a handshake, ms", 2),
    "list": ("CPU time of a list, ms", 2),
    "idle": ("Idle node, % of a processor", 2),
}
FOOTPRINTS = {
    ("nodes", "mib"): "Memory of a node, MiB",
    ("nodes", "descriptors"): "Descriptors of a node",
    ("proxies", "mib"): "Memory of a proxy, MiB",
    ("proxies", "descriptors"): "Descriptors of a proxy",
}
EVENTS = {
    "upgrade": "Rolling upgrade",
    "apply": "`apply` for everyone",
    "list_changed": "Popular server changes",
    "kill": "Leader killed",
    "partition": "Leader cut off",
    "restart": "Rolling restart",
}
DEFAULT_EVENTS = [name for name in EVENTS if name != "upgrade"]


def median_ms(calls):
    return statistics.median(call["ms"] for call in calls)


def medians_ms(calls, since):
    """Return the median of each WINDOW_S from a time on. A short remainder joins the last one."""
    last = max(0, round((calls[-1]["due"] - since) / WINDOW_S) - 1)
    windows = collections.defaultdict(list)
    for call in calls:
        if call["due"] >= since:
            windows[min(last, (call["due"] - since) // WINDOW_S)].append(call)
    return [median_ms(window) for window in windows.values()]


def first_calls(event):
    """Return the calls that were due in the first RECOVERY_S of an event, or of a team's trial."""
    return [call for call in event["calls"] if 0 <= call["due"] - event["at"] < RECOVERY_S]


def first_ms(event):
    return median_ms(first_calls(event))


def first_audited_ms(event: dict) -> float:
    """Like first_ms(), by the nodes' audit logs, without the time in the proxies and clients."""
    return first_ms(event | {"calls": event["audited"]})


def most_in_one_second(times: list[float]) -> int:
    times = sorted(times)
    return max((bisect.bisect_left(times, at + 1) - i for i, at in enumerate(times)), default=0)


def recovered_ms(event):
    """Return the worst median after RECOVERY_S, so that a long observation hides nothing."""
    return max(medians_ms(event["calls"], event["at"] + RECOVERY_S))


def count_failed(event):
    return sum(call["outcome"] not in ("ok", "unknown") for call in event["calls"])


def count_unknown_elsewhere(event):
    """A call that reached no upstream has no address, and is put down to the victim, if any."""
    excused = (event["victim"], None) if event["victim"] else ()
    return sum(address not in excused for address in event["unknown_on"])


def event_failures(event, usual_ms, may_start_slowly=False):
    counts = {
        "calls failed": count_failed(event),
        "calls ran twice": event["ran_twice"],
        "outcomes were unknown on healthy nodes": count_unknown_elsewhere(event),
    }
    found = [f"{count} {text}" for text, count in counts.items() if count]
    if event["victim"] and event["reopened_per_s"] > REOPENED_PER_S_MAX:
        found.append(
            f"{number(event['reopened_per_s'])} streams were reopened in one second "
            f"(at most {REOPENED_PER_S_MAX})"
        )
    medians = {} if may_start_slowly else {"in the first": first_ms(event)}
    medians["after the first"] = recovered_ms(event)
    for period, ms in medians.items():
        if ms > MEDIAN_RATIO_MAX * usual_ms:
            found.append(
                f"the median {period} {RECOVERY_S} s was {ms / usual_ms:.1f} times the usual one "
                f"(at most {MEDIAN_RATIO_MAX})"
            )
    if not event["settled"]:
        found.append("some sessions were not told, or did not come to rest")
    return found


def has_few_slow_starts(result: dict, name: str) -> bool:
    runs = [event for event in result["events"] if event["name"] == name]
    slow = sum(first_ms(event) > MEDIAN_RATIO_MAX * result["usual_ms"] for event in runs)
    return slow <= len(runs) // RUNS_PER_SLOW_START


def snapshot_ratio(result: dict) -> float:
    return median_ms(result["snapshots"]["calls"]) / result["usual_ms"]


def failures(result):
    """Return a line for each requirement that the run did not meet."""
    found = [
        f"{EVENTS[event['name']]}: {text}"
        for event in result["events"]
        for text in event_failures(
            event, result["usual_ms"], has_few_slow_starts(result, event["name"])
        )
    ]
    if "snapshots" in result and snapshot_ratio(result) > SNAPSHOT_RATIO_MAX:
        found.append(
            f"During a snapshot, the median was {snapshot_ratio(result):.1f} times the usual one "
            f"(at most {SNAPSHOT_RATIO_MAX})"
        )
    for name, (title, ratio_max) in COSTS.items():
        if "team" in result and result["company"][name] > ratio_max * result["team"][name]:
            ratio = result["company"][name] / result["team"][name]
            cost = title.partition(",")[0]  # without its unit
            found.append(f"{cost}: {ratio:.1f} times the team's (at most {ratio_max})")
    return found


def describe_event(event, usual_ms):
    """Return the details of an event, for the terminal."""
    calls = event["calls"]
    details = {
        "outcomes": dict(collections.Counter(call["outcome"] for call in calls)),
        "errors": collections.Counter(
            call["detail"].partition(" (request ID")[0] for call in calls if call["detail"]
        ).most_common(5),
        f"median of each {WINDOW_S} s": [round(ms) for ms in medians_ms(calls, calls[0]["due"])],
        "unknown outcomes by node": dict(collections.Counter(event["unknown_on"])),
        **{
            name: event[name]
            for name in (
                "victim",
                "streams",
                "reopened_per_s",
                "told",
                "clients",
                "fenced",
                "removed",
                "processors",
                "footprint",
            )
        },
    }
    verdict = "; ".join(event_failures(event, usual_ms)) or "passed"
    lines = [f"{name}: {value}" for name, value in details.items() if value]
    return "\n          ".join([f"{event['name']}: {verdict}", *lines])


def cost_lines(result):
    if "team" not in result:
        return []
    sizes = team, company = result["team"], result["company"]
    rows = [[title, *(number(size[name]) for size in sizes), ""] for name, title in SIZES.items()]
    for name, (title, ratio_max) in COSTS.items():
        ratio = f"{company[name] / team[name]:.1f} (at most {ratio_max})"
        rows.append([title, *(number(size[name], 1) for size in sizes), ratio])
    for (kind, name), title in FOOTPRINTS.items():
        rows.append([title, *(number(size["footprint"][kind][name]) for size in sizes), ""])
    return ["### Costs", "", *table(["", "Team", "Company", "Ratio"], rows)]


def outcome_columns(event):
    elsewhere = count_unknown_elsewhere(event)
    return {
        "Calls": number(len(event["calls"])),
        "Failed": number(count_failed(event)),
        "Ran twice": number(event["ran_twice"]),
        "Unknown, lost node": number(len(event["unknown_on"]) - elsewhere),
        "Unknown, other nodes": number(elsewhere),
        "Sessions told": number(event["told"]),
        "Most streams reopened in 1 s": number(event["reopened_per_s"]),
        f"Median of the first {RECOVERY_S} s, ms": number(first_ms(event)),
        "The same at the nodes, ms": number(first_audited_ms(event)),
        "Worst later median, ms": number(recovered_ms(event)),
        "Longest call, ms": number(max(call["ms"] for call in event["calls"])),
    }


def usage_columns(event):
    return {
        "Observed for, s": number(event["seconds"]),
        **{kind.capitalize(): number(used, 2) for kind, used in event["processors"].items()},
        "Node, MiB": number(event["footprint"]["nodes"]["mib"]),
        "Proxy, MiB": number(event["footprint"]["proxies"]["mib"]),
    }


def event_table(events, columns):
    rows = [[EVENTS[event["name"]], *columns(event).values()] for event in events]
    return table(["Event", *columns(events[0])], rows)


def event_lines(result):
    events = result["events"]
    if not events:
        return []
    return [
        "### Events",
        "",
        *paragraph(
            f"{number(result['users'])} users made {result['rate']} calls per second in total, "
            f"whose usual median was {number(result['usual_ms'])} ms. The table has the median of "
            f"the first {RECOVERY_S} s from the event, and that of the worst {WINDOW_S} s after those."
        ),
        *event_table(events, outcome_columns),
        *error_lines(call for event in events for call in event["calls"]),
        *paragraph(
            "The next table shows how many processors each kind of process used on average, and "
            "the peak memory of the largest node and proxy since they started."
        ),
        *event_table(events, usage_columns),
    ]


def snapshot_lines(result: dict) -> list[str]:
    if "snapshots" not in result:
        return []
    calls, periods = result["snapshots"]["calls"], result["snapshots"]["periods"]
    return paragraph(
        f"While a node took a snapshot, the median of {number(len(calls))} calls was "
        f"{number(median_ms(calls))} ms, or {snapshot_ratio(result):.1f} times the usual one. The "
        f"longest snapshot took {max(end - start for start, end in periods):.1f} s."
    )


def tls_text(result):
    connections = "All connections" if result["tls"] else "Only the connections to the upstreams"
    return f"{connections} had TLS."


def markdown(result):
    lines = cost_lines(result) + event_lines(result) + snapshot_lines(result)
    lines += missed_lines(failures(result))
    return "\n".join(lines + paragraph(f"{machine_text(result)} {tls_text(result)}"))


def require_size(has_costs, event_names):
    if not has_costs or not set(event_names).issuperset(DEFAULT_EVENTS):
        conditions.refuse(
            "a run needs the costs and all default events", "Omit --no-costs and --events"
        )


def require_clean_event(event, cpus):
    conditions.require_alone(f'"{EVENTS[event["name"]]}"', event["processors"], cpus)


def publish(result, page):
    require_size("team" in result, [event["name"] for event in result["events"]])
    conditions.require_idle(result["load_average"])
    conditions.require_no_violations(result["violations"])
    for event in result["events"]:
        require_clean_event(event, result["machine"]["cpus"])
    replace_block(page, "company", markdown(result))
