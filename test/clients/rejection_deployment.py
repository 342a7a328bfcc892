"""Agents that log in with OAuth through the shipped HAProxy configuration, and ways to have their calls rejected."""

import contextlib
import itertools
import json
import pathlib
import re
import types
import urllib.request

import balancers
import tagged
import team
from agent_deployment import HAPROXY_PORT, Deployment
from agents import HERE, Agent, ClaudeCode, Codex
from client_logins import LOGINS
from cookie_browser import CookieBrowser
from gateway import apply_edit
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import NODE, PORT
from outcomes import NO_RESPONSE, Reply
from sign_in_cluster import new_key_line, write_private
from sign_in_deployment import CLIENT_DOCUMENTS

PUBLIC_URL = f"http://127.0.0.1:{HAPROXY_PORT}"
URL = PUBLIC_URL + "/mcp"
# An access token lasts an hour, so the second stage imitates its expiry by replacing it.
HAPROXY_ADDITIONS = {
    "global\n": "\tstats socket {directory}/haproxy.sock level admin\n",
    "frontend mcp\n": "\thttp-request capture req.hdr(Authorization) len 256\n"
    "\thttp-request capture req.hdr(Mcp-Session-Id) len 256\n",
    "frontend route\n": '\thttp-request set-header Authorization "Bearer expired"'
    " if {{ http_auth_bearer -m str -f {directory}/expired }}\n",
}
numbers = itertools.count(1)


class Sdk(Agent):
    """Logs in as it starts, by passing a URL to `authorize`."""

    title, version = "TypeScript SDK", "2025-11-25"
    authorize = None

    def configure(self, url, _headers):
        return [
            NODE,
            str(HERE.parent / "support/sdk/scripted_agent.mjs"),
            url,
            self.version,
            self.model.url,
        ], {}

    def respond(self, _peer, path, request):
        if path == "/authorize":
            return "application/json", json.dumps(self.authorize(request["url"]).query()["code"])
        return "application/json", json.dumps(self.next_calls(request["tools"], request["results"]))


class SdkWithoutPriming(Sdk):
    """In this version, as for Codex, a silent call has no first event from which to resume."""

    title, version = "TypeScript SDK on 2025-06-18", "2025-06-18"


CLIENTS = [ClaudeCode, Codex, Sdk, SdkWithoutPriming]


class Write:
    """A mutating call. With `gate`, it takes effect at once, but responds only after release()."""

    def __init__(self, site, agent, gate=False):
        self.site, self.agent, self.index, self.tag = (
            site,
            agent,
            len(agent.calls),
            f"write{next(numbers)}",
        )
        agent.start_turn([("up-write", {"tag": self.tag, "gate": gate})])

    def __repr__(self):
        return f"{self.agent.title}, {self.runs()} executions: {self.result()}"

    def runs(self):
        return self.site.effects.read_text().split().count(self.tag)

    def release(self):
        pathlib.Path(f"{self.site.effects}-{self.tag}").touch()

    def result(self):
        """Return what the model has received, if anything."""
        return "".join(self.agent.results[self.index : self.index + 1])

    def reply(self):
        status = (
            NO_RESPONSE
            if re.search("Request timed out|transport dropped mid-call", self.result())
            else 200
        )
        return Reply(self.result(), f"{self.tag} done" in self.result(), status)


class Site(Deployment):
    """Each agent is a user who may run one call at a time. Calls run on `owner`, and faults hit `entry`."""

    def __init__(self):
        super().__init__()
        self.owner, self.entry = self.nodes[:2]
        self.effects = pathlib.Path(self.write("effects", ""))
        self.expired = self.write("expired", "")
        self.settings.update(
            ERLMCP_UPSTREAM_SANDBOX="off",
            ERLMCP_PRINCIPAL_CALLS_MAX="1",
            ERLMCP_ACCOUNT_URL=PUBLIC_URL,
            ERLMCP_MCP_RULES_FILE=self.allow("*"),
            ERLMCP_SECRETS_KEY_FILE=self.write("secrets.key", new_key_line()),
            ERLMCP_ACCOUNT_CLIENTS_FILE=self.write("clients.json", json.dumps(CLIENT_DOCUMENTS)),
        )
        self.log_mark = 0

    def write(self, name, text):
        return write_private(f"{self.directory}/{name}", text)

    def configure_upstreams(self):
        upstream = tagged.stdio("session", env={"EFFECTS": str(self.effects), "NODE": "done"})
        self.write("servers.json", json.dumps({"mcpServers": {"up": upstream}}))

    def configure_haproxy(self):
        def edit(text):
            for section, lines in HAPROXY_ADDITIONS.items():
                text = text.replace(section, section + lines.format(directory=self.directory))
            return text.replace("timeout check 500ms", "timeout check 2s")  # for a busy machine

        return balancers.configure(
            self, "haproxy", HAPROXY_PORT, log_format="%HM %HPO %ST retries=%rc %hr", edit=edit
        )

    def allow(self, tool):
        path = self.write(
            "rules.json",
            json.dumps({"rules": [{"groups": ["dev"], "upstreams": ["*"], "tools": [tool]}]}),
        )
        apply_edit(self.nodes, "rules", path)
        return path

    def lists(self, node, tool):
        user = team.User(node, "observer", self.key)
        return (
            user.send("GET", path="/readyz").status == 200
            and tool.encode() in user.initialize().post("tools/list").read()
        )

    def restore(self):
        """Stop the agents, and undo all faults."""
        while self.agents:
            self.agents.popitem()[1].close()
        self.heal()
        for node in self.nodes:
            if not node.running():
                node.start()
        self.wait_fully_connected()
        wait_until(
            lambda: self.owner.status().get("revision"), WAIT_TIMEOUT_S, "the files are adopted"
        )
        self.allow("*")
        self.key = team.create_key(self.owner, "observer", groups="dev")
        self.wait_in_rotation("up_write")
        self.log_mark = self.proxy_log.mark()

    # Agents

    def authorize(self, url, key):
        """Sign in through HAProxy, and return the page that redirects to the client."""
        browser = CookieBrowser(
            types.SimpleNamespace(
                public_url=PUBLIC_URL,
                sites=[],
                nodes=self.nodes,
                fabric=self.fabric,
                connect=lambda *_: self.connect("127.0.0.1", HAPROXY_PORT),
            )
        )
        return browser.submit(browser.submit(browser.open(url), "Allow"), "Sign in", key=key)

    def start_agent(self, client):
        user = f"user{next(numbers)}"
        key = team.create_key(self.owner, user, groups="dev")
        agent = self.agents[user] = client(self.directory, URL, {})
        if client in LOGINS:
            LOGINS[client](
                agent,
                URL,
                lambda url: urllib.request.urlopen(self.authorize(url, key).location).close(),
            )
        else:
            agent.authorize = lambda url: self.authorize(url, key)
        agent.start()

    def start_agents(self):
        for client in CLIENTS:
            self.start_agent(client)
        for agent in self.agents.values():
            wait_until(
                lambda agent=agent: agent.tools or agent.process.poll() is not None,
                WAIT_TIMEOUT_S,
                f"{agent.title} starts",
            )
            assert agent.find_tool("up-write"), agent.log.read_text()[-2000:]

    def start_writes(self, gate=False):
        return [Write(self, agent, gate) for agent in self.agents.values()]

    def sessions(self):
        """Return the latest access token of each of the agents' sessions."""
        found = re.findall(
            r"POST /mcp 200 .*\{Bearer (\S+)\|(\S+)\}", self.proxy_log.text()[self.log_mark :]
        )
        return {session: token for token, session in found}

    # Faults

    def expire_tokens(self):
        for token in self.sessions().values():
            self.haproxy(f"add acl {self.expired} {token}")

    def delete_sessions(self):
        for session, token in self.sessions().items():
            team.User(self.owner, "", token).send(
                "DELETE", headers={"Mcp-Session-Id": session}
            ).read()

    def withdraw_rule(self):
        self.allow("read")
        wait_until(
            lambda: not any(self.lists(node, "up_write") for node in self.others(self.entry)),
            WAIT_TIMEOUT_S,
            "the rule is gone",
        )

    def block_users(self):
        for user in self.agents:
            self.owner.admin("user", "block", user)

    @contextlib.contextmanager
    def dropping(self, match):
        """Drop the packets from the nodes' HTTP port to HAProxy that match an nft expression."""
        self.fabric.on(
            0,
            "nft",
            "add table ip lost; add chain ip lost inbound { type filter hook input priority 0; };"
            f"add rule ip lost inbound iifname br0 tcp sport {PORT} {match} drop",
        )
        try:
            yield
        finally:
            self.fabric.on(0, "nft", "delete table ip lost")

    @contextlib.contextmanager
    def losing_responses(self):
        """Lose what the entry node sends, so that HAProxy resends even calls that a client would resume."""
        server = f"nodes/node{self.entry.host}"
        self.haproxy(f"disable health {server}")
        with self.dropping(f"ip saddr {self.fabric.address(self.entry.host)} meta length > 100"):
            try:
                yield
            finally:
                self.haproxy(f"enable health {server}")
            self.wait_marked_down(self.entry)

    def wait_marked_down(self, *nodes):
        def down():
            return {
                row["svname"]
                for row in self.proxy_servers()
                if row["# pxname"] == "nodes" and row["status"] == "DOWN"
            }

        wait_until(
            lambda: down() >= {f"node{node.host}" for node in nodes},
            WAIT_TIMEOUT_S,
            f"{nodes} are marked down",
        )
