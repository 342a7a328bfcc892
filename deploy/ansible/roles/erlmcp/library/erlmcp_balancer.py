#!/usr/bin/python
"""Installs HAProxy's files, reloads it and makes a request through it.

If any of that fails, the previous files are put back. The plan has verified the certificate's chain,
so it is enough that HAProxy presents that certificate. With `nodes_serve`, a node must respond too.
"""

import contextlib
import hashlib
import http.client
import re
import ssl
import time

from ansible.module_utils import erlmcp_host as host
from ansible.module_utils.basic import AnsibleModule

# The checksum of the files that HAProxy has loaded, so that an interrupted run's reload is not lost.
LOADED = host.STATE / "haproxy"
RELOAD = "systemctl reload-or-restart haproxy"
WAIT_SECONDS = 30
REQUEST_ERRORS = (OSError, http.client.HTTPException)


def request(port):
    """Return the certificate in DER, the ID of the HAProxy process and the status of /readyz."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=10, context=context)
    with contextlib.closing(connection):
        connection.request("GET", "/readyz")
        certificate = connection.sock.getpeercert(binary_form=True)
        response = connection.getresponse()
        return certificate, response.getheader("Erlmcp-Proxy-Process"), response.status


def find_problem(module, old_process):
    expected = host.split_certificates(host.read_text(host.PUBLIC_CERTIFICATE))[0]
    try:
        certificate, process, status = request(module.params["port"])
    except ConnectionRefusedError:
        return (
            f"port {module.params['port']} is closed. Either HAProxy cannot listen on it, or this "
            "host reaches no ready node and no majority of the hosts"
        )
    except REQUEST_ERRORS as error:
        return f"a request to port {module.params['port']} failed: {error}"
    # A reload reports success even if the new process cannot listen.
    if process in (None, old_process):
        return "it has not loaded the new configuration"
    if certificate != ssl.PEM_cert_to_DER_cert(expected):
        return f"it does not present the certificate in {host.PUBLIC_CERTIFICATE}"
    if status != 200 and module.params["nodes_serve"]:
        return f"GET /readyz returned {status}. Check that this host can reach the nodes' HTTP port"
    return None


def wait_until_serving(module, old_process=None):
    """Return None, or why HAProxy still does not serve after WAIT_SECONDS."""
    deadline = time.monotonic() + WAIT_SECONDS
    while True:
        problem = find_problem(module, old_process)
        if not problem or time.monotonic() > deadline:
            return problem
        time.sleep(0.5)


def activate(module):
    old_process = None
    with contextlib.suppress(*REQUEST_ERRORS):
        _, old_process, _ = request(module.params["port"])
    for command in ("haproxy -c -f /etc/haproxy/haproxy.cfg", "systemctl enable haproxy", RELOAD):
        code, output, errors = module.run_command(command, path_prefix="/usr/sbin")
        if code != 0:
            return f"`{command}` failed:\n{output}{errors}"
        for warning in re.findall(r"\[WARNING\].*", errors):
            module.warn(f"HAProxy: {warning}")
    return wait_until_serving(module, old_process)


def restore(module, previous):
    for path, file in previous.items():
        if file is None:
            path.unlink()
        else:
            host.write_file(path, *file)
    module.run_command(RELOAD)


def is_running(module):
    return all(
        module.run_command(["systemctl", question, "haproxy"])[0] == 0
        for question in ("is-enabled", "is-active")
    )


def main():
    module = AnsibleModule(
        {
            "files": host.FILES,
            "deployment": {"type": "dict"},
            "port": {"type": "int"},
            "nodes_serve": {"type": "bool"},
        }
    )
    host.require_deployment(module, module.params["deployment"])
    files = module.params["files"]
    checksum = hashlib.sha256(b"".join(map(host.content_of, files))).hexdigest()
    previous = host.install_files(files)
    changed = bool(previous) or host.read_text(LOADED) != checksum or not is_running(module)
    problem = activate(module) if changed else wait_until_serving(module)
    if problem and previous:
        restore(module, previous)
        problem += "\nIts previous files were put back"
    if problem:
        module.fail_json(msg=f"HAProxy does not serve: {problem}. See `journalctl -u haproxy`.")
    LOADED.write_text(checksum)
    module.exit_json(changed=changed)


if __name__ == "__main__":
    main()
