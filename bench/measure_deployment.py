"""Measure what the clients of the recommended deployment see: the added latency, the loss of the leader, and overload.

Three nodes and HAProxy run with the settings of the Ansible playbook and the default timeouts. One
run takes about 18 minutes and writes deployment.md, deployment.json with every call, and
deployment.log with the logs of HAProxy and the nodes. See doc/internals/gateway-performance.md for
the method. Exits with 1 if a call received another result, or broke a rule of test/lab/outcomes.py.
"""

import argparse
import asyncio
import collections
import contextlib
import datetime
import gc
import json
import os
import pathlib
import resource
import subprocess
import sys

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(TOP, "test", name) for name in ("lab", "drills")]

import balancers
import deployment_overload
import deployment_report
import fabric
import team
from compare import machine
from compare_gateways import UPSTREAM_PORT, http_upstream_command, write_key_file
from deployment_clients import ARGUMENTS, Load, User
from flight import Flight
from lab import WAIT_TIMEOUT_S, Lab, boottime, build_directory, wait_until
from matrix_clients import MCP_PORT, Http
from matrix_systems import audit_calls

ADDRESS = fabric.NET + str(fabric.OBSERVER)  # of the clients, HAProxy and the upstream
PUBLIC_PORT = 443
GROUPS = 20
WARM_UP_S = 2
FAULT_S = 47  # longer than mcp_partition_grace, so that no call is saved by the node's return
REJOIN_S = 2  # after the node serves again; HAProxy checks it once a second


def common_settings(directory):
    """Write the nodes' files, and return the playbook's settings apart from TLS and the audit log, which differ by node."""
    servers, rules = pathlib.Path(directory, "servers.json"), pathlib.Path(directory, "rules.json")
    servers.write_text(
        json.dumps(
            {
                "mcpServers": {
                    "bench": {
                        "url": f"http://{ADDRESS}:{UPSTREAM_PORT}/mcp",
                        "type": "http",
                        "prefix": "",
                    }
                }
            }
        )
    )
    rules.write_text(
        json.dumps(
            {
                "rules": [
                    {
                        "groups": [f"team{number}"],
                        "upstreams": ["bench"],
                        "tools": ["read", "write"],
                    }
                    for number in range(GROUPS)
                ]
            }
        )
    )
    return {
        "ERLMCP_SECRETS_KEY_FILE": write_key_file(directory),
        "ERLMCP_MCP_SERVERS_FILE": str(servers),
        "ERLMCP_MCP_RULES_FILE": str(rules),
        "ERLMCP_MCP_FILES_SEED_ONLY": "true",
        "ERLMCP_MCP_API_KEYS": "true",
        "ERLMCP_ACCOUNT_URL": f"https://{ADDRESS}",
        "ERLMCP_MCP_ALLOWED_HOSTS": ADDRESS,
        "ERLMCP_HTTP_TRUSTED_PROXIES": ADDRESS,
    }


def haproxy_configuration(addresses, ca_file, certificate):
    """Return the configuration that the playbook installs."""
    text = balancers.playbook_configuration(addresses, MCP_PORT, PUBLIC_PORT)
    return text.replace("/etc/haproxy/erlmcp-ca.pem", ca_file).replace(
        "/etc/haproxy/mcp.pem", certificate
    )


def start(lab, effects):
    """Start the upstream, the nodes and HAProxy. They end with the lab's namespaces."""

    def spawn(argv, output):
        with open(output, "ab") as file:
            subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                preexec_fn=fabric.die_with_parent,
            )

    spawn(http_upstream_command(os.path.join(lab.build, "bench", "erlmcp-bench"), ADDRESS), effects)
    lab.settings.update(common_settings(lab.directory), no_proxy="*")
    for node in lab.nodes:
        node.settings["ERLMCP_AUDIT_LOG"] = os.path.join(lab.directory, f"audit{node.host}.jsonl")
    lab.start()
    certificate, key = lab.authority.issue(ADDRESS)
    os.rename(key, certificate + ".key")  # where HAProxy looks for it
    path = pathlib.Path(lab.directory, "haproxy.cfg")
    path.write_text(
        haproxy_configuration(
            [lab.fabric.address(node.host) for node in lab.nodes],
            lab.authority.ca_file,
            certificate,
        )
    )
    spawn(balancers.START["haproxy"](path), balancers.log(lab).path)

    def is_ready():
        with contextlib.suppress(OSError), contextlib.closing(
            lab.connect(ADDRESS, PUBLIC_PORT)
        ) as connection:
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        return False

    wait_until(
        lambda: all(node.log.grep("MCP server bench: 3 tools") for node in lab.nodes)
        and is_ready(),
        WAIT_TIMEOUT_S,
        "the nodes list the tools, and HAProxy serves",
    )


def inject(lab, fault, seconds):
    """Apply one of deployment_report.FAULTS to the leader, and wait until it has rejoined. Return the fault's time."""
    leader = lab.leader()
    port = (
        "ip",
        "link",
        "set",
        f"p{leader.host}",
    )  # of the bridge; without it, the host's packets vanish silently
    begin, end = {
        "kill": (leader.kill9, leader.start),
        "cut": (lambda: lab.isolate(leader), lab.heal),
        "unplug": (
            lambda: lab.fabric.on(0, *port, "nomaster"),
            lambda: lab.fabric.on(0, *port, "master", "br0"),
        ),
    }[fault]
    since = boottime()
    begin()
    lab.pass_time(seconds)
    end()
    lab.wait_fully_connected()
    lab.pass_time(REJOIN_S)
    return since


async def measure_latency(lab, gateway, direct, options):
    """Alternate between the two paths, and reverse their order in every other round to cancel a drift."""
    loads = {"gateway": gateway, "direct": direct}
    for load in loads.values():
        await load.open_sessions()
        await load.run(asyncio.sleep(WARM_UP_S))
    since, rounds = boottime(), []
    for number in range(options.rounds):
        rounds.append({})
        for path in sorted(loads, reverse=number % 2 == 1):
            rounds[-1][path] = deployment_report.records(
                await loads[path].run(asyncio.sleep(options.seconds))
            )
        print(f"round {number + 1} of {options.rounds}", file=sys.stderr, flush=True)
    return {
        "rounds": rounds,
        "fenced": sum(
            Flight(node.data).first(since, "state", to="fenced") is not None for node in lab.nodes
        ),
    }


async def measure_fault(lab, load, fault, seconds):
    """Run one trial. It has new sessions, because a node that rejoins does not get its earlier ones back."""

    async def scenario():
        await asyncio.sleep(WARM_UP_S / 2)
        return await asyncio.to_thread(inject, lab, fault, seconds)

    await load.open_sessions()
    injected = asyncio.ensure_future(scenario())
    calls = await load.run(injected)
    print(
        f"{fault}:",
        dict(collections.Counter(call.outcome for call in calls)),
        file=sys.stderr,
        flush=True,
    )
    return {
        "fault": fault,
        "at": injected.result(),
        "calls": deployment_report.records(
            call for call in calls if call.until > injected.result()
        ),
    }


async def measure(lab, options):
    effects = pathlib.Path(lab.directory, "effects")
    lab.short_waits = {}
    start(lab, effects)
    result = {
        "date": datetime.date.today().isoformat(),
        "machine": machine(),
        "load_average": options.load_average,
        "version": lab.nodes[0].run("erlmcp", "version").stdout.split()[-1],
        "haproxy": fabric.run("haproxy", "-v").split()[2].split("-")[0],
        "users": options.users,
        "rate": options.rate,
        "rules": GROUPS,
        "seconds": options.seconds,
        "fault_s": options.fault_seconds,
        **ARGUMENTS,
    }
    tls = lab.authority.client_context()
    keys = [
        team.create_key(lab.nodes[0], f"user{number}", groups=f"team{number % GROUPS}")
        for number in range(options.users)
    ]
    gateway = Load([User(Http(ADDRESS, PUBLIC_PORT, tls), key) for key in keys], options.rate)
    direct = Load([User(Http(ADDRESS, UPSTREAM_PORT), key) for key in keys], options.rate)
    result.update(await measure_latency(lab, gateway, direct, options))
    result["trials"] = [
        await measure_fault(lab, gateway, fault, options.fault_seconds)
        for _ in range(options.trials)
        for fault in deployment_report.FAULTS
    ]
    if options.overload_seconds:
        agent = User(
            Http(ADDRESS, PUBLIC_PORT, tls), team.create_key(lab.nodes[0], "agent", groups="team0")
        )
        result["overload"] = await deployment_overload.measure(lab, gateway, agent, options)
    tokens = effects.read_text().split()
    result["executions"] = len(set(tokens) & {call.token for call in gateway.calls})
    result["failed_but_ran"] = len(
        set(tokens) & {call.token for call in gateway.calls if call.outcome == "error"}
    )
    result["violations"] = audit_calls(gateway.calls + direct.calls, tokens)
    return result


def parse_options():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--build", help="build directory (default: build/release)")
    parser.add_argument("--out", default="build/bench", help="output directory")
    parser.add_argument("--users", type=int, default=200, help="each has a key and a session (200)")
    parser.add_argument("--rate", type=int, default=100, help="calls per second of all users (100)")
    parser.add_argument(
        "--rounds", type=int, default=6, help="rounds of the latency measurement (6)"
    )
    parser.add_argument(
        "--seconds", type=float, default=10, help="duration of each path in a round (10)"
    )
    parser.add_argument("--trials", type=int, default=4, help="trials of each fault (4)")
    parser.add_argument(
        "--fault-seconds", type=int, default=FAULT_S, help=f"duration of each fault ({FAULT_S})"
    )
    parser.add_argument(
        "--overload-seconds",
        type=int,
        default=20,
        help="duration of each overload phase; 0 for none (20)",
    )
    parser.add_argument(
        "--millicores", type=int, default=150, help="CPU quota of each node in those phases (150)"
    )
    parser.add_argument(
        "--publish", action="store_true", help="update doc/internals/gateway-performance.md"
    )
    parser.add_argument(
        "--report", metavar="JSON", help="format the results of an earlier run instead of measuring"
    )
    options = parser.parse_args()
    if min(options.users, options.rate, options.rounds, options.seconds) < 1:
        parser.error("--users, --rate, --rounds and --seconds must be at least 1")
    options.load_average = os.getloadavg()[0]
    return options


def main():
    options = parse_options()
    out = pathlib.Path(options.out)
    out.mkdir(parents=True, exist_ok=True)
    if options.report:
        result = json.loads(pathlib.Path(options.report).read_text())
    else:
        if reason := fabric.why_no_namespaces():
            sys.exit(f"bench: network namespaces are needed: {reason}")
        _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
        gc.disable()  # its pauses would count as latency
        with Lab(3, build=build_directory(options.build), tls=True) as lab, lab.on_bridge():
            try:
                result = asyncio.run(measure(lab, options))
            finally:
                (out / "deployment.log").write_text(
                    "".join(
                        f"== {os.path.basename(log.path)}\n{log.text()}"
                        for log in (balancers.log(lab), *(node.log for node in lab.nodes))
                    )
                )
        (out / "deployment.json").write_text(json.dumps(result))
    text = deployment_report.markdown(result)
    (out / "deployment.md").write_text(text)
    print(text)
    if options.publish:
        deployment_report.publish(
            result, os.path.join(TOP, "doc", "internals", "gateway-performance.md")
        )
    for kind, description in result["violations"]:
        print(f"{kind}: {description}", file=sys.stderr)
    return 1 if result["violations"] else 0


if __name__ == "__main__":
    sys.exit(main())
