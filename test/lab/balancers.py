"""Run HAProxy or nginx, configured from deploy/balancers, in front of a loopback lab."""

import contextlib
import os
import re
import shutil
import subprocess
from unittest import SkipTest

from lab import wait_until
from mcp import CLIENTS, PORT

FOLDER = os.path.join(os.path.dirname(os.path.dirname(CLIENTS)), "deploy", "balancers")
BALANCER_PORT = 18080 + os.getpid() % 1000
START = {
    "haproxy": lambda path: ["haproxy", "-db", "-f", path],
    # Override the paths that default to those of the system's nginx.
    "nginx": lambda path: ["nginx", "-p", os.path.dirname(path), "-e", path + ".log", "-c", path, "-g",
                           f"daemon off; pid {path}.pid;"],
}


def configure(lab, name, port, folder=FOLDER, log_format="%ts %Tc"):
    """Write the example configuration with the lab's addresses and return its path.

    HAProxy logs each request to its standard output. aborted_requests() needs the default format.
    """
    with open(os.path.join(folder, f"{name}.{'cfg' if name == 'haproxy' else 'conf'}"), encoding="utf-8") as file:
        text = file.read()
    text = re.sub(r"(bind|listen) :?8080", rf"\1 127.0.0.1:{port}", text)
    for number, node in enumerate(lab.nodes, 1):
        text = text.replace(f"172.28.0.1{number}:{PORT}", f"{lab.fabric.address(node.host)}:{PORT}")
    if name == "nginx":  # keep temporary files in the lab directory
        paths = "".join(f"{kind}_temp_path {lab.directory}/{kind};"
                        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        text = text.replace("http {", "http {\n\taccess_log off;" + paths)
    else:
        text = text.replace("\nfrontend mcp\n", f'\nfrontend mcp\n\tlog stdout format raw local0\n\tlog-format "{log_format}"\n')
    path = os.path.join(lab.directory, name)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    return path


@contextlib.contextmanager
def balanced(lab, name="haproxy", folder=FOLDER):
    """Run the load balancer and yield its MCP URL."""
    if not shutil.which(name):
        raise SkipTest(f"{name} is not installed: make deps-system")
    port = BALANCER_PORT
    with open(os.path.join(lab.directory, "balancer.out"), "wb") as output, subprocess.Popen(
            START[name](configure(lab, name, port, folder)), stdin=subprocess.DEVNULL, stdout=output,
            stderr=subprocess.DEVNULL) as process:
        try:
            wait_until(lambda: subprocess.run(["curl", "-sf", f"http://127.0.0.1:{port}/readyz"], check=False,
                                              stdout=subprocess.DEVNULL).returncode == 0, 30, f"{name} serves")
            yield f"http://127.0.0.1:{port}/mcp"
        finally:
            process.terminate()


def aborted_requests(lab):
    """Count the requests that HAProxy closed, unsent, because it marked their node down.

    Their termination state begins with D, and they have no connect time (HAProxy manual, 8.4 and 8.5).
    """
    with open(os.path.join(lab.directory, "balancer.out"), encoding="utf-8") as file:
        return len(re.findall(r"^D. -1$", file.read(), re.MULTILINE))
