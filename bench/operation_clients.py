"""The clients of the operations suite, which send one request at a time and meter the gateway."""

import contextlib
import http.client
import itertools
import json
import subprocess
import time
from collections.abc import Callable, Iterable

from operation_report import Operation

VERSION = "2025-11-25"
HELLO = {
    "protocolVersion": VERSION,
    "capabilities": {},
    "clientInfo": {"name": "b", "version": "1"},
}
INITIALIZED = b'{"jsonrpc":"2.0","method":"notifications/initialized"}'
TIMEOUT_S = 60
CALLS_MIN = 2
SETTLE_S = 0.03  # for the work that follows a response, such as a follower's write


class Incomplete(Exception):
    """A response is an error, or lacks some of its contents."""


def encode(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


def cpu_s(pids: Iterable[int]) -> float:
    """Return the CPU time of all threads of the processes, as clock_getcpuclockid(3) gives it."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


class Client:
    """One session. The gateway's processes are pids, and it calls the upstream `server`."""

    ids = itertools.count(1)

    def __init__(self, pids: list[int], server: str, prefix: str = "") -> None:
        self.pids, self.server, self.prefix = pids, server, prefix
        self.idle_share = 0.0  # of a processor, which the gateway uses without requests

    def send(self, body: bytes, is_request: bool = True) -> bytes:
        raise NotImplementedError

    def request(self, method: str, params: bytes) -> bytes:
        start = f'{{"jsonrpc":"2.0","id":{next(self.ids)},"method":"{method}","params":'
        return self.send(start.encode() + params + b"}")

    def initialize(self) -> bytes:
        response = self.request("initialize", encode(HELLO))
        self.send(INITIALIZED, is_request=False)
        return response

    def prepare(self, operation: Operation) -> Callable[[], bytes]:
        params: dict[str, object] = {}
        if operation.method == "initialize":
            return self.initialize
        if operation.method == "tools/call":
            params = {"name": self.prefix + operation.tool, "arguments": operation.arguments}
        elif operation.method == "resources/read":
            params = {"uri": f"{self.server}://text/{operation.arguments['size']}"}
        if "progress" in operation.arguments:
            params["_meta"] = {"progressToken": "p"}
        text = encode(params)
        return lambda: self.request(operation.method, text)

    def measure(self, operation: Operation, seconds: float) -> float:
        """Repeat the operation for about that long, and return its mean CPU time or delay in ms."""
        perform = self.prepare(operation)
        check(operation, perform())
        time.sleep(SETTLE_S)
        calls, waited_s = 0, 0.0
        started, used = time.monotonic(), cpu_s(self.pids)
        while calls < CALLS_MIN or (calls < operation.calls_max and waited_s < seconds):
            sent = time.monotonic()
            response = perform()
            waited_s += time.monotonic() - sent
            calls += 1
            check(operation, response)
        time.sleep(SETTLE_S)
        used = cpu_s(self.pids) - used - self.idle_share * (time.monotonic() - started)
        return 1000 * (waited_s if operation.measure == "delay_ms" else used) / calls


def check(operation: Operation, response: bytes) -> None:
    if (
        len(response) < operation.least_bytes
        or response.count(operation.marker) != operation.occurrences
        or b'"result"' not in response
        or b'"isError":true' in response[-300:]
    ):
        raise Incomplete(f"a response of {len(response)} bytes ends with {response[-300:]!r}")


class HttpClient(Client):
    """A client of Streamable HTTP. Set its connection, and then call initialize()."""

    connection: http.client.HTTPConnection

    def __init__(self, pids: list[int], server: str, prefix: str = "", path: str = "/mcp") -> None:
        super().__init__(pids, server, prefix)
        self.path = path
        self.headers = {
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
            "Mcp-Protocol-Version": VERSION,
        }
        self.sessions: list[str] = []  # the first is its own

    def connect(self, address: str, port: int) -> None:
        self.connection = http.client.HTTPConnection(address, port, timeout=TIMEOUT_S)

    def send(self, body: bytes, is_request: bool = True) -> bytes:
        self.connection.request("POST", self.path, body, self.headers)
        response = self.connection.getresponse()
        session = response.getheader("Mcp-Session-Id")
        if session and "Mcp-Session-Id" not in self.headers:
            self.headers["Mcp-Session-Id"] = session
            self.sessions.append(session)
        return response.read()

    def initialize(self) -> bytes:
        self.headers.pop("Mcp-Session-Id", None)
        return super().initialize()

    def measure(self, operation: Operation, seconds: float) -> float:
        self.connection.close()  # the gateway may have closed it while it was idle
        try:
            return super().measure(operation, seconds)
        finally:
            self.end_other_sessions()

    def end_other_sessions(self) -> None:
        """A peer keeps a process for each."""
        while len(self.sessions) > 1:
            self.headers["Mcp-Session-Id"] = self.sessions.pop()
            with contextlib.closing(self.connection):
                self.connection.request("DELETE", self.path, headers=self.headers)
                self.connection.getresponse().read()
        self.headers["Mcp-Session-Id"] = self.sessions[0]


class StdioClient(Client):
    """A client of a bridge from stdio to HTTP."""

    def __init__(self, process: "subprocess.Popen[bytes]", server: str) -> None:
        super().__init__([process.pid], server)
        assert process.stdin and process.stdout
        self.input, self.output = process.stdin, process.stdout

    def send(self, body: bytes, is_request: bool = True) -> bytes:
        self.input.write(body + b"\n")
        self.input.flush()
        while is_request and (line := self.output.readline()):
            if b'"notifications/' not in line[:80]:
                return line
        return b""
