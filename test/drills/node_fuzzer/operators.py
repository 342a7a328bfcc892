"""Operators who change the configuration, inspect the cluster and stop nodes, and the health checks."""

import asyncio
import contextlib
import http.client
import os
import signal
import subprocess

import team
from lab import wait_until
from mcp import PORT

from . import configuration
from .configuration import UPSTREAMS
from .mutation import between, chance, junk, mutate, pick, serialize, unique
from .state import USERS, member
from .wire import parse

HANG_S = 180  # only a defect takes this long, even on a starved machine
QUERIES = [
    "status",
    "in-flight",
    "upstreams",
    "calls",
    "usage",
    "show",
    "history",
    "doctor",
    "user list",
    "key list",
]


def run_admin(node, *arguments):
    """Return the output of erlmcp-admin, or None if it fails. It must neither crash nor hang."""
    command = node.lab.fabric.command(node.host, node.lab.program("erlmcp-admin"), *arguments)
    try:
        done = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            env=node.environment(),
            timeout=HANG_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise AssertionError(f"erlmcp-admin hangs: {arguments}") from None
    assert done.returncode >= 0, f"erlmcp-admin crashed: {done}"
    return done.stdout.decode(errors="replace").strip() if done.returncode == 0 else None


async def admin(state, *arguments, node=None):
    state.record("operators", " ".join(arguments).encode())
    return await asyncio.to_thread(run_admin, node or pick(*state.lab.nodes), *arguments)


async def wait_for(condition, what):
    def holds():
        with contextlib.suppress(OSError, http.client.HTTPException, ValueError):
            return condition()

    return await asyncio.to_thread(wait_until, holds, HANG_S, what)


async def create_key(state, user):
    node = state.lab.nodes[0]
    return await wait_for(
        lambda: run_admin(node, "key", "create", "--user", user), f"{user} has a key"
    )


async def check_alive(node):
    """Both event loops must respond."""

    def responds():
        with contextlib.closing(
            node.lab.connect(node.lab.fabric.address(node.host), PORT)
        ) as connection:
            connection.request("GET", "/livez")
            return connection.getresponse().status == 200 and node.status()

    await wait_for(responds, f"{node} responds")


async def check_serving(state, node):
    """A mutating call must succeed, which also needs a quorum."""
    user = team.User(node, configuration.PROBE_USER, state.keys[configuration.PROBE_USER])

    def succeeds():
        return "alive" in str(member(user.request("tools/call", name="probe"), "result", "content"))

    await wait_for(succeeds, f"{node} completes a call")


async def stop(state, node, number=signal.SIGTERM):
    """Stop a node, without concealing that it has crashed or hangs."""
    await check_alive(node)
    node.signal(number)
    status = await asyncio.to_thread(node.wait_exit, HANG_S)
    expected = 0 if number == signal.SIGTERM else -number
    assert status == expected, f"{node} exited with {status} after {number.name}"
    state.counts[f"exits after {number.name}"] += 1


async def disrupt(state):
    node, fault = pick(*state.lab.nodes), pick("stop", "stop", "kill", "pause", "drain", "transfer")
    state.record("operators", f"{fault} {node}".encode())
    if fault == "pause":
        node.pause()
        await asyncio.sleep(between(1, 7))
        node.cont()
    elif fault == "drain":
        await admin(state, "drain", node=node)
        await wait_for(lambda: run_admin(node, "drain", "--cancel") is not None, "the drain ends")
    elif fault == "transfer":
        await admin(state, "cluster", "transfer-leader", node.name)
    else:
        await stop(state, node, signal.SIGKILL if fault == "kill" else signal.SIGTERM)
        node.start()
        await check_alive(node)


async def revise(state):
    lab, name = state.lab, pick(*UPSTREAMS)
    lab.servers[name] = configuration.server(name)
    servers = {key: entry for key, entry in lab.servers.items() if key != name or chance(0.85)}
    part, document = pick(
        *[("servers", configuration.servers_file(servers))] * 2,
        ("rules", configuration.rules_file()),
    )
    if chance(0.2):  # it is not put in force, because the checks rely on the policy and the rules
        await admin(
            state, "apply", "--dry-run", f"--{part}", lab.save(unique(), mutate(document, 1))
        )
        return
    command = ["rollback"] if chance(0.1) else ["apply", f"--{part}", lab.save(unique(), document)]
    if await admin(state, *command, *pick([], ["--force"])) is not None:
        state.counts["revisions"] += 1


async def edit_shown(state):
    """Check an edited copy of the servers in force, whose secrets are masked."""
    shown = parse(await admin(state, "show", "--servers") or "")
    path = state.lab.save(unique(), mutate(shown, 0.8))
    await admin(state, *pick(["diff"], ["apply", "--dry-run"]), "--servers", path)


async def withdraw_access(state):
    user = USERS[-1]
    if chance(0.2):
        await admin(state, "connections", "revoke", "account")
        return
    await admin(state, "user", pick("block", "remove"), user)
    await asyncio.sleep(between(0, 10) / 10)
    await admin(state, "user", "unblock", user)
    state.keys[user] = await admin(state, "key", "create", "--user", user) or state.keys[user]


async def inspect(state):
    name, user = pick(*UPSTREAMS), pick(*USERS)
    arguments = serialize({"repo": junk()}).decode()[:9000]
    command = pick(
        *map(str.split, QUERIES),
        ["pin", name, "--file", "-"],
        ["pin", name, "--diff"],
        ["logs", pick(name, "stdio")],
        ["user", "show", user],
        ["can-i", user, name + "_write", "--arguments", arguments],
        [pick("bug-report", "backup"), os.path.join(state.lab.directory, unique())],
    )
    await admin(state, *command)


async def step(state):
    await asyncio.sleep(between(0, 20) / 10)
    await pick(*[inspect] * 9, *[revise] * 5, edit_shown, withdraw_access)(state)
