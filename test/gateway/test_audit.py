"""The audit log and `erlmcp-admin calls`. See doc/operations/audit-log.md."""

import json
import os
import re
import stat

import pytest

import team
from audit import Audited, ThreeNodes, run_kills
from forwarding import ENTRY, OWNER, SERVER, THIRD, Cluster, request, start_gated, text_of
from gateway import Gateway
from lab import Log, wait_until
from roaming_client import RoamingClient

SECRET = "configured-upstream-secret"


class OneNode(Audited, Gateway):
    send, count = Cluster.send, Cluster.count

    def __init__(self, **settings):
        super().__init__(
            upstream={
                "command": "python3",
                "args": [SERVER],
                "prefix": "",
                "env": {"API_TOKEN": SECRET},
            }
        )
        self.enable_audit(**settings)
        self.path = self.nodes[0].settings["ERLMCP_AUDIT_LOG"]

    def has_alarm(self):
        return any(
            alarm["word"] == "audit_log" for alarm in self.nodes[0].status().get("alarms", [])
        )

    def dropped(self):
        text = self.send(0, "GET", None, {}, "/metrics").read().decode()
        return float(re.search(r"^erlmcp_audit_records_dropped_total\S* (\S+)$", text, re.M)[1])

    def deny(self, count):
        """Send requests that are denied for their Origin."""
        for _ in range(count):
            assert self.send(0, "POST", "", {"Origin": "http://evil.example"}).status == 403


def call(client, tool, node=0, **arguments):
    """Return the request ID and the response of a call."""
    response = request(client, node, tool, **arguments)
    return response.getheader("X-Request-Id"), client.listen(node, response)


def test_trusted_proxies_are_reloaded(tmp_path):
    """a change in erlmcp.env needs no restart, and an invalid one keeps the list"""
    settings = tmp_path / "erlmcp.env"
    settings.touch(0o600)
    with OneNode(ERLMCP_DIR=str(tmp_path)).serve("upstream") as lab:
        (node,) = lab.nodes
        client = RoamingClient(lab)
        client.headers["X-Forwarded-For"] = "127.2.0.7"

        def is_believed():
            request_id, _ = call(client, "read", name="one")
            return lab.wait_record(request_id=request_id)["address"] == "127.2.0.7"

        assert not is_believed()
        settings.write_text("ERLMCP_HTTP_TRUSTED_PROXIES=127.0.0.0/16,127.1.0.0/16\n")
        wait_until(is_believed, 30, "the proxy is trusted")
        lab.wait_record(tool="reload_trusted_proxies")
        settings.write_text("ERLMCP_HTTP_TRUSTED_PROXIES=nonsense\n")
        wait_until(lambda: node.log.grep("Keeping the trusted proxies"), 30, "the list is refused")
        assert is_believed()
        settings.write_text("ERLMCP_HTTP_TRUSTED_PROXIES=192.0.2.1\n")
        wait_until(lambda: not is_believed(), 30, "the proxy is no longer trusted")

        def count_reloads():
            return len(node.log.grep("Reloaded the trusted proxies"))

        before = count_reloads()
        node.run("erlmcp", "eval", f'erlmcp_recovery:give_up("{node.status()["cluster_id"]}").')
        wait_until(lambda: count_reloads() > before, 30, "a node that starts over follows the file")


def test_records():
    """calls and denials get one line each, which clients cannot forge, without secrets, across rotation"""
    with OneNode(
        ERLMCP_HTTP_TRUSTED_PROXIES="127.0.0.0/16, 127.1.0.0/16",
        ERLMCP_AUDIT_LOG_FILE_BYTES="64K",
        ERLMCP_AUDIT_LOG_FILES="100",
    ).serve("upstream") as lab:
        client = RoamingClient(lab)
        client.headers[
            "X-Forwarded-For"
        ] = "127.3.0.1, 127.2.0.7, 127.1.2.3"  # others would need a credential
        written, _ = call(
            client, "write", name="one", password="hunter2", note=f"use {SECRET} here"
        )
        record = lab.wait_record(request_id=written)
        assert record.pop("duration_ms") >= 0 and record.pop("time").endswith("Z")
        assert record == {
            "request_id": written,
            "user": None,
            "address": "127.2.0.7",
            "method": "tools/call",
            "upstream": "upstream",
            "tool": "write",
            "mutating": True,
            "node": lab.nodes[0].name,
            "outcome": "ok",
            "arguments": {"name": "one", "password": "[redacted]", "note": "use [redacted] here"},
        }, record
        assert stat.S_IMODE(os.stat(lab.path).st_mode) == 0o600

        os.rename(lab.path, lab.path + ".moved")
        forged = 'x","outcome":"ok"}\n{"user":"root\u2028\x1b[2J' + "y" * 500
        invalid, response = call(client, forged)
        assert response["error"]["message"].endswith(f"(request ID: {invalid})"), response
        assert (
            lab.wait_record(request_id=invalid, outcome="invalid")["tool"]
            == forged.encode()[:256].decode() + "..."
        )
        reads = []

        def reaches_new_file():
            """Records go to the moved file for as long as it has lines that are not yet synced."""
            reads.append(call(client, "read", name="two")[0])
            lab.wait_record(request_id=reads[-1], outcome="ok", mutating=False)
            return reads[-1] in Log(lab.path).text()

        wait_until(reaches_new_file, 30, "the moved file is replaced")
        lab.deny(1)
        lab.wait_record(outcome="unauthenticated")
        assert (
            len(lab.records()) == 4 + len(reads) and len(lab.records(tool="apply")) == 1
        ), lab.records()

        latest = sorted(lab.records(), key=lambda r: (r["time"], r["request_id"]))[-3:]
        listed = lab.calls("--limit", "3")["calls"]
        assert listed == latest, (listed, latest)
        assert [
            r["request_id"] for r in lab.calls("--upstream", "upstream", "--tool", "write")["calls"]
        ] == [written]
        assert lab.calls("--request-id", invalid, "--outcome", "ok")["calls"] == []
        assert lab.calls("--since", "2999-01-01T00:00")["calls"] == []
        table = lab.nodes[0].run("erlmcp-admin", "calls").stdout
        assert (
            table.count("\n") == 5 + len(reads) and "\x1b" not in table and written in table
        ), table

        def flood():
            for _ in range(50):
                call(client, "\u2028" * 200, padding=["\u2028" * 80] * 8)
            return lab.dropped() > 0

        wait_until(flood, 120, "a flood of invalid calls is limited")
        last, _ = call(client, "write", name="three")
        lab.wait_record(request_id=last)
        wait_until(
            lambda: os.path.exists(lab.path + ".1") or not call(client, "read", name="r"),
            30,
            "rotation",
        )
        assert len(lab.calls("--tool", "write")["calls"]) == 2 and not lab.has_alarm()


def test_denials_quote_the_request_id():
    """a request without valid credentials gets the ID of its audit record, in the body and a header"""
    with OneNode(**team.SETTINGS).serve("upstream") as lab:
        user = team.User(lab.nodes[0], "nobody", "-")
        for path, authorization, status in [
            ("/mcp", "", 401),
            ("/mcp", "Bearer wrong", 401),
            ("/mcp", "Bearer a b", 400),
            ("/sse", "", 401),
            ("/", "", 401),
        ]:
            response = user.send("GET", path=path, headers={"Authorization": authorization})
            request_id = response.getheader("X-Request-Id")
            assert (
                response.status == status
                and f"(request ID: {request_id})" in response.read().decode()
            ), (path, authorization)
            assert path == "/" or "X-Request-Id" in response.getheader(
                "Access-Control-Expose-Headers"
            )
            lab.wait_record(request_id=request_id, outcome="unauthenticated")


def test_truncated_arguments():
    """arguments neither confirm the guessed beginning of a secret nor show one that is cut off"""
    with OneNode().serve("upstream") as lab:
        # 4,095 bytes of a string are searched for credentials.
        request_id, _ = call(
            RoamingClient(lab),
            "write",
            name="one",
            guess=SECRET[:6],
            cut="pwd=" + "x" * 4087 + " " + SECRET,
        )
        arguments = lab.wait_record(request_id=request_id)["arguments"]
        assert arguments == {
            "name": "one",
            "guess": SECRET[:6],
            "cut": "pwd=[redacted] [re",
        }, arguments


def test_users_on_stdout():
    """records on stdout name the user and key, but neither the key's secret nor an untrusted X-Forwarded-For"""
    with OneNode(**team.SETTINGS) as lab:
        lab.nodes[0].settings["ERLMCP_AUDIT_LOG"] = "stdout"
        alice = team.User(lab.serve("upstream").nodes[0], "alice").initialize()
        alice.headers["X-Forwarded-For"] = "192.0.2.7"
        assert alice.call("write", name="one", note=alice.key) == "ONE"
        record = json.loads(
            wait_until(lambda: lab.log.grep('^{"time".*"tool":"write"'), 30, "the record")[0]
        )
        assert (
            record["user"] == "alice"
            and record["key_id"] in alice.key
            and record["address"].startswith("127.")
        ), record
        assert alice.key not in lab.log.text()
        assert lab.calls("--user", "alice")["calls"] == [record]
        wait_until(
            lambda: "unknown user"
            in lab.nodes[0].admin("calls", "--user", "alic", code=None).stderr,
            60,
            "a part of the name matches nothing",
        )


def drain(fd):
    """Return what can be read from a non-blocking descriptor now."""
    try:
        return os.read(fd, 1 << 20)
    except BlockingIOError:
        return b""


def test_blocked_log():
    """a blocked log raises an alarm, stops only mutating calls and only if configured, and loses nothing"""
    for policy in ("reject", "drop"):
        with OneNode(ERLMCP_AUDIT_LOG_ON_FAILURE=policy) as lab:
            os.mkfifo(lab.path)
            client = RoamingClient(lab.serve("upstream"))
            wait_until(lab.has_alarm, 30, "the alarm for a FIFO without a reader")
            ids = [call(client, "read", name="read")[0]]
            written, response = call(client, "write", name="write")
            assert lab.count("write") == (policy == "drop"), response
            assert (
                policy == "drop" or "audit record cannot be written" in response["error"]["message"]
            )
            reader = os.open(lab.path, os.O_RDONLY | os.O_NONBLOCK)
            wait_until(lambda: not lab.has_alarm(), 30, "the alarm is cleared")
            assert text_of(call(client, "write", name="again")[1]) == "AGAIN"
            if policy == "reject":
                ids += [
                    call(client, "read", name="fill", padding=["p" * 250] * 8)[0] for _ in range(40)
                ]
                wait_until(lab.has_alarm, 60, "the alarm for a full FIFO")
                assert "error" in call(client, "write", name="never")[1] and lab.count("never") == 0
            received = bytearray()
            wait_until(
                lambda: received.extend(drain(reader))
                or all(f'"{i}"'.encode() in received for i in [written, *ids]),
                30,
                "the backlog is written",
            )
            assert lab.dropped() == 0
            os.close(reader)


@pytest.mark.retry_on_stall
def test_survivors_write_missing_records():
    """a call is logged after its owner is killed, even without its client, its session or its outcome in the file"""
    with ThreeNodes().enable_audit(ERLMCP_AUDIT_LOG_ON_FAILURE="drop") as lab:
        os.mkfifo(
            lab.nodes[OWNER].settings["ERLMCP_AUDIT_LOG"]
        )  # the owner never gets to write a line
        client = lab.serve("upstream").client()
        finished, response = call(client, "write", ENTRY, name="finished")
        assert text_of(response) == "FINISHED"
        listed = lab.calls("--request-id", finished, node=THIRD)
        assert [r["node"] for r in listed["calls"]] == [lab.nodes[OWNER].name], listed
        abandoned = start_gated(lab, client, "write", "abandoned")
        abandoned.stream.close()
        waiting = start_gated(lab, client, "write", "waiting")
        lab.nodes[OWNER].kill9()
        waiting_id = waiting.stream.getheader("X-Request-Id")
        lab.wait_serving(lab.nodes[ENTRY], lab.nodes[THIRD])
        waiting.resume(ENTRY)  # the stream can end during the election
        assert re.match(
            rf"Outcome unknown.*\(request ID: {waiting_id}\)", text_of(waiting.next_message())
        )
        lab.wait_record(request_id=waiting_id, outcome="unknown")
        assert lab.calls("--request-id", waiting_id, node=THIRD, down=[lab.nodes[OWNER]])["calls"]
        assert lab.send(ENTRY, "DELETE", None, client.headers).status in (200, 204)
        for node in lab.nodes:
            node.kill9()
        for node in lab.nodes:
            node.start()
        for name, request_id in (
            ("finished", finished),
            ("abandoned", abandoned.stream.getheader("X-Request-Id")),
        ):
            record = lab.wait_record(request_id=request_id, outcome="unknown", recovered=True)
            assert (record["arguments"]["name"], record["node"]) == (
                name,
                lab.nodes[OWNER].name,
            ), record


def test_kills_under_load():
    """every side effect has a record after kills under load"""
    print(run_kills(2, 3))


@pytest.mark.parametrize("state", ["session", "shared"])
def test_blocked_log_passes_writes_on(state):
    """a node that cannot record a write passes it to a node that can, and still serves reads"""
    upstream = {"command": "python3", "args": [SERVER], "prefix": "", "state": state}
    with ThreeNodes(upstream=upstream).enable_audit() as lab:
        blocked = lab.nodes[OWNER]
        os.mkfifo(blocked.settings["ERLMCP_AUDIT_LOG"])
        reader = os.open(blocked.settings["ERLMCP_AUDIT_LOG"], os.O_RDONLY | os.O_NONBLOCK)
        lab.serve("upstream")
        clients = [lab.client(), lab.client()]
        os.close(reader)

        def alarms_after_a_read():
            """Another node runs and records the read while this one's instance is starting."""
            assert text_of(call(clients[0], "read", OWNER, name="read")[1]) == "READ"
            return any(alarm["word"] == "audit_log" for alarm in blocked.status()["alarms"])

        wait_until(alarms_after_a_read, 30, "the alarm for a FIFO without a reader", 0.5)
        clients.append(RoamingClient(lab))
        for number, (client, node) in enumerate(zip(clients, (OWNER, ENTRY, OWNER))):
            name = f"write{number}"
            request_id, response = call(client, "write", node, name=name)
            assert "result" in response, response
            assert lab.count(name) == 1
            assert lab.wait_record(request_id=request_id)["node"] != blocked.name
