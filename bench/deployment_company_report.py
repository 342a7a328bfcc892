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
RUNS_PER_SLOW_RUN = 5  # one in so many runs of an event may exceed that ratio
CROWDED_RECOVERY_S = 60  # from which the ratio applies beside a busy process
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


def back_after_s(event: dict, usual_ms: float) -> int:
    """Return the time from the event to the end of its last slow WINDOW_S, or 0 if it had none."""
    medians = enumerate(medians_ms(event["calls"], event["at"]), 1)
    return WINDOW_S * max((n for n, ms in medians if ms > MEDIAN_RATIO_MAX * usual_ms), default=0)


def count_failed(event):
    return sum(call["outcome"] not in ("ok", "unknown") for call in event["calls"])


def count_unknown_elsewhere(event):
    """A call that reached no upstream has no address, and is put down to the victim, if any."""
    excused = (event["victim"], None) if event["victim"] else ()
    return sum(address not in excused for address in event["unknown_on"])


def slow_medians(event: dict, usual_ms: float) -> list[str]:
    if event.get("crowded"):
        later_ms = max(medians_ms(event["calls"], event["at"] + CROWDED_RECOVERY_S))
        medians = {f"after the first {CROWDED_RECOVERY_S} s": later_ms}
    else:
        medians = {
            f"in the first {RECOVERY_S} s": first_ms(event),
            f"after the first {RECOVERY_S} s": recovered_ms(event),
        }
    return [
        f"the median {period} was {ms / usual_ms:.1f} times the usual one "
        f"(at most {MEDIAN_RATIO_MAX})"
        for period, ms in medians.items()
        if ms > MEDIAN_RATIO_MAX * usual_ms
    ]


def event_failures(event, usual_ms, may_be_slow=False):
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
    if not may_be_slow:
        found += slow_medians(event, usual_ms)
    if not event["settled"]:
        found.append("some sessions were not told, or did not come to rest")
    return found


def event_title(event: dict) -> str:
    return EVENTS[event["name"]] + (" beside a busy process" if event.get("crowded") else "")


def is_excused(result: dict, event: dict) -> bool:
    """Return whether so few runs of this event were slow that their medians do not count."""
    runs = [run for run in result["events"] if event_title(run) == event_title(event)]
    slow = sum(bool(slow_medians(run, result["usual_ms"])) for run in runs)
    return not event.get("crowded") and slow <= len(runs) // RUNS_PER_SLOW_RUN


def snapshot_ratio(result: dict) -> float:
    return median_ms(result["snapshots"]["calls"]) / result["usual_ms"]


def failures(result):
    """Return a line for each requirement that the run did not meet."""
    found = [
        f"{event_title(event)}: {text}"
        for event in result["events"]
        for text in event_failures(event, result["usual_ms"], is_excused(result, event))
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
        f"median of each {WINDOW_S} s": [round(ms) for ms in medians_ms(calls, event["at"])],
        "back within the target after, s": back_after_s(event, usual_ms),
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
    return "\n          ".join([f"{event_title(event)}: {verdict}", *lines])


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
    kinds = [kind for kind in event["processors"] if kind != "neighbor"]
    return {
        "Observed for, s": number(event["seconds"]),
        **{kind.capitalize(): number(event["processors"][kind], 2) for kind in kinds},
        "Node, MiB": number(event["footprint"]["nodes"]["mib"]),
        "Proxy, MiB": number(event["footprint"]["proxies"]["mib"]),
    }


def event_table(events, columns):
    rows = [[event_title(event), *columns(event).values()] for event in events]
    return table(["Event", *columns(events[0])], rows)


def recovery_lines(result: dict) -> list[str]:
    times = collections.defaultdict(list)
    for event in result["events"]:
        times[event_title(event)].append(back_after_s(event, result["usual_ms"]))
    rows = [
        [title, f"{runs.count(0)} of {len(runs)}", number(max(runs))]
        for title, runs in times.items()
    ]
    return table(["Event", f"Runs without a slow {WINDOW_S} s", "Median back after, s"], rows)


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
        *recovery_lines(result),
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
    conditions.require_alone(f'"{event_title(event)}"', event["processors"], cpus)


def publish(result, page):
    require_size("team" in result, [event["name"] for event in result["events"]])
    conditions.require_idle(result["load_average"])
    conditions.require_no_violations(result["violations"])
    for event in result["events"]:
        require_clean_event(event, result["machine"]["cpus"])
    replace_block(page, "company", markdown(result))
