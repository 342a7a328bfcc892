"""Call metrics and traces. See doc/operations/monitoring.md and doc/operations/tracing.md."""

import http.server
import json
import os
import pathlib
import subprocess
import threading

import pytest

from forwarding import ENTRY, OWNER, THIRD, Cluster, start_gated, text_of
from gateway import Gateway
from http_upstream import Handler, HttpUpstream
from lab import wait_until
from mcp import CLIENTS, NODE
from roaming_client import RoamingClient
from scrape import Metrics

SERVER, CLIENT = 2, 3  # SpanKind
CALLER_SPAN = "00f067aa0ba902b7"


def traceparent(digit, flags="01"):
    return f"00-{digit * 32}-{CALLER_SPAN}-{flags}"


class CollectorHandler(Handler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status = self.server.statuses.pop(0) if self.server.statuses else 200
        if status == 200:
            self.server.requests.append((self.path, self.headers, body))
        self.respond(status)


class Collector(http.server.ThreadingHTTPServer):
    """Keeps OTLP/HTTP requests. The first ones are refused with the HTTP statuses in `statuses`."""

    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), CollectorHandler)
        self.statuses, self.requests = [], []
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(
            target=self.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True
        ).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def handle_error(self, request, client_address):
        """Ignore errors, since nodes are killed."""

    def spans(self, directory):
        """Validate all requests and return their spans, with the resource's attributes added."""
        if not os.path.isdir(
            os.path.join(CLIENTS, "node_modules", "@opentelemetry", "otlp-transformer")
        ):
            pytest.skip("the OpenTelemetry protocol definitions are not installed")
        paths = []
        for number, (_, headers, body) in enumerate(self.requests):
            suffix = {"application/json": "json", "application/x-protobuf": "pb"}[
                headers["Content-Type"]
            ]
            paths.append(pathlib.Path(directory, f"otlp{number}.{suffix}"))
            paths[-1].write_bytes(body)
        output = subprocess.run(
            [NODE, os.path.join(CLIENTS, "otlp.mjs"), *paths],
            stdout=subprocess.PIPE,
            check=True,
            timeout=60,
        ).stdout
        spans = []
        for line in output.splitlines():
            (batch,) = json.loads(line)["resourceSpans"]
            for span in batch["scopeSpans"][0]["spans"]:
                assert 0 < int(span["startTimeUnixNano"]) <= int(span["endTimeUnixNano"]), span
                pairs = batch["resource"]["attributes"] + span["attributes"]
                spans.append(
                    {**span, **{pair["key"]: next(iter(pair["value"].values())) for pair in pairs}}
                )
        return spans


def in_trace(spans, digit):
    """Return the spans of a trace, server spans first."""
    return sorted(
        (span for span in spans if span["traceId"] == digit * 32), key=lambda span: span["kind"]
    )


def call(client, node, tool, **params):
    return client.listen(
        node, client.request(node, "tools/call", name=tool, arguments={}, **params)
    )


@pytest.mark.retry_on_stall
def test_trace_across_forwarding_and_failover():
    """one trace covers a forwarded call and its failover, in both encodings"""
    with Collector() as collector, Cluster(
        OTEL_EXPORTER_OTLP_ENDPOINT=collector.url,
        OTEL_EXPORTER_OTLP_HEADERS="x-key=a%20b",
        OTEL_SERVICE_NAME="gateway",
        OTEL_RESOURCE_ATTRIBUTES="zone=a%2Cb",
        OTEL_BSP_SCHEDULE_DELAY="0",
    ) as lab:
        lab.nodes[ENTRY].settings.update(OTEL_EXPORTER_OTLP_PROTOCOL="http/json")
        client = lab.serve("upstream").client()
        collector.statuses = [503]
        client.headers.update(traceparent=traceparent("a"), tracestate="vendor=1")
        assert (
            text_of(
                client.listen(
                    ENTRY,
                    client.request(ENTRY, "tools/call", name="write", arguments={"name": "a"}),
                )
            )
            == "A"
        )
        for node in (ENTRY, THIRD):  # hostile strings, once per encoding
            client.headers["traceparent"] = traceparent("c")
            client.send(
                node,
                {
                    "id": '"\\\n\u00e9',
                    "method": "tools/call",
                    "params": {"name": "\x01" + "\u20ac" * 999},
                },
            ).read()
        wait_until(
            lambda: any(
                b"tools/call write" in body and headers["Content-Type"] != "application/json"
                for _, headers, body in collector.requests
            ),
            30,
            "the owner has exported its span",
        )
        client.headers["traceparent"] = traceparent("b")
        slow = start_gated(lab, client, "read", "slow")
        lab.nodes[OWNER].kill9()
        lab.wait_failover(lab.nodes[OWNER])
        slow.resume(ENTRY)  # an election may have closed the stream
        wait_until(lambda: lab.count("slow") >= 2, 60, "the call runs again")
        lab.open_gate()
        assert "SLOW" in str(slow.next_message())
        wait_until(
            lambda: all(
                Metrics(lab.nodes[node]).value("erlmcp_spans_exported_total")
                for node in (ENTRY, THIRD)
            )
            and sum(
                body.count(b"b" * 32) + body.count(b"\xbb" * 16)
                for _, _, body in collector.requests
            )
            >= 2,
            30,
            "the spans are exported",
        )
        assert {(path, headers["x-key"]) for path, headers, _ in collector.requests} == {
            ("/v1/traces", "a b")
        }
        spans = collector.spans(lab.directory)

        server, attempt = in_trace(spans, "a")
        assert (server["kind"], server["parentSpanId"], server["name"]) == (
            SERVER,
            CALLER_SPAN,
            "tools/call write",
        )
        assert (attempt["kind"], attempt["parentSpanId"]) == (CLIENT, server["spanId"])
        assert [span["service.instance.id"] for span in (server, attempt)] == [
            lab.nodes[ENTRY].name,
            lab.nodes[OWNER].name,
        ]
        for span in (server, attempt):
            assert (span["service.name"], span["zone"], span["traceState"]) == (
                "gateway",
                "a,b",
                "vendor=1",
            ), span
            assert (span["gen_ai.tool.name"], span["erlmcp.upstream"]) == (
                "write",
                "upstream",
            ) and "status" not in span
        server, attempt, *_ = in_trace(spans, "b")
        assert (
            attempt["parentSpanId"] == server["spanId"]
            and attempt["service.instance.id"] != lab.nodes[OWNER].name
        )
        assert [(span["name"], span["jsonrpc.request.id"]) for span in in_trace(spans, "c")] == [
            ("tools/call", '"\\\n\u00e9')
        ] * 2


class FaultyHandler(Handler):
    """Keeps the _meta and headers of each call, and fails it if server.bad is "error"."""

    def call(self, message):
        self.server.last_call = (message["params"].get("_meta", {}), self.headers)
        if self.server.bad == "error":
            self.respond(
                200,
                {
                    "jsonrpc": "2.0",
                    "id": message["id"],
                    "error": {"code": -32603, "message": "no\x1bdatabase"},
                },
            )
        else:
            super().call(message)


def test_upstream_context_and_failures():
    """the upstream receives the client span; failures and timeouts appear in metrics, spans and erlmcp-admin"""
    with Collector() as collector, HttpUpstream() as upstream, Gateway(
        web={"url": upstream.url, "prefix": "", "timeout": 2, "forwardHeaders": ["traceparent"]}
    ) as lab:
        upstream.RequestHandlerClass = FaultyHandler
        # Spans are exported only when the node stops.
        lab.settings.update(
            OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=collector.url + "/spans",
            OTEL_BSP_SCHEDULE_DELAY="3600000",
            OTEL_BSP_MAX_QUEUE_SIZE="many",
        )
        node = lab.serve("web").nodes[0]
        assert lab.log.grep("OTEL_BSP_MAX_QUEUE_SIZE must be an integer")
        client = RoamingClient(lab)
        client.headers["traceparent"] = traceparent("b")
        call(
            client,
            0,
            "read",
            _meta={
                "traceparent": f"00-{'a' * 32}-{'1' * 16}-01",
                "tracestate": "a=1\r\nx: y",
                "baggage": "k=v",
            },
        )
        meta, headers = upstream.last_call
        assert (
            headers.get_all("traceparent") == [meta["traceparent"]] and meta["baggage"] == "k=v"
        ), upstream.last_call
        assert "tracestate" not in meta and "x" not in headers
        client.headers["traceparent"] = traceparent("c", "00")
        call(client, 0, "read")
        assert "c" * 32 in upstream.last_call[0]["traceparent"] and upstream.last_call[0][
            "traceparent"
        ].endswith("-00")

        client.headers["traceparent"] = traceparent("d")
        upstream.bad = "error"
        for _ in range(4):
            call(client, 0, "read")
        client.headers["traceparent"] = traceparent("e")
        upstream.bad = "silent"
        call(client, 0, "remember")
        del client.headers["traceparent"]
        call(client, 0, "made-up")
        client.headers["Origin"] = "http://elsewhere.example"
        assert client.request(0, "ping").status == 403

        def counted():
            metrics = Metrics(node)
            return (
                metrics.value("erlmcp_upstream_failing", server="web")
                and metrics.value("erlmcp_denials_total", reason="unauthenticated")
                and metrics
            )

        metrics = wait_until(counted, 30, "the calls are counted")
        web = {"server": "web", "method": "tools/call"}
        assert metrics.value("erlmcp_calls_total", **web, tool="read", outcome="ok") == 2
        assert metrics.value("erlmcp_calls_total", **web, tool="read", outcome="error") == 4
        assert (
            metrics.value(
                "erlmcp_call_duration_seconds_sum", **web, tool="remember", outcome="timeout"
            )
            > 1
        )
        assert metrics.value("erlmcp_upstream_call_failures_total", server="web") == 5
        assert (
            metrics.value(
                "erlmcp_calls_total",
                server="",
                method="tools/call",
                tool="(other)",
                outcome="invalid",
            )
            == 1
        )
        assert "made-up" not in metrics.text
        report = node.run("erlmcp-admin", "upstreams")
        assert (
            report.returncode == 1 and "failing" in report.stdout and "7, 5 failed" in report.stdout
        ), report
        assert "remember: no response within 2 s" in report.stdout, report

        assert not collector.requests and node.stop(drain=False) == 0
        wait_until(lambda: collector.requests, 30, "the spans are flushed")
        spans = collector.spans(lab.directory)
        server, attempt = in_trace(spans, "a")
        assert (server["parentSpanId"], server["links"][0]["traceId"]) == ("1" * 16, "b" * 32)
        assert meta["traceparent"] == f"00-{'a' * 32}-{attempt['spanId']}-01"
        assert not in_trace(spans, "c")
        assert [(span["error.type"], span["status"]) for span in in_trace(spans, "d")] == [
            ("-32603", {"code": 2})
        ] * 8
        assert [span["error.type"] for span in in_trace(spans, "e")] == ["_OTHER", "timeout"]
        assert [span["rpc.status_code"] for span in in_trace(spans, "d")] == ["-32603"] * 8
