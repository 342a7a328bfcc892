"""Run HAProxy or nginx, with one of the supplied configurations, in front of a lab."""

import contextlib
import os
import pathlib
import re
import runpy
import shutil
import signal
import subprocess
import sys
import types
from unittest import SkipTest, mock

import certificates
import fabric
from lab import TOP, Log, build_directory, wait_until
from mcp import PORT

FOLDER = os.path.join(TOP, "deploy", "balancers")
CONFIGURATIONS = ("haproxy", "haproxy-tls", "compose", "chart", "nginx")
WITH_HTTPS = ("haproxy-tls", "playbook")
BALANCER_PORT = 18080 + os.getpid() % 1000
METRICS_OFFSET = 1000  # HAProxy's exporter listens this far above the clients' port
START = {
    "haproxy": lambda path: ["haproxy", "-db", "-f", path],
    # Override the paths that default to those of the system's nginx.
    "nginx": lambda path: [
        "nginx",
        "-p",
        os.path.dirname(path),
        "-e",
        path + ".log",
        "-c",
        path,
        "-g",
        f"daemon off; pid {path}.pid;",
    ],
}


def authority(lab):
    """Return the issuer of the load balancer's certificate."""
    return certificates.Authority(os.path.join(lab.directory, "balancer-tls"))


def log(lab):
    """Return the output of the load balancer that balanced() runs."""
    return Log(os.path.join(lab.directory, "balancer.out"))


def find_helm():
    """Return the path of Helm, or skip the test."""
    tools = os.environ.get("KUBERNETES_TOOLS") or os.path.join(
        build_directory(), "..", "kubernetes"
    )
    helm = shutil.which(
        "helm", path=os.pathsep.join([os.path.join(tools, "bin"), os.environ["PATH"]])
    )
    if not helm:
        raise SkipTest("helm is not installed: tools/deps/kubernetes.sh")
    return helm


def render_chart():
    """Return the chart's default haproxy.cfg, without Helm. test_kubernetes.py compares it with Helm's."""
    values = {
        "$name": "erlmcp",
        "$tls": "",
        "$check.intervalSeconds": "1",
        "$check.timeoutSeconds": "2",
        "$check.failures": "3",
        "int .Values.haproxy.maxConnections": "4000",
        "add (mul 2 .Values.haproxy.maxConnections) 100": "8100",
        "div .Values.haproxy.maxConnections 10": "400",
        "sub .Values.haproxy.maxConnections (div .Values.haproxy.maxConnections 5)": "3200",
    }
    text = pathlib.Path(TOP, "deploy/helm/erlmcp/files/haproxy.cfg").read_text()
    text = re.sub(r"(?s) *\{\{- if \$tls \}\}.*?\{\{- end \}\}\n", "", text)
    text = re.sub(
        r"\{\{-.*-\}\}\n|\{\{ if \$tls \}\}.*\{\{ end \}\}|.*hard-stop-after.*\n", "", text
    )
    text = re.sub(
        r" *\{\{- range until 9 \}\}\n(.*\n) *\{\{- end \}\}\n",
        lambda match: "".join(match[1].replace("{{ . }}", str(number)) for number in range(9)),
        text,
    )
    return re.sub(r"\{\{ (.*?) \}\}", lambda match: values[match[1]], text)


def playbook_configuration(addresses, node_port, public_port, proxy_nodes=()):
    """Return the configuration that the playbook installs. Its filter needs only an exception class from Ansible."""
    with mock.patch.dict(
        sys.modules, {"ansible.errors": types.SimpleNamespace(AnsibleFilterError=ValueError)}
    ):
        adapt = runpy.run_path(
            os.path.join(TOP, "deploy/ansible/roles/erlmcp/filter_plugins/erlmcp.py")
        )["haproxy"]
    return adapt(
        pathlib.Path(FOLDER, "haproxy-hosts.cfg.in").read_text(),
        dict(zip(addresses, addresses)),
        node_port,
        public_port,
        proxy_nodes,
    )


def chart_configuration():
    """Return the chart's default haproxy.cfg, with three members."""
    text = render_chart()
    text = re.sub(
        r'"erlmcp-([0-2])\.\S+"', lambda match: f"172.28.0.1{int(match[1]) + 1}:8080", text
    )
    text = re.sub(r".*(MEMBERS_DOMAIN|DIRECT_SERVICE).*\n", "", text)
    text = text.replace("sub(txn.in_rotation) le 1", "sub(txn.in_rotation) le 0")  # no Service
    return re.sub(r'"\$\{ANY_ADDRESS\}(:\d+)"', r"\1", text)


def read_configuration(lab, name, folder):
    """Return one of CONFIGURATIONS, or "playbook", whose nodes need certificates from authority()."""
    if name == "chart":
        return chart_configuration()
    if name == "compose":
        text = fabric.run(
            "sed", "-E", "-f", f"{TOP}/deploy/docker/example/haproxy.sed", f"{folder}/haproxy.cfg"
        )
        return re.sub(r"erlmcp-(\d):", r"172.28.0.1\1:", text)
    if name == "playbook":
        text = playbook_configuration(
            [lab.fabric.address(node.host) for node in lab.nodes], PORT, 8443
        )
        text = re.sub(r"\t(user|group) haproxy\n", "", text).replace(
            "/etc/haproxy/erlmcp-ca.pem", authority(lab).ca_file
        )
    else:
        text = pathlib.Path(folder, f"{name}.{'conf' if name == 'nginx' else 'cfg'}").read_text()
    if name in WITH_HTTPS:
        bundle = pathlib.Path(lab.directory, "mcp.pem")
        bundle.write_text(
            "".join(pathlib.Path(path).read_text() for path in authority(lab).issue("127.0.0.1"))
        )
        text = text.replace("/etc/haproxy/mcp.pem", str(bundle))
    return text


def patient(text):
    """Edit a configuration so that a busy machine causes no resend, and a failed node stays in rotation."""
    return re.sub(
        r"(timeout check|timeout connect|check inter|proxy_connect_timeout|proxy_read_timeout) \d+m?s",
        r"\1 60s",
        text,
    )


def patient_round_robin(text):
    """Like patient(), and keep calls from going straight to their owner."""
    return re.sub(r".*stick match.*\n", "", patient(text))


def begin_stop():
    """Tell the HAProxy of balanced() to stop gracefully, and wait until it has closed its listeners."""
    pid = re.search(r"pid=(\d+)", fabric.run("ss", "-Hltnp", f"sport = {BALANCER_PORT}"))[1]
    os.kill(int(pid), signal.SIGUSR1)
    wait_until(
        lambda: f"pid={pid}," not in fabric.run("ss", "-Hltxnp"), 30, "HAProxy closes its listeners"
    )


def reload():
    """Reload the HAProxy of balanced(flags=["-W"]), and wait until only the new process listens."""

    def listeners():
        return set(re.findall(r"pid=(\d+)", fabric.run("ss", "-Hltnp", f"sport = {BALANCER_PORT}")))

    (worker,) = listeners()
    master = re.search(r"PPid:\s+(\d+)", pathlib.Path("/proc", worker, "status").read_text())[1]
    os.kill(int(master), signal.SIGUSR2)
    wait_until(lambda: worker not in listeners(), 30, "the old process closes its listeners")


def configure(lab, name, port, folder=FOLDER, log_format="%ts %ST %rc", edit=lambda text: text):
    """Write a configuration with the lab's addresses and return its path.

    HAProxy logs each request to its standard output. If log_format is None, it logs as shipped.
    `edit` can change the final text.
    """
    text = read_configuration(lab, name, folder).replace(
        "parse-resolv-conf", "nameserver unused 127.0.0.1:53"
    )
    text = re.sub(r"(bind|listen) :?(8080|8443)", rf"\1 127.0.0.1:{port}", text)
    text = text.replace("bind :8405", f"bind 127.0.0.1:{port + METRICS_OFFSET}")
    text = text.replace("abns@erlmcp-route", f"abns@erlmcp-route-{os.getpid()}")
    for number, node in enumerate(lab.nodes, 1):
        text = text.replace(f"172.28.0.1{number}:{PORT}", f"{lab.fabric.address(node.host)}:{PORT}")
    if name == "nginx":  # keep temporary files in the lab directory
        paths = "".join(
            f"{kind}_temp_path {lab.directory}/{kind};"
            for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        )
        text = text.replace("http {", "http {\n\taccess_log off;" + paths)
    elif log_format:
        text = re.sub(r"(?m)^\s+(log |log-format |option dontlog).*\n", "", text)
        text = text.replace(
            "\nfrontend mcp\n",
            f'\nfrontend mcp\n\tlog stdout format raw local0\n\tlog-format "{log_format}"\n',
        )
    path = os.path.join(lab.directory, name)
    with open(path, "w", encoding="utf-8") as file:
        file.write(edit(text))
    return path


@contextlib.contextmanager
def balanced(lab, name="haproxy", folder=FOLDER, flags=(), **options):
    """Run the load balancer with these flags, and yield its MCP URL. The options are configure()'s."""
    program = "nginx" if name == "nginx" else "haproxy"
    if not shutil.which(program):
        raise SkipTest(f"{program} is not installed: make deps-system")
    origin = f"{'https' if name in WITH_HTTPS else 'http'}://127.0.0.1:{BALANCER_PORT}"
    with open(log(lab).path, "wb") as output, subprocess.Popen(
        START[program](configure(lab, name, BALANCER_PORT, folder, **options)) + list(flags),
        stdin=subprocess.DEVNULL,
        stdout=output,
        stderr=output,
    ) as process:
        try:
            wait_until(
                lambda: subprocess.run(
                    ["curl", "-skf", f"{origin}/readyz"], check=False, stdout=subprocess.DEVNULL
                ).returncode
                == 0,
                30,
                f"{name} serves",
            )
            yield f"{origin}/mcp"
        finally:
            process.terminate()
